//! A spread that follows associations backwards or both ways, as a step machine.
//!
//! The edges into a memory are stored at the partitions of their sources, so no partition knows a
//! memory's weight sum. The coordinator therefore reads the graph with the queries of a walk and
//! applies the reference rules to it, which makes the outcome the same on every layout.
//!
//! A hop takes two steps: resolving the memories that activation reached, then reading the edges of
//! those that may send. Each memory and its edges are read once.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;

use super::coordinator::Finished;
use super::crew::Alone;
use super::engine::{Engine, Outgoing};
use super::ledger::Accounting;
use super::outcome::{Activated, HopStats, PathStep};
use super::parameters::{SpreadParameters, SpreadParametersError};
use super::plan::Seed;
use super::ranking::Rank;
use super::reference::outcome;
use super::wire::{Arrival, ReportEnd};
use super::{Adjacency, OutEdge};
use crate::limits::{DIRECTED_DEGREE_MAX, DIRECTED_EDGES_MAX, DIRECTED_MEMORIES_MAX, SEEDS_MAX};
use crate::types::{EdgeContext, HashSlot, MemoryHash, MemoryId, PartitionId, SlotRange};
use crate::walk::{Ask, Expanded, Heading, Homes, WalkDirection, WalkError};

/// Memories asked about in one round, which keeps the messages small.
const ROUND_MEMORIES_MAX: usize = 4_096;

/// Why a directed spread has no outcome.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DirectedError {
    #[error(transparent)]
    Parameters(#[from] SpreadParametersError),
    #[error(transparent)]
    Walk(#[from] WalkError),
    #[error("the spread exceeded the limit of {max} {what} after completing {hops} hops")]
    TooLarge {
        what: &'static str,
        max: usize,
        hops: u32,
    },
}

/// The outcome of a directed spread.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DirectedOutcome {
    /// Nothing is missing from it, and it pins no state.
    pub finished: Finished,
    /// For each step of each activated memory's path: whether it ran from an association's target to
    /// its source.
    pub reversed: Vec<Vec<bool>>,
}

/// The caller alternates [`Self::round`] and [`Self::take`] until a round is empty.
pub struct DirectedSpread {
    direction: WalkDirection,
    parameters: SpreadParameters,
    homes: Homes,
    seeds: Vec<Seed>,
    graph: Subgraph,
    engine: Engine,
    /// What arrives in the current hop.
    arrivals: Vec<Outgoing>,
    step: Step,
    /// The memories that the current step has not asked about yet.
    pending: Vec<(MemoryHash, HashSlot)>,
    /// The memories of the current round.
    asked: Vec<(MemoryHash, HashSlot)>,
    asks: Vec<Ask>,
    /// Halved when a round has more edges than it may.
    round_memories_max: usize,
    hops: Vec<HopStats>,
    pub(super) memories_max: usize,
    pub(super) edges_max: usize,
    pub(super) round_edges_max: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Resolve,
    ReadEdges,
    Done(ReportEnd),
}

/// The part of the graph that has been read, with edges as the spread follows them.
#[derive(Default)]
struct Subgraph {
    /// `None`: the memory does not exist or does not pass the filter.
    ids: BTreeMap<MemoryHash, Option<MemoryId>>,
    /// Each edge with whether it is reversed.
    edges: BTreeMap<MemoryHash, Vec<(OutEdge, bool)>>,
    edge_count: usize,
    /// Memories that send nothing.
    inhibited: BTreeSet<MemoryHash>,
}

