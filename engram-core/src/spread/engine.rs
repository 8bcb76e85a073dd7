//! The kernel: one partition's part of a spread, which is [`super::rules`] by vertex number.
//!
//! A hop has two phases. *Counting* goes through the vertices with arrivals and applies filter,
//! threshold, revisit and refractory rules to each added-up amount. *Sending* splits what the
//! counted ones send and adds the shares up at their targets. While few vertices have arrivals
//! they are kept in a list; when many edges are followed the list costs more than it saves, and
//! the next counting looks at all vertices in their order instead. A partition among several marks
//! them with a bit instead, because most of its targets leave it and others arrive. Sums of integers
//! commute, so neither this nor the number of threads changes a bit.
//!
//! Vertices that the projection does not know get numbers behind its own, for this query. Their edges, and those of
//! vertices that have changed, are read through the adjacency. Without arrays, that holds for all vertices.

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::{Arc, LazyLock};

use parking_lot::Mutex;

use super::crew::{Alone, Crew};
use super::numbered::Numbered;
use super::outcome::{HopStats, Top, most_activated};
use super::parameters::{Normalization, SpreadParameters};
use super::projection::{ChangedVertices, Edge, Projected, Projection, ProjectionBuilder};
use super::reference::SpreadError;
use super::scratch::{Adder, BLOCK, Found, Marked, Scratch, Sender};
use super::split::{QuickSplit, Split, unnormalized};
use super::wire::{Arrival, Best, TraceEntry};
use super::{Adjacency, OutEdge};
use crate::by_hash::ByHash;
use crate::edges::decayed;
use crate::kernel::prefetch;
use crate::limits::SPREAD_TARGETS_MAX;
use crate::planted;
use crate::types::{Decay, HashSlot, MemoryHash, Relation, SlotRange, Unit};

/// One in so many vertices must be a target, counted with doubles, for a hop to be dense.
const DENSE_SHARE: usize = 8;
/// A hop is worth [`Outlet::take_marked`] from so many edges, and from one edge in so many vertices.
const OFFERED_EDGES_MIN: planted::Limit<u64> =
    planted::limit(if cfg!(test) { 3 } else { 1_024 }, 1);
const OFFERED_SHARE: usize = 128;
/// Edges of one hop below which more threads are not worth their pieces.
const CREW_EDGES_MIN: u64 = if cfg!(test) { 4 } else { 1 << 16 };
/// The same for a partition among several. Its threads save less: they leave no marks, and one of them sorts
/// out the targets.
const PART_CREW_EDGES_MIN: u64 = 4 * CREW_EDGES_MIN;
/// Targets of one merging piece, at least.
const PIECE_TARGETS_MIN: usize = if cfg!(test) { 4 } else { 1_024 };
/// Pieces per lane: enough that an uneven one does not hold up the others.
const PIECES_PER_LANE: usize = 4;
/// Senders whose edges are read together. A query that is called off ends after these.
const PIECE_SENDERS: usize = if cfg!(test) { 2 } else { 256 };
/// Their shares are added up whenever so many have gathered, while those are still in the cache.
const SHARES_AT_ONCE: usize = if cfg!(test) { 3 } else { 1_024 };

/// Edges between the one that is followed and the one whose target is fetched from memory.
const EDGES_AHEAD: usize = 32;
/// The same for the vertices of a list.
const VERTICES_AHEAD: usize = 16;
/// Hashes whose buckets are fetched from memory together.
const HASHES_AT_ONCE: usize = 64;

/// Stands in where a partition has no arrays.
static NO_ARRAYS: LazyLock<Arc<Projected>> = LazyLock::new(|| {
    let mut builder = ProjectionBuilder::new(false);
    builder.seal_vertices();
    Arc::new(Projected {
        graph: Arc::new(builder.finish()),
        changed: ChangedVertices::default(),
        decay: Decay::None,
        now_millis: 0,
        filtered: false,
    })
});

/// The state of one query at one partition.
pub(super) struct Engine {
    projected: Arc<Projected>,
    /// Shares for these slots stay here for the next hop. The others go to the outlet.
    slots: SlotRange,
    scratch: Scratch,
    extra: Extra,
    edge_rules: EdgeRules,
    /// Amounts below it count, and are not sent on.
    pub(super) cut_off: u64,
    /// The sum of those amounts in this hop.
    cut: u64,
    /// With `explain`: by vertex, the best share of what has arrived for the next hop.
    bests: Vec<Option<Best>>,
    /// With `explain`: all that has counted.
    pub(super) trace: Vec<TraceEntry>,
}

/// Vertices without a place in the projection.
#[derive(Default)]
struct Extra {
    numbers: ByHash<u32>,
    names: Vec<MemoryHash>,
    /// Known where an edge has led to the vertex, and it is not here.
    slots: Vec<Option<HashSlot>>,
}

