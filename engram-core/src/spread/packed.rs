//! A [`Frame`], whose arrivals stay encoded from the hop that sends them to the hop that takes them in.
//!
//! A large spread passes on an arrival for every few edges that it follows. As values, these take three times the memory
//! and cost more than the edges.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::annex::Annex;
use super::dictionary::Numbering;
use super::numbered::Numbered;
use super::outcome::HopStats;
use super::wire::{Arrival, Best, appended};
use crate::types::{MemoryHash, Relation};

/// Room for a hash, an amount of 64 bits in groups of seven, and the byte that says "no predecessor".
const PLAIN_BYTES: usize = 16 + 10 + 1;
/// Room that a section begins with. Most sections of a small spread never need more.
const FIRST_BYTES: usize = 256;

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
            self.bytes = appended(std::mem::take(&mut self.bytes), best);
        }
        self.count(arrival);
    }

    pub fn append(&mut self, other: &Self) {
        self.bytes.extend_from_slice(&other.bytes);
        self.len += other.len;
        self.explained += other.explained;
        self.sum += other.sum;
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

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (mut arrivals, mut rest) = (Self::default(), bytes);
        while !rest.is_empty() {
            arrivals.count(&take_arrival(&mut rest)?);
        }
        arrivals.bytes = bytes.to_vec();
        Some(arrivals)
    }
}

impl Serialize for Arrivals {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.bytes)
    }
}

impl<'de> Deserialize<'de> for Arrivals {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::decode(<&[u8]>::deserialize(deserializer)?)
            .ok_or_else(|| D::Error::custom("an arrival is cut or malformed"))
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
        1 => Some(take_best(bytes)?),
        _ => return None,
    };
    Some(Arrival {
        target: MemoryHash(*target),
        amount,
        best,
    })
}

fn take_best(bytes: &mut &[u8]) -> Option<Best> {
    let (best, rest): (Best, _) = postcard::take_from_bytes(bytes).ok()?;
    *bytes = rest;
    Relation::is_name(best.relation.as_str()).then_some(best)
}

/// What arrives at one partition from one other in one hop.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Section {
    /// The places of the partitions in the plan. Seeds, and what a coordinator has merged, come from none.
    pub from: Option<usize>,
    pub to: usize,
    pub hop: u32,
    pub named: Arrivals,
    /// With the numbering of the arrays of `to`.
    pub numbered: Option<Box<(Numbering, Numbered)>>,
}

impl Section {
    pub fn amounts(&self) -> u64 {
        self.named.len + self.numbered.as_ref().map_or(0, |it| it.1.len)
    }

    pub fn sum(&self) -> u128 {
        self.named.sum + self.numbered.as_ref().map_or(0, |it| it.1.sum)
    }
}

/// The sections of one hop while they are filled, source by source. A partition that gets nothing has none.
pub(super) struct Sections {
    from: Option<usize>,
    hop: u32,
    /// By place: one more than the position of its latest section, or 0.
    positions: Vec<u32>,
    /// The sections before this position are of earlier sources.
    first: u32,
    sections: Vec<Section>,
}

impl Sections {
    /// Until [`Self::begin`], its sections have no source.
    pub fn new(places: usize, hop: u32) -> Self {
        Self {
            from: None,
            hop,
            positions: vec![0; places],
            first: 0,
            sections: Vec::new(),
        }
    }

    /// Goes on with the sections of another source.
    pub fn begin(&mut self, from: usize) {
        (self.from, self.first) = (Some(from), self.sections.len() as u32);
    }

    /// Those of the current source.
    pub fn current(&self) -> &[Section] {
        &self.sections[self.first as usize..]
    }

    #[inline]
    pub fn to(&mut self, to: usize) -> &mut Section {
        if self.positions[to] <= self.first {
            self.open(to);
        }
        &mut self.sections[self.positions[to] as usize - 1]
    }

    #[cold]
    fn open(&mut self, to: usize) {
        self.sections.push(Section {
            from: self.from,
            to,
            hop: self.hop,
            named: Arrivals {
                bytes: Vec::with_capacity(FIRST_BYTES),
                ..Arrivals::default()
            },
            numbered: None,
        });
        self.positions[to] = self.sections.len() as u32;
    }

    pub fn finish(self) -> Vec<Section> {
        self.sections
    }
}

/// Activation from one node to another.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Frame {
    /// The hop at which the activation arrives. It is 1 in `async` mode, where each section has its own.
    pub hop: u32,
    /// Tells the frames of one source to one receiver apart.
    pub sequence: u32,
    /// Distinct memories activated at the source up to the hop before.
    pub activated: u64,
    /// Arrivals that the source has for this hop, kept or sent to anybody; 0 at all sources ends the spread.
    pub emitted: u64,
    /// What the source did in the hop before.
    pub stats: HopStats,
    pub(super) sections: Vec<Section>,
    pub(super) annex: Annex,
}

impl Frame {
    pub(super) fn of(sections: Vec<Section>) -> Self {
        Self {
            sections,
            ..Self::default()
        }
    }

    /// How many it carries. An entry of a dictionary counts as one.
    pub(super) fn amounts(&self) -> u64 {
        self.sections.iter().map(Section::amounts).sum::<u64>() + self.annex.items()
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    impl FromIterator<Arrival> for Arrivals {
        fn from_iter<T: IntoIterator<Item = Arrival>>(values: T) -> Self {
            let mut arrivals = Self::default();
            values.into_iter().for_each(|it| arrivals.push(&it));
            arrivals
        }
    }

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
        fn a_frame_returns_its_arrivals_and_refuses_cut_bytes(
            sections in vec(vec(arrival(), 0..5), 0..4),
            place in any::<prop::sample::Index>(),
        ) {
            let section = |values: &Vec<Arrival>| Section { named: values.iter().cloned().collect(), ..Section::default() };
            let frame = Frame {
                emitted: 900,
                sections: sections.iter().map(section).collect(),
                ..Frame::default()
            };
            let bytes = appended(Vec::new(), &frame);
            let decoded: Frame = postcard::from_bytes(&bytes).unwrap();
            prop_assert_eq!(&appended(Vec::new(), &decoded), &bytes);
            let arrivals = decoded.sections.iter().map(|it| Vec::from_iter(it.named.iter()));
            prop_assert_eq!(Vec::from_iter(arrivals), sections);
            prop_assert!(postcard::from_bytes::<Frame>(&bytes[..place.index(bytes.len())]).is_err());
        }
    }
}
