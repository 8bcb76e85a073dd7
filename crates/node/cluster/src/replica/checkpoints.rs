//! When the partitions of this node write their checkpoints (ADR 0041).
//!
//! Metrics: `engram_checkpoints_total`, `engram_checkpoint_failures_total`, `engram_checkpoint_bytes_total`,
//! `engram_checkpoint_seconds`.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use engram_core::checkpoint::Files;
use engram_core::index::{WINDOW_DIVISOR, WINDOW_SLOTS_MAX};
use engram_core::partition::Partition;
use engram_core::planted;
use engram_core::types::{PartitionId, Sequence};
use parking_lot::Mutex;

use super::Shared;
use super::closing::SMALL_MEMORIES_MAX;

/// How often the node looks at its partitions, and at the directory.
const PERIOD: Duration = Duration::from_secs(1);
const SWEEP_PERIOD: Duration = Duration::from_secs(60);
/// So many unsaved changes are written without a wait.
const UNSAVED_CHANGES_MAX: planted::Limit<u64> = planted::limit(131_072, 256);
/// Values that arrive in no order make a checkpoint rewrite most of their index. So under sustained writes a partition
/// rests so many times as long as its last checkpoint took.
const REST_FACTOR: u32 = 8;
/// So many unsaved changes end the rest. This bounds what a start replays, and what the indexes hold in memory.
const RESTING_CHANGES_MAX: planted::Limit<u64> = planted::limit(1 << 20, 2_048);
/// Fewer unsaved changes are not written: a start reads them from the records.
const UNSAVED_CHANGES_MIN: planted::Limit<u64> = planted::limit(512, 16);
/// Changes between these two are written when they have waited so long, or when writes have paused.
const WAIT: planted::Limit<Duration> =
    planted::limit(Duration::from_secs(60), Duration::from_secs(5));
const PAUSE: Duration = Duration::from_secs(5);
/// After a pause, fewer changes still wait: a trickle of writes would cause a checkpoint each.
const PAUSED_CHANGES_MIN: planted::Limit<u64> = planted::limit(4_096, 128);

/// How long a sum of the indexes' memory is used. Taking it visits every partition.
const RESIDENT_BYTES_AGE: Duration = Duration::from_millis(200);
/// After a checkpoint for a request has failed, requests start none for so long.
const RELEASE_PAUSE: Duration = Duration::from_secs(5);

/// What the indexes hold in memory.
#[derive(Default)]
pub struct Residency {
    /// The sum, and until when it is used.
    known: Mutex<(u64, Duration)>,
    /// Held while memory is released. The time of the next attempt.
    next_release: Mutex<Duration>,
}

/// A partition with enough unsaved changes.
#[derive(Clone, Copy)]
struct Waiting {
    since: Duration,
    changes: u64,
    changed_at: Duration,
    /// Counts from `since`.
    rest: Duration,
    /// The last attempt failed, at `since`.
    has_failed: bool,
}

impl Waiting {
    fn new(now: Duration) -> Self {
        Self {
            since: now,
            changes: 0,
            changed_at: now,
            rest: Duration::ZERO,
            has_failed: false,
        }
    }

    /// Notes the unsaved changes, and returns whether a checkpoint is due.
    fn observe(&mut self, now: Duration, changes: u64) -> bool {
        if std::mem::replace(&mut self.changes, changes) != changes {
            self.changed_at = now;
        }
        let has_paused = changes >= PAUSED_CHANGES_MIN.get() && now >= self.changed_at + PAUSE;
        let changes_max = match now < self.since + self.rest {
            true => RESTING_CHANGES_MAX.get(),
            false => UNSAVED_CHANGES_MAX.get(),
        };
        let is_urgent = changes >= changes_max || has_paused;
        now >= self.since + WAIT.get() || is_urgent && !self.has_failed
    }
}

/// One full window of links is saved too: short commands in local mode would otherwise link it again and again.
fn pays_at_shutdown(changes: u64, memories: u64, has_linked: bool) -> bool {
    let window = u64::from(WINDOW_SLOTS_MAX);
    let has_full_windows = memories >= window * u64::from(WINDOW_DIVISOR);
    changes >= UNSAVED_CHANGES_MIN.get() || has_linked && has_full_windows && changes >= window
}