/// What the query asks of edges.
struct EdgeRules {
    /// Factor by relation number; `None` is not followed. Empty: all are, with factor 1.
    factors: Vec<Option<Unit>>,
    decays: bool,
    /// Weights count as they are stored, and every edge gets its share.
    are_plain: bool,
}

impl EdgeRules {
    fn new(projected: &Projected, parameters: &SpreadParameters) -> Self {
        let names = projected.graph.relation_names().iter();
        let factor = |relation| parameters.effective_weight(relation, Unit::ONE);
        let factors = match parameters.ignores_relations() {
            true => Vec::new(),
            false => names.map(factor).collect(),
        };
        let decays = projected.graph.has_stamps();
        Self {
            are_plain: factors.is_empty() && !decays && parameters.sends_whole_fan(),
            factors,
            decays,
        }
    }
}

/// Where shares go: straight to the next hop, or into buckets by ranges of targets.
trait Sink {
    fn add(&mut self, target: u32, share: u64);

    /// A share for this target follows soon.
    fn expect(&self, _target: u32) {}
}

/// Few targets: they are listed.
struct Listed<'a> {
    next: &'a mut [u64],
    touched: &'a mut Vec<u32>,
}

impl Sink for Listed<'_> {
    #[inline]
    fn add(&mut self, target: u32, share: u64) {
        let held = &mut self.next[target as usize];
        if *held == 0 && share > 0 {
            self.touched.push(target);
        }
        *held = held.saturating_add(share);
    }
}

/// Many targets: they are found by looking.
struct Unlisted<'a>(&'a mut [u64]);

impl Sink for Unlisted<'_> {
    #[inline]
    fn add(&mut self, target: u32, share: u64) {
        let held = &mut self.0[target as usize];
        *held = held.saturating_add(share);
    }

    #[inline]
    fn expect(&self, target: u32) {
        prefetch(&self.0[target as usize]);
    }
}

impl Sink for Adder<'_> {
    #[inline]
    fn add(&mut self, target: u32, share: u64) {
        self.put(target, share);
    }
}

/// For several threads: shares by ranges of 2^`shift` targets.
struct Bucketed {
    buckets: Vec<Vec<(u32, u64)>>,
    shift: u32,
}

impl Sink for Bucketed {
    #[inline]
    fn add(&mut self, target: u32, share: u64) {
        if share > 0 {
            self.buckets[(target >> self.shift) as usize].push((target, share));
        }
    }
}

/// Activation on its way to a slot's partition.
#[derive(Debug)]
pub(super) struct Outgoing {
    pub(super) slot: HashSlot,
    pub(super) arrival: Arrival,
}

/// Takes what a hop sends to other partitions.
pub(super) trait Outlet {
    fn send(&mut self, outgoing: Outgoing);

    /// Is offered the amounts of a large hop first. Returns how many it has taken.
    fn take_marked(&mut self, _graph: &Projection, _amounts: &mut Marked<'_>) -> u64 {
        0
    }
}

impl<F: FnMut(Outgoing)> Outlet for F {
    #[inline]
    fn send(&mut self, outgoing: Outgoing) {
        self(outgoing);
    }
}

/// What one hop did.
#[derive(Debug, Default)]
pub(super) struct Sent {
    pub(super) stats: HopStats,
    /// Arrivals that were given to the outlet.
    pub(super) outgoing: u64,
    /// What waits here for the next hop; where nothing is sent on, only whether it is 0 matters.
    pub(super) kept: u64,
    /// What the cut-off and rounding down can have taken from all shares together, at most. Rounding takes less
    /// than 1 for each edge, and for each memory that sends.
    pub(super) pruned: u64,
}

impl Engine {
    pub(super) fn new(
        arrays: Option<&Arc<Projected>>,
        slots: SlotRange,
        parameters: &SpreadParameters,
    ) -> Self {
        // Paths need every single share, and the loops over the arrays keep only sums.
        let arrays = arrays.filter(|_| !parameters.explain);
        let projected = arrays.unwrap_or_else(|| &NO_ARRAYS);
        let mut scratch = projected.graph.scratch();
        scratch.keeps_sent = parameters.refractory_hops > 0;
        scratch.grow(scratch.next.len());
        Self {
            projected: Arc::clone(projected),
            slots,
            scratch,
            extra: Extra::default(),
            edge_rules: EdgeRules::new(projected, parameters),
            cut_off: 0,
            cut: 0,
            bests: Vec::new(),
            trace: Vec::new(),
        }
    }

    /// Distinct memories activated so far.
    pub(super) fn activated(&self) -> u64 {
        self.scratch.activated.len() as u64
    }

