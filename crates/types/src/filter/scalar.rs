//! The values that filters compare, and their order.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

use super::Literal;
use crate::model::Value;

/// An integer or a float, ordered by its exact value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
// The attribute index holds one for each value, and moves hundreds to insert one.
#[repr(C, packed(2))]
#[doc(hidden)]
pub struct Number {
    /// The nearest float, as bits that order as the floats do.
    nearest: u64,
    /// What an integer is more than that float.
    remainder: i16,
}

impl Number {
    #[doc(hidden)]
    pub fn float(float: f64) -> Self {
        // Adding zero turns -0.0 into 0.0.
        let bits = (float + 0.0).to_bits();
        let nearest = if bits >> 63 == 0 {
            bits | 1 << 63
        } else {
            !bits
        };
        Self {
            nearest,
            remainder: 0,
        }
    }

    #[doc(hidden)]
    #[inline]
    pub fn to_bytes(self) -> [u8; 10] {
        let [a, b] = self.remainder.to_le_bytes();
        let [c, d, e, f, g, h, i, j] = self.nearest.to_le_bytes();
        [a, b, c, d, e, f, g, h, i, j]
    }

    #[doc(hidden)]
    #[inline]
    pub fn from_bytes([a, b, nearest @ ..]: [u8; 10]) -> Self {
        Self {
            nearest: u64::from_le_bytes(nearest),
            remainder: i16::from_le_bytes([a, b]),
        }
    }

    /// Floats of up to 64 bits lie at most 2,048 apart, so the remainder fits.
    pub(crate) fn integer(integer: i128) -> Self {
        // Conversions of 128 bits are done in software.
        if let Ok(small) = i32::try_from(integer) {
            return Self::float(small.into());
        }
        let nearest = integer as f64;
        Self {
            remainder: (integer - nearest as i128) as i16,
            ..Self::float(nearest)
        }
    }
}

/// A value that is neither a list nor an object.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub enum Scalar<'a> {
    Null,
    Boolean(bool),
    Number(Number),
    Text(&'a str),
}

impl<'a> Scalar<'a> {
    #[doc(hidden)]
    pub fn of(value: &'a Value) -> Option<Self> {
        match value {
            Value::Null => Some(Self::Null),
            Value::Boolean(boolean) => Some(Self::Boolean(*boolean)),
            Value::Integer(integer) => Some(Self::Number(Number::integer(*integer))),
            Value::Float(float) => Some(Self::Number(Number::float(*float))),
            Value::Text(text) => Some(Self::Text(text)),
            Value::List(_) | Value::Object(_) => None,
        }
    }

    /// Texts by bytes, numbers by value, false before true; `None` between types.
    pub(crate) fn order(self, other: Scalar<'_>) -> Option<Ordering> {
        match (self, other) {
            (Self::Null, Scalar::Null) => Some(Ordering::Equal),
            (Self::Boolean(one), Scalar::Boolean(other)) => Some(one.cmp(&other)),
            (Self::Number(one), Scalar::Number(other)) => Some(one.cmp(&other)),
            (Self::Text(one), Scalar::Text(other)) => Some(one.cmp(other)),
            _ => None,
        }
    }
}

impl Literal {
    #[doc(hidden)]
    pub fn scalar(&self) -> Scalar<'_> {
        match self {
            Self::Null => Scalar::Null,
            Self::Boolean(boolean) => Scalar::Boolean(*boolean),
            Self::Integer(integer) => Scalar::Number(Number::integer(*integer)),
            Self::Number(float) => Scalar::Number(Number::float(*float)),
            Self::Text(text) | Self::OnlyText(text) => Scalar::Text(text),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn integers_and_floats_compare_by_value() {
        assert_eq!(Number::integer(3), Number::float(3.0));
        assert_eq!(Number::integer(0), Number::float(-0.0));
        assert!(Number::integer((1 << 53) + 1) > Number::float(9_007_199_254_740_992.0));
        assert!(Number::integer(u64::MAX.into()) < Number::float(18_446_744_073_709_551_616.0));
        assert!(Number::float(-1.5) < Number::integer(-1));
    }

    proptest! {
        #[test]
        fn integers_keep_their_order(one in i128::from(i64::MIN)..i128::from(u64::MAX) - 5_000, step in 0..5_000_i128) {
            let order = Number::integer(one).cmp(&Number::integer(one + step));
            prop_assert_eq!(order, 0.cmp(&step));
        }
    }
}
