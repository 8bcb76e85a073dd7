//! A [`Frame`] whose arrivals stay encoded from the hop that sends them to the hop that takes them in.
//!
//! A large spread passes on an arrival for every few edges that it follows. As values, these take three times the memory
//! and cost more than the edges. The bytes are those of [`Frame::encode`], so nodes of every release read them,
//! unless an [`Annex`] follows.

use serde::{Deserialize, Serialize};

use super::annex::Annex;
use super::ledger::{Cell, Cells, book};
use super::outcome::HopStats;
use super::wire::{
    Arrival, Best, Frame, QueryId, Section, VERSION, WireError, check_relation, decode_with,
    encode, take,
};
use crate::limits::SPREAD_FRAME_BYTES_MAX;
use crate::types::{MemoryHash, NodeId, PartitionId};

/// The format version of a frame with an annex, which nodes read since release 0.4.
const ANNEXED_VERSION: u8 = 4;
/// Room for a hash, an amount of 64 bits in groups of seven, and the byte that says "no predecessor".
const PLAIN_BYTES: usize = 16 + 10 + 1;

/// Arrivals in their encoding.
#[derive(Clone, Debug, Default)]
pub(super) struct Arrivals {
    bytes: Vec<u8>,
    pub len: u64,
    /// Those with a predecessor.
    pub explained: u64,
    pub sum: u128,
}

impl Arrivals {
    #[inline]
    pub fn push(&mut self, arrival: &Arrival) {
        let mut plain = [0; PLAIN_BYTES];
        plain[..16].copy_from_slice(&arrival.target.0);
        let (mut amount, mut last) = (arrival.amount, 16);
        while amount >= 0x80 {
            plain[last] = amount as u8 | 0x80;
            (amount, last) = (amount >> 7, last + 1);
        }
        plain[last] = amount as u8;
        plain[last + 1] = u8::from(arrival.best.is_some());
        // A copy of fixed size needs no call.
        let end = self.bytes.len() + last + 2;
        self.bytes.extend_from_slice(&plain);
        self.bytes.truncate(end);
        if let Some(best) = &arrival.best {
            append(&mut self.bytes, best);
        }
        self.count(arrival);
    }

    #[inline]
    fn count(&mut self, arrival: &Arrival) {
        self.len += 1;
        self.explained += u64::from(arrival.best.is_some());
        self.sum += u128::from(arrival.amount);
    }

    pub fn iter(&self) -> impl Iterator<Item = Arrival> + '_ {
        let mut bytes = &self.bytes[..];
        std::iter::from_fn(move || take_arrival(&mut bytes))
    }

    /// Takes `len` arrivals off the front of `bytes`.
    fn take(bytes: &mut &[u8], len: u64) -> Result<Self, String> {
        let (mut arrivals, all) = (Self::default(), *bytes);
        for _ in 0..len {
            let arrival = take_arrival(bytes).ok_or("an arrival is cut or malformed")?;
            if let Some(best) = &arrival.best {
                check_relation(&best.relation)?;
            }
            arrivals.count(&arrival);
        }
        arrivals.bytes = all[..all.len() - bytes.len()].to_vec();
        Ok(arrivals)
    }
}

#[inline]
fn take_arrival(bytes: &mut &[u8]) -> Option<Arrival> {
    let (target, rest) = bytes.split_first_chunk()?;
    let (mut amount, mut last) = (0, 0);
    loop {
        let byte = *rest.get(last)?;
        if last == 9 && byte > 1 {
            return None;
        }
        amount |= u64::from(byte & 0x7f) << (7 * last);
        if byte < 0x80 {
            break;
        }
        last += 1;
    }
    let (has_best, rest) = rest[last + 1..].split_first()?;
    *bytes = rest;
    let best = match has_best {
        0 => None,
        1 => Some(take::<Best>(bytes).ok()?),
        _ => return None,
    };
    Some(Arrival {
        target: MemoryHash(*target),
        amount,
        best,
    })
}

fn append(bytes: &mut Vec<u8>, value: &impl Serialize) {
    let written = postcard::to_extend(value, std::mem::take(bytes));
    assert!(written.is_ok(), "memory takes every message");
    *bytes = written.unwrap_or_default();
}

/// As [`Section`].
#[derive(Clone, Debug)]
pub(super) struct PackedSection {
    pub from: PartitionId,
    pub to: PartitionId,
    pub arrivals: Arrivals,
}

/// As [`Frame`], in which the fields are described.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PackedFrame {
    pub query: QueryId,
    pub attempt: u32,
    pub source: NodeId,
    pub hop: u32,
    pub(super) lamport: u64,
    pub(super) sequence: u64,
    pub(super) credit: u64,
    pub(super) activated: u64,
    pub(super) emitted: u64,
    pub(super) stats: HopStats,
    #[serde(skip)]
    pub(super) sections: Vec<PackedSection>,
    #[serde(skip)]
    pub(super) annex: Annex,
}

impl PackedFrame {
    /// How many it carries. An entry of a dictionary counts as one.
    #[must_use]
    pub fn arrivals(&self) -> u64 {
        self.sections.iter().map(|it| it.arrivals.len).sum::<u64>() + self.annex.items()
    }

