//! The keys of a packed chunk. They are searched where they lie.

use std::cmp::Ordering;
use std::sync::Arc;

use engram_sort::words::common_prefix;

use super::column::Unvalued;
use super::key_list::{KeyList, TextList};
use super::packed::{Numbers, bisect};
use crate::checkpoint::scaled;
use crate::index::VectorId;
use crate::planted::Limit;
use crate::types::{MemoryHash, Unit};
use crate::value::NumberKey;

/// One in so many texts is stored whole, so that a search can begin there.
const RESTART_INTERVAL: Limit = scaled(16, 3);

/// A position, and whether its key is the one that was sought.
pub type Found = (usize, bool);

pub trait Key: Clone + Ord {
    /// What a key is looked up by.
    type Query: Ord + ?Sized;
    type List: KeyList<Self>;

    fn query(&self) -> &Self::Query;

    fn encode(keys: &Self::List, bytes: &mut Vec<u8>);

    /// The `count` keys that were encoded.
    fn decode(bytes: &[u8], count: usize) -> Option<Self::List>;

    /// As [`search`], among encoded keys.
    fn search(
        bytes: &[u8],
        count: usize,
        key: &Self::Query,
        skips: impl Fn(usize) -> bool,
    ) -> Option<Found>;
}

/// Finds the first key that is greater than the one sought, or equal at a position that is not skipped. One must exist.
#[inline]
pub fn search(
    count: usize,
    compare: impl Fn(usize) -> Ordering,
    skips: impl Fn(usize) -> bool,
) -> Found {
    let at = bisect(count, |at| is_before(compare(at), || skips(at)));
    (at, compare(at).is_eq())
}

#[inline(always)]
pub fn is_before(order: Ordering, is_skipped: impl FnOnce() -> bool) -> bool {
    if order.is_eq() {
        is_skipped()
    } else {
        order.is_lt()
    }
}

/// A key that is stored as one or more numbers, each in a list of its own.
macro_rules! numeric {
    ($type:ty, $(|$key:pat_param| $part:ident = $encode:expr),+ => $decode:expr) => {
        impl Key for $type {
            type Query = Self;
            type List = Vec<Self>;

            #[inline]
            fn query(&self) -> &Self {
                self
            }

            fn encode(keys: &Vec<Self>, bytes: &mut Vec<u8>) {
                $(Numbers::pack(keys.iter().copied().map(|$key| $encode), bytes);)+
            }

            fn decode(mut bytes: &[u8], count: usize) -> Option<Vec<Self>> {
                $(let $part = Numbers::take(&mut bytes, count)?;)+
                let key_at = |at| {
                    $(let $part = $part.get(at);)+
                    $decode
                };
                Some((0..count).map(key_at).collect())
            }

            #[inline]
            fn search(
                mut bytes: &[u8],
                count: usize,
                key: &Self,
                skips: impl Fn(usize) -> bool,
            ) -> Option<Found> {
                $(let $part = Numbers::take(&mut bytes, count)?;)+
                let compare = |at| {
                    $(let $part = $part.get(at);)+
                    Self::cmp(&$decode, key)
                };
                Some(search(count, compare, skips))
            }
        }
    };
}

numeric!((), |()| _zero = 0 => Self::default());
numeric!(bool, |it| bit = it.into() => bit != 0);
numeric!(u64, |it| number = it => number);
numeric!(VectorId, |it| number = it.0 => VectorId(number));
numeric!(Unit, |it| bits = it.bits() => Unit::from_bits(bits).unwrap_or(Unit::ONE));
numeric!(Unvalued, |it| kind = it as u64 => match kind {
    0 => Unvalued::LongText,
    _ => Unvalued::ListOrObject,
});
numeric!(NumberKey, |it| low = split(it).0, |it| high = split(it).1 => join(low, high));

fn split(key: NumberKey) -> (u64, u64) {
    let [a, b, high @ ..] = key.to_bytes();
    (u16::from_le_bytes([a, b]).into(), u64::from_le_bytes(high))
}

#[inline]
fn join(low: u64, high: u64) -> NumberKey {
    let ([a, b, ..], [c, d, e, f, g, h, i, j]) = (low.to_le_bytes(), high.to_le_bytes());
    NumberKey::from_bytes([a, b, c, d, e, f, g, h, i, j])
}

/// Unpacked, as in the [`Table`](super::table::Table), so that both can share a block.
impl Key for MemoryHash {
    type Query = Self;
    type List = Vec<Self>;

