//! The data groups' partitions on this node.
//!
//! [`Replicas`] is the registry that routing and the services read; it gives consensus the
//! machine of each data group and drives the index jobs of all partitions. [`machine`] applies
//! log entries to the partitions of one group; [`jobs`] links windows on blocking threads, and [`gate`] holds writers
//! back while that lags; [`checkpoints`] saves the indexes into [`files`], from which [`opening`] reads them;
//! [`closing`] leaves of an unused partition only its [`summary`] in the [`registry`];
//! [`Purging`] makes what was purged go away. What must hold: a
//! partition is in the registry only while its state is whole; which partitions a group has is
//! itself state of the group, changed by its log.

mod abandoned;
mod advances;
mod checkpoints;
mod cleared;
mod closing;
mod crew;
mod files;
mod findings;
mod gate;
mod group;
mod jobs;
mod losses;
mod machine;
mod opening;
mod reclaiming;
mod registry;
mod summary;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use engram_core::command::OverlayDelta;
use engram_core::keys;
use engram_core::partition::{Partition, PartitionSnapshot, declared};
use engram_core::storage::{Batch, Durability, Family, Storage, StorageError, WritePosition};
use engram_core::types::{GroupId, Hlc, PartitionId, Release, Sequence};
use parking_lot::Mutex;
use tokio::sync::Notify;

pub(crate) use self::abandoned::{Abandoned, Departure};
pub use self::cleared::Cleared;
pub use self::closing::{Closing, open_partitions_max};
pub use self::crew::Hands;
pub(crate) use self::files::DIRECTORY as CACHES;
use self::files::Directory;
pub use self::findings::Findings;
pub use self::findings::ScrubResult;
pub(crate) use self::gate::LinkGate;
pub(crate) use self::group::GroupPartitions;
use self::losses::Losses;
pub(crate) use self::losses::note_loss;
pub(crate) use self::machine::DataMachine;
pub use self::reclaiming::Reclaimer;
pub(crate) use self::registry::Purpose;
use self::registry::Registry;
pub use self::summary::{Summary, Wake};
pub use crate::config::INDEX_TAIL_MAX_DEFAULT;
use crate::consensus::{Machine, MachineError, MachineFactory};
use crate::seams::Seams;
use crate::staging::{self, Staging};

/// The long texts, lists and vectors that the columns of one partition hold: at most so many bytes, and this share of the
/// memory for data. A build holds them twice.
const LONG_COLUMN_BYTES_MAX: usize = 1 << 30;
const LONG_COLUMN_SHARE: u64 = 8;

/// The record of the bound of stamps.
const STAMP: &str = "stamp";

fn stamp_key() -> Vec<u8> {
    keys::program(STAMP)
}

/// All partitions that have a replica on this node.
pub struct Replicas {
    shared: Arc<Shared>,
}

struct Shared {
    seams: Seams,
    /// The newest release whose entries this program applies.
    reads: Release,
    storage: Arc<dyn Storage>,
    data_dir: PathBuf,
    files: Directory,
    residency: checkpoints::Residency,
    /// A worker is opening damaged partitions again.
    is_reopening: AtomicBool,
    group_locks: Mutex<BTreeMap<GroupId, Arc<Mutex<()>>>>,
    registry: Registry,
    /// Commands applied since the start.
    commands: AtomicU64,
    /// The registry's count of uses at the last round of closing.
    uses_seen: AtomicU64,
    /// Notified when too many partitions are open.
    crowded: Notify,
    /// Woken when a partition may have a job.
    work: Arc<Notify>,
    /// Cores that jobs may use.
    hands: Hands,
    /// Where writers wait for linking.
    gate: LinkGate,
    started: Duration,
    has_applied: AtomicBool,
    has_linked: AtomicBool,
    /// See [`Replicas::set_data_bytes`].
    long_column_bytes: AtomicUsize,
    declared_index_bytes: AtomicUsize,
    cleared: Cleared,
    abandoned: Abandoned,
    losses: Losses,
    findings: Findings,
    advances: advances::Advances,
    staging: Staging,
    /// The last bound of stamps that this process has written.
    kept_stamp: Mutex<Hlc>,
}

