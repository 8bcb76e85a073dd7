//! A graph over vectors that never change: that of one run of a declared index. Only its links grow.

use std::io;
use std::sync::Arc;

use roaring::RoaringBitmap;

use super::Graph;
use crate::checkpoint::{Reader, Writer};
use crate::index::{
    DEFAULT_EFFORT, Generation, Hit, IndexShape, PartitionIndex, SCAN_LIVE_MAX, VectorId,
};
use crate::kernel::Row;
use crate::sync::Ordering;
use crate::types::{MemoryHash, Sequence};

/// The one command that adds all vectors.
const ADDED: Sequence = Sequence(1);

/// The id of a vector is its slot. No slot dies here: each reader knows which ones count.
pub(crate) struct FixedGraph(PartitionIndex);

impl FixedGraph {
    pub fn new(shape: IndexShape) -> Self {
        Self::of(Graph::new(Generation::initial(), shape))
    }

    fn of(graph: Graph) -> Self {
        Self(PartitionIndex::from_graphs(vec![Arc::new(graph)], ADDED))
    }

    /// `seed` decides the level of the vector.
    pub fn push(&mut self, seed: MemoryHash, components: &[f32]) {
        let graph = self.0.serving();
        graph.push(
            graph.next_id(),
            &Row::new(components),
            graph.level_of(seed),
            ADDED,
        );
    }

    /// Adds the vectors of another graph without their links.
    pub fn append(&mut self, other: &Self, dead: &RoaringBitmap) {
        let (graph, other) = (self.0.serving(), other.0.serving());
        for slot in (0..other.published()).filter(|it| !dead.contains(*it)) {
            graph.vectors.copy_next(&other.vectors, slot);
            graph.publish(graph.next_id(), other.level(slot), ADDED);
        }
    }

    /// A copy with the same slots and links. A dead slot takes the vector of a live neighbour, so that walks still
    /// pass through it and its own vector is gone. At least one slot must be alive.
    pub fn copy_without(&self, dead: &RoaringBitmap) -> Self {
        let old = self.0.serving();
        let (graph, progress) = (
            Graph::new(Generation::initial(), old.shape),
            old.progress.lock(),
        );
        let is_live = |slot: &u32| !dead.contains(*slot);
        let any_live = (0..old.published()).find(is_live).unwrap_or_default();
        let stand_in = |slot| {
            let near = old.neighbours(slot, 0).into_iter().filter(is_live);
            near.min_by_key(|it| !old.is_twin(*it)).unwrap_or(any_live)
        };
        for slot in 0..old.published() {
            let source = if is_live(&slot) { slot } else { stand_in(slot) };
            graph.vectors.copy_next(&old.vectors, source);
            graph.publish(graph.next_id(), old.level(slot), ADDED);
        }
        for slot in 0..old.linked() {
            let flags = old.flags.at(slot).load(Ordering::Relaxed);
            graph.flags.at(slot).store(flags, Ordering::Relaxed);
            graph
                .children
                .at(slot)
                .store(old.children(slot), Ordering::Relaxed);
            for level in 0..=old.level(slot) {
                graph.store_list(slot, level, &old.neighbours(slot, level));
            }
        }
        {
            let mut copied = graph.progress.lock();
            graph.publish_links(std::iter::empty(), |_, _| false, old.entry(), old.linked());
            copied.digests.clone_from(&progress.digests);
            copied.last_linked = progress.last_linked;
        }
        Self::of(graph)
    }

    pub fn has_links(&self) -> bool {
        self.0.serving().linked() > 0
    }

    /// A small graph is scanned, so it needs none.
    pub fn needs_links(&self) -> bool {
        self.0.serving().published() as usize > SCAN_LIVE_MAX && self.0.has_jobs()
    }

    /// Links the next window and returns its slots: 0 if there is none, or if another thread has it.
    pub fn link(&self) -> u32 {
        self.0.next_job().map_or(0, |job| {
            self.0.commit(self.0.run(&job));
            job.slots()
        })
    }

    /// The nearest first. A scan gives the same answer however many links there are.
    pub fn nearest(
        &self,
        query: &[f32],
        limit: usize,
        scans: bool,
        dead: &RoaringBitmap,
    ) -> Vec<Hit> {
        let accept = |id: VectorId| !dead.contains(id.0 as u32);
        match scans {
            _ if limit == 0 => Vec::new(),
            true => self.0.scan(query, limit, &accept),
            false => self
                .0
                .search(query, limit, DEFAULT_EFFORT.max(limit), &accept),
        }
    }

    pub fn resident_bytes(&self) -> usize {
        self.0.resident_bytes()
    }

    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        let (_paused, graph) = (self.0.pause_commits(), self.0.serving());
        graph.save(writer, graph.published(), Sequence(0)).map(drop)
    }

    pub fn load(reader: &mut Reader<'_>, shape: IndexShape) -> io::Result<Self> {
        Graph::load(reader, Generation::initial(), shape).map(Self::of)
    }
}
