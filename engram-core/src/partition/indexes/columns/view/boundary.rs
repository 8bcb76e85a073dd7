//! The ends of a partition's edges that are no nodes of it, for a statement that has no other partition's columns.
//!
//! What a reader derives here depends only on bases, so it outlasts writes. The reader corrects it by the deltas.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use super::{ColumnView, Name, counted};
use crate::partition::indexes::columns::samples::{EdgeSample, SampleKey};
use crate::partition::indexes::columns::version::within;
use crate::transaction::Heading;
use crate::types::{HashSlot, MemoryHash, SlotRange};
use crate::value::Cell;

const NO_SLOT: u16 = u16::MAX;
/// Deriving the slots pays for a statement that meets one edge for so many ends.
const ENDS_PER_EDGE: usize = 16;
/// The replicas of a partition, its branches and its past states have different bases.
const BASES_KEPT_PER_PART: usize = 3;
/// The types whose targets a base remembers.
const TYPES_KEPT: usize = 8;
/// So many searches by hash overlap their cache misses.
const SEARCHES_AT_ONCE: usize = 32;

/// Names the base of a partition, among all nodes.
pub type BaseId = u64;

/// For the base of another partition, the ends in its slots that it lacks.
type Absent = (SlotRange, BaseId, Arc<[u32]>);

#[derive(Default)]
pub(super) struct Boundary {
    id: OnceLock<BaseId>,
    ends: OnceLock<Ends>,
    absent: Mutex<Vec<Absent>>,
    /// For a type: the ends that its edges lead to, ascending.
    targets: Mutex<Vec<(Name, Arc<[u32]>)>>,
}

struct Ends {
    /// For each vertex of the base that is no node: its slot, if it is in another partition.
    slots: Vec<u16>,
    /// Those of them that have edges of their own.
    sources: Vec<u32>,
}

impl ColumnView {
    /// The same view, which takes both ends of every edge to exist.
    #[must_use]
    pub fn with_all_ends(&self) -> Self {
        Self {
            shows_all_ends: true,
            ..self.clone()
        }
    }

    /// Whether no scope hides a node.
    pub fn is_whole(&self) -> bool {
        self.is_universal(self.shown)
    }

    /// `draw` gives random bits at the first call for a base.
    pub fn base_id(&self, draw: impl FnOnce() -> BaseId) -> BaseId {
        *self.version.summaries.boundary.id.get_or_init(draw)
    }

    /// Whether the base has this node. It may be among [`Self::removed_nodes`].
    pub fn is_in_base(&self, hash: MemoryHash) -> bool {
        self.version.base.nodes.find(hash).is_some()
    }

    /// The vertices whose labels or properties may differ from those in the base, also the new and the removed nodes.
    pub fn changed_nodes(&self) -> impl Iterator<Item = u32> {
        self.version.delta.nodes.keys()
    }

    /// The edges of these types, whatever has become of their ends.
    pub fn count_listed_edges(&self, types: &[Name]) -> u64 {
        let counts = counted(types).iter().map(|it| self.version.counts(*it));
        counts.map(|it| u64::from(it.all)).sum()
    }

    /// How many edges a statement must meet before it is worth going through the ends of the base.
    pub fn edges_worth_ends(&self) -> usize {
        self.stored_ends().len() / ENDS_PER_EDGE
    }

    fn ends(&self) -> &Ends {
        self.version.summaries.boundary.ends.get_or_init(|| {
            let base = &self.version.base;
            let (column, [out, into]) = (
                base.edge_table.column(Name::SLOT),
                [Heading::Out, Heading::In].map(|it| &base.adjacency[it as usize]),
            );
            let slot = |vertex| match into.of(vertex).first().map(|it| column.get(*it)) {
                Some(Cell::Integer(slot)) => slot as u16,
                _ => NO_SLOT,
            };
            Ends {
                slots: self.stored_ends().map(slot).collect(),
                sources: (self.stored_ends().filter(|it| !out.of(*it).is_empty())).collect(),
            }
        })
    }

    /// The slot of a vertex, if an edge leads to it and another partition would have it.
    pub fn foreign_slot(&self, vertex: u32) -> Option<HashSlot> {
        let known = (self.version.summaries.boundary.ends.get()).and_then(|it| {
            it.slots
                .get(vertex.checked_sub(self.stored_nodes())? as usize)
        });
        if let Some(slot) = known {
            return (*slot != NO_SLOT).then_some(HashSlot(*slot));
        }
        let edges = self.version.edges(vertex, Heading::In);
        let is_there = |it: &&u32| edges.removed.binary_search(it).is_err();
        self.remote_slot(*edges.stored.iter().find(is_there).or(edges.added.first())?)
    }

    /// The ends of the base that another partition would have in these slots, or without them in no other.
    pub fn stored_ends_in(&self, slots: Option<SlotRange>) -> Vec<u32> {
        let fits = |slot: u16| slots.map_or(slot == NO_SLOT, |it| it.contains(HashSlot(slot)));
        let ends = self.stored_ends().zip(&self.ends().slots);
        ends.filter(|it| fits(*it.1)).map(|it| it.0).collect()
    }