impl Replicas {
    /// Starts the job runner; the partitions come with their groups. `index_tail_max` is the bound
    /// at which writers wait for linking.
    #[must_use]
    pub fn new(
        seams: Seams,
        storage: Arc<dyn Storage>,
        data_dir: &Path,
        index_tail_max: u32,
        staging: Staging,
    ) -> Arc<Self> {
        let shared = Arc::new(Shared {
            hands: Hands::new(seams.tasks.cores()),
            reads: seams.release(),
            started: seams.clock.monotonic(),
            has_applied: AtomicBool::new(false),
            files: Directory::new(Arc::clone(&seams.disk), Arc::clone(&storage), data_dir),
            residency: Default::default(),
            is_reopening: AtomicBool::new(false),
            group_locks: Mutex::default(),
            seams,
            storage,
            data_dir: data_dir.to_owned(),
            registry: Registry::default(),
            commands: AtomicU64::new(0),
            uses_seen: AtomicU64::new(0),
            crowded: Notify::new(),
            work: Arc::default(),
            gate: LinkGate::new(index_tail_max),
            has_linked: AtomicBool::new(false),
            long_column_bytes: AtomicUsize::new(LONG_COLUMN_BYTES_MAX),
            declared_index_bytes: AtomicUsize::new(declared::bytes_max(None)),
            cleared: Cleared::default(),
            abandoned: Abandoned::default(),
            losses: Losses::default(),
            findings: Findings::default(),
            advances: Default::default(),
            staging,
            kept_stamp: Mutex::default(),
        });
        jobs::start(&shared);
        Arc::new(Self { shared })
    }

    /// Blocks while it opens a partition that is closed.
    #[must_use]
    pub fn partition(&self, partition: PartitionId) -> Option<Arc<Partition>> {
        self.shared.fetch_or_warn(partition, Purpose::Use)
    }

    /// As [`Self::partition`], for a check that should keep no partition open.
    #[must_use]
    pub fn visit(&self, partition: PartitionId) -> Option<Arc<Partition>> {
        self.shared.fetch_or_warn(partition, Purpose::Visit)
    }

    /// The partition, unless it is closed. It does not block.
    pub(crate) fn if_open(&self, partition: PartitionId) -> Option<Arc<Partition>> {
        self.shared.registry.find(partition, Purpose::Visit).ok()
    }

    /// As [`Self::partition`], on a blocking thread if it has to be opened.
    pub(crate) async fn fetch(&self, id: PartitionId, purpose: Purpose) -> Option<Arc<Partition>> {
        if let found @ (Ok(_) | Err(None)) = self.shared.registry.find(id, purpose) {
            return found.ok();
        }
        let shared = Arc::clone(&self.shared);
        Box::pin((self.shared.seams).blocking(move || shared.fetch_or_warn(id, purpose))).await
    }

    /// The group of a partition that is here, open or closed.
    #[must_use]
    pub fn group_of(&self, partition: PartitionId) -> Option<GroupId> {
        self.shared.registry.group_of(partition)
    }

    /// What is known of a partition while it is closed.
    #[must_use]
    pub fn summary(&self, partition: PartitionId) -> Option<Arc<Summary>> {
        self.shared.registry.summary(partition)
    }

    /// The ids of all partitions, open or closed, in order.
    #[must_use]
    pub fn ids(&self) -> Vec<PartitionId> {
        self.shared
            .registry
            .ids()
            .into_iter()
            .map(|(id, _)| id)
            .collect()
    }

    /// How many partitions are open, and how many closed.
    #[must_use]
    pub fn counts(&self) -> (usize, usize) {
        self.shared.registry.counts()
    }

