//! The state machine of one data group: its entries, applied to its partitions.
//!
//! Snapshot stream: version u8, length u32 (big-endian) and bytes of the list of partitions, then
//! each living partition's own stream in the order of the ids.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use engram_core::command::{Applied, Op, OpOutcome, PartitionCommand, Rejection};
use engram_core::history::{Fork, HistoryError};
use engram_core::index::Crew as _;
use engram_core::partition::{
    ApplyError, InstallError, Logged, OpenError, Parents, Partition, PartitionOptions,
    PartitionSnapshot, SnapshotWriteError, Verify,
};
use engram_core::split::SplitCommand;
use engram_core::storage::{Batch, Durability, StorageError, StoredRange};
use engram_core::types::{GroupId, Hlc, PartitionId, Sequence, SpaceConfig};
use engram_core::{keys, planted};
use engram_proto::convert::{DecodeError, encode_applied, release_of};
use parking_lot::Mutex;

use super::abandoned::Abandoned;
use super::crew::Idle;
use super::group::GroupPartitions;
use super::{Purpose, Shared, Summary};
use crate::consensus::{Machine, MachineError, SnapshotSource, snapshot_error};
use crate::migrate;

/// Version 1 has the same format.
const SNAPSHOT_VERSION: u8 = 2;
/// Greatest list of partitions in a snapshot, in bytes.
const LIST_BYTES_MAX: usize = 16 << 20;
/// Entries that are applied in one write, in bytes; one entry may be greater.
const RUN_BYTES_MAX: usize = 1 << 20;
/// An entry of so many bytes is decoded on another core while the one before it is applied.
const AHEAD_BYTES_MIN: usize = 32 << 10;

type Decoded = (PartitionId, PartitionCommand);

/// One data group's machine.
pub struct DataMachine {
    group: GroupId,
    shared: Arc<Shared>,
    partitions: Mutex<GroupPartitions>,
    /// See [`Shared::group_lock`].
    applying: Arc<Mutex<()>>,
    /// The entry that comes next, if it has been decoded.
    ahead: Mutex<Option<(Bytes, Decoded)>>,
}

impl DataMachine {
    /// Blocks while it opens those of the group's partitions that were not closed.
    pub(super) fn open(group: GroupId, shared: Arc<Shared>) -> Result<Self, MachineError> {
        let applying = shared.group_lock(group);
        let opening = applying.lock();
        let partitions = GroupPartitions::load(group, shared.storage.as_ref())?;
        // Those of an attempt that failed further on.
        let registered = partitions
            .alive
            .iter()
            .filter(|id| shared.registry.group_of(**id).is_some());
        shared.unregister_group(group, &registered.copied().collect());
        for (id, summary) in Summary::read_all(&*shared.storage, group)? {
            if partitions.alive.contains(&id) {
                shared.registry.put_closed(group, id, summary);
            }
        }
        for id in partitions
            .alive
            .iter()
            .filter(|id| shared.registry.group_of(**id).is_none())
        {
            match shared.open_partition(*id, Verify::AtFirstUse) {
                Ok(partition) => {
                    shared.cleared.load(&partition, &*shared.storage)?;
                    shared.register(group, partition);
                }
                // A snapshot was being installed: consensus knows and installs it again. Until
                // then the partition serves nothing, and an entry for it stops the replica.
                Err(error @ (OpenError::Incomplete { .. } | OpenError::Missing { .. })) => {
                    tracing::warn!(%group, partition = %id, %error, "a partition is incomplete");
                }
                Err(error) => return Err(open_error(*id, error)),
            }
        }
        drop(opening);
        Ok(Self {
            group,
            shared,
            applying,
            ahead: Mutex::default(),
            partitions: Mutex::new(partitions),
        })
    }

    fn create(
        &self,
        id: PartitionId,
        command: PartitionCommand,
        mut batch: Batch,
    ) -> Result<Applied, MachineError> {
        let Some(created) = self.first_state(id, command, &mut batch)? else {
            // The branch has been dropped, or its parent has.
            return self.skip(&PartitionCommand::Renew, batch);
        };
        let mut partitions = self.partitions.lock();
        partitions.alive.insert(id);
        // An earlier replica here may have been lost in a repair.
        self.shared.cleared.forget(id, &mut batch);
        partitions.put(self.group, &mut batch);
        if let Err(error) = self.shared.storage.write(batch, Durability::Buffered) {
            partitions.alive.remove(&id);
            return Err(error.into());
        }
        let sequence = created.sequence();
        self.shared.register(self.group, created);
        Ok(Applied {
            sequence,
            outcomes: Vec::new(),
        })
    }