/// Runs until the registry is gone.
pub async fn run(registry: Weak<Shared>) {
    let (mut waiting, mut next_sweep) = (BTreeMap::<PartitionId, Waiting>::new(), Duration::ZERO);
    while let Some(shared) = registry.upgrade() {
        let (seams, now) = (shared.seams.clone(), shared.seams.clock.monotonic());
        if now >= next_sweep {
            next_sweep = now + SWEEP_PERIOD;
            let shared = Arc::clone(&shared);
            seams.blocking(move || shared.files.sweep()).await;
        }
        let mut before = std::mem::take(&mut waiting);
        for partition in shared.with_unsaved_changes() {
            let id = partition.id();
            let mut note = before.remove(&id).unwrap_or(Waiting::new(now));
            if note.observe(now, partition.unsaved_changes()) {
                let shared = Arc::clone(&shared);
                let began = seams.clock.monotonic();
                let is_saved = seams.blocking(move || shared.save(&partition)).await;
                let ended = seams.clock.monotonic();
                note = Waiting {
                    rest: ended.saturating_sub(began) * REST_FACTOR,
                    has_failed: !is_saved,
                    ..Waiting::new(ended)
                };
            }
            waiting.insert(id, note);
        }
        drop(shared);
        seams.until_next_look(PERIOD).await;
    }
}

impl Shared {
    fn with_unsaved_changes(&self) -> Vec<Arc<Partition>> {
        let partitions = self.all().into_iter().map(|(_, partition)| partition);
        partitions
            .filter(|it| it.unsaved_changes() >= UNSAVED_CHANGES_MIN.get())
            .collect()
    }

    /// Blocks. Saves all partitions for which that pays.
    pub(super) fn save_all(&self) {
        for (_, partition) in self.all().iter().filter(|(_, it)| self.pays_to_save(it)) {
            self.files
                .with_open(partition, |files| self.write(partition, files));
        }
    }

    fn pays_to_save(&self, partition: &Partition) -> bool {
        let has_linked = self.has_linked.load(Ordering::Relaxed);
        pays_at_shutdown(
            partition.unsaved_changes(),
            partition.summary().memories,
            has_linked,
        )
    }

    /// Blocks. Returns whether the partition would open again quickly.
    pub(super) fn save_before_closing(&self, partition: &Partition) -> bool {
        // Only a small partition makes up for unsaved links while it opens.
        let has_unsaved_links = partition.unsaved_changes() > 0
            && partition.summary().memories > SMALL_MEMORIES_MAX.get();
        if !has_unsaved_links && !self.pays_to_save(partition) {
            return true;
        }
        let mut next_release = self.residency.next_release.lock();
        if self.seams.clock.monotonic() < *next_release {
            return false;
        }
        let is_saved = self
            .files
            .with_open(partition, |files| self.write(partition, files));
        if !is_saved {
            *next_release = self.seams.clock.monotonic() + RELEASE_PAUSE;
        }
        is_saved
    }

    pub(super) fn resident_bytes(&self) -> u64 {
        let (bytes, until) = *self.residency.known.lock();
        match self.seams.clock.monotonic() < until {
            true => bytes,
            false => self.count_resident_bytes(),
        }
    }

    fn count_resident_bytes(&self) -> u64 {
        let bytes = self.all().iter().map(|(_, it)| it.resident_bytes()).sum();
        *self.residency.known.lock() = (bytes, self.seams.clock.monotonic() + RESIDENT_BYTES_AGE);
        bytes
    }

    /// Blocks. Saves partitions, the largest first, until the indexes hold at most so many bytes in memory.
    pub(super) fn release_memory(&self, bytes_max: u64) {
        let mut next_release = self.residency.next_release.lock();
        let (mut held, mut partitions) = (self.count_resident_bytes(), self.with_unsaved_changes());
        if self.seams.clock.monotonic() < *next_release {
            return;
        }
        partitions.sort_by_cached_key(|partition| Reverse(partition.resident_bytes()));
        for partition in partitions {
            if held <= bytes_max {
                break;
            }
            held = held.saturating_sub(partition.resident_bytes());
            if !self.save(&partition) {
                *next_release = self.seams.clock.monotonic() + RELEASE_PAUSE;
                break;
            }
            held += partition.resident_bytes();
        }
        self.count_resident_bytes();
    }

    /// Blocks. Returns whether no file holds what was purged up to `last`. Its vectors must be deleted by now.
    pub(super) fn purge_files(&self, partition: &Partition, last: Sequence) -> bool {
        self.files.with_open(partition, |files| {
            // The files of a retired partition are its successor's.
            let holds_purged =
                || partition.is_retired() || partition.files_may_hold_purged(files, last);
            if holds_purged()
                && !self.write(partition, files)
                && !partition.is_retired()
                && let Err(error) = partition.discard_checkpoint(files)
            {
                tracing::warn!(partition = %partition.id(), %error, "cannot remove a checkpoint");
            }
            !holds_purged()
        })
    }

