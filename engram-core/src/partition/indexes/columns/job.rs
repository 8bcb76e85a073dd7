//! The background work on the columns: what is too much for a reader, and a new base when the delta has grown.

use std::sync::Arc;
use std::time::Duration;

use super::version::Version;
use super::{ColumnIndex, READER_RECORDS_MAX, Source, State, advance, build};
use crate::checkpoint::{Spill, scaled};
use crate::partition::Partition;
use crate::planted::Limit;
use crate::storage::StorageError;

/// Fewer changes are left to the readers.
const DELTA_CHANGES_MIN: Limit = scaled(4 << 10, 16);
/// A new base is due after one change for so many records: while writes go on, and once they have paused.
const BUSY_SHARE: usize = 3;
const QUIET_SHARE: usize = 16;
/// It is also due with so many changes, or with a delta of this size.
const DELTA_CHANGES_MAX: usize = 1 << 20;
const DELTA_BYTES_MAX: usize = 256 << 20;
/// Writes have paused when there was none for so long.
const QUIET: Duration = Duration::from_secs(1);
/// The least time from one build to one that only removes purged data from memory, or that repeats a failed one.
const BUILD_PAUSE: Duration = Duration::from_secs(60);
/// Columns that no statement has read for so long are dropped instead of being built again.
const UNUSED_AFTER: Duration = Duration::from_secs(3_600);
/// A larger base of a reader is replaced by one that is saved.
const PROVISIONAL_BYTES_MAX: usize = 256 << 10;
/// Adding a node moves those that were added before, so this bounds its cost.
const DELTA_NODES_MAX: u32 = 1 << 17;
/// So many bytes of a new base count as one change towards the next checkpoint.
const BYTES_PER_CHANGE: usize = 256;
/// Catching up on one change costs as much as scanning so many records.
const RECORDS_PER_CHANGE: Limit = scaled(32, 1);
/// One base in so many comes from the records, which brings back the long values for which an earlier one had no room.
const BUILDS_PER_SCAN: usize = 16;

#[derive(Default)]
pub struct Schedule {
    /// The end of the change log, and when the job first saw it.
    seen: Option<(usize, Duration)>,
    last_read: Option<Duration>,
    /// Set by a build or a failure. The pause begins when the job next looks.
    must_pause: bool,
    paused_until: Duration,
    builds: usize,
}

#[derive(Clone, Copy, PartialEq)]
enum Work {
    Verify,
    CatchUp,
    Build,
    Drop,
}

impl Partition {
    /// Blocks. Does the work that the columns need, and returns whether there was any. `now` never goes back.
    /// A new base takes at most `long_bytes` of long texts, lists and vectors.
    ///
    /// # Errors
    /// When storage cannot be read, or a temporary file cannot be written. Statements then read the records.
    pub fn maintain_columns(&self, now: Duration, long_bytes: usize) -> Result<bool, StorageError> {
        self.maintain_columns_with(now, long_bytes, &self.store)
    }

    pub(in crate::partition) fn maintain_columns_with(
        &self,
        now: Duration,
        long_bytes: usize,
        scratch: &dyn Spill,
    ) -> Result<bool, StorageError> {
        let shared = match &*self.published.read() {
            it if it.columns.is_on() && !it.dropped => Arc::clone(&it.columns.shared),
            _ => return Ok(false),
        };
        let Some(mut schedule) = shared.schedule.try_lock() else {
            return Ok(false);
        };
        let Some(work) = self.due_work(&mut schedule, now) else {
            return Ok(false);
        };
        let outcome = match work {
            Work::Build => {
                schedule.builds += 1;
                let may_merge = !schedule.builds.is_multiple_of(BUILDS_PER_SCAN);
                self.build_columns(may_merge, long_bytes, scratch)
            }
            Work::Drop => {
                self.discard_columns();
                // Only a checkpoint removes the files of the base.
                let state = shared.state.lock();
                let bytes = (state.latest.as_ref().map(|it| it.base.bytes()))
                    .or(state.stored.as_ref().map(|it| it.bytes()));
                self.checkpoints
                    .count((bytes.unwrap_or(0) / BYTES_PER_CHANGE) as u64);
                Ok(())
            }
            Work::Verify | Work::CatchUp => self.advance_columns(),
        };
        schedule.must_pause = work == Work::Build || outcome.is_err();
        let mut state = shared.state.lock();
        state.has_failed = outcome.is_err();
        state.was_missed &= state.latest.is_none();
        outcome.map(|()| true)
    }

