//! The search of a graph that is read node by node, as a pack's is. It has no dead slots, so a slot is its vector's id.
//!
//! It takes the steps of [`search`](super::search), with the same bounds, pool and shortlist, but waits for each batch of nodes.
//! What must hold: it finds what [`PartitionIndex`] finds in the same graph.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::beam::{Bounds, Fate};
use super::codes::CodeBuffer;
use super::nibbles::Terms;
use super::order::Scored;
use super::scratch::Scratch;
use super::search::{
    RESCORED_OF_SCAN, RESCORED_PER_RESULT, effort_for, filtered_bounds, is_answer, open_bounds,
};
use super::shortlist::{Least, SCAN_DEVIATIONS, Shortlist, WALK_DEVIATIONS};
use super::vectors::{Probe, Vectors};
use super::{Hit, IndexShape, PartitionIndex, SCAN_LIVE_MAX, VectorId};
use crate::kernel::{Distance, Row};
use crate::types::Metric;

/// A walk that has to wait also asks for the neighbours of so many slots that it may expand next.
const LOOK_AHEAD: usize = 8;
/// Bytes of the nodes or vectors that are asked for at once.
const BATCH_BYTES: usize = 2 << 20;

/// Field order is part of the format of packs.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct GraphHead {
    pub slots: u32,
    /// The later slots have no links, and every search scans them.
    pub linked: u32,
    /// The slot at which walks begin, and its level.
    pub entry: Option<(u32, u8)>,
}

/// One slot.
pub struct Node {
    /// What a filter knows the slot by.
    pub owner: u32,
    /// The number of its list of level 1. Those of higher levels follow.
    pub upper: u32,
    /// Of level 0; each is less than [`GraphHead::slots`].
    pub links: Vec<u32>,
    /// [`DetachedGraph::row_bytes`] of what walks compare.
    pub row: Vec<u32>,
}

/// Where a graph is. Answers are in the order of the slots.
pub trait Nodes: Sync {
    type Error: Send;

    /// `None` if it would have to wait.
    fn held(&self, slots: &[u32]) -> Option<Vec<Arc<Node>>>;
    fn nodes(
        &self,
        slots: &[u32],
    ) -> impl Future<Output = Result<Vec<Arc<Node>>, Self::Error>> + Send;
    fn upper_list(&self, number: u32)
    -> impl Future<Output = Result<Vec<u32>, Self::Error>> + Send;
    fn vectors(
        &self,
        slots: &[u32],
    ) -> impl Future<Output = Result<Vec<Vec<f32>>, Self::Error>> + Send;
}

impl PartitionIndex {
    /// Of an index in which no vector has died and no job waits.
    #[must_use]
    pub fn head(&self) -> GraphHead {
        let graph = self.serving();
        GraphHead {
            slots: graph.published(),
            linked: graph.linked(),
            entry: graph.entry().map(|slot| (slot, graph.level(slot))),
        }
    }

    /// The [`Node::row`] of a slot, and its lists from level 0 up.
    #[must_use]
    pub fn detach(&self, slot: u32) -> (Vec<u8>, Vec<Vec<u32>>) {
        let graph = self.serving();
        let lists = (0..=graph.level(slot)).map(|level| graph.neighbours(slot, level));
        (graph.vectors.walked_row(slot).to_vec(), lists.collect())
    }
}

pub struct DetachedGraph {
    metric: Metric,
    head: GraphHead,
    /// Holds no slot; it encodes queries and scores rows.
    vectors: Vectors,
}

/// What is asked. `accept` is told a node's owner.
#[derive(Clone, Copy)]
pub struct Question<'a> {
    pub query: &'a [f32],
    pub limit: usize,
    pub effort: usize,
    pub accept: &'a (dyn Fn(u32) -> bool + Sync),
}

/// The two forms of a query.
#[derive(Default)]
pub struct Buffers(Row, CodeBuffer);

impl DetachedGraph {
    #[must_use]
    pub fn new(shape: IndexShape, head: GraphHead) -> Self {
        Self {
            metric: shape.metric,
            head,
            vectors: Vectors::new(shape, 0),
        }
    }

    #[must_use]
    pub fn row_bytes(&self) -> usize {
        self.vectors.walked_row_bytes()
    }

