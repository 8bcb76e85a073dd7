//! The partitions that one node reads for an `exact` spread, and what it reports of them.

use std::collections::BTreeSet;

use super::Adjacency;
use super::ledger::{ByRemaining, Cell, Cells, book};
use super::outcome::Top;
use super::parameters::SpreadParameters;
use super::participant::Pace;
use super::reference::missing;
use super::wire::{Arrival, QueryId, Report, ReportEnd};
use super::workbench::Workbench;
use crate::types::{MemoryHash, MemoryId, NodeId, PartitionId};

/// Arrivals that a quick step takes in, and memories and edges that it looks at in a hop: some ten
/// microseconds.
pub(super) const QUICK_MAX: u64 = if cfg!(test) { 8 } else { 4_096 };

pub(super) struct Local<A> {
    pub partition: PartitionId,
    pub adjacency: A,
    pub bench: Workbench,
    seeds: Vec<(MemoryHash, u64)>,
}

impl<A: Adjacency> Local<A> {
    pub fn new(partition: PartitionId, adjacency: A, parameters: &SpreadParameters) -> Self {
        Self {
            partition,
            bench: Workbench::new(&adjacency, parameters),
            adjacency,
            seeds: Vec::new(),
        }
    }

    /// Keeps the arrivals of hop 0 for the report, and books them.
    pub fn note_seeds(
        &mut self,
        seeds: &[Arrival],
        rules: &SpreadParameters,
        consumed: &mut Cells,
    ) {
        let cell = Cell {
            from: None,
            to: self.partition,
            remaining: rules.hops,
        };
        for seed in seeds {
            book(consumed, cell, u128::from(seed.amount));
            self.seeds.push((seed.target, seed.amount));
        }
    }

    /// `None` when a quick step cannot tell them.
    fn ids(&self, memories: &[MemoryHash], pace: Pace) -> Result<Option<Vec<MemoryId>>, A::Error> {
        let at_hand = self.adjacency.ids_at_hand(memories);
        if at_hand.is_some() || pace == Pace::Quick {
            return Ok(at_hand);
        }
        let ids = memories.iter().map(|memory| self.adjacency.id(*memory));
        ids.collect::<Result<_, _>>().map(Some)
    }
}

/// Whether a hop takes no more than a moment.
pub(super) fn is_quick<A>(locals: &[Local<A>], parameters: &SpreadParameters, hop: u32) -> bool {
    let ahead = locals
        .iter()
        .map(|it| it.bench.ahead(parameters, hop, QUICK_MAX));
    (ahead.sum::<Option<u64>>()).is_some_and(|ahead| ahead <= QUICK_MAX)
}

/// What these partitions answer, without the hops and the accounts. `None` when a quick step cannot tell it.
pub(super) fn report<A: Adjacency>(
    locals: &mut [Local<A>],
    parameters: &SpreadParameters,
    (query, attempt, source): (QueryId, u32, NodeId),
    pace: Pace,
) -> Result<Option<Report>, A::Error> {
    // Paths, and seeds that no hop has looked at, have to be read.
    let mut seeds = locals.iter().flat_map(|local| &local.seeds);
    if pace == Pace::Quick && (parameters.explain || seeds.any(|(_, amount)| *amount == 0)) {
        return Ok(None);
    }
    // One more than is answered: it tells how certain the last place is.
    let limit = parameters.limit.saturating_add(1);
    let mut top = Top::new(limit);
    for (index, local) in locals.iter().enumerate() {
        for (memory, total) in local.bench.top(limit) {
            top.offer(total, (memory, index));
        }
    }
    let activated: Vec<((MemoryHash, usize), u64)> = top.finish().collect();
    let mut names = Vec::new();
    for (index, local) in locals.iter().enumerate() {
        let here = activated.iter().filter(|((_, at), _)| *at == index);
        let memories: Vec<MemoryHash> = here.map(|((memory, _), _)| *memory).collect();
        let Some(ids) = local.ids(&memories, pace)? else {
            return Ok(None);
        };
        names.extend(memories.into_iter().zip(ids));
    }
    let activated = activated.into_iter();
    let mut report = Report {
        query,
        attempt,
        source,
        lamport: 0,
        end: ReportEnd::Complete,
        hops: Vec::new(),
        pinned: Vec::new(),
        activated: Vec::from_iter(activated.map(|((memory, _), total)| (memory, total))),
        activated_total: 0,
        missing_seeds: Vec::new(),
        sent: Cells::new(),
        consumed: Cells::new(),
        rounding: ByRemaining::new(),
        trace: Vec::new(),
        names,
    };
    for local in locals {
        (report.pinned).push((local.partition, local.adjacency.pinned()));
        report.activated_total += local.bench.activated();
        let trace = local.bench.take_trace();
        let traced: BTreeSet<_> = trace.iter().map(|entry| entry.memory).collect();
        for memory in traced {
            report.names.push((memory, local.adjacency.id(memory)?));
        }
        let seeds = local.seeds.iter().map(|(memory, _)| *memory);
        (report.missing_seeds).extend(missing(&local.adjacency, seeds)?);
        report.trace.extend(trace);
    }
    Ok(Some(report))
}