    /// Blocks. Returns false if it failed.
    fn save(&self, partition: &Partition) -> bool {
        self.files.with_open(partition, |files| {
            // Another caller may just have done it.
            partition.unsaved_changes() < UNSAVED_CHANGES_MIN.get() || self.write(partition, files)
        })
    }

    fn write(&self, partition: &Partition, files: &dyn Files) -> bool {
        if partition.is_retired() {
            return false;
        }
        let (id, began) = (partition.id(), self.seams.clock.monotonic());
        // Its branches share what a purge removes, or indexes that are wholly in memory.
        let last_purge = partition.purges().last;
        let outdates_branches = partition.has_branches()
            && (last_purge > Sequence(0) && partition.files_may_hold_purged(files, last_purge)
                || partition.unsaved_changes() >= partition.summary().memories);
        let has_room = self.files.check_room(partition.resident_bytes());
        let written = match has_room {
            Ok(()) => partition.checkpoint(files),
            // The journal would grow on a disk that is nearly full.
            Err(error) => partition
                .stop_journal()
                .map_err(Into::into)
                .and(Err(error.into())),
        };
        // Linking has paused meanwhile.
        self.work.notify_one();
        match written {
            Ok(bytes) => {
                let took = self.seams.clock.monotonic().saturating_sub(began);
                metrics::counter!("engram_checkpoints_total").increment(1);
                metrics::counter!("engram_checkpoint_bytes_total").increment(bytes);
                metrics::histogram!("engram_checkpoint_seconds").record(took.as_secs_f64());
                self.remove_links_file(id);
                if outdates_branches {
                    self.derive_branches_again(id);
                }
                true
            }
            Err(_) if partition.is_retired() => false,
            // Without it the indexes stay in memory and a start takes longer, no more.
            Err(error) => {
                metrics::counter!("engram_checkpoint_failures_total").increment(1);
                tracing::warn!(partition = %id, %error, "cannot write a checkpoint");
                false
            }
        }
    }

    fn derive_branches_again(&self, root: PartitionId) {
        let mut family = BTreeMap::from_iter(self.get(root).map(|it| (root, it)));
        // Branches come after their parents.
        for (_, branch) in self.all().into_iter().filter(|(_, it)| it.id() > root) {
            if let Some(parent) = branch.fork().and_then(|fork| family.get(&fork.parent)) {
                if let Err(error) = branch.derive_again(parent) {
                    tracing::warn!(partition = %branch.id(), %error, "a branch keeps its former indexes");
                }
                family.insert(branch.id(), branch);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second at which a checkpoint is due, given the unsaved changes at each.
    fn due_at(has_failed: bool, changes: impl Fn(u64) -> u64) -> Option<u64> {
        let mut waiting = Waiting {
            has_failed,
            ..Waiting::new(Duration::ZERO)
        };
        (0..600).find(|second| waiting.observe(Duration::from_secs(*second), changes(*second)))
    }

    #[test]
    fn many_changes_are_saved_at_once_and_few_after_a_wait() {
        assert_eq!(due_at(false, |_| UNSAVED_CHANGES_MAX.get()), Some(0));
        assert_eq!(
            due_at(false, |_| PAUSED_CHANGES_MIN.get()),
            Some(PAUSE.as_secs())
        );
        assert_eq!(
            due_at(false, |second| PAUSED_CHANGES_MIN.get() + second),
            Some(WAIT.get().as_secs())
        );
        assert_eq!(
            due_at(false, |_| UNSAVED_CHANGES_MIN.get()),
            Some(WAIT.get().as_secs())
        );
        assert_eq!(
            due_at(true, |_| UNSAVED_CHANGES_MAX.get()),
            Some(WAIT.get().as_secs())
        );
    }

    #[test]
    fn a_rest_ends_with_its_time_a_pause_or_too_many_changes() {
        let due_at = |changes: fn(u64) -> u64| {
            let mut waiting = Waiting {
                rest: Duration::from_secs(20),
                ..Waiting::new(Duration::ZERO)
            };
            (0..600).find(|second| waiting.observe(Duration::from_secs(*second), changes(*second)))
        };
        assert_eq!(
            due_at(|second| UNSAVED_CHANGES_MAX.get() + second),
            Some(WAIT.get().as_secs().min(20))
        );
        assert_eq!(due_at(|_| UNSAVED_CHANGES_MAX.get()), Some(PAUSE.as_secs()));
        assert_eq!(due_at(|_| RESTING_CHANGES_MAX.get()), Some(0));
    }

    #[test]
    fn one_linked_window_of_a_large_partition_outlasts_a_shutdown() {
        assert!(pays_at_shutdown(WINDOW_SLOTS_MAX.into(), 1_000_000, true));
        assert!(!pays_at_shutdown(5, 1_000_000, true));
    }
}
