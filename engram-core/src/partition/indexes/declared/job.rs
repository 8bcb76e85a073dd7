//! The background work on declared indexes: building, catching up, merging, linking, and dropping unused ones.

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
use crate::storage::StorageError;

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
        index: &Index,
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
        Ok(
            match self.declared_view(shape.scope.clone()).own_schema()? {
                Some(schema) => language.declares(schema, shape),
                None => now < schedule.used_at + DECLARED_INDEX_IDLE_MAX,
            },
        )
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
