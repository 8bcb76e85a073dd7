//! The keys of a [`Sorted`](super::sorted::Sorted) as a checkpoint holds them. They are compared where they lie.

use std::cmp::Ordering;
use std::sync::Arc;

use super::column::Unvalued;
use super::key_list::{KeyList, TextList};
use crate::index::VectorId;
use crate::types::{MemoryHash, Unit};
use crate::value::NumberKey;

pub trait Key: Clone + Ord {
    /// What a key is looked up by.
    type Query: Ord + ?Sized;
    type List: KeyList<Self>;

    fn query(&self) -> &Self::Query;

    fn encode(keys: &Self::List, bytes: &mut Vec<u8>);

    /// The `count` keys that were encoded.
    fn decode(bytes: &[u8], count: usize) -> Option<Self::List>;

    /// How one of the encoded keys compares with `other`.
    fn compare(bytes: &[u8], at: usize, other: &Self::Query) -> Option<Ordering>;
}

macro_rules! fixed_width {
    ($type:ty, $width:literal, $encode:expr, $decode:expr) => {
        impl Key for $type {
            type Query = Self;
            type List = Vec<Self>;

            #[inline]
            fn query(&self) -> &Self {
                self
            }

            fn encode(keys: &Self::List, bytes: &mut Vec<u8>) {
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
fixed_width!(NumberKey, 10, NumberKey::to_bytes, NumberKey::from_bytes);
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

pub const NUMBER_BYTES: usize = size_of::<u32>();

fn number_at(bytes: &[u8], at: usize) -> Option<usize> {
    Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?) as usize)
}

fn text_at(bytes: &[u8], at: usize) -> Option<&[u8]> {
    text_from(bytes, number_at(bytes, at * NUMBER_BYTES)?)
}

#[inline]
pub fn text_from(bytes: &[u8], start: usize) -> Option<&[u8]> {
    let len = number_at(bytes, start)?;
    bytes.get(start + NUMBER_BYTES..)?.get(..len)
}

/// An offset for each key, then each distinct text behind its length.
impl Key for Arc<str> {
    type Query = str;
    type List = TextList;

    #[inline]
    fn query(&self) -> &str {
        self
    }

    fn encode(keys: &TextList, bytes: &mut Vec<u8>) {
        let first = (keys.starts.len() * NUMBER_BYTES) as u32;
        bytes.extend(keys.starts.iter().flat_map(|it| (first + it).to_le_bytes()));
        bytes.extend(&keys.texts);
    }

    fn decode(bytes: &[u8], count: usize) -> Option<TextList> {
        let (offsets, texts) = bytes.split_at_checked(count * NUMBER_BYTES)?;
        let start =
            |it: &[u8; NUMBER_BYTES]| u32::from_le_bytes(*it).wrapping_sub(offsets.len() as u32);
        let starts = Vec::from_iter(offsets.as_chunks().0.iter().map(start));
        let texts = texts.to_vec();
        let is_whole = (starts.iter()).all(|start| text_from(&texts, *start as usize).is_some());
        is_whole.then_some(TextList { starts, texts })
    }

    #[inline]
    fn compare(bytes: &[u8], at: usize, other: &str) -> Option<Ordering> {
        Some(text_at(bytes, at)?.cmp(other.as_bytes()))
    }
}
