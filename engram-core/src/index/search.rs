//! Queries on one generation: a walk through what is linked, a scan of what is not yet, and a second
//! scoring with the full vectors where the graph has codes.

use std::collections::BinaryHeap;

use super::beam::{Bounds, Fate, Walked, descend, walk};
use super::graph::Graph;
use super::order::Scored;
use super::scratch::{Scratch, with_scratch};
use super::shortlist::{SCAN_DEVIATIONS, Shortlist, WALK_DEVIATIONS};
use super::stand_in::Scoring;
use super::vectors::Probe;
use super::{DEFAULT_EFFORT, Hit, SCAN_LIVE_MAX, VectorId};
use crate::kernel::Row;
use crate::types::Metric;

/// A walk that scored so many slots per result that it keeps, or so large a share of the live
/// ones, without an end is hindered by its filter: a scan that asks the filter first is cheaper.
const SCORED_PER_EFFORT: usize = 48;
const SCORED_SHARE: usize = 8;
/// Accepted slots that a filtered walk keeps for each result, at least, at the default effort.
const KEPT_PER_RESULT: usize = 3;
/// What a walk costs for each slot nearer than its worst result, in slots of a scan.
const SCORED_PER_COVERED: usize = 20;
/// Slots that a scan scores at once.
const SCAN_BATCH: usize = 256;
/// For each result so many of those nearest by their int8 codes are scored again.
pub(super) const RESCORED_PER_RESULT: usize = 2;
/// As above, where nothing but codes is in memory and all of them are scanned.
pub(super) const RESCORED_OF_SCAN: usize = 4;

/// What is asked.
#[derive(Clone, Copy)]
pub(crate) struct Ask<'a> {
    pub(crate) query: &'a [f32],
    pub(crate) limit: usize,
    pub(crate) effort: usize,
    pub(crate) accept: &'a dyn Fn(VectorId) -> bool,
    /// Reads full vectors that are not in memory.
    pub(crate) stored: &'a dyn Fn(VectorId) -> Option<Vec<f32>>,
}

pub(super) fn search(graph: &Graph, ask: Ask<'_>) -> Vec<Hit> {
    with_query(graph, ask, |row, probe, scratch| {
        let bounds = open_bounds(
            effort_for((ask.limit, ask.effort), probe),
            live_slots(graph),
        );
        walk_and_tail(graph, ask, bounds, (row, probe), scratch)
            .unwrap_or_else(|| scan_all(graph, ask, row, probe, scratch))
    })
}

/// Searches when `accept` takes nothing but some of `count` candidates: it compares the query with
/// each of them, or walks the graph if that is expected to score fewer slots. `confirm` is `accept` for a
/// vector that is known to be a candidate.
pub(super) fn search_among(
    graph: &Graph,
    ask: Ask<'_>,
    count: usize,
    candidates: &mut dyn Iterator<Item = VectorId>,
    confirm: &dyn Fn(VectorId) -> bool,
) -> Vec<Hit> {
    with_query(graph, ask, |row, probe, scratch| {
        let effort = effort_for((ask.limit, ask.effort), probe);
        if let Some(bounds) = filtered_bounds((ask.limit, effort), count, live_slots(graph))
            && let Some(found) = walk_and_tail(graph, ask, bounds, (row, probe), scratch)
        {
            return found;
        }
        let slots = candidates.filter_map(|id| graph.slot_of(id));
        let mut nearest = Nearest::for_scan(graph, ask, (row, probe), scratch);
        nearest.look_at(slots.filter(|slot| graph.is_live(*slot)), confirm, scratch);
        nearest.finish(ask, row, scratch)
    })
}

/// Of a walk without a count of candidates.
pub(super) fn open_bounds(effort: usize, live: usize) -> Bounds {
    Bounds {
        level: 0,
        effort,
        budget: (effort * SCORED_PER_EFFORT).max(live / SCORED_SHARE),
    }
}

/// Of a walk that accepts some of `count` candidates. `None` if a scan of them is cheaper.
pub(super) fn filtered_bounds(
    (limit, effort): (usize, usize),
    count: usize,
    live: usize,
) -> Option<Bounds> {
    // The products exceed the 32 bits of WebAssembly's `usize`.
    let (candidates, live) = (count as u64, live.max(count).max(1) as u64);
    // A walk sees all slots that are nearer than its worst result, accepted or not. So it covers
    // as much of the graph as an unfiltered one with fewer results.
    let fewest = limit * (KEPT_PER_RESULT * effort).div_ceil(DEFAULT_EFFORT);
    let kept = ((effort as u64 * candidates / live) as usize)
        .max(fewest)
        .clamp(1, effort);
    let covered = kept as u64 * live / candidates.max(1);
    (candidates > covered * SCORED_PER_COVERED as u64).then_some(Bounds {
        level: 0,
        effort: kept,
        budget: count,
    })
}

