//! The partition as a property graph in columns: what Cypher reads instead of records (ADR 0058).
//!
//! ```text
//! records -> build -> base (immutable, in the checkpoint) --+
//! commands -> log of changed keys -> catch_up -> delta -----+-> version -> view
//! ```
//!
//! A command only logs the keys that it changes. The next reader reads those records from its own snapshot, and leaves
//! the resulting version to the readers after it. A `job` merges a grown delta into a new base. A partition that
//! no statement reads has none of this.
//!
//! What must hold: a view answers as the records of its snapshot do. The numbers of vertices, edges and names differ
//! between replicas, so they decide no order, and mean nothing in another copy.

mod base;
mod build;
mod catch_up;
mod derived;
mod follow;
mod job;
pub(super) mod log;
mod merge;
mod names;
mod pending;
mod row;
mod samples;
mod saved;
mod scopes;
mod sparse;
mod table;
mod version;
mod view;

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use self::base::StoredBase;
use self::catch_up::Progress;
pub use self::follow::NewRecords;
use self::log::ChangeLog;
pub use self::names::Name;
pub use self::pending::PendingColumns;
pub use self::samples::EdgeSample;
use self::version::Version;
pub use self::view::{
    CellOrder, ColumnCopy, ColumnView, CopyBuilder, CopyLayout, CopyMark, CopySource, JoinedColumns,
};
use super::attributes::Attributes;
use crate::checkpoint::{Health, NoSpill, scaled};
use crate::history::Subject;
use crate::partition::PartitionView;
use crate::planted::Limit;
use crate::storage::StorageError;

/// A reader builds a base of at most so many records, catches up on at most so many changes, and verifies at most so
/// many bytes. Beyond that it does without columns until the job has done the work.
const READER_RECORDS_MAX: Limit = scaled(8 << 10, 48);
const READER_CHANGES_MAX: Limit = scaled(1 << 17, 48);
const READER_BYTES_MAX: Limit = scaled(512 << 20, 8 << 10);
/// The room for long values in a base that a reader builds.
const READER_LONG_BYTES: Limit = scaled(8 << 20, 2_000);
/// Each command makes a reader read all edges of the overlay again. With more changes there, it does without columns.
const OVERLAY_CHANGES_MAX: usize = 4 << 10;
/// With a longer log the columns are dropped until the next statement: writers have outrun the job.
const CHANGE_LOG_MAX: Limit = scaled(2 << 20, 4 << 10);

/// The columns of a partition at one moment.
#[derive(Clone, Default)]
pub struct ColumnIndex {
    /// `None` until a statement reads the partition.
    log: Option<ChangeLog>,
    shared: Arc<Shared>,
}

/// What the readers of one change log share.
#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    /// Held while a version is made, so that other readers go on from it instead of repeating the work.
    advancing: Mutex<()>,
    /// Held while the job runs.
    schedule: Mutex<job::Schedule>,
    /// Names the change log to the nodes that copy the columns.
    log_id: OnceLock<u64>,
}

#[derive(Clone, Default)]
struct State {
    latest: Option<Arc<Version>>,
    /// After a start, the base is here until it is first used.
    stored: Option<Arc<StoredBase>>,
    /// Whether the base is that of the index from which this one was forked.
    is_inherited: bool,
    /// Whether a reader has built the base. No checkpoint is due for it, and it has little room for long values.
    is_provisional: bool,
    /// Whether a reader has come since the job last looked.
    was_read: bool,
    /// The records that commits have added to `latest` since the last reader.
    followed_unread: usize,
    /// Whether a reader has had to do without columns since the job last ran.
    was_missed: bool,
    /// Whether the job's last work has failed.
    has_failed: bool,
}

/// The snapshot that a version is to show.
#[derive(Clone, Copy)]
pub struct Source<'a> {
    pub view: &'a PartitionView,
    pub attributes: &'a Attributes,
    pub health: &'a Health,
    pub overlay_changes: usize,
}

/// The columns as a snapshot holds them. It keeps the version of its time, because later ones are of no use to it.
#[derive(Default)]
pub struct PinnedColumns {
    index: ColumnIndex,
    version: Option<Arc<Version>>,
    /// No job works for a past state, so its first reader catches up however far.
    has_job: bool,
}

impl ColumnIndex {
    pub fn is_on(&self) -> bool {
        self.log.is_some()
    }

    pub fn switch_on(&mut self) {
        self.log.get_or_insert_default();
    }

    pub fn note(&mut self, subjects: impl IntoIterator<Item = Subject>) {
        if let Some(log) = &mut self.log {
            log.push(subjects.into_iter().collect());
            if log.len() > CHANGE_LOG_MAX.get() {
                *self = Self::default();
            }
        }
    }

    /// To be called when records have changed that nobody can name. Columns that were in use are built again.
    pub fn discard(&mut self) {
        *self = Self {
            log: self.is_on().then(ChangeLog::default),
            shared: Arc::default(),
        };
        self.shared.state.lock().was_read = true;
    }

    /// A copy that goes on by itself, for a branch, a past state or a checkpoint.
    pub fn fork(&self) -> Self {
        let state = self.shared.state.lock().clone();
        let has_base = state.latest.is_some() || state.stored.is_some();
        let state = Mutex::new(State {
            is_inherited: has_base,
            was_read: false,
            was_missed: false,
            has_failed: false,
            ..state
        });
        Self {
            log: self.log.clone().filter(|_| has_base),
            shared: Arc::new(Shared {
                state,
                ..Shared::default()
            }),
        }
    }