impl DirectedSpread {
    /// # Errors
    /// Parameters out of range, too many seeds, or a seed without a partition.
    pub fn new(
        direction: WalkDirection,
        parameters: SpreadParameters,
        seeds: Vec<Seed>,
        homes: Homes,
    ) -> Result<Self, DirectedError> {
        parameters.check()?;
        let inject = |seed: &Seed| Outgoing {
            slot: seed.slot,
            arrival: seed.arrival(),
        };
        // With no slot of its own, the kernel hands out all arrivals, which say what has to be read.
        let engine = Engine::new(None, SlotRange { start: 0, end: 0 }, &parameters);
        let mut spread = Self {
            direction,
            parameters,
            homes,
            arrivals: seeds.iter().map(inject).collect(),
            seeds,
            graph: Subgraph::default(),
            engine,
            step: Step::Resolve,
            pending: Vec::new(),
            asked: Vec::new(),
            asks: Vec::new(),
            round_memories_max: ROUND_MEMORIES_MAX,
            hops: Vec::new(),
            memories_max: DIRECTED_MEMORIES_MAX,
            edges_max: DIRECTED_EDGES_MAX,
            round_edges_max: DIRECTED_DEGREE_MAX,
        };
        if spread.seeds.len() > SEEDS_MAX {
            return Err(spread.too_large("seeds", SEEDS_MAX));
        }
        spread.begin_hop()?;
        spread.advance()?;
        Ok(spread)
    }

    /// What the partitions must be asked next; empty when the spread has ended.
    #[must_use]
    pub fn round(&self) -> &[Ask] {
        &self.asks
    }

    /// The memories that fire for the first time once this round is taken: activation that counts has
    /// reached them, and hops are left.
    #[must_use]
    pub fn firing(&self) -> Vec<MemoryHash> {
        if self.step != Step::ReadEdges {
            return Vec::new();
        }
        self.asked.iter().map(|(memory, _)| *memory).collect()
    }

    /// These memories count what reaches them, but send nothing in this spread.
    pub fn inhibit(&mut self, memories: Vec<MemoryHash>) {
        self.graph.inhibited.extend(memories);
    }

    /// The number of memories that were inhibited.
    #[must_use]
    pub fn inhibited(&self) -> usize {
        self.graph.inhibited.len()
    }

    /// The hops that are complete.
    #[must_use]
    pub fn hops(&self) -> &[HopStats] {
        &self.hops
    }

    /// Takes the answers of the round, in its order, and computes until it has to read again.
    ///
    /// # Errors
    /// When the answers do not fit the round, or the spread has read more than it may.
    pub fn take(&mut self, answers: Vec<Expanded>) -> Result<(), DirectedError> {
        let edges: usize = answers.iter().map(|answer| answer.edges.len()).sum();
        if edges > self.edges_allowed() || answers.iter().any(|answer| answer.is_cut) {
            return self.ask_about_fewer();
        }
        self.graph.edge_count += edges;
        let mut answers = answers.into_iter();
        for ask in std::mem::take(&mut self.asks) {
            let answer = answers.next().filter(|it| it.ids.len() == ask.own.len());
            let answer = answer.ok_or(WalkError::Unfit(ask.partition))?;
            match self.step {
                Step::Resolve => self.graph.ids.extend(ask.own.into_iter().zip(answer.ids)),
                Step::ReadEdges | Step::Done(_) => self.take_edges(ask.partition, answer)?,
            }
        }
        self.advance()
    }

    /// The outcome, once a round is empty.
    #[must_use]
    pub fn finish(mut self) -> DirectedOutcome {
        let (seeds, engine) = (self.seeds.iter().map(|it| it.memory), &mut self.engine);
        let Ok(outcome) = outcome(&self.graph, &self.parameters, engine, self.hops, seeds);
        if self.parameters.explain {
            self.graph.sort_edges();
        }
        let reversed = outcome.activated.iter().map(|it| self.graph.reversed(it));
        let certain = |memory: &Activated| Rank {
            at_most: Some(memory.total),
            is_before_next: true,
        };
        let end = match self.step {
            Step::Done(end) => end,
            Step::Resolve | Step::ReadEdges => unreachable!("the spread has not ended"),
        };
        DirectedOutcome {
            reversed: reversed.collect(),
            finished: Finished {
                end,
                pinned: Vec::new(),
                accounting: Accounting::lossless(&self.seeds, end),
                ranking: outcome.activated.iter().map(certain).collect(),
                excluded: Vec::new(),
                outcome,
            },
        }
    }

    fn hop(&self) -> u32 {
        self.hops.len() as u32
    }