    fn first_state(
        &self,
        id: PartitionId,
        command: PartitionCommand,
        batch: &mut Batch,
    ) -> Result<Option<Arc<Partition>>, MachineError> {
        let storage = Arc::clone(&self.shared.storage);
        Ok(match command {
            PartitionCommand::Create { config, slots } => {
                Some(Partition::create(storage, id, config, slots, batch))
            }
            PartitionCommand::Split(SplitCommand::Create { config, slots }) => {
                Some(Partition::create_child(storage, id, (config, slots), batch))
            }
            PartitionCommand::CreateWithHistory {
                config,
                slots,
                fork: None,
                stamp,
            } => Some(Partition::create_with_history(
                storage,
                id,
                (config, slots),
                stamp,
                batch,
            )),
            PartitionCommand::CreateWithHistory {
                config,
                fork: Some(fork),
                stamp,
                ..
            } if self.partitions.lock().alive.contains(&fork.parent) => {
                self.fork(id, (&config, fork), stamp, batch)?
            }
            _ => None,
        })
    }

    fn fork(
        &self,
        id: PartitionId,
        (config, fork): (&SpaceConfig, Fork),
        stamp: Hlc,
        batch: &mut Batch,
    ) -> Result<Option<Arc<Partition>>, MachineError> {
        let mut has_reopened = false;
        loop {
            let parent = self.shared.require(fork.parent, Purpose::Use)?;
            match parent.create_branch(id, (config.clone(), fork), stamp, batch) {
                Err(HistoryError::Storage(_)) if parent.has_damaged_index() && !has_reopened => {
                    let reopened = self.shared.reopen_damaged(self.group);
                    reopened.map_err(|(id, error)| open_error(id, error))?;
                    has_reopened = true;
                }
                Err(HistoryError::Storage(error)) => return Err(error.into()),
                branch => return Ok(branch.ok()),
            }
        }
    }

    /// Opens the branches again from under which a write to `id` has purged a memory. A purge goes
    /// to the branches first, so this is rare.
    fn follow_purges(
        &self,
        id: PartitionId,
        commands: &[PartitionCommand],
    ) -> Result<(), MachineError> {
        let ops = (commands.iter().filter_map(|it| it.plain_write())).flat_map(|it| &it.ops);
        let mut purged = Vec::from_iter(ops.filter_map(|(_, op)| match op {
            Op::Forget(forget) if forget.purge => Some(forget.id.hash()),
            Op::Detach(detach) if detach.purge => detach.targets.first().copied(),
            _ => None,
        }));
        for command in commands {
            if let PartitionCommand::Sync { command, .. } = command {
                purged.extend(
                    command
                        .states()
                        .filter_map(|state| Some(state.purge()?.hash)),
                );
            }
        }
        if purged.is_empty() {
            return Ok(());
        }
        // Whether each partition of the family was opened again. Branches come after their parents.
        let mut family = BTreeMap::from([(id, false)]);
        let later = Vec::from_iter(self.partitions.lock().alive.range(id..).copied());
        for id in later {
            let is_other = |it: Arc<Summary>| it.parent.is_none_or(|it| !family.contains_key(&it));
            if self.shared.registry.summary(id).is_some_and(is_other) {
                continue;
            }
            // A closed branch has a summary to renew, and one that is being opened may have read what was purged.
            let Some(branch) = self.fetch(id, Purpose::Visit)? else {
                continue;
            };
            if let Some(parent_is_new) =
                branch.fork().and_then(|it| family.get(&it.parent).copied())
            {
                let is_stale = parent_is_new || branch.has_lost_any(&purged)?;
                if is_stale {
                    branch.retire();
                    self.reopen(branch.id())?;
                } else {
                    branch.discard_declared();
                    branch.discard_columns();
                    branch.discard_change_ring();
                }
                family.insert(branch.id(), is_stale);
            }
        }
        Ok(())
    }