    /// The most activated: greatest total, then least hash.
    pub(super) fn top(&self, limit: usize) -> Vec<(MemoryHash, u64)> {
        let totals = &self.scratch.total;
        let activated = self.scratch.activated.iter();
        if !self.extra.names.is_empty() {
            let named = activated.map(|vertex| (self.name(*vertex), totals[*vertex as usize]));
            return most_activated(named, limit);
        }
        // The order of numbers is that of hashes, so only what is answered has to be named.
        let mut top = Top::new(limit);
        for vertex in activated {
            top.offer(totals[*vertex as usize], *vertex);
        }
        let best = top.finish();
        best.map(|(vertex, total)| (self.name(vertex), total))
            .collect()
    }

    /// Takes in what others sent here for the next hop.
    pub(super) fn take(&mut self, mut arrivals: impl Iterator<Item = Arrival>) {
        if self.arrays().is_none() {
            for arrival in arrivals {
                let vertex = self.extra_number(arrival.target);
                self.arrive(vertex, arrival.amount);
                if let Some(best) = arrival.best
                    && self.is_best(vertex, (best.share, best.source, &best.relation))
                {
                    self.keep_best(vertex, best);
                }
            }
            return;
        }
        let mut targets = [MemoryHash([0; 16]); HASHES_AT_ONCE];
        let mut amounts = [0; HASHES_AT_ONCE];
        loop {
            let mut len = 0;
            for arrival in arrivals.by_ref().take(HASHES_AT_ONCE) {
                (targets[len], amounts[len]) = (arrival.target, arrival.amount);
                len += 1;
            }
            self.graph().fetch(&targets[..len]);
            for (target, amount) in targets[..len].iter().zip(amounts) {
                let known = self.graph().find(*target);
                let vertex = known.unwrap_or_else(|| self.extra_number(*target));
                self.arrive(vertex, amount);
            }
            if len < HASHES_AT_ONCE {
                return;
            }
        }
    }

    /// As [`Self::take`], with numbers of the projection.
    pub(super) fn take_numbered(&mut self, arrivals: &Numbered) {
        let mut adder = self.scratch.marked().adder();
        arrivals.for_each(|vertex, amount| adder.put(vertex, amount));
    }

    /// The arrays that it works on.
    pub(super) fn arrays(&self) -> Option<&Projection> {
        Some(self.graph()).filter(|graph| graph.vertices() > 0)
    }

    /// Memories and edges that `hop` will look at, at most; `None` where some have to be read from
    /// the store, or where they are not listed. Stops counting above `enough`.
    pub(super) fn ahead(
        &self,
        parameters: &SpreadParameters,
        hop: u32,
        enough: u64,
    ) -> Option<u64> {
        let touched = &self.scratch.touched;
        if self.scratch.found != Found::Listed || self.projected.filtered {
            return None;
        }
        let mut ahead = touched.len() as u64;
        for vertex in touched {
            if ahead > enough {
                break;
            }
            if !self.is_as_projected(*vertex) {
                return None;
            }
            if parameters.may_send(hop, None) {
                ahead += self.graph().source(*vertex).1.len() as u64;
            }
        }
        Some(ahead)
    }

    /// Applies the rules to everything that arrived in `hop`: what was taken in, and what the hop
    /// before left here.
    pub(super) fn process<A: Adjacency>(
        &mut self,
        adjacency: &A,
        parameters: &SpreadParameters,
        hop: u32,
        (crew, outlet): (&dyn Crew, impl Outlet),
    ) -> Result<Sent, SpreadError<A::Error>> {
        let counted = self.count(adjacency, parameters, hop);
        let active = counted.map_err(SpreadError::Adjacency)?;
        let tally = self.send(adjacency, parameters, hop, crew)?;
        let (outgoing, kept) = self.sort_out(tally.followed, outlet);
        if outgoing > SPREAD_TARGETS_MAX as u64 {
            return Err(SpreadError::TooManyTargets);
        }
        let cut = u128::from(std::mem::take(&mut self.cut)) * u128::from(parameters.decay.bits());
        let cut = cut.div_ceil(u128::from(Unit::ONE.bits())) as u64;
        Ok(Sent {
            stats: HopStats {
                hop,
                active,
                edges_followed: tally.followed,
            },
            outgoing,
            kept,
            pruned: cut.saturating_add(tally.looked_at),
        })
    }

    fn graph(&self) -> &Projection {
        &self.projected.graph
    }

    fn extra_number(&mut self, memory: MemoryHash) -> u32 {
        let known = self.graph().vertices();
        let extra = &mut self.extra;
        let number = *extra.numbers.entry(memory).or_insert_with(|| {
            extra.names.push(memory);
            extra.slots.push(None);
            known + extra.names.len() as u32 - 1
        });
        if number as usize >= self.scratch.next.len() {
            self.scratch.grow(number as usize + BLOCK);
        }
        number
    }

