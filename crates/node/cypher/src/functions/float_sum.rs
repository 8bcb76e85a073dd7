//! A sum of floats in any order, which tells whether every order gives the same bits.
//!
//! A compensated sum of n floats whose magnitudes add up to M differs from the exact sum by at most n²·2⁻¹⁰⁶·M before
//! its last rounding. It does not differ at all if n·M is below 2¹⁰⁶ times the lowest bit of any addend.

use crate::Value;

/// The unit roundoff, squared.
const ROUNDOFF_SQUARED: f64 = f64::EPSILON * f64::EPSILON / 4.0;
/// Covers the errors of two orders, and the rounding of the bounds themselves.
const MARGIN: f64 = 8.0;
/// No partial sum overflows below this.
const MAGNITUDE_MAX: f64 = 1e290;

/// A sum, and what rounding has lost from it.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Compensated(f64, f64);

impl Compensated {
    #[inline]
    pub fn add(&mut self, value: f64) {
        let Self(sum, lost) = self;
        let next = *sum + value;
        *lost += if sum.abs() >= value.abs() {
            (*sum - next) + value
        } else {
            (value - next) + *sum
        };
        *sum = next;
    }

    pub fn total(self) -> f64 {
        let Self(sum, lost) = self;
        if sum.is_finite() { sum + lost } else { sum }
    }
}

#[derive(Debug)]
pub(super) struct FloatSum {
    pub sum: Compensated,
    additions: f64,
    magnitude: f64,
    /// Every addend is a multiple of it.
    lowest_bit: f64,
}

impl Default for FloatSum {
    fn default() -> Self {
        Self {
            sum: Compensated::default(),
            additions: 0.0,
            magnitude: 0.0,
            lowest_bit: f64::MAX,
        }
    }
}

impl FloatSum {
    #[inline]
    pub fn add(&mut self, value: f64) {
        self.sum.add(value);
        self.additions += 1.0;
        self.magnitude += value.abs();
        let bits = value.abs().to_bits();
        // A power of two, whose mantissa has no bit to clear, is its own lowest bit.
        let lowest_bit = match bits << 12 {
            0 if bits == 0 => f64::MAX,
            0 => value.abs(),
            _ => value.abs() - f64::from_bits(bits & (bits - 1)),
        };
        self.lowest_bit = self.lowest_bit.min(lowest_bit);
    }

    pub fn export(&self) -> [Value; 5] {
        let Compensated(sum, lost) = self.sum;
        [sum, lost, self.additions, self.magnitude, self.lowest_bit].map(Value::Float)
    }

    /// Adds what [`Self::export`] has returned.
    pub fn absorb(&mut self, exported: &[Value]) -> Option<()> {
        let numbers = exported.iter().map(Value::as_number);
        let [sum, lost, additions, magnitude, lowest_bit] =
            numbers.collect::<Option<Vec<_>>>()?.try_into().ok()?;
        self.sum.add(sum);
        self.sum.add(lost);
        self.additions += additions + 2.0;
        self.magnitude += magnitude;
        self.lowest_bit = self.lowest_bit.min(lowest_bit);
        Some(())
    }

    /// Whether the compensated sum of the same floats has these bits in every order.
    pub fn is_certain(&self) -> bool {
        let (Compensated(sum, lost), total) = (self.sum, self.sum.total());
        let unit = MARGIN * self.additions * self.magnitude;
        let is_exact = unit <= self.lowest_bit / ROUNDOFF_SQUARED;
        let error = (unit * self.additions * ROUNDOFF_SQUARED).max(f64::MIN_POSITIVE);
        let mut rounded = Compensated(sum, 0.0);
        rounded.add(lost);
        let is_clear = [error, -error].map(|it| total + (rounded.1 + it)) == [total; 2];
        self.magnitude <= MAGNITUDE_MAX && (is_exact || is_clear)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn in_parts(values: &[f64], parts: usize) -> FloatSum {
        let mut whole = FloatSum::default();
        for first in 0..parts {
            let mut part = FloatSum::default();
            (values.iter().skip(first).step_by(parts)).for_each(|it| part.add(*it));
            whole.absorb(&part.export()).unwrap();
        }
        whole
    }

    fn in_order(values: &[f64]) -> f64 {
        let mut sum = Compensated::default();
        values.iter().for_each(|it| sum.add(*it));
        sum.total()
    }

    #[test]
    fn prices_are_certain_and_cancelled_giants_are_not() {
        let prices = Vec::from_iter((0..100_000).map(|it| f64::from(it % 9_973) / 100.0));
        assert!(in_parts(&prices, 5).is_certain());
        let giants = [1e100, 1e50, 1.0, -1e50, -1e100, 0.5];
        assert_ne!(in_parts(&giants, 5).sum.total(), in_order(&giants));
        assert!(!in_parts(&giants, 5).is_certain());
        assert!(!in_parts(&[f64::NAN, 1.0], 2).is_certain());
        assert!(!in_parts(&[f64::MAX, f64::MAX, f64::MIN], 2).is_certain());
    }

    proptest! {
        #[test]
        fn a_certain_sum_has_the_bits_of_the_sum_in_order(
            terms in prop::collection::vec((-9_i32..=9, -70_i32..70), 0..12),
            parts in 1_usize..5,
        ) {
            let values = Vec::from_iter(terms.iter().map(|it| f64::from(it.0) * 2_f64.powi(it.1)));
            let sum = in_parts(&values, parts);
            prop_assert!(!sum.is_certain() || sum.sum.total().to_bits() == in_order(&values).to_bits());
        }
    }
}
