//! What [`crate::repair`] reads and changes of the Raft logs in a salvaged store. No group runs meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;

use engram_core::storage::{Batch, Family, Order, Storage, StorageError};
use engram_core::types::{GroupId, NodeId};

use super::record::{self, CHAIN_START, Header};
use super::store::PurgeMark;
use super::{Mark, fences, marks};
use crate::consensus::codec::{
    GroupPosition, LogIdRecord, VoteRecord, encode_position, load, versioned,
};
use crate::consensus::runtime::{Membership, Payload, PeerNode, StoredMembership};
use crate::consensus::{FrameReader, deletion, keys};
use crate::seams::Disk;
use crate::staging;

/// The files beside the store that a repair replaces.
pub const FILES: [&str; 2] = [marks::FILE, fences::FILE];

/// The watermarks on disk. A damaged file proves nothing.
pub fn read_marks(disk: &dyn Disk, data_dir: &Path) -> BTreeMap<GroupId, Mark> {
    let bytes = disk.read_file(&data_dir.join(marks::FILE));
    let read = bytes.ok().and_then(|bytes| marks::decode(&bytes));
    read.unwrap_or_default()
}

/// The fences that an earlier repair left.
pub(crate) fn read_fences(disk: &dyn Disk, data_dir: &Path) -> io::Result<BTreeSet<GroupId>> {
    fences::read(disk, &data_dir.join(fences::FILE))
}

pub fn write_files(
    disk: &dyn Disk,
    data_dir: &Path,
    marks: &BTreeMap<GroupId, Mark>,
    fenced: &BTreeSet<GroupId>,
) -> io::Result<()> {
    fences::write(disk, &data_dir.join(fences::FILE), fenced)?;
    disk.write_file(&data_dir.join(marks::FILE), &marks::encode(marks))
}

/// The groups that have a log or a state in the store.
pub fn groups(storage: &dyn Storage) -> BTreeSet<GroupId> {
    deletion::groups_on_disk(storage).remains
}

pub(crate) fn is_control_position(key: &[u8]) -> bool {
    key == keys::position(GroupId::CONTROL)
}

/// A record of the log family that stands on its own.
pub enum LogRecord {
    Vote,
    Entry(GroupId, Mark),
}

impl LogRecord {
    pub fn parse(key: &[u8], value: &[u8]) -> Option<Self> {
        let (group, _) = keys::group_of(Family::Log, key)?;
        if key == keys::vote(group) {
            return Some(Self::Vote);
        }
        let id = Header::read(value)?.id;
        let (term, index) = (id.term, id.index);
        (key == keys::record(group, index)).then_some(Self::Entry(group, Mark { term, index }))
    }
}

/// A group's log after everything from its first hole on was removed.
#[derive(Debug, Default)]
pub struct TrimmedLog {
    pub purged: Option<Mark>,
    /// The last entry, or the last one purged.
    pub last: Option<Mark>,
    /// The furthest entry that was found, after a hole too.
    pub furthest: Option<Mark>,
    pub applied: Option<Mark>,
    /// The voters of the newest configuration.
    pub voters: BTreeSet<NodeId>,
}

/// Whether a snapshot file can be read, and ends where this log begins or later.
pub fn reaches(disk: &dyn Disk, snapshot: &Path, log: &TrimmedLog) -> bool {
    let reader = disk.open_file(snapshot).and_then(FrameReader::begin);
    reader.is_ok_and(|it| it.meta.last_log_id.map(Mark::from) >= log.purged)
}

/// For a group's only voter whose position is older than its log. The entries in between are gone, so it goes on after them.
pub(crate) fn skip_purged((group, local): (GroupId, NodeId), log: &TrimmedLog, batch: &mut Batch) {
    if let Some(Mark { term, index }) = log.purged.filter(|_| log.applied < log.purged) {
        let applied = Some(LogIdRecord { term, index }.into());
        let members = Membership::from(BTreeMap::from([(local.0, PeerNode::default())]));
        let position = GroupPosition {
            applied,
            membership: StoredMembership::new(applied, members),
            installing: false,
        };
        batch.put(
            Family::Metadata,
            keys::position(group),
            encode_position(&position),
        );
    }
}

/// Verifies a group's log, and adds to `batch` the removal of the entries that do not chain.
pub fn trim(
    group: GroupId,
    storage: &dyn Storage,
    batch: &mut Batch,
) -> Result<TrimmedLog, StorageError> {
    let mut log = TrimmedLog::default();
    let mut chain = CHAIN_START;
    if let Some(purge) = load::<PurgeMark>(storage, "purge mark", &keys::purged(group))? {
        let (term, index) = (purge.last.term, purge.last.index);
        (log.purged, chain) = (Some(Mark { term, index }), purge.chain);
    }
    if let Some(position) = GroupPosition::load(group, storage)? {
        log.applied = position.applied.map(Mark::from);
        let voters = position.membership.membership().voter_ids();
        log.voters = voters.map(NodeId).collect();
    }
    log.last = log.purged;
    let mut next = log.purged.map_or(0, |purged| purged.index + 1);
    let (start, end) = (keys::record(group, next), keys::records_end(group));
    batch.delete_range(Family::Log, keys::record(group, 0), start.clone());
    let mut chains = true;
    for stored in storage.scan(Family::Log, &start, &end, Order::Ascending) {
        let (key, value) = stored?;
        if let Some(LogRecord::Entry(_, mark)) = LogRecord::parse(&key, &value) {
            log.furthest = log.furthest.max(Some(mark));
        }
        let decoded = chains.then(|| record::decode(chain, next, &value).ok());
        let Some((entry, checksum)) = decoded.flatten() else {
            chains = false;
            continue;
        };
        log.last = Some(entry.log_id.into());
        match &entry.payload {
            Payload::Normal(command) => staging::note(group, next, &command.0, batch),
            Payload::Membership(members) if log.last > log.applied => {
                log.voters = members.voter_ids().map(NodeId).collect();
            }
            Payload::Membership(_) | Payload::Blank => {}
        }
        (chain, next) = (checksum, next + 1);
    }
    batch.delete_range(Family::Log, keys::record(group, next), end);
    Ok(log)
}

/// Makes the group apply its snapshot and log again. The caller deletes the state itself.
pub(crate) fn forget_position(group: GroupId, batch: &mut Batch) {
    batch.delete(Family::Metadata, keys::position(group));
}

/// Deletes a group's log, except its vote.
pub(crate) fn delete_log(group: GroupId, batch: &mut Batch) {
    let (_, end) = keys::log_range(group);
    batch.delete_range(Family::Log, keys::record(group, 0), end);
    staging::forget(group, batch);
}

pub(crate) fn delete_vote(group: GroupId, batch: &mut Batch) {
    batch.delete(Family::Log, keys::vote(group));
}

/// Raises the stored vote to `term`, in which `local` can then vote for no other node.
pub(crate) fn raise_vote(
    group: GroupId,
    local: NodeId,
    term: u64,
    storage: &dyn Storage,
    batch: &mut Batch,
) -> Result<(), StorageError> {
    let stored = load::<VoteRecord>(storage, "vote", &keys::vote(group))?;
    if stored.map_or(0, |vote| vote.term) < term {
        let vote = VoteRecord {
            term,
            node: local.0,
            committed: false,
        };
        batch.put(Family::Log, keys::vote(group), versioned(&vote));
    }
    Ok(())
}