    /// The number of an edge's target; `extra` is its extra number, if it is known to have one. If the target is
    /// elsewhere, [`Self::slot`] knows its slot afterwards.
    #[inline]
    fn target_number(&mut self, edge: &ReadEdge, extra: Option<u32>) -> u32 {
        let is_here = self.slots.contains(edge.slot);
        if extra.is_none()
            && let Some(graph) = self.arrays()
            && let Some(vertex) = graph.find(edge.to)
            && (is_here || graph.slot(vertex).is_some())
        {
            return vertex;
        }
        let number = extra.unwrap_or_else(|| self.extra_number(edge.to));
        if !is_here {
            let extra = number - self.graph().vertices();
            self.extra.slots[extra as usize] = Some(edge.slot);
        }
        number
    }

    #[inline]
    fn name(&self, vertex: u32) -> MemoryHash {
        let known = self.graph().vertices();
        match vertex.checked_sub(known) {
            None => self.graph().name(vertex),
            Some(extra) => self.extra.names[extra as usize],
        }
    }

    /// Slot of a vertex that an edge leads to.
    #[inline]
    fn slot(&self, vertex: u32) -> Option<HashSlot> {
        match vertex.checked_sub(self.graph().vertices()) {
            None => self.graph().slot(vertex),
            Some(extra) => self.extra.slots[extra as usize],
        }
    }

    #[inline(always)]
    fn arrive(&mut self, vertex: u32, amount: u64) {
        let found = self.scratch.found;
        let Scratch { next, touched, .. } = &mut self.scratch;
        match found {
            Found::Listed => Listed { next, touched }.add(vertex, amount),
            Found::Marked => self.scratch.marked().put(vertex, amount),
            Found::Dense => Unlisted(next).add(vertex, amount),
        }
    }

    /// The best share is the greatest, then that of the least source, then that of the least relation.
    fn is_best(
        &self,
        vertex: u32,
        (share, source, relation): (u64, MemoryHash, &Relation),
    ) -> bool {
        let held = self.bests.get(vertex as usize).and_then(Option::as_ref);
        held.is_none_or(|held| {
            (Reverse(share), source, relation) < (Reverse(held.share), held.source, &held.relation)
        })
    }

    fn keep_best(&mut self, vertex: u32, best: Best) {
        self.bests.resize(self.scratch.next.len(), None);
        self.bests[vertex as usize] = Some(best);
    }

    fn take_best(&mut self, vertex: u32) -> Option<Best> {
        self.bests.get_mut(vertex as usize)?.take()
    }

    #[cold]
    fn note_counted(&mut self, vertex: u32, hop: u32, amount: u64) {
        let (memory, best) = (self.name(vertex), self.take_best(vertex));
        self.trace.push(TraceEntry {
            memory,
            hop,
            amount,
            best,
        });
    }

    fn is_whole(&self) -> bool {
        self.slots == SlotRange::ALL
    }

    /// Counting: fills `senders` and `others` with what sends, and gives how many counted.
    fn count<A: Adjacency>(
        &mut self,
        adjacency: &A,
        parameters: &SpreadParameters,
        hop: u32,
    ) -> Result<u64, A::Error> {
        let mut counted = 0;
        self.scratch.senders.clear();
        self.scratch.others.clear();
        self.scratch.expected = 0;
        self.scratch.list_marked();
        if self.scratch.found == Found::Dense {
            for block in self.scratch.blocks() {
                for vertex in self.scratch.reached_in(block) {
                    counted += self.count_one(adjacency, parameters, hop, vertex)?;
                }
            }
        } else {
            for place in 0..self.scratch.touched.len() {
                if let Some(later) = self.scratch.touched.get(place + VERTICES_AHEAD) {
                    prefetch(&self.scratch.next[*later as usize]);
                    prefetch(&self.scratch.total[*later as usize]);
                }
                let vertex = self.scratch.touched[place];
                counted += self.count_one(adjacency, parameters, hop, vertex)?;
            }
            self.scratch.touched.clear();
        }
        self.scratch.found = Found::Listed;
        self.bests.clear();
        Ok(counted)
    }

    #[inline]
    fn count_one<A: Adjacency>(
        &mut self,
        adjacency: &A,
        parameters: &SpreadParameters,
        hop: u32,
        vertex: u32,
    ) -> Result<u64, A::Error> {
        let place = vertex as usize;
        let arrived = self.scratch.next[place];
        if arrived == 0 {
            return Ok(0);
        }
        self.scratch.next[place] = 0;
        let total = self.scratch.total[place];
        let Some(amount) = parameters.counted(arrived, total > 0) else {
            return Ok(0);
        };
        if total == 0 {
            if !self.resolves(adjacency, vertex)? {
                return Ok(0);
            }
            self.scratch.activated.push(vertex);
        }
        self.scratch.total[place] = total.saturating_add(amount);
        if parameters.explain {
            self.note_counted(vertex, hop, amount);
        }
        if parameters.may_send(hop, self.last_sent(vertex)) {
            if amount < self.cut_off {
                self.cut = self.cut.saturating_add(amount);
            } else if self.is_as_projected(vertex) {
                // Their edges are needed next: this also brings them nearer.
                self.scratch.expected += self.graph().source(vertex).1.len() as u64;
                self.scratch.senders.push((vertex, amount));
            } else {
                let memory = self.name(vertex);
                self.scratch.others.push((memory, vertex, amount));
            }
        }
        Ok(1)
    }