    /// At most so many of the closed partitions whose work is due by this time.
    #[must_use]
    pub fn due(&self, now_millis: u64, most: usize) -> Vec<PartitionId> {
        self.shared.registry.due(now_millis, most)
    }

    /// Commands applied since the start.
    pub(crate) fn commands(&self) -> u64 {
        self.shared.commands.load(Ordering::Relaxed)
    }

    /// Grows whenever a group starts with partitions that are closed.
    #[must_use]
    pub fn loads(&self) -> u64 {
        self.shared.registry.loads.load(Ordering::Acquire)
    }

    /// Returns when more than [`OPEN_PARTITIONS_MAX`] are open.
    pub async fn until_crowded(&self) {
        self.shared.crowded.notified().await;
    }

    /// From now on, a partition of the group is retired as it opens. The caller retires those that are open.
    pub(crate) fn retire_closed(&self, group: GroupId) {
        self.shared.registry.set_retired(group, true);
    }

    pub(crate) fn abandoned(&self) -> &Abandoned {
        &self.shared.abandoned
    }

    /// Whether the files still hold a partition that was dropped during a purge.
    #[must_use]
    pub fn has_abandoned_purge(&self) -> bool {
        self.abandoned().all().iter().any(|it| it.is_purged)
    }

    /// All of them, in the order of their ids. Blocks while it opens those that are closed.
    #[must_use]
    pub fn partitions(&self) -> Vec<(GroupId, Arc<Partition>)> {
        let ids = self.shared.registry.ids().into_iter();
        ids.filter_map(|(id, group)| Some((group, self.visit(id)?)))
            .collect()
    }

    /// Those that are open, in the order of their ids. No other one has work to do.
    #[must_use]
    pub fn open_partitions(&self) -> Vec<(GroupId, Arc<Partition>)> {
        self.shared.all()
    }

    /// Their ids, by the groups that they are in.
    #[must_use]
    pub fn by_group(&self) -> BTreeMap<GroupId, BTreeSet<PartitionId>> {
        let mut groups: BTreeMap<GroupId, Vec<PartitionId>> = BTreeMap::new();
        for (id, group) in self.shared.registry.ids() {
            groups.entry(group).or_default().push(id);
        }
        // Sets are built quickly from what is in order.
        let sets = groups
            .into_iter()
            .map(|(group, ids)| (group, BTreeSet::from_iter(ids)));
        sets.collect()
    }