    fn drop_partition(
        &self,
        partition: &Partition,
        entry: &[u8],
        mut batch: Batch,
    ) -> Result<Applied, MachineError> {
        // After a split a family is dropped in any order, and a branch cannot open without its parent.
        let later = Vec::from_iter(
            self.partitions
                .lock()
                .alive
                .range(partition.id()..)
                .copied(),
        );
        for id in later {
            let is_other = |it: Arc<Summary>| it.parent != Some(partition.id());
            if !self.shared.registry.summary(id).is_some_and(is_other)
                && let Some(branch) = self.fetch(id, Purpose::Visit)?
                && branch.fork().is_some_and(|it| it.parent == partition.id())
            {
                self.drop_partition(&branch, entry, Batch::new())?;
            }
        }
        let mut partitions = self.partitions.lock();
        let mut changed = partitions.clone();
        changed.alive.remove(&partition.id());
        let departure = Some(self.shared.departure(self.group, partition.id()));
        let departure = departure.filter(|it| it.is_purged);
        Abandoned::put(departure.as_slice(), &mut batch);
        self.shared.cleared.forget(partition.id(), &mut batch);
        changed.dropped.insert(partition.id());
        changed.put(self.group, &mut batch);
        let applied = partition.apply(&PartitionCommand::Drop, entry, batch);
        let applied = applied.map_err(apply_error)?;
        *partitions = changed;
        self.shared.abandoned.note(departure.as_slice());
        self.shared.unregister(partition.id());
        self.shared.remove_files(partition.id());
        Ok(applied)
    }

    fn fetch(
        &self,
        id: PartitionId,
        purpose: Purpose,
    ) -> Result<Option<Arc<Partition>>, MachineError> {
        (self.shared.fetch(id, purpose)).map_err(|error| open_error(id, error))
    }

    fn reopen(&self, id: PartitionId) -> Result<(), MachineError> {
        let reopened = self.shared.reopen(self.group, id, Verify::AtFirstUse);
        reopened.map_err(|error| open_error(id, error))
    }

    /// The space is gone before its partition was ever created here: who proposes that later, with
    /// an older map, must not bring it to life.
    fn drop_unborn(&self, id: PartitionId, mut batch: Batch) -> Result<Applied, MachineError> {
        let mut partitions = self.partitions.lock();
        let mut changed = partitions.clone();
        changed.dropped.insert(id);
        changed.put(self.group, &mut batch);
        self.shared.storage.write(batch, Durability::Buffered)?;
        *partitions = changed;
        Ok(Applied {
            sequence: Sequence(0),
            outcomes: Vec::new(),
        })
    }

    /// An entry for a partition that the group does not have (any more): it changes nothing but
    /// the group's position.
    fn skip(&self, command: &PartitionCommand, batch: Batch) -> Result<Applied, MachineError> {
        self.shared.storage.write(batch, Durability::Buffered)?;
        let outcomes = match command.plain_write() {
            Some(write) => {
                let rejected = OpOutcome::Rejected(Rejection::NotInPartition);
                write
                    .ops
                    .iter()
                    .map(|(index, _)| (*index, rejected.clone()))
                    .collect()
            }
            None if command.write().is_some() || command.internal().is_some() => {
                vec![(0, OpOutcome::Rejected(Rejection::NotInPartition))]
            }
            _ => Vec::new(),
        };
        Ok(Applied {
            sequence: Sequence(0),
            outcomes,
        })
    }

    /// As [`Self::decode`], unless that was done ahead.
    fn take_decoded(&self, entry: &Bytes) -> Result<Decoded, MachineError> {
        // The kept entry keeps its memory, so no other one has its address.
        let is_same = |(ahead, _): &(Bytes, _)| std::ptr::eq(&ahead[..], &entry[..]);
        let ahead = self.ahead.lock().take().filter(is_same);
        ahead.map_or_else(|| self.decode(entry), |(_, decoded)| Ok(decoded))
    }

