//! A group's state machine as openraft sees it, over the node's [`Machine`].
//!
//! Each entry is applied in one storage batch together with the group's position, so that after a
//! crash both are there or neither. While a snapshot is installed the position says so; a crash in
//! between is recognised at the next start, and the snapshot, durable by then, installed again.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use engram_core::planted;
use engram_core::storage::{Batch, Durability, Family, Storage, StorageError};
use engram_core::types::GroupId;
use futures::{FutureExt as _, Stream, StreamExt as _};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{LogIdOptionExt as _, OptionalSend, RaftSnapshotBuilder};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::codec::{GroupPosition, corrupt, encode_position};
use super::damage::Damages;
use super::log::LogStore;
use super::runtime::{
    Entry, GroupSnapshot, LogId, Payload, Reply, SnapshotMeta, StoredMembership, Types,
};
use super::snapshot::{SnapshotFile, SnapshotStore, snapshot_error};
use super::{ByteCounter, Consensus, Machine, MachineError, SnapshotSource, keys};
use crate::seams::{Lane, Seams};

/// Entries applied in one go off the async threads.
const APPLY_CHUNK: usize = 64;
/// A follower's entries give way to other work where they are many and small (bytes of all of them): few cost
/// nothing worth it, and large ones would hold the store's locks for long.
const FOLLOW_ENTRIES_MIN: usize = 4;
const FOLLOW_BYTES_MAX: u64 = 128 << 10;
/// Entries that it may fall behind its log for that.
const FOLLOW_LAG_MAX: u64 = 512;
/// A disk with this many times the estimated size of a snapshot needs no exact count.
const AMPLE_ROOM_FACTOR: u64 = 4;
/// A count holds up the group, so one that found no room is followed by a pause of this many times its length.
const COUNT_PAUSE_FACTOR: u32 = 10;

/// Between which entries a group's log is, when it is opened.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogEnds {
    pub purged: Option<LogId>,
    pub last: Option<LogId>,
}

impl LogEnds {
    /// Whether the log, as openraft is about to use it, goes on where a snapshot ends, so that both
    /// together are what a follower needs.
    ///
    /// A committed entry may be applied from memory before its record is on the disk; the state is
    /// not synced, but may get there first all the same. After a crash the log then ends before what
    /// was applied, and openraft takes all of it for purged. An older snapshot is of no use from
    /// then on: a new one has to be built of the state.
    fn is_reached_by(&self, snapshot: Option<LogId>, applied: Option<LogId>) -> bool {
        let begins_after = if applied > self.last {
            applied
        } else {
            self.purged
        };
        snapshot >= begins_after
    }
}

/// Consecutive commands, where each is in the log, and who waits for it.
#[derive(Default)]
struct Run {
    commands: Vec<Bytes>,
    ids: Vec<LogId>,
    responders: Vec<Option<ApplyResponder<Types>>>,
}

/// What was applied, for those who wait for it. They are told together: from the thread that applies, each
/// answer would wake theirs anew and travel alone.
type Answers = Vec<(ApplyResponder<Types>, Reply)>;

/// What a snapshot consists of (ADR 0044).
#[derive(Clone, Copy, PartialEq, Eq)]
enum Content {
    File,
    Position,
}

/// One group's state machine.
pub struct StateMachine {
    /// Dropped before `shared`, which says when nothing uses the store any more.
    log: LogStore,
    shared: Arc<Shared>,
    position: GroupPosition,
    /// Entries that were applied since a snapshot was made, in bytes. After a start nobody knows, and it is
    /// taken for long enough.
    unsaved: u64,
}

struct Shared {
    group: GroupId,
    seams: Seams,
    storage: Arc<dyn Storage>,
    machine: Arc<dyn Machine>,
    snapshots: SnapshotStore,
    damages: Damages,
    current: Mutex<Option<(SnapshotMeta, Option<SnapshotFile>)>>,
    /// No snapshot is counted before this time.
    next_count: Mutex<Duration>,
    /// The last file that was needed did not fit.
    lacks_room: AtomicBool,
    /// Dropped with the last user of the state, which may outlive the Raft core for a moment.
    _gone: oneshot::Sender<()>,
}