    fn too_large(&self, what: &'static str, max: usize) -> DirectedError {
        let hops = self.hop().saturating_sub(1);
        DirectedError::TooLarge { what, max, hops }
    }

    /// Edges that all answers of a round may have together.
    fn edges_allowed(&self) -> usize {
        (self.edges_max - self.graph.edge_count).min(self.round_edges_max)
    }

    fn ask_about_fewer(&mut self) -> Result<(), DirectedError> {
        if self.edges_max - self.graph.edge_count <= self.round_edges_max {
            return Err(self.too_large("associations", self.edges_max));
        }
        if self.asked.len() <= 1 {
            return Err(self.too_large("associations of one memory", self.round_edges_max));
        }
        self.round_memories_max = self.asked.len() / 2;
        self.pending.append(&mut self.asked);
        self.advance()
    }

    fn advance(&mut self) -> Result<(), DirectedError> {
        while self.pending.is_empty() {
            match self.step {
                Step::Resolve => self.begin_reading_edges(),
                Step::ReadEdges => self.process_hop()?,
                Step::Done(_) => return Ok(()),
            }
        }
        let rest = self.pending.len().saturating_sub(self.round_memories_max);
        self.asked = self.pending.split_off(rest);
        self.asks = self.asks_about(&self.asked)?;
        Ok(())
    }

    fn set_pending(&mut self, step: Step, is_wanted: impl Fn(&Self, &Arrival) -> bool) {
        let wanted = (self.arrivals.iter()).filter(|it| is_wanted(self, &it.arrival));
        let pending: BTreeMap<_, _> = wanted.map(|it| (it.arrival.target, it.slot)).collect();
        (self.step, self.pending) = (step, pending.into_iter().collect());
        self.round_memories_max = ROUND_MEMORIES_MAX;
    }

    /// Seeds can repeat and add up, so a single one does not tell whether it is below the threshold.
    fn may_count(&self, arrival: &Arrival) -> bool {
        self.hop() == 0 || self.counts(arrival)
    }

    /// Whether it counts as a memory's first arrival, with the seeds of the memory added up.
    fn counts(&self, arrival: &Arrival) -> bool {
        let amount = match self.hop() {
            0 => (self.seeds.iter().filter(|it| it.memory == arrival.target))
                .fold(0_u64, |sum, seed| sum.saturating_add(seed.amount)),
            _ => arrival.amount,
        };
        self.parameters.counted(amount, false).is_some()
    }

    fn begin_hop(&mut self) -> Result<(), DirectedError> {
        self.set_pending(Step::Resolve, |spread, arrival| {
            spread.may_count(arrival) && !spread.graph.ids.contains_key(&arrival.target)
        });
        if self.graph.ids.len() + self.pending.len() > self.memories_max {
            return Err(self.too_large("memories", self.memories_max));
        }
        Ok(())
    }

    fn begin_reading_edges(&mut self) {
        self.set_pending(Step::ReadEdges, |spread, arrival| {
            spread.parameters.may_send(spread.hop(), None)
                && spread.counts(arrival)
                && spread.graph.id_of(arrival.target).is_some()
                && !spread.graph.edges.contains_key(&arrival.target)
        });
        let unread = self.pending.iter().map(|(memory, _)| (*memory, Vec::new()));
        self.graph.edges.extend(unread);
    }

    fn asks_about(&self, memories: &[(MemoryHash, HashSlot)]) -> Result<Vec<Ask>, WalkError> {
        let reads_edges = self.step == Step::ReadEdges;
        let mut own: BTreeMap<PartitionId, Vec<MemoryHash>> = BTreeMap::new();
        if !reads_edges || self.direction.is_out() {
            for (memory, slot) in memories {
                own.entry(self.homes.of(*slot)?).or_default().push(*memory);
            }
        }
        let mut into = Vec::new();
        if reads_edges && self.direction.is_in() {
            into.extend(memories.iter().map(|(memory, _)| *memory));
            for (_, partition) in &self.homes.0 {
                own.entry(*partition).or_default();
            }
        }
        let ask = |(partition, own)| Ask {
            partition,
            own,
            out_edges: reads_edges,
            into: into.clone(),
            edges_max: self.edges_allowed(),
        };
        Ok(own.into_iter().map(ask).collect())
    }