    /// Blocks. Whether all partitions that a group has on disk can be read.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn are_all_open(&self, group: GroupId) -> Result<bool, StorageError> {
        let listed = GroupPartitions::load(group, self.shared.storage.as_ref())?;
        Ok(listed.alive.iter().all(|id| self.group_of(*id).is_some()))
    }

    /// Blocks. The edge changes that are stored beside the log of a partition, open or not.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn stored_overlay(&self, id: PartitionId) -> Result<Vec<OverlayDelta>, StorageError> {
        Partition::stored_overlay(&*self.shared.storage.view(), id)
    }

    /// Has a worker look for jobs now.
    pub(crate) fn wake_jobs(&self) {
        self.shared.work.notify_one();
    }

    /// Notified whenever the partition has applied a command, while it is held.
    #[must_use]
    pub fn advances(&self, partition: PartitionId) -> Arc<Notify> {
        self.shared.advances.subscribe(partition)
    }

    /// Where writers wait for linking.
    #[must_use]
    pub fn gate(&self) -> &LinkGate {
        &self.shared.gate
    }

    /// Tables of bulk loads.
    #[must_use]
    pub fn staging(&self) -> &Staging {
        &self.shared.staging
    }

    pub(crate) fn storage(&self) -> &Arc<dyn Storage> {
        &self.shared.storage
    }

    #[must_use]
    pub fn write_position(&self) -> WritePosition {
        self.storage().write_position()
    }

    /// Purges of which nothing is left here.
    #[must_use]
    pub fn cleared(&self) -> &Cleared {
        &self.shared.cleared
    }

    /// What verification has found here.
    #[must_use]
    pub fn findings(&self) -> &Findings {
        &self.shared.findings
    }

    /// Blocks. The bound of stamps that this node kept last.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn kept_stamp(&self) -> Result<Option<Hlc>, StorageError> {
        let bytes = self.shared.storage.get(Family::Metadata, &stamp_key())?;
        let decode = |bytes: Vec<u8>| keys::decode(&bytes).map_err(|error| error.at(STAMP));
        bytes.map(decode).transpose()
    }

    /// Blocks. Keeps a bound of stamps, durable on return, unless a later one is kept already: a write whose
    /// caller has gone may come late.
    ///
    /// # Errors
    /// When storage cannot be written.
    pub(crate) fn keep_stamp(&self, bound: Hlc) -> Result<(), StorageError> {
        let mut kept = self.shared.kept_stamp.lock();
        if *kept < bound {
            let mut batch = Batch::new();
            batch.put(Family::Metadata, stamp_key(), keys::encode(&bound));
            self.shared.storage.write(batch, Durability::Sync)?;
            *kept = bound;
        }
        Ok(())
    }

    /// Rewrites a partition's checkpoint without what was purged up to `last`. Returns whether no file holds any of it.
    pub(crate) async fn purge_files(&self, partition: &Arc<Partition>, last: Sequence) -> bool {
        let (shared, partition) = (Arc::clone(&self.shared), Arc::clone(partition));
        (self.shared.seams)
            .blocking(move || shared.purge_files(&partition, last))
            .await
    }

    /// Writes the checkpoints that will make the next start quicker.
    pub async fn save_indexes(&self) {
        let shared = Arc::clone(&self.shared);
        self.shared
            .seams
            .blocking(move || {
                shared.save_all();
                // A command in local mode ends before the columns that it has asked for. Unsaved, each would build them again.
                jobs::finish_columns(&shared);
                shared.save_all();
            })
            .await;
    }

    /// Memory of all indexes that is not backed by checkpoint files, as it was a moment ago.
    #[must_use]
    pub fn resident_bytes(&self) -> u64 {
        self.shared.resident_bytes()
    }

    /// Tells the replicas how much memory the node has for data, which bounds the long values in their columns
    /// and the merges of their declared indexes.
    pub fn set_data_bytes(&self, bytes: u64) {
        let share = (bytes / LONG_COLUMN_SHARE).min(LONG_COLUMN_BYTES_MAX as u64);
        self.shared
            .long_column_bytes
            .store(share as usize, Ordering::Relaxed);
        self.shared
            .declared_index_bytes
            .store(declared::bytes_max(Some(bytes)), Ordering::Relaxed);
    }

    /// Has the system keep the files of the open vector indexes in memory, if they have at most so many bytes.
    pub fn keep_vector_files(&self, bytes_max: u64) {
        let open = self.shared.all();
        let bytes: u64 = open.iter().map(|(_, it)| it.vector_file_bytes()).sum();
        for (_, partition) in open {
            partition.keep_vector_files(bytes <= bytes_max);
        }
    }

    /// Writes checkpoints until [`Self::resident_bytes`] is at most `bytes_max`, as far as they can do that.
    pub async fn release_memory(&self, bytes_max: u64) {
        let shared = Arc::clone(&self.shared);
        (self.shared.seams)
            .blocking(move || shared.release_memory(bytes_max))
            .await;
    }
}

impl Shared {
    /// Those that are open.
    fn all(&self) -> Vec<(GroupId, Arc<Partition>)> {
        self.registry.open()
    }

    fn register(&self, group: GroupId, partition: Arc<Partition>) {
        self.register_for(group, partition, Purpose::Use);
    }