    /// The ends of the base that its edges of one type lead to.
    fn stored_targets(&self, kind: Name) -> Arc<[u32]> {
        let (base, kept) = (&self.version.base, &self.version.summaries.boundary.targets);
        if let Some(known) = kept.lock().iter().find(|it| it.0 == kind) {
            return Arc::clone(&known.1);
        }
        let (edges, into) = (base.edges_of(kind), &base.adjacency[Heading::In as usize]);
        let targets: Arc<[u32]> = (self.stored_ends())
            .filter(|it| !within(into.of(*it), edges.clone()).is_empty())
            .collect();
        let mut kept = kept.lock();
        kept.truncate(TYPES_KEPT - 1);
        kept.insert(0, (kind, Arc::clone(&targets)));
        targets
    }

    /// The vertices in these slots of another partition whose hashes lie between two, these included. It may leave out
    /// those that no edge of these types leads to.
    pub fn ends_between(
        &self,
        [low, high]: [MemoryHash; 2],
        slots: SlotRange,
        types: &[Name],
    ) -> Vec<u32> {
        let (hashes, first) = (&self.version.base.other_ends.sorted, self.stored_nodes());
        let range = first + hashes.partition_point(|it| MemoryHash(*it) < low) as u32
            ..first + hashes.partition_point(|it| MemoryHash(*it) <= high) as u32;
        let known = &self.ends().slots;
        let fits = |it: &u32| slots.contains(HashSlot(known[(it - first) as usize]));
        let mut ends = match types {
            [only] => {
                let targets = self.stored_targets(*only);
                let [start, end] =
                    [range.start, range.end].map(|at| targets.partition_point(|it| *it < at));
                let changed = self.version.delta.adjacency[Heading::In as usize].keys();
                let changed =
                    changed.filter(|it| range.contains(it) && targets.binary_search(it).is_err());
                let stored = targets[start..end].iter().copied();
                Vec::from_iter(stored.chain(changed).filter(fits))
            }
            _ => range.filter(fits).collect(),
        };
        ends.extend(self.new_vertices().filter(|it| {
            (low..=high).contains(&self.hash(*it))
                && self.foreign_slot(*it).is_some_and(|it| slots.contains(it))
        }));
        ends
    }

    /// As [`Self::node`], for each of many hashes.
    pub fn nodes_of(&self, hashes: &[MemoryHash]) -> Vec<Option<u32>> {
        let (mut nodes, is_whole) = (Vec::with_capacity(hashes.len()), self.is_whole());
        let (stored, removed) = (&self.version.base.nodes, self.removed_nodes());
        for block in hashes.chunks(SEARCHES_AT_ONCE) {
            stored.fetch(block);
            nodes.extend(block.iter().map(|hash| match stored.find(*hash) {
                Some(node) if is_whole && removed.binary_search(&node).is_err() => Some(node),
                _ => self.node(*hash),
            }));
        }
        nodes
    }

    /// As [`Self::vertex`], for each of many hashes. It is fastest if most are ends that other partitions have.
    pub fn ends_of(&self, hashes: &[MemoryHash]) -> Vec<Option<u32>> {
        let (ends, first) = (&self.version.base.other_ends, self.stored_nodes());
        let mut vertices = Vec::with_capacity(hashes.len());
        for block in hashes.chunks(SEARCHES_AT_ONCE) {
            ends.fetch(block);
            self.version.base.nodes.fetch(block);
            vertices.extend(block.iter().map(|hash| match ends.find(*hash) {
                Some(end) => Some(first + end),
                None => self.vertex(*hash),
            }));
        }
        vertices
    }

    /// What [`Self::keep_absent_ends`] was given for this base of another partition.
    pub fn absent_ends(&self, slots: SlotRange, base: BaseId) -> Option<Arc<[u32]>> {
        let kept = self.version.summaries.boundary.absent.lock();
        let found = kept.iter().find(|it| (it.0, it.1) == (slots, base));
        found.map(|it| Arc::clone(&it.2))
    }

    pub fn keep_absent_ends(&self, slots: SlotRange, base: BaseId, ends: Arc<[u32]>) {
        let (mut kept, mut others) = (self.version.summaries.boundary.absent.lock(), 0);
        kept.retain(|it| {
            let overlaps = it.0.start < slots.end && slots.start < it.0.end;
            others += usize::from(overlaps);
            !overlaps || others < BASES_KEPT_PER_PART
        });
        kept.insert(0, (slots, base, ends));
    }

    /// Whether it is certain that the source of every edge exists. It spends about as much as visiting so many edges.
    pub fn shows_all_sources(&self, edges: usize) -> bool {
        let is_derived = self.version.summaries.boundary.ends.get().is_some();
        if !self.is_whole() || !is_derived && edges < self.edges_worth_ends() {
            return false;
        }
        let (sources, removed) = (&self.ends().sources, self.removed_nodes());
        let suspects = sources.iter().chain(removed).copied();
        sources.len() + removed.len() + self.new_vertices().len() <= edges
            && (suspects.chain(self.new_vertices()))
                .all(|it| self.shows(it) || self.version.edges(it, Heading::Out).len() == 0)
    }

    /// The samples of a graph of so many partitions that no change here has touched. Without a label, those of all nodes.
    pub fn kept_samples(&self, key: (Option<Name>, Heading, usize)) -> Vec<Arc<EdgeSample>> {
        self.version.samples.get(self.sample_key(key))
    }

    pub fn keep_sample(&self, key: (Option<Name>, Heading, usize), sample: Arc<EdgeSample>) {
        self.version.samples.keep(self.sample_key(key), sample);
    }

    pub(super) fn sample_key(
        &self,
        (label, heading, parts): (Option<Name>, Heading, usize),
    ) -> SampleKey {
        SampleKey {
            labels: [self.shown, label.unwrap_or(Name::NODE)],
            heading,
            parts,
        }
    }
}