    pub fn pin(&self, has_job: bool) -> PinnedColumns {
        PinnedColumns {
            has_job,
            index: self.clone(),
            version: self.latest(),
        }
    }

    fn latest(&self) -> Option<Arc<Version>> {
        self.shared.state.lock().latest.clone()
    }

    pub fn has_version(&self) -> bool {
        self.shared.state.lock().latest.is_some()
    }

    pub fn is_inherited(&self) -> bool {
        self.shared.state.lock().is_inherited
    }

    pub fn was_missed(&self) -> bool {
        self.shared.state.lock().was_missed
    }

    pub fn note_missed(&self) {
        self.shared.state.lock().was_missed = true;
    }

    /// The memory that a checkpoint would free.
    pub fn resident_bytes(&self) -> usize {
        self.latest().map_or(0, |it| it.base.resident_bytes())
    }

    /// Leaves a version to later readers, unless they have a better one.
    fn offer(&self, version: &Arc<Version>) {
        let mut state = self.shared.state.lock();
        let is_outdated = |it: &Arc<Version>| {
            Arc::ptr_eq(&it.base, &version.base)
                && it.progress.position <= version.progress.position
        };
        if state.latest.as_ref().is_none_or(is_outdated) {
            let replaced = (
                state.latest.replace(Arc::clone(version)),
                state.stored.take(),
            );
            drop(state);
            drop(replaced);
        }
    }

    /// Verifies the base of the checkpoint. A damaged one is dropped, and so built again.
    fn open_stored(&self, bytes_max: usize) {
        let stored = self.shared.state.lock().stored.clone();
        if let Some(stored) = stored.filter(|it| it.bytes() <= bytes_max) {
            match stored.open() {
                Some(base) => self.offer(&Arc::new(Version::new(base))),
                None => self.shared.state.lock().stored = None,
            }
        }
    }
}

impl PinnedColumns {
    /// Blocks. `None` if the reader has to do without columns for now. `is_amid_pieces`: a large transaction is being
    /// applied, faster than readers could follow it.
    pub fn view(
        &self,
        source: Source<'_>,
        scope: Option<&str>,
        is_amid_pieces: bool,
    ) -> Result<Option<ColumnView>, StorageError> {
        let Some(log) = self
            .index
            .log
            .as_ref()
            .filter(|_| source.overlay_changes <= OVERLAY_CHANGES_MAX)
        else {
            return Ok(None);
        };
        let version = self.version_for_reader(log, source, is_amid_pieces)?;
        let mut state = self.index.shared.state.lock();
        (state.was_read, state.followed_unread) = (true, 0);
        state.was_missed |= version.is_none();
        drop(state);
        Ok(version.map(|it| ColumnView::new(it, source.view, scope)))
    }

    fn version_for_reader(
        &self,
        log: &ChangeLog,
        source: Source<'_>,
        is_amid_pieces: bool,
    ) -> Result<Option<Arc<Version>>, StorageError> {
        let is_behind = self
            .nearest(log)
            .is_none_or(|it| it.progress.position < log.end());
        let mut advancing = is_behind.then(|| self.index.shared.advancing.lock());
        self.index.open_stored(if self.has_job {
            READER_BYTES_MAX.get()
        } else {
            usize::MAX
        });
        let State { latest, stored, .. } = self.index.shared.state.lock().clone();
        // A reader that a later one has overtaken works for itself alone.
        let is_overtaken = latest
            .as_ref()
            .is_some_and(|it| it.progress.position > log.end());
        advancing.take_if(|_| is_overtaken);
        let changes_max = if is_overtaken || is_amid_pieces {
            READER_RECORDS_MAX
        } else {
            READER_CHANGES_MAX
        };
        let start = match self.nearest(log) {
            Some(it) if !self.has_job || log.end() - it.progress.position <= changes_max.get() => {
                it
            }
            _ if stored.is_some() || records(source.view) > READER_RECORDS_MAX.get() => {
                return Ok(None);
            }
            _ => {
                let base = build::build(
                    source.view,
                    None,
                    log.end(),
                    READER_LONG_BYTES.get(),
                    &NoSpill,
                )?;
                self.index.shared.state.lock().is_provisional |= latest.is_none();
                Arc::new(Version::new(base))
            }
        };
        let version = advance(start, log, source)?;
        self.index.offer(&version);
        Ok(Some(version))
    }

    /// The version from which the least of the log is left to read.
    fn nearest(&self, log: &ChangeLog) -> Option<Arc<Version>> {
        let fits = |it: &Arc<Version>| (log.start..=log.end()).contains(&it.progress.position);
        (self.index.latest().filter(fits)).or_else(|| self.version.clone().filter(fits))
    }
}

fn records(view: &PartitionView) -> usize {
    (view.state.memories + view.state.edges) as usize
}

/// The version of a snapshot, from an earlier one.
fn advance(
    mut version: Arc<Version>,
    log: &ChangeLog,
    source: Source<'_>,
) -> Result<Arc<Version>, StorageError> {
    let progress = Progress::of(source, log.end());
    // A damaged attribute index may have left out expired memories.
    source.health.check()?;
    let unlogged = version.progress.unlogged_changes(&progress);
    let mut changed = Vec::from_iter(log.since(version.progress.position).chain(&unlogged));
    if !changed.is_empty() {
        changed.sort_unstable();
        changed.dedup();
        let version = Arc::make_mut(&mut version);
        changed
            .into_iter()
            .try_for_each(|it| version.refresh(source.view, it))?;
        version.progress = progress;
    }
    Ok(version)
}