impl StateMachine {
    /// Blocks while it reads where the group stands, given what its log has. The receiver ends when
    /// nothing touches the machine or the storage on behalf of the group any more.
    ///
    /// # Errors
    /// When that cannot be read, or an installation was interrupted whose snapshot is gone.
    pub fn open(
        group: GroupId,
        seams: &Seams,
        storage: Arc<dyn Storage>,
        machine: Arc<dyn Machine>,
        snapshots: SnapshotStore,
        log: LogStore,
        damages: Damages,
    ) -> Result<(Self, oneshot::Receiver<()>), MachineError> {
        let mut position = GroupPosition::load(group, &*storage)?.unwrap_or_default();
        let mut current = snapshots.newest(group).map_err(snapshot_error)?;
        if let Some((meta, file)) = &current
            && !log.ends().is_reached_by(meta.last_log_id, position.applied)
        {
            tracing::info!(%group, path = %file.path.display(), "the log begins after the snapshot");
            current = None;
        }
        if position.installing {
            if current.is_none() {
                let reason =
                    "an installation was interrupted, and its snapshot is gone or cannot be read";
                return Err(corrupt(format!("the state of group {group}"), reason).into());
            }
            // Nothing is applied as far as openraft is concerned: it installs the snapshot again.
            position = GroupPosition::default();
        }
        let is_large = snapshots.is_large(group, || machine.stored_bytes());
        let mut current = current.map(|(meta, file)| (meta, Some(file)));
        // Otherwise openraft would have a file written before the group starts, whether or not it fits.
        if current.is_none()
            && group != GroupId::CONTROL
            && !log.ends().is_reached_by(None, position.applied)
        {
            snapshots
                .remove_others(group, None)
                .map_err(snapshot_error)?;
            current = Some((position.snapshot_meta(), None));
        }
        match &current {
            Some((_, file)) => snapshots.note_snapshot(group, file.is_some(), is_large),
            None => snapshots.forget(group),
        }
        let seams = seams.clone();
        let current = Mutex::new(current);
        let (_gone, gone) = oneshot::channel();
        let shared = Shared {
            group,
            seams,
            storage,
            machine,
            snapshots,
            damages,
            current,
            next_count: Mutex::default(),
            lacks_room: AtomicBool::default(),
            _gone,
        };
        Ok((
            Self {
                log,
                shared: Arc::new(shared),
                position,
                unsaved: u64::MAX,
            },
            gone,
        ))
    }

    /// What a change of the state came to, for Raft. A store that refuses it concerns the whole node.
    async fn reported(&self, changed: Result<(), MachineError>) -> io::Result<()> {
        if let Err(MachineError::Storage(StorageError::Write { .. } | StorageError::Poisoned)) =
            changed
        {
            self.log.try_store().await;
        }
        changed.map_err(io::Error::other)
    }

    async fn builder(&mut self, content: Content) -> Builder {
        let shared = Arc::clone(&self.shared);
        let source = move || (content == Content::File).then(|| shared.machine.snapshot());
        let source = self.shared.seams.blocking(source).await;
        self.unsaved = 0;
        Builder {
            shared: Arc::clone(&self.shared),
            meta: self.position.snapshot_meta(),
            source: Mutex::new(source),
        }
    }

    /// Entries in the log that are not applied.
    fn lag(&self) -> u64 {
        self.log
            .last()
            .next_index()
            .saturating_sub(self.position.applied.next_index())
    }

    /// Whether nothing was ever applied.
    pub(crate) fn is_pristine(&self) -> bool {
        self.position.applied.is_none() && self.shared.current.lock().is_none()
    }
}

impl Shared {
    fn current_file(&self) -> Option<SnapshotFile> {
        self.current.lock().as_ref()?.1.clone()
    }

    /// Blocks.
    fn is_large(&self) -> bool {
        self.snapshots
            .is_large(self.group, || self.machine.stored_bytes())
    }

    /// Blocks. Whether a snapshot is worth making after so many bytes of log, and then whether it gets a file.
    fn plan(&self, logged: u64) -> Option<Content> {
        let (snapshots, group, last) = (&self.snapshots, self.group, self.current_file());
        let is_large = self.is_large();
        if is_large && (!snapshots.is_needed(group) || planted!("snapshot-never-written")) {
            let is_due = snapshots.is_wanted(group)
                || Consensus::is_long_log(logged, self.machine.stored_bytes());
            return is_due.then_some(Content::Position);
        }
        if !snapshots.is_due(group, last.as_ref(), logged) {
            return None;
        }
        if self.has_room(last.as_ref()) {
            self.lacks_room.store(false, Ordering::Relaxed);
            return Some(Content::File);
        }
        metrics::counter!("engram_snapshots_put_off_total").increment(1);
        // Cutting the log and finishing purges must not wait for room too.
        let goes_on = is_large && last.is_none();
        if goes_on && !self.lacks_room.swap(true, Ordering::Relaxed) {
            tracing::warn!(%group, "another replica needs a snapshot, for which this disk has no room");
        }
        goes_on.then_some(Content::Position)
    }