    /// Books the activation that it carries.
    pub(super) fn book(&self, cells: &mut Cells, remaining: u32) {
        let named = (self.sections.iter()).map(|it| (it.from, it.to, it.arrivals.sum));
        let numbered = (self.annex.arrivals.iter()).map(|it| (it.from, it.to, it.content.1.sum));
        for (from, to, amount) in named.chain(numbered) {
            let cell = Cell {
                from: Some(from),
                to,
                remaining,
            };
            book(cells, cell, amount);
        }
    }

    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = encode(&(self, self.sections.len()));
        let heads = self.sections.len() * 3 * 10;
        let bodies = self.sections.iter().map(|it| it.arrivals.bytes.len());
        bytes.reserve_exact(heads + bodies.sum::<usize>());
        for PackedSection { from, to, arrivals } in &self.sections {
            append(&mut bytes, &(from, to, arrivals.len));
            bytes.extend_from_slice(&arrivals.bytes);
        }
        if !self.annex.is_empty() {
            bytes[0] = ANNEXED_VERSION;
            append(&mut bytes, &self.annex);
        }
        bytes
    }

    /// # Errors
    /// When the bytes are too many, of another version, cut or malformed.
    pub fn decode(bytes: &[u8]) -> Result<Self, WireError> {
        let has_annex = bytes.first() == Some(&ANNEXED_VERSION);
        let version = if has_annex { ANNEXED_VERSION } else { VERSION };
        decode_with(
            ("spread frame", version),
            bytes,
            SPREAD_FRAME_BYTES_MAX,
            |bytes| {
                let (mut frame, sections): (Self, usize) = take(bytes)?;
                for _ in 0..sections {
                    let (from, to, len) = take(bytes)?;
                    let arrivals = Arrivals::take(bytes, len)?;
                    frame.sections.push(PackedSection { from, to, arrivals });
                }
                if has_annex {
                    frame.annex = take(bytes)?;
                }
                Ok(frame)
            },
        )
    }
}

impl From<Frame> for PackedFrame {
    fn from(frame: Frame) -> Self {
        let pack = |Section { from, to, arrivals }| {
            let (values, mut arrivals) = (arrivals, Arrivals::default());
            values.iter().for_each(|arrival| arrivals.push(arrival));
            PackedSection { from, to, arrivals }
        };
        Self {
            query: frame.query,
            attempt: frame.attempt,
            source: frame.source,
            hop: frame.hop,
            lamport: frame.lamport,
            sequence: frame.sequence,
            credit: frame.credit,
            activated: frame.activated,
            emitted: frame.emitted,
            stats: frame.stats,
            sections: frame.sections.into_iter().map(pack).collect(),
            annex: Annex::default(),
        }
    }
}

impl From<PackedFrame> for Frame {
    fn from(frame: PackedFrame) -> Self {
        let unpack = |PackedSection { from, to, arrivals }| Section {
            from,
            to,
            arrivals: arrivals.iter().collect(),
        };
        Self {
            query: frame.query,
            attempt: frame.attempt,
            source: frame.source,
            hop: frame.hop,
            lamport: frame.lamport,
            sequence: frame.sequence,
            credit: frame.credit,
            activated: frame.activated,
            emitted: frame.emitted,
            stats: frame.stats,
            sections: frame.sections.into_iter().map(unpack).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::types::Relation;

    fn arrival() -> impl Strategy<Value = Arrival> {
        let parts = (any::<[u8; 16]>(), any::<u64>(), 0..64, any::<bool>());
        parts.prop_map(|(target, amount, shift, has_best)| Arrival {
            target: MemoryHash(target),
            amount: amount >> shift,
            best: has_best.then(|| Best {
                share: amount,
                source: MemoryHash([7; 16]),
                relation: Relation::new("r").unwrap(),
            }),
        })
    }

    proptest! {
        #[test]
        fn it_writes_and_accepts_the_same_bytes_as_a_frame(
            sections in vec(vec(arrival(), 0..5), 0..4),
            (place, byte) in (any::<prop::sample::Index>(), any::<u8>()),
        ) {
            let (from, to) = (PartitionId(1), PartitionId(300));
            let frame = Frame {
                query: QueryId([1; 16]),
                attempt: 2,
                source: NodeId(3),
                hop: 4,
                lamport: 5,
                sequence: 6,
                credit: 7,
                activated: 8,
                emitted: 900,
                stats: HopStats::default(),
                sections: Vec::from_iter(sections.into_iter().map(|arrivals| Section { from, to, arrivals })),
            };
            let mut bytes = frame.encode();
            prop_assert_eq!(&PackedFrame::from(frame.clone()).encode(), &bytes);
            prop_assert_eq!(PackedFrame::decode(&bytes).map(Frame::from), Ok(frame));
            let place = place.index(bytes.len());
            prop_assert!(PackedFrame::decode(&bytes[..place]).is_err());
            bytes[place] = byte;
            let packed = PackedFrame::decode(&bytes).map(Frame::from);
            prop_assert_eq!(packed.ok(), Frame::decode(&bytes).ok());
        }
    }
}
