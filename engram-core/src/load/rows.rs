//! Rows as they wait: in buckets by the first bits of a hash, so that each run of keys can be put in
//! order and written by itself.

use super::arena::Place;
use super::names::Handle;
use super::relations::RELATIONS_MAX;
use crate::types::{MemoryHash, Unit};

/// Runs of keys, each with an equal share of all hashes.
pub const BUCKETS: usize = 64;

/// The bucket of a hash; those of greater hashes are greater.
pub fn bucket(hash: MemoryHash) -> usize {
    usize::from(hash.0[0]) * BUCKETS / 256
}

/// A memory and its encoded record. The later of two has the later place.
#[derive(Clone, Copy)]
pub struct MemoryRow {
    pub name: Handle,
    pub record: Place,
}

/// One observation of an edge.
#[derive(Clone, Copy)]
pub struct EdgeRow {
    pub from: Handle,
    pub to: Handle,
    /// Its number, and in the two first bits whether `wc` and `c` are 1.0, which does not fit them.
    relation: u32,
    wc: u32,
    c: u32,
}

/// An edge as its target sees it.
#[derive(Clone, Copy)]
pub struct InRow {
    pub from: Handle,
    pub to: Handle,
    pub relation: u32,
}

/// The encoded properties of one observation. The later of two has the later place.
#[derive(Clone, Copy)]
pub struct PropertyRow {
    pub edge: InRow,
    pub record: Place,
}

const WC_IS_ONE: u32 = 1 << 31;
const C_IS_ONE: u32 = 1 << 30;
const _: () = assert!(RELATIONS_MAX <= C_IS_ONE);

fn pack(value: Unit, is_one: u32) -> (u32, u32) {
    match u32::try_from(value.bits()) {
        Ok(bits) => (bits, 0),
        Err(_) => (0, is_one),
    }
}

impl EdgeRow {
    pub fn new((from, to): (Handle, Handle), relation: u32, wc: Unit, c: Unit) -> Self {
        let ((wc, wc_flag), (c, c_flag)) = (pack(wc, WC_IS_ONE), pack(c, C_IS_ONE));
        let relation = relation | wc_flag | c_flag;
        Self {
            from,
            to,
            relation,
            wc,
            c,
        }
    }

    pub fn relation(&self) -> u32 {
        self.relation & (C_IS_ONE - 1)
    }

    /// Weight x confidence and confidence, in multiples of 2^-32.
    pub fn evidence(&self) -> (u64, u64) {
        let unpack = |bits: u32, is_one: u32| match self.relation & is_one {
            0 => u64::from(bits),
            _ => Unit::ONE.bits(),
        };
        (unpack(self.wc, WC_IS_ONE), unpack(self.c, C_IS_ONE))
    }
}

/// The rows of one run of keys, in the order in which they came.
#[derive(Default)]
pub struct Bucket {
    pub memories: Vec<MemoryRow>,
    /// By the source.
    pub edges: Vec<EdgeRow>,
    /// By the source.
    pub properties: Vec<PropertyRow>,
    /// By the target.
    pub edges_in: Vec<InRow>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn evidence_is_kept_to_the_bit() {
        for wc in [0, 1, u64::from(u32::MAX), 1 << 32] {
            for c in [0, 7, u64::from(u32::MAX), 1 << 32] {
                let [a, b] = [wc, c].map(|bits| Unit::from_bits(bits).expect("in range"));
                let row = EdgeRow::new((1, 2), RELATIONS_MAX - 1, a, b);
                assert_eq!(row.evidence(), (wc, c));
                assert_eq!(row.relation(), RELATIONS_MAX - 1);
            }
        }
    }

    #[test]
    fn buckets_ascend_with_hashes() {
        let of = |first: u8| bucket(MemoryHash([first; 16]));
        assert!((1..=255).all(|first| of(first) >= of(first - 1)));
        assert_eq!((of(0), of(255)), (0, BUCKETS - 1));
    }
}
