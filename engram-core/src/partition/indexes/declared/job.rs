//! The background work on declared indexes: starting, building, catching up, merging, linking, and dropping unused ones.

use std::collections::BTreeSet;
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
use crate::transaction::schema_hash;
use crate::types::Sequence;

/// Fewer changes are left to the readers.
const LAG_MIN: Limit = scaled(1 << 10, 16);
/// While an index is built, its runs are merged only from this number on.
const BUILDING_RUNS: usize = 128;
/// How often the job looks whether an unused index is still declared.
const CHECK_EVERY: Duration = Duration::from_secs(60);
/// An index may read all changes of its partition. So a scope's index with fewer entries is dropped once it has read so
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
    /// Each is started only once, so a build that fails is not repeated until a statement asks for it.
    started: BTreeSet<Shape>,
    /// Of the schema that they are from.
    digest: Option<u128>,
}

#[derive(Default)]
pub struct Schedule {
    /// The last use that the job has noticed, with the end of the log then.
    use_count: Option<u64>,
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
        if !self.has_space_schema() {
            (watch.started, watch.digest) = Default::default();
            return Ok(());
        }
        let view = self.declared_view(None);
        if let Some((pin, schema)) =
            (view.declared.pin.as_ref()).zip(view.schema(schema_hash(None))?)
            && watch.digest.replace(schema.digest()) != Some(schema.digest())
        {
            let shapes = BTreeSet::from_iter(language.eager_shapes(&schema.properties));
            for shape in shapes.difference(&watch.started) {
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
                .is_wanted(&index, (now, end), language)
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
        index: &Index,
        (now, end): (Duration, usize),
        language: &dyn Language,
    ) -> Result<bool, StorageError> {
        let (mut schedule, version) = (index.schedule.lock(), index.latest());
        let use_count = Some(index.used.load(Ordering::Relaxed));
        if schedule.use_count != use_count {
            *schedule = Schedule {
                use_count,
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
        for scope in BTreeSet::from([shape.scope.as_deref(), None]) {
            let schema = view.schema(schema_hash(scope))?;
            if schema.is_some_and(|it| language.declares(&it.properties, shape)) {
                return Ok(true);
            }
        }
        Ok(false)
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
        // An index that no change concerns only has to let the log be trimmed.
        let lags = !version.is_ready()
            || lag > LOG_KEPT.get()
            || lag > LAG_MIN.get() && shared.was_touched(&version.shape, version.log.end());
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
