//! Fixed-point numbers of the unit interval: the only way weights and confidences are stored.

use serde::{Deserialize, Serialize};

/// A number in [0, 1] as a multiple of 2^-32; `ONE` is 1.0. Products fit `u128`.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Unit(u64);

/// A number that is not in [0, 1], or not a number.
#[derive(Clone, Copy, Debug, PartialEq, thiserror::Error)]
#[error("{0} is not in [0, 1]")]
pub struct OutOfUnit(pub f64);

impl Unit {
    pub const ZERO: Self = Self(0);
    pub const ONE: Self = Self(1 << 32);

    /// The nearest multiple of 2^-32.
    ///
    /// # Errors
    /// When `value` is not a number in [0, 1].
    pub fn from_f64(value: f64) -> Result<Self, OutOfUnit> {
        if (0.0..=1.0).contains(&value) {
            // Exact scaling by a power of two, then one correctly rounded conversion.
            Ok(Self((value * 4_294_967_296.0 + 0.5).floor() as u64))
        } else {
            Err(OutOfUnit(value))
        }
    }

    /// From a multiple of 2^-32; `None` above 1.0.
    #[inline]
    #[must_use]
    pub fn from_bits(bits: u64) -> Option<Self> {
        (bits <= Self::ONE.0).then_some(Self(bits))
    }

    #[inline]
    #[must_use]
    pub fn bits(self) -> u64 {
        self.0
    }

    #[must_use]
    pub fn to_f64(self) -> f64 {
        self.0 as f64 / 4_294_967_296.0
    }

    /// The shortest decimal that [`Self::from_f64`] turns into this number, so that users read
    /// back the 0.9 that they wrote.
    #[must_use]
    pub fn to_decimal(self) -> f64 {
        const POWERS: [f64; 10] = [1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10];
        let exact = self.to_f64();
        let mut rounded = POWERS.iter().map(|power| (exact * power).round() / power);
        let found = rounded.find(|decimal| Self::from_f64(*decimal) == Ok(self));
        found.unwrap_or(exact)
    }

    /// The product, rounded down.
    #[inline]
    #[must_use]
    pub fn times(self, other: Self) -> Self {
        Self(((u128::from(self.0) * u128::from(other.0)) >> 32) as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_unit_interval_is_accepted() {
        for bad in [-0.1, 1.0001, f64::NAN, f64::INFINITY] {
            assert!(Unit::from_f64(bad).is_err(), "{bad}");
        }
        assert_eq!(Unit::from_f64(1.0), Ok(Unit::ONE));
        assert_eq!(Unit::from_f64(0.0), Ok(Unit::ZERO));
        assert_eq!(Unit::from_f64(0.5).map(Unit::bits), Ok(1 << 31));
        assert_eq!(Unit::from_bits((1 << 32) + 1), None);
    }

    #[test]
    fn decimals_come_back_as_they_were_written() {
        for written in [0.0, 0.1, 0.9, 0.333, 0.123_456_789, 1e-9, 1.0] {
            assert_eq!(Unit::from_f64(written).map(Unit::to_decimal), Ok(written));
        }
        for bits in (0..1_u64 << 32).step_by(999_983) {
            assert_eq!(Unit::from_f64(Unit(bits).to_decimal()), Ok(Unit(bits)));
        }
    }

    #[test]
    fn products_round_down() {
        let tiny = Unit(1);
        assert_eq!(tiny.times(Unit(u64::from(u32::MAX))), Unit::ZERO);
        assert_eq!(Unit::ONE.times(tiny), tiny);
    }
}