    #[inline]
    fn resolves<A: Adjacency>(&self, adjacency: &A, vertex: u32) -> Result<bool, A::Error> {
        if self.is_as_projected(vertex) {
            if !self.graph().is_here(vertex) {
                return Ok(false);
            }
            if !self.projected.filtered {
                return Ok(true);
            }
        }
        adjacency.resolve(self.name(vertex))
    }

    #[inline]
    fn is_as_projected(&self, vertex: u32) -> bool {
        let changed = &self.projected.changed;
        vertex < self.graph().vertices() && (changed.is_empty() || !changed.contains(vertex))
    }

    #[inline]
    fn last_sent(&self, vertex: u32) -> Option<u32> {
        u32::from(*self.scratch.last_sent.get(vertex as usize)?).checked_sub(1)
    }

    /// Sending: splits what `senders` and `others` hold, and adds it up at the targets.
    fn send<A: Adjacency>(
        &mut self,
        adjacency: &A,
        parameters: &SpreadParameters,
        hop: u32,
        crew: &dyn Crew,
    ) -> Result<Tally, SpreadError<A::Error>> {
        let senders = std::mem::take(&mut self.scratch.senders);
        let mut others = std::mem::take(&mut self.scratch.others);
        let expected = self.scratch.expected;
        let mut tally = Tally {
            followed: self.send_projected(parameters, hop, &senders, expected, crew),
            looked_at: expected + (senders.len() + others.len()) as u64,
        };
        if !others.is_empty() {
            others.sort_unstable_by_key(|(memory, ..)| *memory);
            // Only the store is slow enough to be worth threads.
            let crew = adjacency.projected().map_or(crew, |_| &Alone);
            self.send_read(adjacency, (parameters, hop), &others, crew, &mut tally)?;
        }
        (self.scratch.senders, self.scratch.others) = (senders, others);
        Ok(tally)
    }

    fn send_projected(
        &mut self,
        parameters: &SpreadParameters,
        hop: u32,
        senders: &[(u32, u64)],
        expected: u64,
        crew: &dyn Crew,
    ) -> u64 {
        let vertices = self.scratch.next.len();
        let (found, crew_min) = match self.is_whole() {
            true if expected as usize > vertices / DENSE_SHARE => (Found::Dense, CREW_EDGES_MIN),
            true => (Found::Listed, CREW_EDGES_MIN),
            false if self.is_large(expected) => (Found::Marked, PART_CREW_EDGES_MIN),
            false => (Found::Listed, PART_CREW_EDGES_MIN),
        };
        if crew.lanes() > 1 && expected >= crew_min {
            self.scratch.found = Found::Dense;
            return self.send_with_crew(parameters, hop, senders, expected, crew);
        }
        self.scratch.found = found;
        let mut work = Sending::new(&self.projected, &self.edge_rules, parameters);
        let mut last_sent = std::mem::take(&mut self.scratch.last_sent);
        let Scratch { next, touched, .. } = &mut self.scratch;
        let followed = match found {
            Found::Listed => work.all(senders, &mut Listed { next, touched }, &mut last_sent, hop),
            Found::Marked => {
                let mut adder = self.scratch.marked().adder();
                work.all(senders, &mut adder, &mut last_sent, hop)
            }
            Found::Dense => work.all(senders, &mut Unlisted(next), &mut last_sent, hop),
        };
        self.scratch.last_sent = last_sent;
        followed
    }

    /// Whether a hop over so many edges is worth a pass over the marks and the dictionaries.
    fn is_large(&self, edges: u64) -> bool {
        let share = self.scratch.next.len() / OFFERED_SHARE;
        edges >= OFFERED_EDGES_MIN.get().max(share as u64) && self.arrays().is_some()
    }

