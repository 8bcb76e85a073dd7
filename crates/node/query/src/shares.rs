//! Divides a transaction among its partitions, and chooses how its reads are validated.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use engram_api::base::views::{Pin, View};
use engram_cluster::control::PartitionRecord;
use engram_core::command::Op;
use engram_core::limits::COMMAND_BYTES_MAX;
use engram_core::transaction::{Premises, ReadKeys, is_in_every_partition};
use engram_cypher::Error;

use super::changes::Draft;
use super::op_list::{ENTRY_RECORDS_MAX, Indexed, OpList};
use super::pieces::Share;
use super::store::EngineStore;

/// Changes take at most so many times their estimate in the log.
const ESTIMATE_ERROR: usize = 8;

pub enum Validation {
    /// It reads and writes one partition, whose log tests the premises. With the keys of its reads, if these list none
    /// or its changes may not fit into one entry.
    Within(Premises, Option<Box<(Pin, ReadKeys)>>),
    /// The reads of each partition.
    Across(Vec<(Pin, ReadKeys)>),
}

/// The parts that take an operation. Each has a copy of the space's schema.
fn parts_of(places: &[PartitionRecord], op: &Op) -> Range<usize> {
    if is_in_every_partition(op) {
        return 0..places.len();
    }
    let slot = op.home();
    let part = places.partition_point(|it| it.slots.end <= slot.0);
    part..part + 1
}

/// May block.
pub fn validation(store: &EngineStore, draft: &Draft) -> Result<Validation, Error> {
    if let Some((_, excerpt)) = store.snapshot().excerpt() {
        let slots = store.snapshot().parts[0].place.slots;
        return match draft.edges.is_empty() && draft.all_ops().all(|it| slots.contains(it.home())) {
            true => Ok(Validation::Within(excerpt.premises.clone(), None)),
            false => Err(store.unfit()),
        };
    }
    let (places, mut part, mut known) = (&draft.space.partitions, 0, None);
    let records = draft.edges.len() + draft.ops.len() + draft.revised.len();
    let is_large = records > ENTRY_RECORDS_MAX.get() || draft.ops.has_encoded();
    if places.len() > 1 || is_large {
        let mut reads = store.read_keys()?;
        let mut used = BTreeSet::from_iter(draft.sources.values().copied());
        let ops = draft.all_ops().take_while(|_| !is_large);
        used.extend(ops.flat_map(|it| parts_of(places, &it)));
        used.extend((0..reads.len()).filter(|it| !reads[*it].is_empty()));
        if used.len() > 1 || is_large {
            let reads = store.snapshot().views().map(View::pin).zip(reads).collect();
            return Ok(Validation::Across(reads));
        }
        part = used.pop_first().unwrap_or(0);
        known = Some(reads.swap_remove(part));
    }
    let premises = store.premises(part)?;
    // The embedder has yet to add its vectors.
    let dimension = draft
        .space
        .embedder()
        .map_or(0, |_| draft.space.config.dimension);
    let most_bytes = ESTIMATE_ERROR * draft.bytes + records * size_of::<f32>() * dimension as usize;
    if premises.observed.is_some() && most_bytes < COMMAND_BYTES_MAX / 4 * 3 {
        return Ok(Validation::Within(premises, None));
    }
    let reads = match known {
        Some(reads) => reads,
        None => store.read_keys()?.swap_remove(part),
    };
    let pin = store.snapshot().views().nth(part).map(View::pin);
    Ok(Validation::Within(
        premises,
        pin.map(|it| Box::new((it, reads))),
    ))
}

/// Collects what a transaction writes in each partition.
pub struct Shares<'a> {
    places: &'a [PartitionRecord],
    by_part: BTreeMap<usize, Share>,
    is_large: bool,
}

impl<'a> Shares<'a> {
    /// Takes the edges out of a draft that has its operations yet.
    pub fn new(places: &'a [PartitionRecord], draft: &mut Draft) -> Self {
        let mut shares = Self {
            places,
            by_part: BTreeMap::new(),
            is_large: draft.ops.has_encoded(),
        };
        let edges = std::mem::take(&mut draft.edges);
        if let [_] = places {
            shares.of(0).edges = edges;
        } else {
            for edge in edges {
                shares.of(draft.sources[&edge.0.from]).edges.push(edge);
            }
        }
        shares
    }

    fn of(&mut self, part: usize) -> &mut Share {
        self.by_part.entry(part).or_insert_with(|| Share {
            place: self.places[part],
            edges: Vec::new(),
            ops: match self.is_large {
                true => OpList::encoding(),
                false => OpList::default(),
            },
        })
    }

    pub fn add(&mut self, ops: Vec<Indexed>) {
        if self.places.len() == 1 && !self.is_large && self.of(0).ops.is_empty() {
            return self.of(0).ops = ops.into();
        }
        for op in ops {
            let parts = parts_of(self.places, &op.1);
            let copies = std::iter::repeat_n(op, parts.len());
            for (part, op) in parts.zip(copies) {
                self.of(part).ops.push(op);
            }
        }
    }

    /// A share for each partition that has writes.
    pub fn finish(self) -> Vec<Share> {
        self.by_part.into_values().collect()
    }
}