    fn take_edges(&mut self, from: PartitionId, answer: Expanded) -> Result<(), DirectedError> {
        let home = self
            .homes
            .0
            .iter()
            .find(|(_, partition)| *partition == from);
        // The source of an in-edge belongs to the partition that answered: any of its slots finds it.
        let source_slot = HashSlot(home.ok_or(WalkError::Unfit(from))?.0.start);
        for edge in answer.edges {
            let slot = match edge.heading {
                Heading::Out(slot) => slot,
                // An association of a memory with itself is followed once.
                Heading::In if edge.other == edge.at && self.direction.is_out() => continue,
                Heading::In => source_slot,
            };
            let followed = OutEdge {
                to: edge.other,
                slot,
                relation: edge.relation,
                weight: edge.weight,
            };
            let edges = self.graph.edges.get_mut(&edge.at);
            let edges = edges.ok_or(WalkError::Unfit(from))?;
            edges.push((followed, edge.heading == Heading::In));
        }
        Ok(())
    }

    fn process_hop(&mut self) -> Result<(), DirectedError> {
        let hop = self.hop();
        (self.engine).take(self.arrivals.drain(..).map(|it| it.arrival));
        let outlet = |outgoing: Outgoing| self.arrivals.push(outgoing);
        let sent = (self.engine).process(&self.graph, &self.parameters, hop, (&Alone, outlet));
        // The kernel fails only on more targets than there can be edges here.
        let sent = sent.map_err(|_| self.too_large("associations", self.edges_max))?;
        self.hops.push(sent.stats);
        match (self.parameters).end_after(hop, sent.outgoing, self.engine.activated()) {
            Some(end) => self.step = Step::Done(end),
            None => self.begin_hop()?,
        }
        Ok(())
    }
}

impl Subgraph {
    fn id_of(&self, memory: MemoryHash) -> Option<&MemoryId> {
        self.ids.get(&memory)?.as_ref()
    }

    /// Where both directions join two memories by one relation, the one that carries more comes
    /// first; on a tie, the forward one.
    fn sort_edges(&mut self) {
        for edges in self.edges.values_mut() {
            edges.sort_unstable_by(|(a, a_reversed), (b, b_reversed)| {
                let first = (a.to, &a.relation, Reverse(a.weight), a_reversed);
                first.cmp(&(b.to, &b.relation, Reverse(b.weight), b_reversed))
            });
        }
    }

    /// Needs sorted edges.
    fn reversed(&self, memory: &Activated) -> Vec<bool> {
        let is_reversed = |from: &PathStep, to: &PathStep| {
            let (edges, wanted) = (&self.edges[&from.memory], (to.memory, to.relation.as_ref()));
            let at = edges.partition_point(|(edge, _)| (edge.to, Some(&edge.relation)) < wanted);
            edges[at].1
        };
        let seed = memory.path.first().map(|_| false);
        let steps = memory.path.windows(2);
        let steps = steps.map(|pair| is_reversed(&pair[0], &pair[1]));
        seed.into_iter().chain(steps).collect()
    }
}

/// A memory that was not read is below the threshold, so the rules prune it either way.
impl Adjacency for Subgraph {
    type Error = Infallible;

    fn resolve(&self, memory: MemoryHash) -> Result<bool, Infallible> {
        Ok(self.id_of(memory).is_some())
    }

    fn out_edges(&self, memory: MemoryHash, sink: &mut Vec<OutEdge>) -> Result<(), Infallible> {
        if !self.inhibited.contains(&memory) {
            sink.extend(self.edges[&memory].iter().map(|(edge, _)| edge.clone()));
        }
        Ok(())
    }

    fn id(&self, memory: MemoryHash) -> Result<MemoryId, Infallible> {
        let Some(id) = self.id_of(memory) else {
            unreachable!("an activated memory has resolved");
        };
        Ok(id.clone())
    }

    fn pinned(&self) -> EdgeContext {
        EdgeContext::default()
    }
}
