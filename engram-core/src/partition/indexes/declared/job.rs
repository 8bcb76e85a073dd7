//! The background work on declared indexes: starting, building, catching up, merging, linking, and dropping unused ones.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::reader::Pin;
use super::run::Layer;
use super::shape::language;
use super::version::BYTES_PER_CHANGE;
use super::{Answer, Index, LOG_KEPT, Language, Shape, Shared, Version};
use crate::checkpoint::scaled;
use crate::partition::{GraphView, Partition};
use crate::planted::Limit;
use crate::split::SplitStage;
use crate::storage::StorageError;
use crate::transaction::{is_schema_copy, schema_hash};
use crate::types::Sequence;

/// Fewer changes are left to the readers.
const LAG_MIN: Limit = scaled(1 << 10, 16);
/// While an index is built, its runs are merged only from this number on.
const BUILDING_RUNS: usize = 128;
/// How often the job looks whether an unused index is still declared.
const CHECK_EVERY: Duration = Duration::from_secs(60);
/// How long a partition that does not hold the schema keeps an unused declared index, which may have been dropped.
const DECLARED_INDEX_IDLE_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);
/// Each index reads all changes of its partition. So a scope's index with fewer entries is dropped once it has read so
/// many changes for each entry without a use: building it again costs less.
const SMALL_SCOPE_ENTRIES: usize = 4 << 10;
const CHANGES_PER_ENTRY: usize = 32;
/// The job reads the schema so long after it notices a command. That bounds the reads beside a writer, and each part of a
/// bulk load, which discards the indexes, begins the wait again.
const SCHEMA_DELAY: Duration = Duration::from_secs(1);

/// What the job knows of the space's schema.
#[derive(Default)]
pub struct SchemaWatch {
    read_at: Option<Sequence>,
    due: Option<Duration>,
    /// Whether the partition has had the schema since it was opened.
    was_stored: bool,
    /// Each is started only once, so a build that fails is not repeated until a statement asks for it.
    started: Vec<Shape>,
}

#[derive(Default)]
pub struct Schedule {
    /// The last use that the job has noticed, with the time and the end of the log then.
    use_count: Option<u64>,
    used_at: Duration,
    used_position: usize,
    checked_at: Duration,
}

impl Version {
    fn is_untidy(&self) -> bool {
        self.needs_links() || self.due_merge(false).is_some()
    }
}

impl Pin {
    /// Does one merge, or else links one window. Returns whether it did. The caller holds `working`.
    fn tidy(&self, index: &Index, view: &GraphView) -> Result<bool, StorageError> {
        let version = index.latest();
        let Some(inputs) = version.due_merge(false) else {
            let slots = if version.cursor.is_none() {
                version.link()
            } else {
                0
            };
            self.count(slots.into());
            return Ok(slots > 0);
        };
        let merged = Layer::merged(&version.shape, &inputs);
        view.check()?;
        self.count((merged.run.bytes / BYTES_PER_CHANGE) as u64);
        index.update(|it| it.replace(&inputs, merged));
        Ok(true)
    }

    /// For a statement that waits until an index is fast.
    pub(super) fn help_job(&self, view: &GraphView, shape: &Shape) -> Result<Answer, StorageError> {
        let index = self.shared.indexes.lock().get(shape).cloned();
        let Some(index) = index.filter(|it| it.latest().is_untidy()) else {
            return Ok(Answer::Hits {
                hits: Vec::new(),
                has_more: false,
            });
        };
        Ok(match self.shared.working.try_lock() {
            Some(_working) if self.tidy(&index, view)? => Answer::Progressed,
            _ => Answer::Waiting,
        })
    }
}

impl Partition {
    /// May block. Adds the indexes that are new in the space's schema, which
    /// [`Self::maintain_declared`] then builds. Reads nothing unless a command was applied since it last did.
    ///
    /// # Errors
    /// When the schema cannot be read.
    #[doc(hidden)]
    pub fn start_declared(&self, now: Duration, bytes_max: usize) -> Result<(), StorageError> {
        let (shared, sequence) = {
            let published = self.published.read();
            // A branch would have to hold the index in memory.
            let is_branch = published.history.settings.fork.is_some();
            if is_branch || published.dropped || published.split.stage == SplitStage::Filling {
                return Ok(());
            }
            (
                Arc::clone(&published.declared.shared),
                published.state.sequence,
            )
        };
        let Some((mut watch, language)) = shared.schema.try_lock().zip(language()) else {
            return Ok(());
        };
        if watch.read_at == Some(sequence) || now < *watch.due.get_or_insert(now + SCHEMA_DELAY) {
            return Ok(());
        }
        watch.read_at = Some(sequence);
        watch.due = None;
        let row = self.published.read().attributes.row_of(schema_hash(None));
        if row.is_none() {
            watch.started.clear();
            return Ok(());
        }
        watch.was_stored = true;
        let view = self.declared_view(None);
        if let Some((pin, schema)) = view.declared.pin.as_ref().zip(view.schema_of(None)?) {
            let shapes = language.eager_shapes(schema);
            for shape in shapes.iter().filter(|it| !watch.started.contains(it)) {
                pin.shared
                    .get_or_insert(shape, || pin.begin(&view, shape, bytes_max));
            }
            watch.started = shapes;
        }
        Ok(())
    }

