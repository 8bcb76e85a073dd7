//! Numbers, and the key that orders integers and floats together.

#[derive(Clone, Copy, Debug)]
pub enum Number {
    /// From `i64::MIN` to `u64::MAX`.
    Integer(i128),
    Float(f64),
}

impl Number {
    #[inline]
    pub fn key(self) -> NumberKey {
        match self {
            Self::Integer(integer) => NumberKey::integer(integer),
            Self::Float(float) => NumberKey::float(float),
        }
    }
}

/// An integer or a float, ordered by its exact value. Checkpoints and packs store its bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
// The attribute index holds one for each value, and moves hundreds to insert one.
#[repr(C, packed(2))]
pub struct NumberKey {
    /// The nearest float, as bits that order as the floats do.
    nearest: u64,
    /// What an integer is more than that float.
    remainder: i16,
}

impl NumberKey {
    #[inline]
    fn float(float: f64) -> Self {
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

    /// Floats of up to 64 bits lie at most 2,048 apart, so the remainder fits.
    #[inline]
    fn integer(integer: i128) -> Self {
        // Conversions of 128 bits are done in software.
        if integer.unsigned_abs() <= 1 << f64::MANTISSA_DIGITS {
            return Self::float(integer as i64 as f64);
        }
        let nearest = integer as f64;
        Self {
            remainder: (integer - nearest as i128) as i16,
            ..Self::float(nearest)
        }
    }

    #[inline]
    pub fn to_bytes(self) -> [u8; 10] {
        let [a, b] = self.remainder.to_le_bytes();
        let [c, d, e, f, g, h, i, j] = self.nearest.to_le_bytes();
        [a, b, c, d, e, f, g, h, i, j]
    }

    #[inline]
    pub fn from_bytes([a, b, nearest @ ..]: [u8; 10]) -> Self {
        Self {
            nearest: u64::from_le_bytes(nearest),
            remainder: i16::from_le_bytes([a, b]),
        }
    }
}
