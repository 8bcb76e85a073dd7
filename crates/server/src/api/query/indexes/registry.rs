//! The indexes that a node holds. They are derived, so any of them can be dropped and built again.

use std::sync::Arc;
use std::time::Duration;

use engram_cluster::memory::MemoryBudget;
use engram_core::index::PartitionIndex;
use engram_core::types::{PartitionId, Sequence};
use parking_lot::{Mutex, RwLock};

use super::derived::{Contents, Derived, Shape};
use super::vectors::needs_linking;
use crate::api::base::failure::QueryFailure;
use crate::api::query::QueryRoom;

/// The indexes may take this share of what the memory limit leaves for data.
const MEMORY_SHARE: u64 = 4;
const INDEX_BYTES_MIN: usize = 32 << 20;
/// Memory for the declared indexes of one node, in bytes. It has less if a quarter of its memory for data is less.
const DECLARED_INDEX_BYTES_MAX: usize = 64 << 30;
/// Declared indexes that one node holds. The one that was used longest ago makes room, and is built again at its next use.
const DECLARED_INDEXES_HELD_MAX: usize = 4_096;
/// How long a node holds a declared index that nobody uses.
const DECLARED_INDEX_IDLE_MAX: Duration = Duration::from_secs(3_600);
/// An index of one past state is dropped after one to two such periods.
const SWEEP_EVERY: Duration = Duration::from_secs(30);

#[derive(PartialEq)]
pub struct Key {
    pub partitions: Vec<PartitionId>,
    pub scope: Option<String>,
    /// The sequences of the one state that it shows. `None` if it follows the partitions.
    pub pinned: Option<Vec<Sequence>>,
    pub shape: Shape,
}

pub type Shared = Arc<RwLock<Derived>>;

pub struct Indexes {
    state: Mutex<State>,
    bytes_max: usize,
}

#[derive(Default)]
struct State {
    /// The last used is last.
    held: Vec<Held>,
    is_swept: bool,
    is_linked: bool,
}

struct Held {
    key: Key,
    index: Shared,
    /// That of a vector index which follows its partitions. Linking needs no lock.
    graph: Option<Arc<PartitionIndex>>,
    bytes: usize,
    used: Duration,
}

impl Indexes {
    pub fn new(budget: MemoryBudget) -> Self {
        let share = budget.data_bytes().map(|bytes| bytes / MEMORY_SHARE);
        let share = share.and_then(|bytes| usize::try_from(bytes).ok());
        Self {
            state: Mutex::default(),
            bytes_max: (share.unwrap_or(usize::MAX))
                .clamp(INDEX_BYTES_MIN, DECLARED_INDEX_BYTES_MAX),
        }
    }

    /// Notes what an index takes now, and drops others to make room. If that is not enough, it is dropped itself.
    pub(super) fn account(&self, index: &Shared, bytes: usize) -> Result<(), QueryFailure> {
        let max = self.bytes_max;
        if bytes > max {
            self.forget(index);
            return Err(QueryFailure::IndexMemoryFull { max });
        }
        let is_other = |it: &Held| !Arc::ptr_eq(&it.index, index);
        // Declared first, so that it is freed after the lock.
        let mut displaced = Vec::new();
        let held = &mut self.state.lock().held;
        if let Some(own) = held.iter_mut().rev().find(|it| !is_other(it)) {
            own.bytes = bytes;
        }
        let others = held.iter().filter(|it| is_other(it));
        let mut total = bytes + others.map(|it| it.bytes).sum::<usize>();
        while total > max {
            // Dropping one that a statement still uses would free nothing.
            let Some(oldest) = held.iter().position(|it| !it.is_in_use()) else {
                held.retain(is_other);
                return Err(QueryFailure::MemoryFull { max });
            };
            total -= held[oldest].bytes;
            displaced.push(held.remove(oldest));
        }
        Ok(())
    }

    pub(super) fn forget(&self, index: &Shared) {
        (self.state.lock().held).retain(|it| !Arc::ptr_eq(&it.index, index));
    }
}

impl QueryRoom {
    /// An empty one if the node does not hold it. May block, to free what it displaces.
    pub(super) fn declared_index(&self, key: Key) -> Shared {
        let seams = self.router().seams();
        let mut state = self.queries.indexes.state.lock();
        let mut held = match state.held.iter().rposition(|it| it.key == key) {
            Some(place) => state.held.remove(place),
            None => Held::new(key),
        };
        held.used = seams.clock.monotonic();
        let index = Arc::clone(&held.index);
        state.held.push(held);
        let is_full = state.held.len() > DECLARED_INDEXES_HELD_MAX;
        let displaced = is_full.then(|| state.held.remove(0));
        let was_swept = std::mem::replace(&mut state.is_swept, true);
        drop((state, displaced));
        if !was_swept {
            let (job, services) = (self.job("index-sweep"), self.clone());
            job.sweep(SWEEP_EVERY, move |stops| services.sweep_indexes(stops));
        }
        index
    }

