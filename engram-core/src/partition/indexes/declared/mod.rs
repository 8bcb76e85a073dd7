//! The indexes that Cypher declares: on vectors, on texts, and on the properties of relationships (ADR 0060).
//!
//! ```text
//! schema or first use -> all keys --+
//! commands -> log of changed keys --+-> stale -> step -> runs (immutable, in the checkpoint) -> search
//! ```
//!
//! As with the columns, a command only logs keys. The next `reader` or the `job` reads those records from its own
//! snapshot, and leaves the resulting `version` to those after it.
//!
//! What must hold: an index only names candidates, and each is checked against the statement's snapshot. The version that
//! readers share is derived from the log alone, without the overlay and the time.

mod job;
mod lists;
mod reader;
mod run;
mod saved;
mod search;
mod shape;
mod version;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

pub(in crate::partition) use self::reader::PinnedDeclared;
pub use self::search::{Answer, Probe, Request, Statistics, TextSearch};
pub use self::shape::{Content, Language, Method, Shape, VectorMethod, Work, install};
pub use self::version::{Cursor, Source, Version};
use super::attributes::MemoryChange;
use super::columns::log::ChangeLog;
use crate::checkpoint::scaled;
use crate::history::Subject;
use crate::planted::Limit;

/// Declared indexes that one partition holds. The least recently used is dropped, and is rebuilt at its next use.
const DECLARED_INDEXES_HELD_MAX: usize = 4_096;
/// Changes by which a declared index may lag behind the writers. Beyond that it is built again.
const DECLARED_INDEX_LAG_MAX: Limit = scaled(2 << 20, 4 << 10);
/// The log keeps so many changes that all indexes have read, for older snapshots.
const LOG_KEPT: Limit = scaled(64 << 10, 64);
/// The labels and types whose last change is remembered.
const TOUCHED_NAMES: usize = 64 << 10;
const MEMORY_SHARE: u64 = 4;
const INDEX_BYTES_MIN: usize = 32 << 20;
/// Memory for a declared index that no checkpoint holds, or a quarter of the node's memory for data: in a pack, or in a
/// branch or a past state whose origin lacks the index.
const DECLARED_INDEX_BYTES_MAX: usize = 64 << 30;

/// The [`Request::bytes_max`] of a node that has so much memory for data, or no limit.
#[must_use]
pub fn bytes_max(data_bytes: Option<u64>) -> usize {
    let share = data_bytes.and_then(|bytes| usize::try_from(bytes / MEMORY_SHARE).ok());
    share
        .unwrap_or(usize::MAX)
        .clamp(INDEX_BYTES_MIN, DECLARED_INDEX_BYTES_MAX)
}

/// The declared indexes of a partition.
#[derive(Clone, Default)]
pub(in crate::partition) struct DeclaredIndexes {
    log: ChangeLog,
    shared: Arc<Shared>,
    /// Snapshots hold it weakly. So the partition knows whether one is open, and they know whether a job still works.
    owner: Arc<()>,
}

/// What the readers of one change log share.
#[derive(Default)]
struct Shared {
    indexes: Mutex<BTreeMap<Arc<Shape>, Arc<Index>>>,
    /// Counts the uses of all indexes.
    uses: AtomicU64,
    /// Held by the job, and while a checkpoint is written. Only its holder replaces large runs or trims the log.
    working: Mutex<()>,
    schema: Mutex<job::SchemaWatch>,
    touched: Mutex<Touched>,
}

/// Where the log ended after the last change of each label and type, so that an index skips the changes of others.
#[derive(Default)]
struct Touched {
    by_name: BTreeMap<String, usize>,
    /// After the last change whose names are not known.
    any: usize,
}

struct Index {
    latest: Mutex<Arc<Version>>,
    /// Held while the next version is made.
    advancing: Mutex<()>,
    /// The count of uses at the last one of this index, or 0.
    used: AtomicU64,
    schedule: Mutex<job::Schedule>,
    /// The index from which this one was forked.
    origin: Option<Weak<Index>>,
}

impl Index {
    fn new(version: Arc<Version>, origin: Option<Weak<Self>>) -> Arc<Self> {
        Arc::new(Self {
            latest: Mutex::new(version),
            advancing: Mutex::default(),
            used: AtomicU64::new(0),
            schedule: Mutex::default(),
            origin,
        })
    }

    fn latest(&self) -> Arc<Version> {
        Arc::clone(&self.latest.lock())
    }

    fn update(&self, change: impl FnOnce(&mut Version)) {
        let _advancing = self.advancing.lock();
        let before = self.latest();
        let mut version = Version::clone(&before);
        change(&mut version);
        *self.latest.lock() = Arc::new(version);
    }
}