    fn register_for(&self, group: GroupId, partition: Arc<Partition>, purpose: Purpose) {
        self.losses.tell(group, &partition);
        let has_work = purpose == Purpose::Use || partition.has_jobs();
        if self.registry.put_open(group, partition, purpose) > open_partitions_max() {
            self.crowded.notify_one();
        }
        if has_work {
            self.work.notify_one();
        }
    }

    fn unregister(&self, partition: PartitionId) {
        self.registry.remove(partition);
    }

    /// Blocks. Retires and forgets these partitions of a group: who still holds one must not accept a local edge that
    /// nobody would see.
    fn unregister_group(&self, group: GroupId, partitions: &BTreeSet<PartitionId>) {
        for id in partitions {
            // First, so that a checkpoint of it gives up its files.
            self.get(*id).inspect(|it| it.retire());
            let removed = self.files.with(*id, |_| self.registry.remove(*id));
            removed.inspect(|it| it.retire());
        }
        self.registry.set_retired(group, false);
    }

    /// If it is open.
    fn get(&self, partition: PartitionId) -> Option<Arc<Partition>> {
        self.registry.find(partition, Purpose::Visit).ok()
    }

    /// Blocks. A snapshot of each of these partitions. Small ones stay closed.
    fn snapshots(
        &self,
        ids: &BTreeSet<PartitionId>,
    ) -> Result<Vec<PartitionSnapshot>, MachineError> {
        let view = self.storage.view();
        let snapshot = |id: &PartitionId| match self.registry.summary(*id).filter(|it| it.is_small)
        {
            Some(closed) => Ok(PartitionSnapshot::without_links(
                Arc::clone(&view),
                *id,
                closed.context.sequence,
            )),
            None => {
                let snapshot = self.require(*id, Purpose::Visit)?.snapshot();
                snapshot.map_err(|error| MachineError::Snapshot(error.to_string()))
            }
        };
        ids.iter().map(snapshot).collect()
    }

    /// For a partition that is about to be deleted here.
    fn departure(&self, group: GroupId, partition: PartitionId) -> Departure {
        let last = self.get(partition).map(|open| open.purges().last);
        Departure {
            partition,
            group,
            is_purged: last.is_some_and(|last| last > self.cleared.of(partition)),
        }
    }

    /// Blocks. Removes the files of a partition that has been retired.
    fn remove_files(&self, partition: PartitionId) {
        self.cleared.note_removal();
        self.cleared.await_views(self.storage.write_position());
        self.files.remove(partition);
        self.remove_links_file(partition);
    }
}

impl MachineFactory for Replicas {
    fn open(&self, group: GroupId) -> Result<Arc<dyn Machine>, MachineError> {
        let machine = DataMachine::open(group, Arc::clone(&self.shared))?;
        Ok(Arc::new(machine))
    }

    fn destroy(&self, group: GroupId, mut batch: Batch) -> Result<(), MachineError> {
        let lock = self.shared.group_lock(group);
        let _no_reopening = lock.lock();
        let partitions = GroupPartitions::load(group, self.shared.storage.as_ref())?;
        let departure = |id: &PartitionId| self.shared.departure(group, *id);
        let departures = Vec::from_iter(partitions.alive.iter().map(departure));
        Abandoned::put(&departures, &mut batch);
        self.shared.unregister_group(group, &partitions.alive);
        Summary::delete_all(group, &mut batch);
        for partition in &partitions.alive {
            self.shared.cleared.forget(*partition, &mut batch);
            Partition::drop_state(*partition, &mut batch);
        }
        GroupPartitions::delete(group, &mut batch);
        staging::forget(group, &mut batch);
        self.shared.storage.write(batch, Durability::Sync)?;
        for partition in &partitions.alive {
            self.shared.remove_files(*partition);
        }
        self.shared.abandoned.note(&departures);
        Ok(())
    }

    fn staging(&self) -> Option<&Staging> {
        Some(&self.shared.staging)
    }
}