    /// Links new vectors in the background, on one thread for all indexes.
    pub(super) fn start_linking(&self) {
        let state = &self.queries.indexes.state;
        if !std::mem::replace(&mut state.lock().is_linked, true) {
            (self.router().seams()).spawn("index-linking", self.clone().link_vectors());
        }
    }

    /// Whether the graph is among those that get links.
    pub(super) fn links(&self, graph: &Arc<PartitionIndex>) -> bool {
        let state = self.queries.indexes.state.lock();
        let mut graphs = state.held.iter().filter_map(|it| it.graph.as_ref());
        graphs.any(|it| Arc::ptr_eq(it, graph))
    }

    async fn link_vectors(self) {
        loop {
            let graphs = {
                let mut state = self.queries.indexes.state.lock();
                let graphs = state.held.iter().filter_map(|it| it.graph.as_ref());
                let graphs = Vec::from_iter(graphs.filter(|it| needs_linking(it)).cloned());
                state.is_linked = !graphs.is_empty() && !self.stops().is_cancelled();
                if !state.is_linked {
                    return;
                }
                graphs
            };
            for graph in graphs {
                let link = move || graph.next_job().map(|job| graph.commit(graph.run(&job)));
                self.router().seams().blocking(link).await;
            }
        }
    }

    /// Frees idle indexes, and returns whether any is left.
    fn sweep_indexes(&self, stops: bool) -> bool {
        let seams = self.router().seams();
        let mut state = self.queries.indexes.state.lock();
        let now = seams.clock.monotonic();
        let unused = Vec::from_iter(state.held.extract_if(.., |it| stops || it.is_idle(now)));
        if !unused.is_empty() {
            seams.tasks.spawn_blocking(Box::new(move || drop(unused)));
        }
        state.is_swept = !state.held.is_empty();
        state.is_swept
    }
}

impl Held {
    fn new(key: Key) -> Self {
        let index = Derived::new(&key.shape, key.partitions.len());
        let graph = match &index.contents {
            Contents::Vectors(it) if key.pinned.is_none() => Some(Arc::clone(&it.graph)),
            _ => None,
        };
        Self {
            key,
            index: Arc::new(RwLock::new(index)),
            graph,
            bytes: 0,
            used: Duration::ZERO,
        }
    }

    fn is_idle(&self, now: Duration) -> bool {
        let idle_max = match self.key.pinned {
            Some(_) => SWEEP_EVERY,
            None => DECLARED_INDEX_IDLE_MAX,
        };
        now.saturating_sub(self.used) >= idle_max && !self.is_in_use()
    }

    fn is_in_use(&self) -> bool {
        Arc::strong_count(&self.index) > 1
    }
}

#[cfg(test)]
mod tests {
    use engram_cypher::schema::EntityKind;

    use super::super::derived::Method;
    use super::*;

    fn add(indexes: &Indexes) -> Shared {
        let held = Held::new(Key {
            partitions: Vec::new(),
            scope: None,
            pinned: None,
            shape: Shape {
                entity: EntityKind::Relationship,
                labels: Vec::new(),
                keys: Vec::new(),
                method: Method::Equality,
            },
        });
        let index = Arc::clone(&held.index);
        indexes.state.lock().held.push(held);
        index
    }

    #[test]
    fn only_an_index_that_no_statement_uses_makes_room() {
        let (state, max) = (Mutex::default(), 100);
        let indexes = Indexes {
            state,
            bytes_max: max,
        };
        let sizes = || Vec::from_iter(indexes.state.lock().held.iter().map(|it| it.bytes));
        let (first, second) = (add(&indexes), add(&indexes));
        assert_eq!(indexes.account(&first, 60), Ok(()));
        // The second time, it is a statement that has waited for the dropped index.
        for _ in 0..2 {
            let refused = indexes.account(&second, 50);
            assert_eq!(refused, Err(QueryFailure::MemoryFull { max }));
            assert_eq!(sizes(), [60]);
        }
        drop(first);
        assert_eq!(indexes.account(&add(&indexes), 50), Ok(()));
        assert_eq!(sizes(), [50]);
    }
}
