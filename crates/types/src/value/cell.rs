//! A value as a column lends it to Cypher.

/// One row's value under one key. It borrows from the column, so reading it allocates nothing.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Cell<'a> {
    Null,
    Boolean(bool),
    Integer(i64),
    Float(f64),
    /// UTF-8. Bytes compare as their texts do, so a scan need not validate them.
    Text(&'a [u8]),
    /// The executor's handles. No column holds one.
    Node(u64),
    Relationship(u64),
    /// A list of finite floats, as little-endian components.
    Vector {
        bytes: &'a [u8],
        is_double: bool,
        is_packed: bool,
    },
    /// Any other [`Value`](crate::model::Value), encoded as a record.
    Encoded(&'a [u8]),
    /// Only the record has the value.
    Omitted,
}

impl Cell<'_> {
    /// Whether it can be compared and hashed without being decoded.
    #[inline]
    pub fn is_plain(&self) -> bool {
        !matches!(self, Self::Vector { .. } | Self::Encoded(_) | Self::Omitted)
    }
}

impl From<Option<bool>> for Cell<'_> {
    #[inline]
    fn from(truth: Option<bool>) -> Self {
        truth.map_or(Self::Null, Self::Boolean)
    }
}

/// The components of a [`Cell::Vector`] that is not double.
#[inline]
pub fn singles(bytes: &[u8]) -> impl ExactSizeIterator<Item = f64> {
    (bytes.as_chunks().0.iter()).map(|it| f32::from_le_bytes(*it).into())
}

/// The components of a [`Cell::Vector`] that is double.
#[inline]
pub fn doubles(bytes: &[u8]) -> impl ExactSizeIterator<Item = f64> {
    bytes.as_chunks().0.iter().map(|it| f64::from_le_bytes(*it))
}
