//! What consensus does about disk space: which commands a full disk refuses, whether a snapshot fits, and cutting
//! a log for its room.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use engram_core::command::{InternalCommand, Op, PartitionCommand, Write as ClientWrite};
use engram_core::device_sync::SyncCommand;
use engram_core::history::HistoryCommand;
use engram_core::split::SplitCommand;
use engram_core::storage::{DiskRoom, Fullness};
use engram_core::transaction::{DirectoryCommand, EdgeEdit};
use engram_core::types::GroupId;
use engram_proto::convert::decode_group_command;
use parking_lot::Mutex;

use super::node::{Consensus, Inner};

/// How often [`Consensus::shorten`] waits for a snapshot that has not begun.
const SNAPSHOT_WAITS_MAX: u32 = 6;
/// A log below this share of its state stays: it spares a lagging replica the snapshot.
const LONG_LOG_DIVISOR: u64 = 16;
/// A disk with so many spare bytes counts as unchanged for this time. The store still measures it at each sync.
const AMPLE_BYTES: u64 = 4 << 30;
const AMPLE_FOR: Duration = Duration::from_millis(250);

/// The fullness at which a disk refuses a command; `None` if it adds no data.
///
/// Background work stops first. Clients are refused before they propose, so their writes may use the reserve: they
/// were admitted a moment ago, or are steps of a purge.
#[must_use]
pub fn refused_from(command: &PartitionCommand) -> Option<Fullness> {
    let of_write = |write: &ClientWrite| write.ops.iter().filter_map(|(_, op)| of_op(op)).min();
    let of_transaction = || {
        let mut edits = command.edge_edits().iter();
        let adds = edits.any(|(_, it)| *it != EdgeEdit::Remove);
        (command.write().and_then(of_write)).or(adds.then_some(Fullness::Exhausted))
    };
    match command {
        PartitionCommand::Commit(_) => of_transaction(),
        PartitionCommand::Internal { command, .. } => match command {
            // A prepared transaction has to end, and gives up its record for what it writes.
            InternalCommand::SetCodes { .. }
            | InternalCommand::Decide { .. }
            | InternalCommand::Resolve { .. }
            | InternalCommand::AnnounceIdProperties { .. }
            | InternalCommand::EraseVersions(_)
            | InternalCommand::DeleteDecisions(_) => None,
            InternalCommand::Directory(command) => matches!(
                command,
                DirectoryCommand::Enter {
                    scanned: Some(_),
                    ..
                }
            )
            .then_some(Fullness::Full),
            InternalCommand::Prepare(_)
            | InternalCommand::PreparePiece(..)
            | InternalCommand::Claimed(_) => of_transaction(),
        },
        PartitionCommand::Write(write) => of_write(write),
        PartitionCommand::Reembed(step) => (!step.vectors.is_empty()).then_some(Fullness::Full),
        PartitionCommand::Split(step) => {
            matches!(step, SplitCommand::Fill { .. }).then_some(Fullness::Full)
        }
        PartitionCommand::History { command, .. } => {
            matches!(command, HistoryCommand::Merge(_)).then_some(Fullness::Full)
        }
        PartitionCommand::Sync { command, .. } => matches!(
            command,
            SyncCommand::Push(..) | SyncCommand::Receive(..) | SyncCommand::Restore(_)
        )
        .then_some(Fullness::Exhausted),
        // The tables of a load are on the disk already.
        PartitionCommand::Load(_)
        | PartitionCommand::Create { .. }
        | PartitionCommand::CreateWithHistory { .. }
        | PartitionCommand::Adopt { .. }
        | PartitionCommand::Fold { .. }
        | PartitionCommand::Mark { .. }
        | PartitionCommand::Renew
        | PartitionCommand::Drop => None,
    }
}

/// Whether a command forgets without purging. With history that frees nothing, and writes a copy of the memory.
pub(crate) fn forgets_plainly(command: &PartitionCommand) -> bool {
    let is_plain = |op: &Op| matches!(op, Op::Forget(forget) if !forget.purge);
    (command.write()).is_some_and(|write| write.ops.iter().any(|(_, op)| is_plain(op)))
}

fn of_op(op: &Op) -> Option<Fullness> {
    match op {
        Op::Forget(_) | Op::Dissociate(_) | Op::Expire(_) | Op::Detach(_) => None,
        Op::ReplaceEdges(replace) if replace.edges.is_empty() => None,
        Op::IndexText(_) => Some(Fullness::Full),
        Op::Remember(_)
        | Op::RememberText(..)
        | Op::Update(_)
        | Op::Associate(_)
        | Op::PutEdge(_)
        | Op::ReplaceEdges(_)
        | Op::RestoreMemory(_)
        | Op::RestoreText(..)
        | Op::RestoreEdge(_)
        | Op::RestoreEdgeWithProperties(..) => Some(Fullness::Exhausted),
    }
}