    /// Blocks. Does a bounded piece of work on each declared index, and returns whether there was any. `now` never goes
    /// back.
    ///
    /// # Errors
    /// When storage cannot be read. The index is then dropped until its next use.
    #[doc(hidden)]
    pub fn maintain_declared(&self, now: Duration) -> Result<bool, StorageError> {
        let (shared, end) = match &*self.published.read() {
            it if it.declared.is_on() && !it.dropped => {
                (Arc::clone(&it.declared.shared), it.declared.log.end())
            }
            _ => return Ok(false),
        };
        let Some((_working, language)) = shared.working.try_lock().zip(language()) else {
            return Ok(false);
        };
        let mut has_worked = false;
        for index in shared.all() {
            let kept = self
                .is_wanted((&shared, &index), (now, end), language)
                .and_then(|is_wanted| {
                    has_worked |=
                        is_wanted && self.maintain_index((&shared, &index), end, language)?;
                    Ok(is_wanted)
                });
            if !matches!(kept, Ok(true)) {
                let version = index.latest();
                shared.remove(&version.shape);
                // The next checkpoint frees its files.
                self.checkpoints.count(version.entries() as u64);
            }
            kept?;
        }
        self.trim_declared_log(&shared);
        Ok(has_worked)
    }

    /// Drops the declared indexes until their next use. See [`Self::discard_columns`].
    #[doc(hidden)]
    pub fn discard_declared(&self) {
        let discarded = std::mem::take(&mut self.published.write().declared);
        drop(discarded);
    }

    /// Keeps the job away during a checkpoint, which would lose its merges and links.
    pub(in crate::partition) fn without_declared_job<T>(&self, work: impl FnOnce() -> T) -> T {
        let shared = Arc::clone(&self.published.read().declared.shared);
        let _working = shared.working.lock();
        work()
    }

    fn is_wanted(
        &self,
        (shared, index): (&Shared, &Index),
        (now, end): (Duration, usize),
        language: &dyn Language,
    ) -> Result<bool, StorageError> {
        let (mut schedule, version) = (index.schedule.lock(), index.latest());
        let use_count = Some(index.used.load(Ordering::Relaxed));
        if schedule.use_count != use_count {
            *schedule = Schedule {
                use_count,
                used_at: now,
                used_position: end,
                checked_at: now,
            };
        }
        let (shape, entries) = (&version.shape, version.entries());
        let is_small =
            shape.scope.is_some() && version.cursor.is_none() && entries < SMALL_SCOPE_ENTRIES;
        if is_small && end > schedule.used_position + LAG_MIN.get().max(entries * CHANGES_PER_ENTRY)
        {
            return Ok(false);
        }
        if now < schedule.checked_at + CHECK_EVERY {
            return Ok(true);
        }
        schedule.checked_at = now;
        let view = self.declared_view(None);
        if let Some(scope) = shape.scope.as_deref()
            && view
                .schema_of(Some(scope))?
                .is_some_and(|it| language.declares(it, shape))
        {
            return Ok(true);
        }
        // Until the cluster's upgrade to 0.4, a partition has no copy of the schema.
        let may_lack_copy = shape.scope.is_none()
            && is_schema_copy(self.slots(), schema_hash(None))
            && !shared.schema.lock().was_stored;
        Ok(match view.schema_of(None)? {
            Some(schema) => language.declares(schema, shape),
            None => may_lack_copy && now < schedule.used_at + DECLARED_INDEX_IDLE_MAX,
        })
    }

    fn maintain_index(
        &self,
        (shared, index): (&Arc<Shared>, &Index),
        end: usize,
        language: &dyn Language,
    ) -> Result<bool, StorageError> {
        let version = index.latest();
        let lag = end.saturating_sub(version.log.end());
        // A branch that has not used an index keeps what it shares with its parent.
        let is_shared = index.origin.is_some() && index.used.load(Ordering::Relaxed) == 0;
        let lags = !version.is_ready() || lag > LAG_MIN.get();
        if is_shared && lag <= LOG_KEPT.get() || !lags && !version.is_untidy() {
            return Ok(false);
        }
        let view = self.declared_view(version.shape.scope.clone());
        let Some(pin) = view
            .declared
            .pin
            .as_ref()
            .filter(|it| Arc::ptr_eq(&it.shared, shared))
        else {
            return Ok(false);
        };
        // A statement reports that the index is too large, and drops it.
        let advances = lags && !pin.is_too_large(&version);
        if advances {
            pin.advance(index, &view, language)?;
        }
        let may_tidy = version.cursor.is_none() || version.layers.len() >= BUILDING_RUNS;
        Ok(may_tidy && pin.tidy(index, &view)? || advances)
    }

    fn trim_declared_log(&self, shared: &Arc<Shared>) {
        let read = shared.all().iter().map(|it| it.latest().log.end()).min();
        let start = read.unwrap_or(0).saturating_sub(LOG_KEPT.get());
        if start <= self.published.read().declared.log.start + LOG_KEPT.get() {
            return;
        }
        let mut published = self.published.write();
        let declared = &mut published.declared;
        if Arc::ptr_eq(&declared.shared, shared)
            && (declared.log.start..=declared.log.end()).contains(&start)
        {
            let tail = declared.log.tail(start);
            let trimmed = std::mem::replace(&mut declared.log, tail);
            drop((published, trimmed));
        }
    }
}
