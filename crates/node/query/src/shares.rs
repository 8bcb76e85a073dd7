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
use super::pieces::{ENTRY_RECORDS_MAX, Share};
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
        let mut ops = draft.ops.iter().chain(&draft.revised);
        return match draft.edges.is_empty() && ops.all(|it| slots.contains(it.home())) {
            true => Ok(Validation::Within(excerpt.premises.clone(), None)),
            false => Err(store.unfit()),
        };
    }
    let (places, mut part, mut known) = (&draft.space.partitions, 0, None);
    let records = draft.edges.len() + draft.ops.len() + draft.revised.len();
    let is_large = records > ENTRY_RECORDS_MAX.get();
    if places.len() > 1 || is_large {
        let mut reads = store.read_keys()?;
        let mut used = BTreeSet::from_iter(draft.sources.values().copied());
        let ops = draft.ops.iter().chain(&draft.revised);
        used.extend(ops.flat_map(|it| parts_of(places, it)));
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

/// Takes the writes out of a draft, and returns a share for each partition that has any.
pub fn take_shares(draft: &mut Draft) -> Vec<Share> {
    let ops = (0..).zip(std::mem::take(&mut draft.ops));
    let (edges, places) = (std::mem::take(&mut draft.edges), &draft.space.partitions);
    if let [place] = places[..] {
        let ops = ops.collect();
        return vec![Share { place, edges, ops }];
    }
    let mut shares = BTreeMap::<usize, (Vec<_>, Vec<_>)>::new();
    for edge in edges {
        let part = draft.sources[&edge.0.from];
        shares.entry(part).or_default().0.push(edge);
    }
    for op in ops {
        let parts = parts_of(places, &op.1);
        let copies = std::iter::repeat_n(op, parts.len());
        for (part, op) in parts.zip(copies) {
            shares.entry(part).or_default().1.push(op);
        }
    }
    let shares = shares.into_iter().map(|(part, (edges, ops))| Share {
        place: places[part],
        edges,
        ops,
    });
    shares.collect()
}