    /// The query must have the space's dimension.
    pub fn search<'a, N: Nodes>(
        &'a self,
        nodes: &'a N,
        question: Question<'a>,
        Buffers(row, codes): &'a mut Buffers,
    ) -> Search<'a, N> {
        row.set(question.query);
        let _ = self.metric == Metric::Cosine && row.normalise();
        let probe = self.vectors.query(row, codes);
        Search {
            graph: self,
            nodes,
            question,
            row,
            probe,
        }
    }
}

pub struct Search<'a, N> {
    graph: &'a DetachedGraph,
    nodes: &'a N,
    question: Question<'a>,
    row: &'a [f32],
    probe: Probe<'a>,
}

/// The slots that may be results, by their codes.
enum Kept<'a> {
    Nearest(Least<Scored>),
    Shortlist(Shortlist<'a>),
}

impl<'a, N: Nodes> Search<'a, N> {
    /// `count` bounds the slots that are accepted, if a filter does. `None` asks for a [`Self::scan`].
    pub async fn walk(&self, count: Option<usize>) -> Result<Option<Vec<Hit>>, N::Error> {
        let (head, limit) = (self.graph.head, self.question.limit);
        let (effort, live) = (
            effort_for((limit, self.question.effort), self.probe),
            head.slots as usize,
        );
        let bounds = match count {
            None => Some(open_bounds(effort, live)),
            Some(count) => filtered_bounds((limit, effort), count, live),
        };
        let Some((bounds, entry)) = bounds.zip(head.entry).filter(|_| live > SCAN_LIVE_MAX) else {
            return Ok(None);
        };
        let Some(mut slots) = self.walk_ground(self.descend(entry).await?, bounds).await? else {
            return Ok(None);
        };
        slots.extend(head.linked..head.slots);
        let found = self
            .nearest(&slots, self.kept(RESCORED_PER_RESULT, WALK_DEVIATIONS))
            .await?;
        Ok(is_answer(&found, limit.min(live), self.graph.metric).then_some(found))
    }

    /// Compares with each of the slots, all of which are accepted.
    pub async fn scan(&self, slots: &[u32]) -> Result<Vec<Hit>, N::Error> {
        match self.graph.vectors.full_query(self.row) {
            Some(_) => Ok(self.hits(self.exactly(slots).await?)),
            None => {
                self.nearest(slots, self.kept(RESCORED_OF_SCAN, SCAN_DEVIATIONS))
                    .await
            }
        }
    }

    /// The distances of the slots' full vectors, in their order.
    pub async fn distances(&self, slots: &[u32]) -> Result<Vec<Distance>, N::Error> {
        let (mut distances, mut other) = (Vec::with_capacity(slots.len()), Row::empty());
        for slots in slots.chunks(BATCH_BYTES / size_of_val(self.row)) {
            for vector in self.nodes.vectors(slots).await? {
                other.set(&vector);
                distances.push(self.graph.vectors.distance(self.row, &other));
            }
        }
        Ok(distances)
    }

    async fn exactly(&self, slots: &[u32]) -> Result<Vec<Scored>, N::Error> {
        let each = self.distances(slots).await?.into_iter().zip(slots);
        Ok(each
            .map(|(distance, slot)| Scored::new(distance, *slot))
            .collect())
    }

    fn score(&self, slot: u32, node: &Node) -> Scored {
        Scored::new(self.graph.vectors.score_row(self.probe, &node.row), slot)
    }

    async fn descend(
        &self,
        (entry, mut level): (u32, u8),
    ) -> Result<(Scored, Arc<Node>), N::Error> {
        let node = self.nodes.nodes(&[entry]).await?.remove(0);
        let mut nearest = (self.score(entry, &node), node);
        while level > 0 {
            let list = nearest.1.upper.saturating_add(u32::from(level) - 1);
            let slots = self.nodes.upper_list(list).await?;
            let each = self.nodes.nodes(&slots).await?.into_iter().zip(slots);
            let best = each
                .map(|(node, slot)| (self.score(slot, &node), node))
                .min_by_key(|it| it.0);
            match best.filter(|best| best.0 < nearest.0) {
                Some(best) => nearest = best,
                None => level -= 1,
            }
        }
        Ok(nearest)
    }