    /// Blocks. Whether the disk can take a snapshot. One that is waited for frees space or ends a purge, so it may
    /// use the reserve.
    fn has_room(&self, last: Option<&SnapshotFile>) -> bool {
        let estimate = self.machine.bytes();
        // Where nobody can tell, it is tried.
        let seems_to_fit = self.snapshots.has_room(last, estimate).unwrap_or(true);
        let Some(room) = self.storage.room() else {
            return seems_to_fit;
        };
        if !self.snapshots.is_wanted(self.group) {
            return seems_to_fit && room.spare_bytes > estimate;
        }
        let logged = self.storage.bytes_in(&Consensus::log_range(self.group));
        if seems_to_fit && room.spare_bytes / AMPLE_ROOM_FACTOR > estimate + logged {
            return true;
        }
        let began = self.seams.clock.monotonic();
        if began < *self.next_count.lock() {
            return false;
        }
        let mut counter = ByteCounter::up_to(room.available_bytes);
        let source = self.machine.snapshot();
        let counted = source.and_then(|mut source| source.write_to(&mut counter));
        let fits = counted.is_ok() && self.storage.make_room(counter.bytes);
        if !fits {
            let took = self.seams.clock.monotonic().saturating_sub(began);
            *self.next_count.lock() = began + took * COUNT_PAUSE_FACTOR;
        }
        fits
    }

    fn batch_at(&self, position: &GroupPosition) -> Batch {
        let mut batch = Batch::new();
        batch.put(
            Family::Metadata,
            keys::position(self.group),
            encode_position(position),
        );
        batch
    }

    /// Blocks. Applies entries in order; `position` and `answers` follow.
    fn apply_all(
        &self,
        entries: Vec<EntryResponder<Types>>,
        position: &mut GroupPosition,
        answers: &mut Answers,
    ) -> Result<(), MachineError> {
        let mut run = Run::default();
        for (Entry { log_id, payload }, responder) in entries {
            if let Payload::Normal(command) = payload {
                run.commands.push(command.0);
                run.ids.push(log_id);
                run.responders.push(responder);
                continue;
            }
            self.apply_run(std::mem::take(&mut run), position, answers)?;
            position.applied = Some(log_id);
            if let Payload::Membership(membership) = payload {
                position.membership = StoredMembership::new(Some(log_id), membership);
            }
            self.storage
                .write(self.batch_at(position), Durability::Buffered)?;
            answers.extend(responder.map(|responder| (responder, Reply::default())));
        }
        self.apply_run(run, position, answers)
    }

    /// Blocks. Has the machine apply commands, in as few writes as it can.
    fn apply_run(
        &self,
        run: Run,
        position: &mut GroupPosition,
        answers: &mut Answers,
    ) -> Result<(), MachineError> {
        let Run {
            commands,
            ids,
            responders,
        } = run;
        let (mut done, mut responders) = (0, responders.into_iter());
        while done < commands.len() {
            let after = |count: usize| self.batch_after(ids[done + count - 1], position);
            let replies = self.machine.apply_run(&commands[done..], &after);
            let replies = replies.inspect_err(|error| {
                self.note_damage(error);
                let log_id = ids[done];
                tracing::error!(group = %self.group, %log_id, %error, "cannot apply an entry");
            })?;
            assert!(!replies.is_empty(), "a machine applied nothing");
            done += replies.len();
            position.applied = Some(ids[done - 1]);
            for (reply, responder) in replies.into_iter().zip(&mut responders) {
                answers.extend(responder.map(|responder| (responder, Reply(reply))));
            }
        }
        Ok(())
    }

    /// The position after a command, for the batch of what it changes.
    fn batch_after(&self, command: LogId, before: &GroupPosition) -> Batch {
        let mut batch = self.batch_at(&GroupPosition {
            applied: Some(command),
            ..before.clone()
        });
        if planted!("applied-index-apart") {
            let apart = std::mem::take(&mut batch);
            drop(self.storage.write(apart, Durability::Buffered));
        }
        batch
    }

