//! Gives disk space back: what was dropped, moved away or trimmed leaves the store's files, the logs and the snapshots.
//!
//! It compares what is on disk with what is live, and keeps no list of deletions. So it needs no word from the
//! operations that delete, and a restart loses nothing. Metrics: `engram_disk_spare_bytes`, `engram_disk_full`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engram_core::storage::{Family, Fullness, Reclaimed, Storage, StoredRange};
use engram_core::types::GroupId;
use engram_proto::v1::NodeCompaction;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{CACHES, GroupPartitions, Replicas};
use crate::consensus::{ByteCounter, Consensus, LogMoment};
use crate::seams::Seams;

const PERIOD: Duration = Duration::from_secs(5);
/// Rounds after the last write in which logs are still looked at: it takes the store some to show its sizes.
const ROUNDS_AFTER_WRITE: u32 = 3;
/// Rounds after which a log that could not be cut is tried again.
const RETRY_ROUNDS: u32 = 3;
/// A log and a snapshot are replaced when they exceed the state by this share of it, and by this many bytes.
const EXCESS_DIVISOR: u64 = 4;
const EXCESS_BYTES_MIN: u64 = 1 << 20;
/// Forced compactions whose results are kept.
const RUNS_KEPT: usize = 16;
/// How long a question about a forced compaction waits for its end.
const ANSWER_WAIT: Duration = Duration::from_secs(1);
/// How often, and after which pause, a forced compaction tries again while views keep old records.
const PINNED_ATTEMPTS: u32 = 25;
const PINNED_PAUSE: Duration = Duration::from_millis(200);
/// The directories of a node that grow with its data.
const DIRECTORIES: [&str; 6] = [
    "store",
    "store/tables",
    "snapshots",
    "staging",
    "index",
    CACHES,
];

/// Frees this node's disk space. Cheap to clone.
#[derive(Clone)]
pub struct Reclaimer {
    seams: Seams,
    consensus: Consensus,
    replicas: Arc<Replicas>,
    /// Held for a round, and for a forced compaction.
    notes: Arc<tokio::sync::Mutex<BTreeMap<GroupId, Note>>>,
    runs: Arc<Mutex<Vec<Run>>>,
}

/// A forced compaction, by the caller's name for it.
type Run = (u64, watch::Receiver<NodeCompaction>);

/// What earlier rounds found of a group.
#[derive(Clone, Copy, Default)]
struct Note {
    moment: Option<LogMoment>,
    /// The sizes when the log was last cut, or found not to be worth it.
    settled: Sizes,
    retry_in: u32,
}

#[derive(Clone, Copy, Default)]
struct Sizes {
    /// Of the log and the snapshots.
    kept: u64,
    /// Of the state, as a cheap estimate.
    live: u64,
    /// Partitions that the group has ever dropped.
    dropped: usize,
    /// Its next snapshot would have no file.
    spares_snapshot: bool,
}

fn is_excessive(kept: u64, live: u64) -> bool {
    kept.saturating_sub(live) >= (live / EXCESS_DIVISOR).max(EXCESS_BYTES_MIN)
}

impl Sizes {
    /// Whether the exact size of the state is worth finding out. A log that only grows is left to Raft while it
    /// is written to.
    fn are_suspect(self, settled: Self, is_quiet: bool) -> bool {
        let has_shrunk = is_excessive(settled.live, self.live);
        let has_grown = is_excessive(self.kept + settled.live, settled.kept + self.live);
        let is_long = self.spares_snapshot && self.has_long_log();
        self.dropped != settled.dropped || has_shrunk || (has_grown || is_long) && is_quiet
    }

    fn has_long_log(self) -> bool {
        self.kept >= EXCESS_BYTES_MIN && Consensus::is_long_log(self.kept, self.live)
    }
}

impl Reclaimer {
    #[must_use]
    pub fn new(seams: Seams, consensus: Consensus, replicas: Arc<Replicas>) -> Self {
        Self {
            seams,
            consensus,
            replicas,
            notes: Arc::default(),
            runs: Arc::default(),
        }
    }