    /// Two rounds of pieces: senders into buckets of targets, then each range of targets takes
    /// in its buckets.
    fn send_with_crew(
        &mut self,
        parameters: &SpreadParameters,
        hop: u32,
        senders: &[(u32, u64)],
        expected: u64,
        crew: &dyn Crew,
    ) -> u64 {
        let pieces = crew.lanes() * PIECES_PER_LANE;
        let graph = &*self.projected.graph;
        let ranges = even_ranges(graph, senders, expected, pieces);
        let vertices = self.scratch.next.len();
        let width = (vertices / pieces)
            .next_power_of_two()
            .max(PIECE_TARGETS_MIN);
        let shift = width.ilog2();
        let (projected, rules) = (&*self.projected, &self.edge_rules);
        let done: Vec<Mutex<Option<PieceDone>>> = ranges.iter().map(|_| Mutex::default()).collect();
        let keeps_sent = self.scratch.keeps_sent;
        crew.run(ranges.len(), &|piece| {
            let mut work = Sending::new(projected, rules, parameters);
            let buckets = vec![Vec::new(); vertices.div_ceil(width)];
            let mut sink = Bucketed { buckets, shift };
            let mut sent = Vec::new();
            let followed = work.each(&senders[ranges[piece].clone()], &mut sink, |vertex| {
                if keeps_sent {
                    sent.push(vertex);
                }
            });
            *done[piece].lock() = Some(PieceDone {
                followed,
                sent,
                buckets: sink.buckets,
            });
        });
        let done: Vec<PieceDone> = done
            .into_iter()
            .filter_map(|piece| piece.into_inner())
            .collect();
        assert_eq!(done.len(), ranges.len(), "a crew left out a piece");
        let parts: Vec<Mutex<&mut [u64]>> = self
            .scratch
            .next
            .chunks_mut(width)
            .map(Mutex::new)
            .collect();
        crew.run(parts.len(), &|part| {
            let mut next = parts[part].lock();
            let first = part << shift;
            for piece in &done {
                for (target, share) in &piece.buckets[part] {
                    let held = &mut next[*target as usize - first];
                    *held = held.saturating_add(*share);
                }
            }
        });
        drop(parts);
        for vertex in done.iter().flat_map(|piece| &piece.sent) {
            self.scratch.last_sent[*vertex as usize] = hop as u8 + 1;
        }
        done.iter().map(|piece| piece.followed).sum()
    }

    /// Sends over edges that have to be read. Threads read and split in pieces, and take turns to add up.
    fn send_read<A: Adjacency>(
        &mut self,
        adjacency: &A,
        (parameters, hop): (&SpreadParameters, u32),
        senders: &[Sender],
        crew: &dyn Crew,
        tally: &mut Tally,
    ) -> Result<(), SpreadError<A::Error>> {
        let (sums, failure) = (Mutex::new((self, tally)), Mutex::new(None));
        crew.run(senders.len().div_ceil(PIECE_SENDERS), &|number| {
            if failure.lock().is_some() {
                return;
            }
            let first = number * PIECE_SENDERS;
            let senders = &senders[first..senders.len().min(first + PIECE_SENDERS)];
            let sources = Vec::from_iter(senders.iter().map(|(memory, ..)| *memory));
            let mut piece = ReadPiece::new(parameters, senders);
            let add_up = |piece: &mut ReadPiece<'_>| {
                let (engine, tally) = &mut *sums.lock();
                // Each target of an explained spread holds a predecessor, also if it stays here.
                if parameters.explain && engine.scratch.touched.len() > SPREAD_TARGETS_MAX {
                    *failure.lock() = Some(SpreadError::TooManyTargets);
                    piece.shares.clear();
                }
                engine.add_up(piece, hop, tally);
            };
            let read = adjacency.visit_out_edges(&sources, &mut |position, edge| {
                piece.push(position, &edge);
                if piece.shares.len() >= SHARES_AT_ONCE {
                    add_up(&mut piece);
                }
            });
            piece.divide();
            match read {
                Ok(()) => add_up(&mut piece),
                Err(error) => *failure.lock() = Some(SpreadError::Adjacency(error)),
            }
        });
        failure.into_inner().map_or(Ok(()), Err)
    }

    /// Takes the shares that a piece has gathered.
    fn add_up(&mut self, piece: &mut ReadPiece<'_>, hop: u32, tally: &mut Tally) {
        tally.followed += piece.shares.len() as u64;
        tally.looked_at += std::mem::take(&mut piece.looked_at);
        // In a loop of their own, the cache misses of these lookups overlap.
        let known = |(_, edge): &(u64, ReadEdge)| {
            let number = *self.extra.numbers.get(&edge.to)?;
            prefetch(&self.scratch.next[number as usize]);
            Some(number)
        };
        let known = Vec::from_iter(piece.shares.iter().map(known));
        for ((share, edge), known) in piece.shares.drain(..).zip(known) {
            let (source, sender, _) = piece.senders[edge.sender as usize];
            if let Some(last_sent) = self.scratch.last_sent.get_mut(sender as usize) {
                // Hops are few.
                *last_sent = hop as u8 + 1;
            }
            let target = self.target_number(&edge, known);
            self.arrive(target, share);
            if piece.parameters.explain {
                let relation = &piece.relations[edge.relation as usize];
                if self.is_best(target, (share, source, relation)) {
                    self.keep_best(
                        target,
                        Best {
                            share,
                            source,
                            relation: relation.clone(),
                        },
                    );
                }
            }
        }
    }

    /// Takes out what goes to other partitions; `followed` edges carried a share. Returns how many arrivals have
    /// left, and [how many stay](Sent::kept).
    fn sort_out(&mut self, followed: u64, mut outlet: impl Outlet) -> (u64, u64) {
        if self.is_whole() {
            return (0, followed);
        }
        let mut outgoing = 0;
        if self.is_large(followed) {
            outgoing = outlet.take_marked(&self.projected.graph, &mut self.scratch.marked());
        } else if self.scratch.found == Found::Dense {
            self.scratch.marked();
        }
        self.scratch.list_marked();
        let mut touched = std::mem::take(&mut self.scratch.touched);
        touched.retain(|&vertex| {
            let Some(slot) = self.slot(vertex).filter(|slot| !self.slots.contains(*slot)) else {
                return true;
            };
            let arrival = Arrival {
                target: self.name(vertex),
                amount: std::mem::take(&mut self.scratch.next[vertex as usize]),
                best: self.take_best(vertex),
            };
            outgoing += 1;
            outlet.send(Outgoing { slot, arrival });
            false
        });
        self.scratch.touched = touched;
        (outgoing, self.scratch.touched.len() as u64)
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        if self.arrays().is_some() {
            let mut scratch = std::mem::take(&mut self.scratch);
            scratch.clean(self.graph().vertices() as usize);
            self.graph().give_back(scratch);
        }
    }
}