    fn note_damage(&self, error: &MachineError) {
        if let MachineError::Storage(damage) = error {
            self.damages.note(self.group, damage);
        }
    }

    /// Blocks. Replaces the state by that of a snapshot that was verified.
    fn install(&self, meta: &SnapshotMeta, file: SnapshotFile) -> Result<(), MachineError> {
        let stored = self.snapshots.verify(&file).map_err(snapshot_error)?;
        if stored != *meta {
            let reason = format!(
                "it is at {:?}, not {:?}",
                stored.last_log_id, meta.last_log_id
            );
            return Err(MachineError::Snapshot(reason));
        }
        let file = {
            // Under the lock, so that a build that ends meanwhile cannot remove the adopted file.
            let mut current = self.current.lock();
            let file = self.snapshots.adopt(file).map_err(snapshot_error)?;
            *current = Some((meta.clone(), Some(file.clone())));
            file
        };
        let position = GroupPosition::of_snapshot(meta);
        let begun = match planted!("installed-too-early") {
            true => position.clone(),
            false => GroupPosition {
                installing: true,
                ..GroupPosition::default()
            },
        };
        self.storage
            .write(self.batch_at(&begun), Durability::Buffered)?;
        let mut reader = self.snapshots.open(&file).map_err(snapshot_error)?;
        self.machine
            .install(&mut reader, self.batch_at(&position))?;
        (self.snapshots).note_snapshot(self.group, true, self.is_large());
        self.snapshots
            .remove_others(self.group, Some(&file))
            .map_err(snapshot_error)
    }

    /// Blocks. Makes a snapshot the current one, unless a newer one came meanwhile. Without a source it has no file.
    fn build(
        &self,
        meta: SnapshotMeta,
        source: Option<Box<dyn SnapshotSource>>,
    ) -> Result<GroupSnapshot, MachineError> {
        let write = |mut source: Box<dyn SnapshotSource>| {
            self.snapshots.build(self.group, &meta, source.as_mut())
        };
        let file = match source.map(write).transpose() {
            // A compaction or another program may have taken the room since it was checked. An error would stop the
            // replica, which could then not even apply the drop that frees the disk.
            Err(MachineError::Snapshot(reason)) if self.group != GroupId::CONTROL => {
                tracing::warn!(group = %self.group, %reason, "cannot write a snapshot file; it will be tried again");
                metrics::counter!("engram_snapshots_put_off_total").increment(1);
                None
            }
            file => file.inspect_err(|error| self.note_damage(error))?,
        };
        if file.is_none() {
            // Nothing else will hold what was applied.
            self.storage.write(Batch::new(), Durability::Sync)?;
        }
        let is_large = self.is_large();
        let mut current = self.current.lock();
        if let Some((newer, newer_file)) = current.as_ref()
            && newer.last_log_id > meta.last_log_id
        {
            if let Some(file) = file {
                let removed = self.snapshots.disk().remove_file(&file.path);
                removed.map_err(snapshot_error)?;
            }
            return Ok(GroupSnapshot {
                meta: newer.clone(),
                snapshot: newer_file.clone(),
            });
        }
        *current = Some((meta.clone(), file.clone()));
        (self.snapshots).note_snapshot(self.group, file.is_some(), is_large);
        self.snapshots
            .remove_others(self.group, file.as_ref())
            .map_err(snapshot_error)?;
        Ok(GroupSnapshot {
            meta,
            snapshot: file,
        })
    }
}

fn lane_of_follower(entries: usize, bytes: u64, lag: u64) -> Lane {
    match entries >= FOLLOW_ENTRIES_MIN && bytes <= FOLLOW_BYTES_MAX && lag <= FOLLOW_LAG_MAX {
        true => Lane::Follow,
        false => Lane::Apply,
    }
}