    /// Does `work`, and decodes a large entry beside it.
    fn decoding_ahead<R: Send>(&self, next: Option<&Bytes>, work: impl FnOnce() -> R + Send) -> R {
        let Some(next) = next.filter(|it| it.len() >= AHEAD_BYTES_MIN) else {
            return work();
        };
        let (work, done) = (Mutex::new(Some(work)), Mutex::new(None));
        Idle(&self.shared.hands).run(2, &|piece| match piece {
            0 => *done.lock() = work.lock().take().map(|work| work()),
            _ => *self.ahead.lock() = self.decode(next).ok().map(|it| (next.clone(), it)),
        });
        (done.into_inner()).unwrap_or_else(|| unreachable!("a crew does each piece once"))
    }

    fn decode(&self, entry: &[u8]) -> Result<Decoded, MachineError> {
        let decoded = match migrate::decode_entry(self.shared.reads, entry) {
            Err(DecodeError::Release { .. }) if planted!("unread-entry-skipped") => {
                let nobody = PartitionId(u64::MAX);
                return Ok((nobody, PartitionCommand::Renew));
            }
            decoded => decoded,
        };
        decoded.map_err(|error| MachineError::NotUnderstood(error.to_string()))
    }

    fn apply_decoded(
        &self,
        id: PartitionId,
        command: PartitionCommand,
        entry: &[u8],
        batch: Batch,
    ) -> Result<Bytes, MachineError> {
        let applied = self.apply_command(id, command, entry, batch)?;
        self.wake_waiters(id, 1);
        Ok(encode_applied(&applied))
    }

    /// Wakes the watchers and the index jobs of a partition that has applied so many commands.
    fn wake_waiters(&self, partition: PartitionId, commands: usize) {
        (self.shared.commands).fetch_add(commands as u64, Ordering::Relaxed);
        self.shared.has_applied.store(true, Ordering::Relaxed);
        self.shared.advances.announce(partition);
        let open = self.shared.get(partition);
        if open.is_some_and(|open| open.has_jobs()) {
            self.shared.work.notify_one();
        }
    }

    fn apply_command(
        &self,
        id: PartitionId,
        command: PartitionCommand,
        entry: &[u8],
        batch: Batch,
    ) -> Result<Applied, MachineError> {
        let (alive, dropped) = {
            let partitions = self.partitions.lock();
            (
                partitions.alive.contains(&id),
                partitions.dropped.contains(&id),
            )
        };
        let open = self.fetch(id, Purpose::Use)?;
        if let Some(open) = &open {
            open.set_release(release_of(entry));
        }
        let creates = matches!(
            command,
            PartitionCommand::Create { .. }
                | PartitionCommand::CreateWithHistory { .. }
                | PartitionCommand::Split(SplitCommand::Create { .. })
        );
        match (command, open) {
            (command, None) if creates && !alive && !dropped => self.create(id, command, batch),
            // A second creation of the same partition: whoever asked did not know of the first.
            (_, Some(open)) if creates => {
                self.shared.storage.write(batch, Durability::Buffered)?;
                Ok(Applied {
                    sequence: open.sequence(),
                    outcomes: Vec::new(),
                })
            }
            (_, None) if alive => Err(corrupt(id, "it is incomplete").into()),
            (PartitionCommand::Drop, None) if !dropped => self.drop_unborn(id, batch),
            (command, None) => self.skip(&command, batch),
            (PartitionCommand::Drop, Some(open)) => self.drop_partition(&open, entry, batch),
            (command @ (PartitionCommand::Reembed(_) | PartitionCommand::Split(_)), Some(open)) => {
                let applied = open.apply(&command, entry, batch).map_err(apply_error)?;
                if open.is_retired() {
                    // It has other vectors now, so its files are of no use.
                    open.retire();
                    self.shared.remove_files(id);
                    self.reopen(id)?;
                }
                Ok(applied)
            }
            (command, Some(open)) => {
                let applied = open.apply(&command, entry, batch).map_err(apply_error)?;
                self.follow_purges(id, &[command])?;
                Ok(applied)
            }
        }
    }
}

impl Shared {
    /// Blocks. About how much of the store's tables these partitions take.
    pub(super) fn stored_bytes(&self, partitions: &BTreeSet<PartitionId>) -> u64 {
        let bytes = |id: &PartitionId| {
            // Asking the store about each of very many would take seconds.
            if let Some(closed) = self.registry.summary(*id).filter(|it| it.is_small) {
                return closed.bytes;
            }
            let ranges = keys::partition_ranges(*id).into_iter();
            let ranges = ranges.map(|(family, it)| StoredRange::new(family, it.start, it.end));
            ranges.map(|it| self.storage.bytes_in(&it)).sum()
        };
        partitions.iter().map(bytes).sum()
    }