    /// The accepted slots that a walk of level 0 keeps, the nearest first. `None` if it exceeds its budget.
    async fn walk_ground(
        &self,
        entry: (Scored, Arc<Node>),
        bounds: Bounds,
    ) -> Result<Option<Vec<u32>>, N::Error> {
        let fate = |owner| match (self.question.accept)(owner) {
            true => Fate::Keep,
            false => Fate::Through,
        };
        let (mut scratch, mut seen) = (Scratch::default(), Seen::new(self.graph.head.slots));
        scratch.pool.begin(bounds.effort);
        seen.enter(entry.0.slot());
        scratch.offer(entry.0, &mut |_| fate(entry.1.owner));
        let (mut open, mut batch, mut scored) = (BTreeMap::from([entry]), Vec::new(), 0);
        while let Some(nearest) = scratch.next().and_then(|it| open.remove(&it)) {
            batch.clear();
            batch.extend(nearest.links.iter().filter(|slot| seen.enter(**slot)));
            scored += batch.len();
            if scored > bounds.budget {
                return Ok(None);
            }
            let nodes = match self.nodes.held(&batch) {
                Some(nodes) => nodes,
                None => {
                    let mut wanted = batch.clone();
                    wanted.extend(open.values().take(LOOK_AHEAD).flat_map(|it| &it.links));
                    self.nodes.nodes(&wanted).await?
                }
            };
            for (slot, node) in batch.iter().zip(nodes) {
                let found = self.score(*slot, &node);
                if scratch.pool.admits(found) {
                    scratch.offer(found, &mut |_| fate(node.owner));
                    open.insert(found, node);
                }
            }
        }
        Ok(Some(scratch.pool.results().map(Scored::slot).collect()))
    }

    fn kept(&self, per_result: usize, deviations: f32) -> Kept<'a> {
        let limit = self.question.limit;
        match self.probe {
            Probe::Full(_) => Kept::Nearest(Least::new(limit)),
            Probe::Int8(..) => Kept::Nearest(Least::new(limit * per_result)),
            Probe::Int4(nibbles, probe) => {
                Kept::Shortlist(Shortlist::new(nibbles, probe, limit, deviations))
            }
        }
    }

    async fn nearest(&self, slots: &[u32], mut kept: Kept<'a>) -> Result<Vec<Hit>, N::Error> {
        for slots in slots.chunks(BATCH_BYTES / self.graph.row_bytes()) {
            let nodes = self.nodes.nodes(slots).await?;
            for (slot, node) in slots
                .iter()
                .zip(nodes)
                .filter(|it| (self.question.accept)(it.1.owner))
            {
                let found = self.score(*slot, &node);
                match &mut kept {
                    Kept::Nearest(nearest) => nearest.offer(found),
                    Kept::Shortlist(list) => {
                        list.offer_row((found, Terms::of(bytemuck::cast_slice(&node.row))), || true)
                    }
                }
            }
        }
        Ok(self.hits(match kept {
            Kept::Shortlist(shortlist) => self.rescore(shortlist).await?,
            Kept::Nearest(nearest) => {
                let slots = Vec::from_iter(nearest.into_sorted().into_iter().map(Scored::slot));
                self.exactly(&slots).await?
            }
        }))
    }

    /// Which vectors a shortlist reads depends on the earlier ones, so it is asked until it lacks none.
    async fn rescore(&self, mut shortlist: Shortlist<'a>) -> Result<Vec<Scored>, N::Error> {
        let mut exact = BTreeMap::new();
        loop {
            let mut lacking = Vec::new();
            let nearest = shortlist.finish(|slot| {
                lacking.extend((!exact.contains_key(&slot)).then_some(slot));
                exact.get(&slot).copied()
            });
            if lacking.is_empty() {
                return Ok(nearest);
            }
            let distances = self.distances(&lacking).await?;
            exact.extend(lacking.into_iter().zip(distances));
        }
    }

    fn hits(&self, mut found: Vec<Scored>) -> Vec<Hit> {
        found.sort_unstable();
        let hit = |found: Scored| Hit {
            id: VectorId(found.slot().into()),
            distance: found.distance().0,
        };
        found
            .into_iter()
            .take(self.question.limit)
            .map(hit)
            .collect()
    }
}

/// One bit for each slot.
struct Seen(Vec<u64>);

impl Seen {
    fn new(slots: u32) -> Self {
        Self(vec![0; slots.div_ceil(u64::BITS) as usize])
    }

    /// Whether the slot is new.
    fn enter(&mut self, slot: u32) -> bool {
        let (word, bit) = (
            &mut self.0[(slot / u64::BITS) as usize],
            1 << (slot % u64::BITS),
        );
        std::mem::replace(word, *word | bit) & bit == 0
    }
}