    /// Blocks while the job builds a first base that a statement has missed. Returns whether that has yet to be built.
    #[must_use]
    pub fn await_columns(&self) -> bool {
        let shared = Arc::clone(&self.published.read().columns.shared);
        let is_awaited = || {
            let state = shared.state.lock();
            state.was_missed && state.stored.is_none()
        };
        if is_awaited() {
            drop(shared.schedule.lock());
        }
        is_awaited()
    }

    /// Whether statements have to do without columns until [`Self::maintain_columns`] is called.
    #[must_use]
    pub fn wants_columns(&self) -> bool {
        let published = self.published.read();
        published.columns.was_missed() && !published.columns.shared.schedule.is_locked()
    }

    /// Drops the columns until a statement needs them. A branch does so when a purge in an ancestor may have erased
    /// records under them.
    pub fn discard_columns(&self) {
        let discarded = std::mem::take(&mut self.published.write().columns);
        drop(discarded);
        self.past_states.clear();
    }

    /// Makes the partition keep columns from now on.
    pub(in crate::partition) fn request_columns(&self) {
        if !self.published.read().columns.is_on() {
            let mut published = self.published.write();
            published.columns.switch_on();
            if published.state.memories + published.state.edges > READER_RECORDS_MAX.get() as u64 {
                published.columns.note_missed();
            }
        }
    }

    fn due_work(&self, schedule: &mut Schedule, now: Duration) -> Option<Work> {
        let published = self.published.read();
        let log = published.columns.log.as_ref()?;
        schedule.seen.take_if(|it| it.0 != log.end());
        let is_quiet = now >= schedule.seen.get_or_insert((log.end(), now)).1 + QUIET;
        if std::mem::take(&mut schedule.must_pause) {
            schedule.paused_until = now + BUILD_PAUSE;
        }
        let is_paused = now < schedule.paused_until;
        let mut state = published.columns.shared.state.lock();
        // During a bulk load without readers, any work would soon be outdated.
        let is_wanted = std::mem::take(&mut state.was_read) || state.was_missed;
        if is_wanted {
            schedule.last_read = Some(now);
        }
        if let Some(version) = state.latest.as_ref().filter(|_| !state.is_inherited)
            && schedule
                .last_read
                .is_some_and(|at| now >= at + UNUSED_AFTER)
        {
            *version.summaries.embeddings.lock() = None;
        }
        if !(is_wanted || is_quiet) || state.has_failed && is_paused {
            return None;
        }
        let records = (published.state.memories + published.state.edges) as usize;
        let rewrites = state.latest.as_ref().map_or(0, |it| it.delta.rewrites);
        let allowed = match is_quiet {
            true => records / QUIET_SHARE,
            // Changing a row again lengthens the log, but neither grows the delta nor slows readers.
            false => (records / BUSY_SHARE + rewrites).min(records),
        };
        let built_at = (state.latest.as_ref().map(|it| it.base.built_at))
            .or(state.stored.as_ref().map(|it| it.built_at));
        if log.len() > allowed.clamp(DELTA_CHANGES_MIN.get(), DELTA_CHANGES_MAX)
            || built_at.is_none_or(|at| at < published.purges.last && !is_paused)
        {
            let is_used = schedule.last_read.is_some_and(|at| now < at + UNUSED_AFTER);
            // A branch that nobody has read keeps what it shares with its parent.
            let is_free = state.is_inherited && built_at >= Some(published.purges.last);
            return if is_used {
                Some(Work::Build)
            } else {
                (!is_free).then_some(Work::Drop)
            };
        }
        let is_due = |it: &Version| {
            log.len() > 0
                && (it.delta.bytes > DELTA_BYTES_MAX || it.delta.new_vertex_count > DELTA_NODES_MAX)
                || state.is_provisional
                    && !state.is_inherited
                    && it.base.resident_bytes() > PROVISIONAL_BYTES_MAX
        };
        match &state.latest {
            None => state.was_missed.then_some(Work::Verify),
            Some(_) if schedule.last_read.is_none() => None,
            Some(it) if is_due(it) => Some(Work::Build),
            Some(it) if log.end() - it.progress.position > DELTA_CHANGES_MIN.get() => {
                Some(Work::CatchUp)
            }
            Some(_) => {
                state.was_missed = false;
                None
            }
        }
    }

