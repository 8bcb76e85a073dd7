//! The numbers that Cypher's `id()` returns (ADR 0074).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::model::{EdgeKey, MemoryHash};

/// A number is the first bits of the hash of an element id, unless an older node or relationship has the same.
/// Field order is its format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Numbering {
    /// Numbers have 53 bits, which JavaScript holds exactly, and not 63.
    pub is_short: bool,
    pub moved: BTreeMap<MemoryHash, i64>,
}

impl Numbering {
    fn shift(&self) -> u32 {
        u128::BITS - if self.is_short { 53 } else { 63 }
    }

    #[inline]
    #[must_use]
    pub fn of(&self, hash: MemoryHash) -> i64 {
        let prefix = (u128::from_be_bytes(hash.0) >> self.shift()) as i64;
        self.moved.get(&hash).copied().unwrap_or(prefix)
    }

    /// The hashes that may have a number: for each range, the hash before it and its last one.
    pub fn ranges(&self, number: i64) -> impl Iterator<Item = (Option<MemoryHash>, MemoryHash)> {
        let (shift, hash) = (self.shift(), |bits: u128| MemoryHash(bits.to_be_bytes()));
        let first = u128::try_from(number)
            .ok()
            .filter(|it| it.leading_zeros() >= shift);
        let own = first.map(|it| (it << shift, it << shift | ((1 << shift) - 1)));
        let moved = self.moved.iter().filter(move |it| *it.1 == number);
        let moved = moved.map(|it| u128::from_be_bytes(it.0.0));
        let ranges = own.into_iter().chain(moved.map(|it| (it, it)));
        ranges.map(move |(first, last)| (first.checked_sub(1).map(hash), hash(last)))
    }

    /// Gives `hash` the nearest free number on its side of `elder`, so that numbers stay in the order of hashes.
    pub fn move_aside(&mut self, hash: MemoryHash, elder: MemoryHash) -> i64 {
        let (mut number, step) = (self.of(elder), if hash < elder { -1 } else { 1 });
        loop {
            number = number.wrapping_add(step) & (u128::MAX >> self.shift()) as i64;
            if !self.moved.values().any(|it| *it == number) {
                self.moved.insert(hash, number);
                return number;
            }
        }
    }

    /// Each moved id as `HASH=NUMBER`, as backups and packs have it.
    #[must_use]
    pub fn moved_texts(&self) -> Vec<String> {
        Vec::from_iter((self.moved.iter()).map(|(hash, number)| format!("{hash:?}={number}")))
    }

    /// The reverse of [`Self::moved_texts`]. `None` if a text has another form, or a number does not fit.
    #[must_use]
    pub fn of_texts(is_short: bool, texts: &[String]) -> Option<Self> {
        let entry = |text: &String| {
            let (hash, number) = text.split_once('=')?;
            let hash = MemoryHash(u128::from_str_radix(hash, 16).ok()?.to_be_bytes());
            let fits = |it: &i64| *it >= 0 && (!is_short || it >> 53 == 0);
            Some((hash, number.parse().ok().filter(fits)?))
        };
        let moved = texts.iter().map(entry).collect::<Option<_>>()?;
        Some(Self { is_short, moved })
    }
}

/// The element id of a relationship holds its key: the hashes of both ends, the ordinal if there is one, and the type.
#[must_use]
pub fn element_id_of(key: &EdgeKey) -> String {
    let (mut digits, ends) = ([0; 64], [key.from.0, key.to.0]);
    for (pair, byte) in digits.as_chunks_mut().0.iter_mut().zip(ends.as_flattened()) {
        *pair = [byte >> 4, byte & 15].map(|it| b"0123456789abcdef"[usize::from(it)]);
    }
    let (digits, relation) = (str::from_utf8(&digits).unwrap_or_default(), &key.relation);
    [digits, relation.ordinal(), ":", relation.type_name()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moved_number_is_free_fits_and_is_found() {
        for is_short in [true, false] {
            let hashes = [1, 0, 2, 3].map(|it: u128| MemoryHash((u128::MAX - it).to_be_bytes()));
            let mut numbering = Numbering::of_texts(is_short, &[]).unwrap();
            let last = numbering.of(hashes[0]);
            let moved = [1, 2, 3].map(|at| numbering.move_aside(hashes[at], hashes[0]));
            assert_eq!(moved, [0, last - 1, last - 2]);
            for hash in hashes {
                let mut ranges = numbering.ranges(numbering.of(hash));
                assert!(ranges.any(|(after, last)| after < Some(hash) && hash <= last));
            }
            assert_eq!(numbering.ranges(-1).count(), 0);
            let texts = numbering.moved_texts();
            assert_eq!(Numbering::of_texts(is_short, &texts), Some(numbering));
        }
        assert_eq!(
            Numbering::of_texts(true, &[format!("0={}", 1_i64 << 53)]),
            None
        );
    }
}