    /// Blocks. A partition that its group has.
    pub(super) fn require(
        &self,
        id: PartitionId,
        purpose: Purpose,
    ) -> Result<Arc<Partition>, MachineError> {
        let found = self
            .fetch(id, purpose)
            .map_err(|error| open_error(id, error))?;
        found.ok_or_else(|| corrupt(id, "it is incomplete").into())
    }
}

fn corrupt(partition: PartitionId, reason: impl std::fmt::Display) -> StorageError {
    StorageError::Corrupt {
        what: format!("partition {partition}"),
        reason: reason.to_string(),
    }
}

fn open_error(partition: PartitionId, error: OpenError) -> MachineError {
    match error {
        OpenError::Storage(error) => error.into(),
        error => corrupt(partition, error).into(),
    }
}

fn apply_error(error: ApplyError) -> MachineError {
    match error {
        ApplyError::Storage(error) => MachineError::Storage(error),
        error @ (ApplyError::CreatedTwice { .. } | ApplyError::Dropped { .. }) => {
            MachineError::NotUnderstood(error.to_string())
        }
    }
}

fn install_error(error: InstallError) -> MachineError {
    match error {
        InstallError::Storage(error) | InstallError::Open(OpenError::Storage(error)) => {
            MachineError::Storage(error)
        }
        error => snapshot_error(error),
    }
}

fn write_error(error: SnapshotWriteError) -> MachineError {
    match error {
        SnapshotWriteError::Storage(error) => MachineError::Storage(error),
        error => snapshot_error(error),
    }
}

impl Machine for DataMachine {
    fn bytes(&self) -> u64 {
        let partitions = self.partitions.lock().alive.clone();
        let bytes = |id: &PartitionId| match self.shared.get(*id) {
            Some(open) => open.status().bytes,
            None => self.shared.registry.summary(*id).map_or(0, |it| it.bytes),
        };
        // The first leaves out texts, the second what is not yet in tables.
        let counted: u64 = partitions.iter().map(bytes).sum();
        counted.max(self.shared.stored_bytes(&partitions))
    }

    fn stored_bytes(&self) -> u64 {
        if self.shared.storage.room().is_none() {
            return self.bytes();
        }
        let partitions = self.partitions.lock().alive.clone();
        self.shared.stored_bytes(&partitions)
    }

    fn apply(&self, entry: &[u8], batch: Batch) -> Result<Bytes, MachineError> {
        let _applying = self.applying.lock();
        let (id, command) = self.decode(entry)?;
        self.apply_decoded(id, command, entry, batch)
    }

    /// Writes to one partition go together.
    fn apply_run(
        &self,
        entries: &[Bytes],
        position: &dyn Fn(usize) -> Batch,
    ) -> Result<Vec<Bytes>, MachineError> {
        let Some((first, others)) = entries.split_first() else {
            return Ok(Vec::new());
        };
        let _applying = self.applying.lock();
        let (id, command) = self.take_decoded(first)?;
        let open = self.fetch(id, Purpose::Use)?;
        let Some(open) = open.filter(|_| matches!(command, PartitionCommand::Write(_))) else {
            return Ok(vec![self.apply_decoded(id, command, first, position(1))?]);
        };
        let (mut commands, mut bytes) = (vec![command], first.len());
        let release = release_of(first);
        open.set_release(release);
        for entry in others {
            bytes += entry.len();
            if bytes > RUN_BYTES_MAX
                || entry.len() >= AHEAD_BYTES_MIN
                || release_of(entry) != release
            {
                break;
            }
            match migrate::decode_entry(self.shared.reads, entry) {
                Ok((of, command @ PartitionCommand::Write(_))) if of == id => {
                    commands.push(command)
                }
                // It begins the next run, and what is wrong with it is said there.
                Ok(_) | Err(_) => break,
            }
        }
        let run: Vec<Logged<'_>> = commands
            .iter()
            .zip(entries.iter().map(|e| &e[..]))
            .collect();
        let batch = position(run.len());
        let apply = || open.apply_run(&run, batch, &Idle(&self.shared.hands));
        let mut applied =
            (self.decoding_ahead(entries.get(run.len()), apply)).map_err(apply_error)?;
        if planted!("run-answers-shifted") {
            applied.rotate_right(1);
        }
        self.follow_purges(id, &commands)?;
        metrics::histogram!("engram_applied_run_entries").record(run.len() as f64);
        self.wake_waiters(id, run.len());
        Ok(applied.iter().map(encode_applied).collect())
    }