fn bytes_of(entry: &Entry) -> u64 {
    match &entry.payload {
        Payload::Normal(command) => command.0.len() as u64,
        Payload::Blank | Payload::Membership(_) => 0,
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = Option<SnapshotFile>;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.position.applied, self.position.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        while let Some(first) = entries.next().await {
            let mut chunk = vec![first?];
            while chunk.len() < APPLY_CHUNK
                && let Some(Some(next)) = entries.next().now_or_never()
            {
                chunk.push(next?);
            }
            let bytes = chunk.iter().map(|(entry, _)| bytes_of(entry)).sum();
            self.unsaved = self.unsaved.saturating_add(bytes);
            let lane = match chunk.iter().any(|(_, responder)| responder.is_some()) {
                true => Lane::Apply,
                false => lane_of_follower(chunk.len(), bytes, self.lag()),
            };
            let shared = Arc::clone(&self.shared);
            let mut position = self.position.clone();
            let work = move || {
                let mut answers = Answers::new();
                let applied = shared.apply_all(chunk, &mut position, &mut answers);
                (applied, position, answers)
            };
            let (applied, position, answers) = self.shared.seams.in_lane(lane, work).await;
            for (responder, reply) in answers {
                responder.send(reply);
            }
            self.reported(applied).await?;
            self.position = position;
        }
        Ok(())
    }

    /// One for which there is no room would end this replica, and those on other nodes at the same entry: their
    /// disks are about as full.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder> {
        let (shared, unsaved) = (Arc::clone(&self.shared), self.unsaved);
        let content = match force {
            true => Some(Content::File),
            false => {
                self.shared
                    .seams
                    .blocking(move || shared.plan(unsaved))
                    .await
            }
        };
        let Some(content) = content else {
            tracing::debug!(group = %self.shared.group, "no snapshot yet: its log is kept");
            return None;
        };
        Some(self.builder(content).await)
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        self.builder(Content::File).await
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: Option<SnapshotFile>,
    ) -> io::Result<()> {
        let snapshot = snapshot.ok_or_else(|| io::Error::other("the snapshot has no file"))?;
        let (shared, installed) = (Arc::clone(&self.shared), meta.clone());
        let work = move || {
            let done = shared.install(&installed, snapshot);
            done.inspect_err(|error| shared.note_damage(error))
        };
        let installed = self.shared.seams.blocking(work).await;
        self.reported(installed).await?;
        self.unsaved = 0;
        self.position = GroupPosition::of_snapshot(meta);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<GroupSnapshot>> {
        let current = self.shared.current.lock().clone();
        Ok(current.map(|(meta, snapshot)| GroupSnapshot { meta, snapshot }))
    }
}

/// Writes one snapshot of the state at the moment it was made.
pub struct Builder {
    shared: Arc<Shared>,
    meta: SnapshotMeta,
    /// `None` for a snapshot without a file. The lock only makes it shareable, which openraft asks for.
    source: Mutex<Option<Result<Box<dyn SnapshotSource>, MachineError>>>,
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = Option<SnapshotFile>;

    async fn build_snapshot(&mut self) -> io::Result<GroupSnapshot> {
        let source = self.source.get_mut().take();
        let source = source.transpose().map_err(io::Error::other)?;
        // openraft cuts the log when this one is there, not before.
        let last = self.shared.current_file();
        self.shared
            .snapshots
            .until_not_sent(self.shared.group, last.as_ref())
            .await;
        let (shared, meta) = (Arc::clone(&self.shared), self.meta.clone());
        let build = move || {
            let source = match planted!("snapshot-taken-late") {
                true => Some(shared.machine.snapshot()?),
                false => source,
            };
            shared.build(meta, source)
        };
        let built = self.shared.seams.blocking(build).await;
        built.map_err(io::Error::other)
    }
}

/// Removes what consensus itself keeps of a group: position and snapshots. Blocks.
///
/// # Errors
/// When a file cannot be removed.
pub fn forget(
    group: GroupId,
    snapshots: &SnapshotStore,
    batch: &mut Batch,
) -> Result<(), StorageError> {
    let (start, end) = keys::log_range(group);
    batch.delete_range(Family::Log, start, end);
    batch.delete(Family::Metadata, keys::position(group));
    snapshots.forget(group);
    snapshots
        .remove_others(group, None)
        .map_err(|error| StorageError::Write {
            reason: format!("removing snapshots: {error}"),
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_follower_gives_way_only_with_many_small_entries_and_while_it_keeps_up() {
        assert_eq!(lane_of_follower(32, 10_000, 64), Lane::Follow);
        assert_eq!(lane_of_follower(1, 300, 1), Lane::Apply);
        assert_eq!(lane_of_follower(32, 1 << 20, 64), Lane::Apply);
        assert_eq!(lane_of_follower(32, 10_000, 1_000), Lane::Apply);
    }
}
