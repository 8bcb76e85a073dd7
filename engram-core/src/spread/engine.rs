//! One partition's part of a spread over arrays: [`super::rules`], by vertex number.
//!
//! A hop has two phases. *Counting* goes through the vertices with arrivals and applies filter,
//! threshold, revisit and refractory rules to each added-up amount. *Sending* splits what the
//! counted ones send and adds the shares up at their targets. While few vertices have arrivals
//! they are kept in a list; when many edges are followed the list costs more than it saves, and
//! the next counting looks at all vertices in their order instead. A partition among several marks
//! them with a bit instead, because most of its targets leave it and others arrive. Sums of integers
//! commute, so neither this nor the number of threads changes a bit.
//!
//! Vertices that the projection does not know get numbers behind its own, for this query.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;

use super::board::{BoardError, Outgoing};
use super::crew::Crew;
use super::numbered::Numbered;
use super::outcome::{HopStats, Top, most_activated};
use super::parameters::{Normalization, SpreadParameters};
use super::projection::{Edge, Projected, Projection};
use super::scratch::{Adder, Found, Marked, Scratch};
use super::split::{QuickSplit, Split, unnormalized};
use super::wire::Arrival;
use super::{Adjacency, OutEdge};
use crate::edges::decayed;
use crate::kernel::prefetch;
use crate::limits::SPREAD_TARGETS_MAX;
use crate::planted;
use crate::types::{Decay, HashSlot, MemoryHash, SlotRange, Unit};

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

/// Edges between the one that is followed and the one whose target is fetched from memory.
const EDGES_AHEAD: usize = 32;
/// The same for the vertices of a list.
const VERTICES_AHEAD: usize = 16;
/// Hashes whose buckets are fetched from memory together.
const HASHES_AT_ONCE: usize = 64;

/// The state of one query at one partition.
pub(super) struct Engine {
    projected: Arc<Projected>,
    scratch: Scratch,
    extra: Extra,
    edge_rules: EdgeRules,
}

/// Vertices without a place in the projection.
#[derive(Default)]
struct Extra {
    numbers: BTreeMap<MemoryHash, u32>,
    names: Vec<MemoryHash>,
    /// Slots that the projection does not know.
    slots: BTreeMap<u32, HashSlot>,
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

/// Takes what a hop sends to other partitions.
pub(super) trait Outlet {
    fn send(&mut self, outgoing: Outgoing);