    fn storage(&self) -> &dyn Storage {
        self.replicas.shared.storage.as_ref()
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> T {
        let this = self.clone();
        self.seams.blocking(move || work(&this)).await
    }

    /// Runs until `stop`.
    pub async fn run(self, stop: CancellationToken) {
        if self.consensus.disk_room().is_some() {
            stop.run_until_cancelled(Box::pin(self.rounds())).await;
        }
    }

    async fn rounds(&self) {
        let (mut position, mut idle_rounds, mut was_full) = (None, 0_u32, false);
        loop {
            was_full = self.report(was_full);
            self.seams.clock.sleep(PERIOD).await;
            self.tidy().await;
            let now = Some(self.storage().write_position());
            let is_idle = std::mem::replace(&mut position, now) == now;
            idle_rounds = if is_idle {
                idle_rounds.saturating_add(1)
            } else {
                0
            };
            if idle_rounds <= ROUNDS_AFTER_WRITE && self.shorten_logs().await {
                idle_rounds = 0;
            }
        }
    }

    /// Returns whether the disk is full.
    fn report(&self, was_full: bool) -> bool {
        let room = self.consensus.disk_room().unwrap_or_default();
        let is_full = room.fullness != Fullness::Roomy;
        metrics::gauge!("engram_disk_spare_bytes").set(room.spare_bytes as f64);
        metrics::gauge!("engram_disk_full").set(f64::from(is_full));
        match (was_full, is_full) {
            (false, true) => tracing::warn!("the disk is full: writes that add data are refused"),
            (true, false) => tracing::info!("the disk has room again"),
            _ => {}
        }
        is_full
    }

    /// Does the work of several rounds now, for a node that is about to stop.
    pub async fn settle(&self) {
        self.tidy().await;
        self.shorten_logs().await;
        self.tidy().await;
    }

    async fn tidy(&self) {
        if !self.consensus.has_failed()
            && let Err(error) = self.blocking(|this| this.storage().tidy()).await
        {
            tracing::warn!(%error, "the space of deleted records is not freed");
        }
    }

    /// Returns whether a log is left that should be cut.
    async fn shorten_logs(&self) -> bool {
        let mut notes = self.notes.lock().await;
        let sizes = self.blocking(Self::sizes).await;
        notes.retain(|group, _| sizes.contains_key(group));
        for (group, mut sizes) in sizes {
            let note = notes.entry(group).or_default();
            let moment = self.consensus.log_moment(group);
            let is_quiet = std::mem::replace(&mut note.moment, moment) == moment;
            note.retry_in = note.retry_in.saturating_sub(1);
            note.settled.kept = note.settled.kept.min(sizes.kept);
            if note.retry_in > 1 || note.retry_in == 0 && !sizes.are_suspect(note.settled, is_quiet)
            {
                continue;
            }
            let has_dropped = sizes.dropped != note.settled.dropped;
            let judge = move |this: &Self| this.worth_cutting(group, sizes, has_dropped);
            if let Some(state_bytes) = self.blocking(judge).await {
                if !self.consensus.shorten(group).await {
                    note.retry_in = RETRY_ROUNDS + 1;
                    continue;
                }
                sizes.kept = state_bytes;
            }
            (note.settled, note.retry_in) = (sizes, 0);
        }
        notes.values().any(|note| note.retry_in > 0)
    }

    /// Blocks. Of the data groups.
    fn sizes(&self) -> BTreeMap<GroupId, Sizes> {
        let mut sizes = BTreeMap::new();
        for (group, kept) in self.consensus.kept_bytes() {
            if let Ok(list) = GroupPartitions::load(group, self.storage())
                && group != GroupId::CONTROL
            {
                let live = self.replicas.shared.stored_bytes(&list.alive);
                let dropped = list.dropped.len();
                sizes.insert(
                    group,
                    Sizes {
                        kept,
                        live,
                        dropped,
                        spares_snapshot: self.consensus.note_size(group, live),
                    },
                );
            }
        }
        sizes
    }

    /// Blocks, and may read the whole group. The bytes of a new snapshot, if that would free enough.
    fn worth_cutting(&self, group: GroupId, sizes: Sizes, has_dropped: bool) -> Option<u64> {
        // The tables of a bulk load stay as long as its entry is in the log.
        let has_tables = || {
            self.storage()
                .tables()
                .list()
                .is_ok_and(|it| !it.is_empty())
        };
        let frees_tables = has_dropped && has_tables();
        if sizes.spares_snapshot {
            return (frees_tables || sizes.has_long_log()).then_some(0);
        }
        let kept = sizes.kept;
        let limit = if frees_tables {
            u64::MAX
        } else {
            kept.checked_sub(EXCESS_BYTES_MIN)?
        };
        let mut counter = ByteCounter::up_to(limit);
        let partitions = self.replicas.by_group().remove(&group).unwrap_or_default();
        for snapshot in self.replicas.shared.snapshots(&partitions).ok()? {
            snapshot.write_to(&mut counter).ok()?;
        }
        (frees_tables || is_excessive(kept, counter.bytes)).then_some(counter.bytes)
    }

    /// Starts the forced compaction of this name unless it is known, and tells how far it is.
    pub async fn compact(&self, run: u64) -> NodeCompaction {
        let mut progress = self.run_named(run);
        let ended = async { progress.wait_for(|it| it.finished).await.is_ok() };
        let _ = self.seams.timeout(ANSWER_WAIT, ended).await;
        progress.borrow().clone()
    }

    fn run_named(&self, run: u64) -> watch::Receiver<NodeCompaction> {
        let mut runs = self.runs.lock();
        if let Some((_, known)) = runs.iter().find(|(name, _)| *name == run) {
            return known.clone();
        }
        if runs.len() == RUNS_KEPT {
            match runs.iter().position(|(_, it)| it.borrow().finished) {
                Some(oldest) => drop(runs.remove(oldest)),
                // The newest one has not begun, so it does all that another one would.
                None => return runs[RUNS_KEPT - 1].1.clone(),
            }
        }
        let (report, progress) = watch::channel(NodeCompaction::default());
        runs.push((run, progress.clone()));
        let this = self.clone();
        self.seams.spawn("compaction", async move {
            report.send_replace(this.force().await);
        });
        progress
    }

    async fn force(&self) -> NodeCompaction {
        let _rounds = self.notes.lock().await;
        let bytes_before = self.blocking(Self::directory_bytes).await;
        // First what is cheap, because it makes room for the snapshots.
        self.tidy().await;
        let mut uncut = Vec::new();
        for group in self.consensus.groups() {
            if !self.consensus.shorten(group).await {
                uncut.push(group.to_string());
            }
        }
        let mut problem = self.rewrite_store().await.err().unwrap_or_default();
        if problem.is_empty() && !uncut.is_empty() {
            problem = format!(
                "the logs of groups {} were not cut: there is no room for a snapshot, or a replica is being copied",
                uncut.join(", ")
            );
        }
        NodeCompaction {
            node: 0,
            finished: true,
            bytes_before,
            bytes_after: self.blocking(Self::directory_bytes).await,
            problem,
        }
    }

    async fn rewrite_store(&self) -> Result<(), String> {
        let upto = self.storage().write_position();
        self.replicas.cleared().await_views(upto);
        for _ in 0..PINNED_ATTEMPTS {
            let rewrite = move |this: &Self| {
                (this.storage()).reclaim(&Family::ALL.map(StoredRange::whole), upto)
            };
            match self.blocking(rewrite).await.map_err(|it| it.to_string())? {
                Reclaimed::Pinned => self.seams.clock.sleep(PINNED_PAUSE).await,
                Reclaimed::NoRoom => return Err("the disk has no room to rewrite the store".into()),
                _ => return Ok(()),
            }
        }
        Err(
            "a backup, export or split still reads the old records; try again when it has ended"
                .into(),
        )
    }

    /// Blocks.
    fn directory_bytes(&self) -> u64 {
        let (disk, mut bytes) = (&self.seams.disk, 0);
        for directory in DIRECTORIES.map(|name| self.consensus.data_dir().join(name)) {
            for name in disk.list_files(&directory).unwrap_or_default() {
                bytes += disk.file_bytes(&directory.join(name)).unwrap_or(0);
            }
        }
        bytes
    }
}