    fn advance_columns(&self) -> Result<(), StorageError> {
        let index = self.published.read().columns.clone();
        index.open_stored(usize::MAX);
        if let Some(version) = index.latest() {
            index.offer(&self.advance_to_now(&index, version)?);
        }
        Ok(())
    }

    /// Returns the version as it is if its index has been discarded.
    fn advance_to_now(
        &self,
        index: &ColumnIndex,
        version: Arc<Version>,
    ) -> Result<Arc<Version>, StorageError> {
        let published = self.published.read();
        let Some(log) = published.columns.log_for(index, &version).cloned() else {
            return Ok(version);
        };
        let source = Source {
            view: &self.view_of(&published),
            attributes: &Arc::clone(&published.attributes),
            health: &self.health,
            overlay_changes: published.overlay.stats().deltas,
        };
        drop(published);
        advance(version, &log, source)
    }

    fn build_columns(
        &self,
        may_merge: bool,
        long_bytes: usize,
        scratch: &dyn Spill,
    ) -> Result<(), StorageError> {
        let published = self.published.read();
        let (index, mut view) = (published.columns.clone(), self.view_of(&published));
        // A base has the expired memories too.
        view.now_millis = 0;
        let Some(log) = &index.log else { return Ok(()) };
        let State {
            latest,
            is_provisional,
            has_failed,
            ..
        } = index.shared.state.lock().clone();
        let latest = latest.filter(|it| {
            let behind = log.end() - it.progress.position;
            may_merge
                && !(is_provisional || has_failed)
                && it.base.built_at >= published.purges.last
                && published.overlay.stats().deltas == 0
                && behind * RECORDS_PER_CHANGE.get() <= super::records(&view)
        });
        let attributes = Arc::clone(&published.attributes);
        drop(published);
        let source = Source {
            view: &view,
            attributes: &attributes,
            health: &self.health,
            overlay_changes: 0,
        };
        let current = latest.and_then(|it| advance(it, log, source).ok());
        drop(attributes);
        let current = current.filter(|it| it.can_merge());
        let base = build::build(&view, current.as_deref(), log.end(), long_bytes, scratch)?;
        let unsaved = base.bytes() / BYTES_PER_CHANGE;
        drop((view, current));
        let version = self.advance_to_now(&index, Arc::new(Version::new(base)))?;
        let mut published = self.published.write();
        let Some(tail) = published
            .columns
            .log_for(&index, &version)
            .map(|it| it.tail(log.end()))
        else {
            return Ok(());
        };
        let mut state = index.shared.state.lock();
        (state.is_inherited, state.is_provisional) = (false, false);
        let replaced = (
            published.columns.log.replace(tail),
            state.latest.replace(version),
            state.stored.take(),
        );
        // Freeing a large version takes long.
        drop((state, published, replaced));
        self.checkpoints.count(unsaved as u64);
        Ok(())
    }
}

impl ColumnIndex {
    /// The change log, if it continues that of `earlier` and reaches back to the base of a version.
    fn log_for(&self, earlier: &Self, version: &Version) -> Option<&super::ChangeLog> {
        let continues = Arc::ptr_eq(&self.shared, &earlier.shared);
        self.log
            .as_ref()
            .filter(|it| continues && it.start <= version.base.position)
    }
}
