//! The keys of a [`Sorted`](super::sorted::Sorted) as a checkpoint holds them. They are compared where they lie.

use std::cmp::Ordering;
use std::sync::Arc;

use super::column::Unvalued;
use crate::filter::Number;
use crate::index::VectorId;
use crate::types::{MemoryHash, Unit};

pub trait Key: Clone + Ord {
    /// What a key is looked up by.
    type Query: Ord + ?Sized;

    fn query(&self) -> &Self::Query;

    fn encode(keys: &[Self], bytes: &mut Vec<u8>);

    /// The `count` keys that were encoded.
    fn decode(bytes: &[u8], count: usize) -> Option<Vec<Self>>;

    /// How one of the encoded keys compares with `other`.
    fn compare(bytes: &[u8], at: usize, other: &Self::Query) -> Option<Ordering>;
}

macro_rules! fixed_width {
    ($type:ty, $width:literal, $encode:expr, $decode:expr) => {
        impl Key for $type {
            type Query = Self;

            #[inline]
            fn query(&self) -> &Self {
                self
            }

            fn encode(keys: &[Self], bytes: &mut Vec<u8>) {
                let encode: fn(Self) -> [u8; $width] = $encode;
                bytes.extend(keys.iter().copied().flat_map(encode));
            }

            fn decode(bytes: &[u8], count: usize) -> Option<Vec<Self>> {
                let decode: fn([u8; $width]) -> Self = $decode;
                let keys = bytes.as_chunks().0.get(..count)?;
                Some(keys.iter().copied().map(decode).collect())
            }

            #[inline]
            fn compare(bytes: &[u8], at: usize, other: &Self) -> Option<Ordering> {
                let decode: fn([u8; $width]) -> Self = $decode;
                Some(decode(*bytes.as_chunks().0.get(at)?).cmp(other))
            }
        }
    };
}

fixed_width!((), 1, |()| [0], |_| ());
fixed_width!(bool, 1, |it| [it.into()], |[it]| it != 0);
fixed_width!(u64, 8, u64::to_le_bytes, u64::from_le_bytes);
fixed_width!(Number, 10, Number::to_bytes, Number::from_bytes);
fixed_width!(MemoryHash, 16, |it| it.0, MemoryHash);
fixed_width!(VectorId, 8, |it| it.0.to_le_bytes(), |it| VectorId(
    u64::from_le_bytes(it)
));
fixed_width!(Unit, 8, |it| it.bits().to_le_bytes(), |it| {
    Unit::from_bits(u64::from_le_bytes(it)).unwrap_or(Unit::ONE)
});
fixed_width!(Unvalued, 1, |it| [it as u8], |[it]| match it {
    0 => Unvalued::LongText,
    _ => Unvalued::ListOrObject,
});

const NUMBER_BYTES: usize = size_of::<u32>();

fn number_at(bytes: &[u8], at: usize) -> Option<usize> {
    Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?) as usize)
}

fn text_at(bytes: &[u8], at: usize) -> Option<&[u8]> {
    let start = number_at(bytes, at * NUMBER_BYTES)?;
    let len = number_at(bytes, start)?;
    bytes.get(start + NUMBER_BYTES..)?.get(..len)
}

/// An offset for each key, then each distinct text behind its length.
impl Key for Arc<str> {
    type Query = str;

    #[inline]
    fn query(&self) -> &str {
        self
    }

    fn encode(keys: &[Self], bytes: &mut Vec<u8>) {
        let mut texts = Vec::new();
        for equal in keys.chunk_by(|one, other| one == other) {
            let start = (keys.len() * NUMBER_BYTES + texts.len()) as u32;
            bytes.extend(equal.iter().flat_map(|_| start.to_le_bytes()));
            texts.extend((equal[0].len() as u32).to_le_bytes());
            texts.extend(equal[0].as_bytes());
        }
        bytes.extend(texts);
    }

    fn decode(bytes: &[u8], count: usize) -> Option<Vec<Self>> {
        let mut keys: Vec<Self> = Vec::with_capacity(count);
        for at in 0..count {
            let text = text_at(bytes, at)?;
            keys.push(match keys.last() {
                Some(last) if last.as_bytes() == text => Arc::clone(last),
                _ => str::from_utf8(text).ok()?.into(),
            });
        }
        Some(keys)
    }

    #[inline]
    fn compare(bytes: &[u8], at: usize, other: &str) -> Option<Ordering> {
        Some(text_at(bytes, at)?.cmp(other.as_bytes()))
    }
}