impl Shared {
    /// Whether a change behind this position of the log may concern an index.
    fn was_touched(&self, shape: &Shape, position: usize) -> bool {
        let touched = self.touched.lock();
        let mut ends = (shape.labels.iter()).filter_map(|it| touched.by_name.get(it));
        // An edge belongs to a scope only while its source exists, whatever labels that has.
        shape.is_on_edges && shape.scope.is_some()
            || touched.any > position
            || ends.any(|end| *end > position)
    }

    fn all(&self) -> Vec<Arc<Index>> {
        self.indexes.lock().values().cloned().collect()
    }

    fn remove(&self, shape: &Shape) {
        let removed = self.indexes.lock().remove(shape);
        drop(removed);
    }

    /// The index of a shape. It counts as used.
    fn get_or_insert(&self, shape: &Shape, new: impl FnOnce() -> Version) -> Arc<Index> {
        let mut indexes = self.indexes.lock();
        let index = indexes.get(shape).cloned().unwrap_or_else(|| {
            if indexes.len() >= DECLARED_INDEXES_HELD_MAX {
                let oldest = indexes
                    .iter()
                    .min_by_key(|it| it.1.used.load(Ordering::Relaxed));
                if let Some(oldest) = oldest.map(|it| Arc::clone(it.0)) {
                    indexes.remove(&oldest);
                }
            }
            let index = Index::new(Arc::new(new()), None);
            indexes.insert(Arc::clone(&index.latest().shape), Arc::clone(&index));
            index
        });
        index.used.store(
            self.uses.fetch_add(1, Ordering::Relaxed) + 1,
            Ordering::Relaxed,
        );
        index
    }
}

impl DeclaredIndexes {
    fn of(log: ChangeLog, indexes: impl IntoIterator<Item = Arc<Index>>) -> Self {
        let made = Self {
            log,
            ..Self::default()
        };
        let named = indexes
            .into_iter()
            .map(|it| (Arc::clone(&it.latest().shape), it));
        made.shared.indexes.lock().extend(named);
        made.shared.touched.lock().any = made.log.end();
        made
    }

    pub fn is_on(&self) -> bool {
        !self.shared.indexes.lock().is_empty()
    }

    /// Without an index, nothing is logged unless a snapshot is open that may begin one. `memories` has the changes of
    /// all memories among the subjects, if they are known.
    pub fn note(
        &mut self,
        subjects: impl IntoIterator<Item = Subject>,
        memories: Option<&[MemoryChange]>,
    ) {
        // In this order, since a snapshot adds its index before it closes.
        let (is_pinned, is_on) = (Arc::weak_count(&self.owner) > 0, self.is_on());
        if !is_pinned && !is_on {
            self.log = ChangeLog::default();
            return;
        }
        if !is_on && self.log.len() > LOG_KEPT.get() {
            self.log = self.log.tail(self.log.end());
        }
        let start = self.log.end();
        self.log.push(subjects.into_iter().collect());
        if self.log.len() > DECLARED_INDEX_LAG_MAX.get() {
            return self.discard();
        }
        let (mut touched, end) = (self.shared.touched.lock(), self.log.end());
        let Some(memories) = memories.filter(|_| is_on && touched.by_name.len() < TOUCHED_NAMES)
        else {
            (touched.by_name, touched.any) = (BTreeMap::new(), end);
            return;
        };
        let mut touch = |name: &str| match touched.by_name.get_mut(name) {
            Some(last) => *last = end,
            None => touched.by_name.extend([(name.to_owned(), end)]),
        };
        for image in memories
            .iter()
            .flat_map(|it| it.before.iter().chain(&it.after))
        {
            image.fields().labels.into_iter().for_each(&mut touch);
        }
        for subject in self.log.since(start) {
            if let Subject::Edge(key) = subject {
                touch(key.relation.type_name());
            }
        }
    }

    /// To be called when records have changed that nobody can name.
    pub fn discard(&mut self) {
        *self = Self::default();
    }

    /// A copy that goes on by itself, for a branch, a past state or a checkpoint.
    pub fn fork(&self) -> Self {
        let indexes = self.shared.all().into_iter();
        Self::of(
            self.log.clone(),
            indexes.map(|it| Index::new(it.latest(), Some(Arc::downgrade(&it)))),
        )
    }

    /// Whether this has every index that another has.
    pub fn covers(&self, other: &Self) -> bool {
        let others = other.shared.all();
        let own = self.shared.indexes.lock();
        others.iter().all(|it| own.contains_key(&it.latest().shape))
    }

    /// The memory that a checkpoint would free.
    pub fn resident_bytes(&self) -> usize {
        self.shared
            .all()
            .iter()
            .map(|it| it.latest().resident_bytes())
            .sum()
    }
}