    /// Is offered the amounts of a large hop first. Returns how many it has taken.
    fn take_marked(&mut self, _projected: &Projected, _amounts: &mut Marked<'_>) -> u64 {
        0
    }
}

impl<F: FnMut(Outgoing)> Outlet for F {
    #[inline]
    fn send(&mut self, outgoing: Outgoing) {
        self(outgoing);
    }
}

/// What one hop sent.
#[derive(Debug, Default)]
pub(super) struct Sent {
    /// Arrivals that were given to the outlet.
    pub(super) outgoing: usize,
    /// What waits here for the next hop; where nothing is sent on, only whether it is 0 matters.
    pub(super) kept: u64,
    /// What rounding down can have taken from all shares together, at most: less than 1 for each
    /// edge, and for each memory that sends.
    pub(super) rounding: u64,
}

impl Engine {
    pub(super) fn new(projected: &Arc<Projected>, parameters: &SpreadParameters) -> Self {
        let mut scratch = projected.graph.scratch();
        scratch.keeps_sent = parameters.refractory_hops > 0;
        scratch.grow(scratch.next.len());
        Self {
            scratch,
            extra: Extra::default(),
            edge_rules: EdgeRules::new(projected, parameters),
            projected: Arc::clone(projected),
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
                let vertex = self.number(*target);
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

    pub(super) fn projected(&self) -> &Projected {
        &self.projected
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
    ) -> Result<(HopStats, Sent), BoardError<A::Error>> {
        let mut stats = HopStats {
            hop,
            ..HopStats::default()
        };
        stats.active = self.count(adjacency, parameters, hop)?;
        let mut rounding = 0;
        stats.edges_followed = self.send(adjacency, parameters, hop, crew, &mut rounding)?;
        let mut sent = self.sort_out(stats.edges_followed, outlet);
        sent.rounding = rounding;
        if sent.outgoing > SPREAD_TARGETS_MAX {
            return Err(BoardError::TooManyTargets);
        }
        Ok((stats, sent))
    }

    fn graph(&self) -> &Projection {
        &self.projected.graph
    }

    fn number(&mut self, memory: MemoryHash) -> u32 {
        if let Some(vertex) = self.graph().find(memory) {
            return vertex;
        }
        let known = self.graph().vertices();
        let Extra { numbers, names, .. } = &mut self.extra;
        let number = *numbers.entry(memory).or_insert_with(|| {
            names.push(memory);
            known + names.len() as u32 - 1
        });
        let len = known as usize + names.len();
        if len > self.scratch.next.len() {
            self.scratch.grow(len);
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
        let known = (vertex < self.graph().vertices()).then(|| self.graph().slot(vertex));
        known
            .flatten()
            .or_else(|| self.extra.slots.get(&vertex).copied())
    }

    #[inline]
    fn arrive(&mut self, vertex: u32, amount: u64) {
        let found = self.scratch.found;
        let Scratch { next, touched, .. } = &mut self.scratch;
        match found {
            Found::Listed => Listed { next, touched }.add(vertex, amount),
            Found::Marked => self.scratch.marked().put(vertex, amount),
            Found::Dense => Unlisted(next).add(vertex, amount),
        }
    }

    fn is_whole(&self) -> bool {
        self.projected.slots == SlotRange::ALL
    }

    /// Counting: fills `senders` and `others` with what sends, and gives how many counted.
    fn count<A: Adjacency>(
        &mut self,
        adjacency: &A,
        parameters: &SpreadParameters,
        hop: u32,
    ) -> Result<u64, BoardError<A::Error>> {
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
        Ok(counted)
    }

    #[inline]
    fn count_one<A: Adjacency>(
        &mut self,
        adjacency: &A,
        parameters: &SpreadParameters,
        hop: u32,
        vertex: u32,
    ) -> Result<u64, BoardError<A::Error>> {
        let place = vertex as usize;
        let arrived = self.scratch.next[place];
        if arrived == 0 {
            return Ok(0);
        }
        self.scratch.next[place] = 0;
        let total = self.scratch.total[place];
        if total == 0 && !self.resolves(adjacency, vertex)? {
            return Ok(0);
        }
        let Some(amount) = parameters.counted(arrived, total > 0) else {
            return Ok(0);
        };
        if total == 0 {
            self.scratch.activated.push(vertex);
        }
        self.scratch.total[place] = total.saturating_add(amount);
        if parameters.may_send(hop, self.last_sent(vertex)) {
            if self.is_as_projected(vertex) {
                // Their edges are needed next: this also brings them nearer.
                self.scratch.expected += self.graph().source(vertex).1.len() as u64;
                self.scratch.senders.push((vertex, amount));
            } else {
                self.scratch.others.push((vertex, amount));
            }
        }
        Ok(1)
    }

    #[inline]
    fn resolves<A: Adjacency>(
        &self,
        adjacency: &A,
        vertex: u32,
    ) -> Result<bool, BoardError<A::Error>> {
        if self.is_as_projected(vertex) {
            if !self.graph().is_here(vertex) {
                return Ok(false);
            }
            if !self.projected.filtered {
                return Ok(true);
            }
        }
        adjacency
            .resolve(self.name(vertex))
            .map_err(BoardError::Adjacency)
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

    /// Sending: splits what `senders` and `others` hold, adds it up at the targets, and gives how many edges
    /// carried a share.
    fn send<A: Adjacency>(
        &mut self,
        adjacency: &A,
        parameters: &SpreadParameters,
        hop: u32,
        crew: &dyn Crew,
        rounding: &mut u64,
    ) -> Result<u64, BoardError<A::Error>> {
        let senders = std::mem::take(&mut self.scratch.senders);
        let others = std::mem::take(&mut self.scratch.others);
        let expected = self.scratch.expected;
        *rounding = expected + (senders.len() + others.len()) as u64;
        let mut total = self.send_projected(parameters, hop, &senders, expected, crew);
        let mut edges = Vec::new();
        for (vertex, amount) in &others {
            edges.clear();
            adjacency
                .out_edges(self.name(*vertex), &mut edges)
                .map_err(BoardError::Adjacency)?;
            *rounding += edges.len() as u64;
            let followed = self.send_read(parameters, *amount, &edges);
            self.note_sent(*vertex, hop, followed);
            total += followed;
        }
        (self.scratch.senders, self.scratch.others) = (senders, others);
        Ok(total)
    }

    fn note_sent(&mut self, vertex: u32, hop: u32, followed: u64) {
        if followed > 0
            && let Some(last_sent) = self.scratch.last_sent.get_mut(vertex as usize)
        {
            // Hops are few.
            *last_sent = hop as u8 + 1;
        }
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
            true if expected as usize >= vertices / DENSE_SHARE => (Found::Dense, CREW_EDGES_MIN),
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
        edges >= OFFERED_EDGES_MIN.get().max(share as u64)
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

    /// Shares over edges that were read one by one.
    fn send_read(&mut self, parameters: &SpreadParameters, amount: u64, edges: &[OutEdge]) -> u64 {
        let shares = parameters.shares(amount, edges).unwrap_or_default();
        for (share, edge) in &shares {
            let target = self.number(edge.to);
            if self.slot(target).is_none() {
                self.extra.slots.insert(target, edge.slot);
            }
            self.arrive(target, *share);
        }
        shares.len() as u64
    }

    /// Takes out what goes to other partitions; `followed` edges carried a share.
    fn sort_out(&mut self, followed: u64, mut outlet: impl Outlet) -> Sent {
        if self.is_whole() {
            return Sent {
                kept: followed,
                ..Sent::default()
            };
        }
        let (own, mut sent) = (self.projected.slots, Sent::default());
        if self.is_large(followed) {
            sent.outgoing =
                outlet.take_marked(&self.projected, &mut self.scratch.marked()) as usize;
        } else if self.scratch.found == Found::Dense {
            self.scratch.marked();
        }
        self.scratch.list_marked();
        let mut touched = std::mem::take(&mut self.scratch.touched);
        touched.retain(|&vertex| {
            let Some(slot) = self.slot(vertex).filter(|slot| !own.contains(*slot)) else {
                return true;
            };
            let arrival = Arrival {
                target: self.name(vertex),
                amount: std::mem::take(&mut self.scratch.next[vertex as usize]),
                best: None,
            };
            sent.outgoing += 1;
            outlet.send(Outgoing { slot, arrival });
            false
        });
        sent.kept = touched.len() as u64;
        self.scratch.touched = touched;
        sent
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        let mut scratch = std::mem::take(&mut self.scratch);
        scratch.clean(self.graph().vertices() as usize);
        self.graph().give_back(scratch);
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