    fn snapshot(&self) -> Result<Box<dyn SnapshotSource>, MachineError> {
        let partitions = self.partitions.lock().clone();
        let copies = self.shared.snapshots(&partitions.alive)?;
        Ok(Box::new(GroupSnapshot { partitions, copies }))
    }

    fn install(&self, source: &mut dyn Read, batch: Batch) -> Result<(), MachineError> {
        let _applying = self.applying.lock();
        let installed = read_head(self.group, source)?;
        let mut partitions = self.partitions.lock();
        let departing = partitions.alive.difference(&installed.alive);
        let departures = Vec::from_iter(departing.map(|id| self.shared.departure(self.group, *id)));
        self.shared.unregister_group(self.group, &partitions.alive);
        let mut first = Batch::new();
        Summary::delete_all(self.group, &mut first);
        Abandoned::put(&departures, &mut first);
        for id in partitions.alive.union(&installed.alive) {
            // The snapshot may have what was purged here.
            self.shared.cleared.forget(*id, &mut first);
            // A file that was made from damaged records may have the same digests as the snapshot.
            self.shared.files.remove(*id);
        }
        let gone: BTreeSet<_> = partitions
            .alive
            .difference(&installed.alive)
            .copied()
            .collect();
        for id in &gone {
            Partition::drop_state(*id, &mut first);
        }
        installed.put(self.group, &mut first);
        self.shared.storage.write(first, Durability::Buffered)?;
        *partitions = installed.clone();
        gone.iter().for_each(|id| self.shared.remove_files(*id));
        self.shared.abandoned.note(&departures);

        let mut last = Some(batch);
        let final_id = installed.alive.last().copied();
        for id in installed.alive {
            let batch = if Some(id) == final_id {
                last.take()
            } else {
                None
            };
            let storage = Arc::clone(&self.shared.storage);
            let parent = OnceLock::new();
            let parents = |id| parent.get_or_init(|| self.shared.parent(id)).clone();
            let among = (PartitionOptions::default(), &parents as Parents<'_>);
            let open =
                Partition::install_among(storage, id, source, batch.unwrap_or_default(), among);
            self.shared
                .register(self.group, open.map_err(install_error)?);
        }
        match last {
            Some(batch) => Ok(self.shared.storage.write(batch, Durability::Buffered)?),
            None => Ok(()),
        }
    }
}

fn read_head(group: GroupId, source: &mut dyn Read) -> Result<GroupPartitions, MachineError> {
    let mut head = [0; 5];
    source.read_exact(&mut head).map_err(snapshot_error)?;
    let [version, length @ ..] = head;
    let length = u32::from_be_bytes(length) as usize;
    if !matches!(version, 1..=SNAPSHOT_VERSION) || length > LIST_BYTES_MAX {
        return Err(snapshot_error(
            "not a data group's snapshot of a known version",
        ));
    }
    let mut list = vec![0; length];
    source.read_exact(&mut list).map_err(snapshot_error)?;
    Ok(GroupPartitions::decode(group, &list)?)
}

/// All partitions of a group at one position of its log.
struct GroupSnapshot {
    partitions: GroupPartitions,
    copies: Vec<PartitionSnapshot>,
}

impl SnapshotSource for GroupSnapshot {
    fn write_to(&mut self, sink: &mut dyn Write) -> Result<(), MachineError> {
        let list = self.partitions.encode();
        sink.write_all(&[SNAPSHOT_VERSION])
            .map_err(snapshot_error)?;
        sink.write_all(&(list.len() as u32).to_be_bytes())
            .map_err(snapshot_error)?;
        sink.write_all(&list).map_err(snapshot_error)?;
        // Each copy is let go of as soon as it is written: it holds a view of the store.
        for copy in self.copies.drain(..) {
            copy.write_to(sink).map_err(write_error)?;
        }
        Ok(())
    }
}