/// Rescoring can replace a result only if the walk keeps more than are asked for.
pub(super) fn effort_for((limit, effort): (usize, usize), probe: Probe<'_>) -> usize {
    let least = match probe {
        Probe::Int4(..) => limit * RESCORED_PER_RESULT,
        _ => limit,
    };
    effort.max(least).max(1)
}

/// Whether a walk that should have found `wanted` vectors needs no scan after it.
pub(super) fn is_answer(found: &[Hit], wanted: usize, metric: Metric) -> bool {
    // That may be all that the filter takes, or all that the walk could come to.
    let is_short = found.len() < wanted;
    // Under `dot` links lead to long vectors. Where the products are not positive, the best
    // vectors are the short ones, which the walk rarely reaches.
    let points_away =
        metric == Metric::Dot && found.last().is_some_and(|last| last.distance >= 0.0);
    !is_short && !points_away
}

fn live_slots(graph: &Graph) -> usize {
    graph.published().saturating_sub(graph.dead()) as usize
}

/// Walks what is linked and scans the tail. `None` when a scan of everything is cheaper, or needed
/// for a complete answer.
fn walk_and_tail(
    graph: &Graph,
    ask: Ask<'_>,
    bounds: Bounds,
    (row, probe): (&[f32], Probe<'_>),
    scratch: &mut Scratch,
) -> Option<Vec<Hit>> {
    // Read first: what is committed meanwhile is found in the tail.
    let linked = graph.linked();
    let live = live_slots(graph);
    let entry = graph.entry().filter(|_| live > SCAN_LIVE_MAX)?;
    let scoring = Scoring::of_search(graph, probe);
    let entries = [descend(graph, scoring, entry, 0, scratch)];
    let walked = walk(graph, scoring, &entries, bounds, scratch, |slot| {
        match graph.is_live(slot) && (ask.accept)(graph.id(slot)) {
            true => Fate::Keep,
            false => Fate::Through,
        }
    });
    if walked == Walked::OverBudget {
        return None;
    }
    let keep = match graph.vectors.are_coded() {
        true => ask.limit * RESCORED_PER_RESULT,
        false => ask.limit,
    };
    let mut nearest = Nearest::new(graph, probe, keep, scratch).within(ask, WALK_DEVIATIONS);
    // The others are in the tail.
    let found = scratch.pool.results().filter(|found| found.slot() < linked);
    match &mut nearest.shortlist {
        Some(shortlist) => found.for_each(|found| shortlist.offer(found, || true)),
        None => nearest.found.extend(found.take(keep)),
    }
    nearest.scan(linked, ask, scratch);
    let found = nearest.finish(ask, row, scratch);
    is_answer(&found, ask.limit.min(live), graph.shape.metric).then_some(found)
}

pub(super) fn scan(graph: &Graph, ask: Ask<'_>) -> Vec<Hit> {
    with_query(graph, ask, |row, probe, scratch| {
        scan_all(graph, ask, row, probe, scratch)
    })
}

fn scan_all(
    graph: &Graph,
    ask: Ask<'_>,
    row: &[f32],
    probe: Probe<'_>,
    scratch: &mut Scratch,
) -> Vec<Hit> {
    let mut nearest = Nearest::for_scan(graph, ask, (row, probe), scratch);
    nearest.scan(0, ask, scratch);
    nearest.finish(ask, row, scratch)
}

/// Lends a scratch, the query as it is, and in the form in which graphs are walked.
fn with_query<R>(
    graph: &Graph,
    ask: Ask<'_>,
    run: impl FnOnce(&[f32], Probe<'_>, &mut Scratch) -> R,
) -> R {
    let dimension = graph.shape.dimension as usize;
    assert!(
        ask.query.len() == dimension,
        "a query of the wrong dimension: {}",
        ask.query.len()
    );
    with_scratch(|scratch| {
        let mut row = std::mem::take(&mut scratch.row);
        let mut codes = std::mem::take(&mut scratch.codes);
        row.set(ask.query);
        if graph.shape.metric == Metric::Cosine {
            // A query without a direction is as far from everything; it stays as it is.
            let _ = row.normalise();
        }
        let probe = graph.vectors.query(&row, &mut codes);
        let result = run(&row, probe, scratch);
        (scratch.row, scratch.codes) = (row, codes);
        result
    })
}

/// The nearest accepted live slots of those that it is shown.
struct Nearest<'a> {
    graph: &'a Graph,
    probe: Probe<'a>,
    keep: usize,
    found: BinaryHeap<Scored>,
    /// Takes the place of `found` where the codes bound their error.
    shortlist: Option<Shortlist<'a>>,
}

impl<'a> Nearest<'a> {
    fn new(graph: &'a Graph, probe: Probe<'a>, keep: usize, scratch: &mut Scratch) -> Self {
        Self {
            graph,
            probe,
            keep,
            found: std::mem::take(&mut scratch.nearest),
            shortlist: None,
        }
    }

    fn within(mut self, ask: Ask<'_>, deviations: f32) -> Self {
        if let Probe::Int4(nibbles, probe) = self.probe {
            self.shortlist = Some(Shortlist::new(nibbles, probe, ask.limit, deviations));
        }
        self
    }

    /// Compares with the full vectors where they are in memory, else with the codes.
    fn for_scan(
        graph: &'a Graph,
        ask: Ask<'_>,
        (row, probe): (&'a [f32], Probe<'a>),
        scratch: &mut Scratch,
    ) -> Self {
        match graph.vectors.full_query(row) {
            Some(full) => Self::new(graph, full, ask.limit, scratch),
            None => Self::new(graph, probe, ask.limit * RESCORED_OF_SCAN, scratch)
                .within(ask, SCAN_DEVIATIONS),
        }
    }

    /// Looks at the slots from `start` on.
    fn scan(&mut self, start: u32, ask: Ask<'_>, scratch: &mut Scratch) {
        let graph = self.graph;
        let live = (start..graph.published()).filter(|slot| graph.is_live(*slot));
        let accepted = live.filter(|slot| (ask.accept)(graph.id(*slot)));
        self.look_at(accepted, &|_| true, scratch);
    }

    /// Asks `confirm` only about slots that are near enough, since it may read storage.
    fn look_at(
        &mut self,
        slots: impl Iterator<Item = u32>,
        confirm: &dyn Fn(VectorId) -> bool,
        scratch: &mut Scratch,
    ) {
        scratch.batch.clear();
        for slot in slots {
            scratch.batch.push(slot);
            if scratch.batch.len() == SCAN_BATCH {
                self.score(confirm, scratch);
            }
        }
        self.score(confirm, scratch);
    }

    fn score(&mut self, confirm: &dyn Fn(VectorId) -> bool, scratch: &mut Scratch) {
        let Scratch {
            batch, measured, ..
        } = scratch;
        self.graph.vectors.measure(self.probe, batch, measured);
        for (slot, distance) in batch.drain(..).zip(&measured.distances) {
            let found = Scored::new(*distance, slot);
            if let Some(shortlist) = &mut self.shortlist {
                shortlist.offer(found, || confirm(self.graph.id(slot)));
            } else if self.found.len() < self.keep {
                self.found
                    .extend(confirm(self.graph.id(slot)).then_some(found));
            } else if let Some(mut worst) = self.found.peek_mut()
                && found < *worst
                && confirm(self.graph.id(slot))
            {
                *worst = found;
            }
        }
    }

    /// The answer, nearest first.
    fn finish(self, ask: Ask<'_>, row: &[f32], scratch: &mut Scratch) -> Vec<Hit> {
        let graph = self.graph;
        let mut found = match self.shortlist {
            Some(mut shortlist) => {
                let mut other = Row::empty();
                shortlist.finish(|slot| {
                    other.set(&(ask.stored)(graph.id(slot))?);
                    Some(graph.vectors.distance(row, &other))
                })
            }
            None => self.found.into_sorted_vec(),
        };
        if let Probe::Int8(..) = self.probe {
            rescore(graph, ask, row, &mut found, scratch);
        }
        let hit = |found: &Scored| Hit {
            id: graph.id(found.slot()),
            distance: found.distance().0,
        };
        let hits = found.iter().take(ask.limit).map(hit).collect();
        found.clear();
        scratch.nearest = BinaryHeap::from(found);
        hits
    }
}

/// Puts what was found by codes into the order of the full vectors. What storage does not give keeps
/// the distance of its codes.
fn rescore(graph: &Graph, ask: Ask<'_>, row: &[f32], found: &mut [Scored], scratch: &mut Scratch) {
    let Scratch {
        batch, measured, ..
    } = scratch;
    batch.clear();
    batch.extend(found.iter().map(|found| found.slot()));
    match graph.vectors.full_query(row) {
        Some(full) => graph.vectors.measure(full, batch, measured),
        None => {
            measured.distances.clear();
            let distance = |found: &Scored| match (ask.stored)(graph.id(found.slot())) {
                Some(other) => graph.vectors.distance(row, &Row::new(&other)),
                None => found.distance(),
            };
            let distances = found.iter().map(distance);
            measured.distances.extend(distances);
        }
    }
    for (found, distance) in found.iter_mut().zip(&measured.distances) {
        *found = Scored::new(*distance, found.slot());
    }
    found.sort_unstable();
}