struct Tally {
    /// Edges that carried a share.
    followed: u64,
    /// Edges, and the memories that they leave.
    looked_at: u64,
}

/// Splits the amounts of some senders over their edges, as these are read.
struct ReadPiece<'a> {
    parameters: &'a SpreadParameters,
    senders: &'a [Sender],
    /// The followed edges of the current sender, with their weights.
    edges: Vec<(u64, ReadEdge)>,
    /// The edges of the senders before it that carry a share, with that.
    shares: Vec<(u64, ReadEdge)>,
    /// Kept only for paths, and to break the ties of a fan limit.
    relations: Vec<Relation>,
    looked_at: u64,
}

struct ReadEdge {
    /// Its position in the piece.
    sender: u32,
    to: MemoryHash,
    slot: HashSlot,
    /// Its position in the piece's relations.
    relation: u32,
}

impl<'a> ReadPiece<'a> {
    fn new(parameters: &'a SpreadParameters, senders: &'a [Sender]) -> Self {
        Self {
            parameters,
            senders,
            edges: Vec::new(),
            shares: Vec::new(),
            relations: Vec::new(),
            looked_at: 0,
        }
    }

    fn push(&mut self, sender: usize, edge: &OutEdge<&Relation>) {
        let (parameters, sender) = (self.parameters, sender as u32);
        if self.edges.last().is_some_and(|(_, it)| it.sender != sender) {
            self.divide();
        }
        self.looked_at += 1;
        if let Some(weight) = parameters.effective_weight(edge.relation, edge.weight) {
            let keeps_relation = parameters.explain || !parameters.sends_whole_fan();
            if keeps_relation && self.relations.last() != Some(edge.relation) {
                self.relations.push(edge.relation.clone());
            }
            let edge = ReadEdge {
                sender,
                to: edge.to,
                slot: edge.slot,
                relation: self.relations.len().saturating_sub(1) as u32,
            };
            self.edges.push((weight.bits(), edge));
        }
    }

    /// Ends the current sender.
    fn divide(&mut self) {
        let Some((_, first)) = self.edges.first() else {
            return;
        };
        let (.., amount) = self.senders[first.sender as usize];
        let key = |edge: &ReadEdge| (edge.to, &self.relations[edge.relation as usize]);
        let tie_break = |a: &ReadEdge, b: &ReadEdge| key(a).cmp(&key(b));
        self.parameters.divide(amount, &mut self.edges, tie_break);
        self.shares.append(&mut self.edges);
    }
}

struct PieceDone {
    followed: u64,
    /// Vertices that sent, where a rule asks for it.
    sent: Vec<u32>,
    buckets: Vec<Vec<(u32, u64)>>,
}

/// Ranges of senders with about the same number of edges.
fn even_ranges(
    graph: &Projection,
    senders: &[(u32, u64)],
    edges: u64,
    pieces: usize,
) -> Vec<Range<usize>> {
    let each = edges.div_ceil(pieces as u64).max(1);
    let (mut ranges, mut start, mut gathered) = (Vec::new(), 0, 0);
    for (index, (vertex, _)) in senders.iter().enumerate() {
        gathered += graph.source(*vertex).1.len() as u64;
        if gathered >= each {
            ranges.push(start..index + 1);
            (start, gathered) = (index + 1, 0);
        }
    }
    if start < senders.len() {
        ranges.push(start..senders.len());
    }
    ranges
}