/// Counts what is written to it, and fails beyond a limit.
pub(crate) struct ByteCounter {
    pub bytes: u64,
    limit: u64,
}

impl ByteCounter {
    pub(crate) fn up_to(limit: u64) -> Self {
        Self { bytes: 0, limit }
    }
}

impl Write for ByteCounter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.bytes += bytes.len() as u64;
        match self.bytes <= self.limit {
            true => Ok(bytes.len()),
            false => Err(io::ErrorKind::StorageFull.into()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The last measurement that found ample room, and when it expires. It spares each write several system calls.
#[derive(Default)]
pub(super) struct AmpleRoom(Mutex<Option<(DiskRoom, Duration)>>);

impl AmpleRoom {
    fn or_measure(
        &self,
        now: Duration,
        measure: impl FnOnce() -> Option<DiskRoom>,
    ) -> Option<DiskRoom> {
        let known = *self.0.lock();
        if let Some((room, until)) = known
            && now < until
        {
            return Some(room);
        }
        let room = measure()?;
        *self.0.lock() = (room.spare_bytes >= AMPLE_BYTES).then_some((room, now + AMPLE_FOR));
        Some(room)
    }
}

impl Inner {
    fn recent_room(&self) -> Option<DiskRoom> {
        let now = self.seams.clock.monotonic();
        self.ample_room.or_measure(now, || self.storage.room())
    }

    pub(super) fn is_exhausted(&self) -> bool {
        let room = self.recent_room();
        room.is_some_and(|room| room.fullness == Fullness::Exhausted)
    }

    pub(super) fn adds_data(&self, entry: &[u8]) -> bool {
        let decoded = decode_group_command(self.seams.release(), entry);
        decoded.is_ok_and(|(_, command)| refused_from(&command).is_some())
    }
}

impl Consensus {
    /// The room on this node's disk; `None` if its store has no disk.
    #[must_use]
    pub(crate) fn disk_room(&self) -> Option<DiskRoom> {
        self.inner.storage.room()
    }

    /// As [`Self::disk_room`], but ample room may be a moment old.
    pub(crate) fn recent_room(&self) -> Option<DiskRoom> {
        self.inner.recent_room()
    }

    #[must_use]
    pub fn fullness(&self) -> Fullness {
        self.recent_room().unwrap_or_default().fullness
    }

    /// Whether the log of a group without a snapshot file is worth cutting.
    pub(crate) fn is_long_log(log_bytes: u64, stored_bytes: u64) -> bool {
        log_bytes >= stored_bytes / LONG_LOG_DIVISOR
    }

    pub(crate) fn data_dir(&self) -> &Path {
        &self.inner.config.data_dir
    }

    /// Blocks. The bytes of the log and the snapshots of each group that runs here.
    pub(crate) fn kept_bytes(&self) -> BTreeMap<GroupId, u64> {
        let snapshots = self.inner.snapshots.bytes_by_group();
        let kept = |group| {
            let log = self.inner.storage.bytes_in(&Self::log_range(group));
            (group, log + snapshots.get(&group).unwrap_or(&0))
        };
        self.groups().into_iter().map(kept).collect()
    }

    /// Replaces a group's log and snapshot here by a snapshot of its state. Returns whether that has happened.
    pub(crate) async fn shorten(&self, group: GroupId) -> bool {
        let Some(group) = self.inner.group(group) else {
            return true;
        };
        let applied = group.positions().0.applied;
        let mut waits = 0;
        while group.positions().0.snapshot < applied {
            let asked = match self.builds_snapshot(group.id) {
                true => Ok(()),
                false if waits == SNAPSHOT_WAITS_MAX => return false,
                false => {
                    waits += 1;
                    self.inner.ask_for_snapshot(&group).await
                }
            };
            if asked.is_err() || group.stopped().is_some() {
                return false;
            }
            group
                .comes_to(asked, |now, _| now.snapshot >= applied)
                .await;
        }
        let asked = group.raft.trigger().purge_log(applied).await;
        group.comes_to(asked, |_, purged| purged >= applied).await
            && self.inner.settle_log(group.id).await.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ample_room_is_remembered_and_only_briefly() {
        let ample = AmpleRoom::default();
        let spare = |now, measured| {
            let mut room = DiskRoom::default();
            room.spare_bytes = measured;
            ample.or_measure(now, || Some(room)).unwrap().spare_bytes
        };
        assert_eq!(spare(Duration::ZERO, AMPLE_BYTES), AMPLE_BYTES);
        assert_eq!(spare(AMPLE_FOR / 2, 7), AMPLE_BYTES);
        assert_eq!(spare(AMPLE_FOR, 7), 7);
        assert_eq!(spare(AMPLE_FOR, 0), 0);
    }
}