    #[inline]
    fn query(&self) -> &Self {
        self
    }

    fn encode(keys: &Vec<Self>, bytes: &mut Vec<u8>) {
        bytes.extend(keys.iter().flat_map(|it| it.0));
    }

    fn decode(bytes: &[u8], count: usize) -> Option<Vec<Self>> {
        Some(
            bytes
                .as_chunks()
                .0
                .get(..count)?
                .iter()
                .copied()
                .map(Self)
                .collect(),
        )
    }

    #[inline]
    fn search(
        bytes: &[u8],
        count: usize,
        key: &Self,
        skips: impl Fn(usize) -> bool,
    ) -> Option<Found> {
        let keys = bytes.as_chunks().0.get(..count)?;
        Some(search(count, |at| Self(keys[at]).cmp(key), skips))
    }
}

/// One byte, or the highest byte and four more.
fn push_length(bytes: &mut Vec<u8>, length: usize) {
    bytes.push(u8::try_from(length).unwrap_or(u8::MAX));
    if length >= usize::from(u8::MAX) {
        bytes.extend((length as u32).to_le_bytes());
    }
}

#[inline]
fn take_length(rest: &mut &[u8]) -> Option<usize> {
    Some(match *rest.split_off_first()? {
        u8::MAX => u32::from_le_bytes(*rest.split_off(..size_of::<u32>())?.first_chunk()?) as usize,
        short => short.into(),
    })
}

/// Takes how many bytes a text shares with the one before, and its other bytes.
#[inline]
fn take_text<'a>(rest: &mut &'a [u8]) -> Option<(usize, &'a [u8])> {
    let (shared, own) = (take_length(rest)?, take_length(rest)?);
    Some((shared, rest.split_off(..own)?))
}

/// Front coding: the offsets of the texts that are stored whole, then what [`take_text`] reads for each key.
impl Key for Arc<str> {
    type Query = str;
    type List = TextList;

    #[inline]
    fn query(&self) -> &str {
        self
    }

    fn encode(keys: &TextList, bytes: &mut Vec<u8>) {
        let (mut restarts, mut texts, mut before) = (Vec::new(), Vec::new(), &[][..]);
        for (at, text) in keys.iter().enumerate() {
            if at % RESTART_INTERVAL.get() == 0 {
                restarts.push(texts.len() as u64);
                before = &[];
            }
            let shared = common_prefix(before, text);
            push_length(&mut texts, shared);
            push_length(&mut texts, text.len() - shared);
            texts.extend_from_slice(&text[shared..]);
            before = text;
        }
        Numbers::pack(restarts.iter().copied(), bytes);
        bytes.extend(texts);
    }

    fn decode(mut bytes: &[u8], count: usize) -> Option<TextList> {
        Numbers::take(&mut bytes, count.div_ceil(RESTART_INTERVAL.get()))?;
        let (mut keys, mut text) = (TextList::default(), Vec::new());
        for _ in 0..count {
            let (shared, own) = take_text(&mut bytes)?;
            text.truncate(shared);
            text.extend_from_slice(own);
            keys.push_bytes(&text);
        }
        keys.shrink_to_fit();
        Some(keys)
    }

    fn search(
        mut bytes: &[u8],
        count: usize,
        key: &str,
        skips: impl Fn(usize) -> bool,
    ) -> Option<Found> {
        let (key, interval) = (key.as_bytes(), RESTART_INTERVAL.get());
        let groups = count.div_ceil(interval);
        let restarts = Numbers::take(&mut bytes, groups)?;
        let from = |group| {
            bytes
                .get(restarts.get(group) as usize..)
                .unwrap_or_default()
        };
        let group = bisect(groups, |group| {
            let (_, next) = take_text(&mut from(group + 1)).unwrap_or_default();
            is_before(next.cmp(key), || skips((group + 1) * interval))
        });
        let (mut rest, mut matched, mut order) = (from(group), 0, Ordering::Less);
        for at in group * interval..count {
            let (shared, own) = take_text(&mut rest)?;
            // Otherwise it differs from the key where the text before it does.
            if shared <= matched {
                matched = shared + common_prefix(own, &key[shared..]);
                order = own.get(matched - shared).cmp(&key.get(matched));
            }
            if !is_before(order, || skips(at)) {
                return Some((at, order.is_eq()));
            }
        }
        None
    }
}