/// Splits amounts over the edges of a projection.
struct Sending<'a> {
    graph: &'a Projection,
    rules: &'a EdgeRules,
    /// How weights decay, and the time at which that is read.
    age: (&'a Decay, u64),
    parameters: &'a SpreadParameters,
    /// Weight or share, then target and relation, of each edge; reused from memory to memory.
    edges: Vec<(u64, (u32, u32))>,
}

impl<'a> Sending<'a> {
    fn new(
        projected: &'a Projected,
        rules: &'a EdgeRules,
        parameters: &'a SpreadParameters,
    ) -> Self {
        Self {
            graph: &projected.graph,
            rules,
            age: (&projected.decay, projected.now_millis),
            parameters,
            edges: Vec::new(),
        }
    }

    /// Sends for each, and notes in which hop who has sent.
    fn all(
        &mut self,
        senders: &[(u32, u64)],
        sink: &mut impl Sink,
        last_sent: &mut [u8],
        hop: u32,
    ) -> u64 {
        if last_sent.is_empty() {
            return self.each(senders, sink, |_| ());
        }
        self.each(senders, sink, |vertex| {
            last_sent[vertex as usize] = hop as u8 + 1;
        })
    }

    fn each(
        &mut self,
        senders: &[(u32, u64)],
        sink: &mut impl Sink,
        mut sent: impl FnMut(u32),
    ) -> u64 {
        let mut followed = 0;
        let plain = self.rules.are_plain;
        for (vertex, amount) in senders {
            let carried = if plain {
                self.plain(*vertex, *amount, sink)
            } else {
                self.by_rules(*vertex, *amount, sink)
            };
            if carried > 0 {
                sent(*vertex);
            }
            followed += carried;
        }
        followed
    }

    /// Every edge with the weight that is stored.
    #[inline]
    fn plain(&self, vertex: u32, amount: u64, sink: &mut impl Sink) -> u64 {
        let (source, range) = self.graph.source(vertex);
        if range.is_empty() {
            return 0;
        }
        let edges = self.graph.edges_of(range);
        let sum = || edges.iter().map(|edge| u128::from(edge.weight())).sum();
        let decay = self.parameters.decay;
        let mut carried = 0;
        if self.parameters.normalization == Normalization::None {
            let share_of = unnormalized(amount, decay);
            for edge in edges {
                let share = share_of(edge.weight());
                carried += u64::from(share > 0);
                sink.add(edge.to, share);
            }
            return carried;
        }
        if let Some(split) = QuickSplit::new(amount, decay, source.reciprocal) {
            for (place, edge) in edges.iter().enumerate() {
                if let Some(later) = edges.get(place + EDGES_AHEAD) {
                    sink.expect(later.to);
                }
                let weight = edge.weight();
                let share = match split.share_of(weight) {
                    Some(share) => share,
                    None => split.in_full(weight, sum()),
                };
                carried += u64::from(share > 0);
                sink.add(edge.to, share);
            }
            return carried;
        }
        let split = Split::new(amount, decay, sum(), Normalization::Fan);
        for edge in edges {
            let share = split.share_of(edge.weight());
            carried += u64::from(share > 0);
            sink.add(edge.to, share);
        }
        carried
    }

    fn by_rules(&mut self, vertex: u32, amount: u64, sink: &mut impl Sink) -> u64 {
        self.weigh(vertex);
        let names = self.graph.relation_names();
        // The order of vertices is that of their hashes.
        let tie_break = |(a, a_relation): &(u32, u32), (b, b_relation): &(u32, u32)| {
            let relations = || names[*a_relation as usize].cmp(&names[*b_relation as usize]);
            a.cmp(b).then_with(relations)
        };
        self.parameters.divide(amount, &mut self.edges, tie_break);
        for (share, (to, _)) in &self.edges {
            sink.add(*to, *share);
        }
        self.edges.len() as u64
    }

    /// The edges that are followed, with the weights that count.
    fn weigh(&mut self, vertex: u32) {
        self.edges.clear();
        let (_, range) = self.graph.source(vertex);
        let relations = self.graph.relation_numbers(range.clone());
        let edges = self.graph.edges_of(range.clone());
        for ((edge, relation), place) in edges.iter().zip(relations).zip(range) {
            if let Some(weight) = self.weight(*edge, *relation, place) {
                self.edges.push((weight, (edge.to, *relation)));
            }
        }
    }

    fn weight(&self, edge: Edge, relation: u32, place: usize) -> Option<u64> {
        let factor = match self.rules.factors.get(relation as usize) {
            None => Unit::ONE,
            Some(factor) => (*factor)?,
        };
        let mut weight = Unit::from_bits(edge.weight())?;
        if self.rules.decays {
            let (decay, now_millis) = self.age;
            weight = decayed(weight, decay, now_millis, self.graph.stamp_millis(place));
        }
        Some(weight.times(factor).bits())
    }
}
