//! What [`crate::repair::recover`] reads and changes of the Raft logs of stopped nodes.
//!
//! One replica becomes its group's only voter by a configuration in a new term, which makes all that it holds committed.

use std::collections::BTreeMap;

use bytes::Bytes;
use engram_core::storage::{Batch, Family, Order, Storage, StorageError};
use engram_core::types::{GroupId, NodeId};

use super::Mark;
use super::record::{self, CHAIN_START};
use super::salvage::{delete_log, raise_vote};
use super::store::PurgeMark;
use crate::consensus::codec::{
    GroupPosition, LogIdRecord, VoteRecord, encode_position, load, versioned,
};
use crate::consensus::keys;
use crate::consensus::runtime::{Entry, Membership, Payload, PeerNode, StoredMembership};

/// A log that can be continued.
#[derive(Clone, Copy, Debug)]
pub struct LogEnd {
    /// The last entry, or the last one applied if that is later.
    pub last: Mark,
    /// No entry was purged.
    pub is_complete: bool,
    /// The state has entries that the log lacks.
    is_behind_state: bool,
    chain: u32,
    /// Later than that of every entry and vote here.
    next_term: u64,
}

/// Passes each command in the log to `visit`, with whether it is applied. `None`: the replica is empty, or in the middle
/// of installing a snapshot.
pub fn read(
    group: GroupId,
    storage: &dyn Storage,
    visit: &mut dyn FnMut(&Bytes, bool),
) -> Result<Option<LogEnd>, StorageError> {
    let position = GroupPosition::load(group, storage)?.unwrap_or_default();
    if position.installing {
        return Ok(None);
    }
    let applied = position.applied.map(Mark::from);
    let purge = load::<PurgeMark>(storage, "purge mark", &keys::purged(group))?;
    let mut chain = purge.as_ref().map_or(CHAIN_START, |it| it.chain);
    let mut last = purge.as_ref().map(|it| Mark {
        term: it.last.term,
        index: it.last.index,
    });
    let next = |last: Option<Mark>| last.map_or(0, |it| it.index + 1);
    let (start, end) = (keys::record(group, next(last)), keys::records_end(group));
    for stored in storage.scan(Family::Log, &start, &end, Order::Ascending) {
        let (entry, checksum) = record::decode(chain, next(last), &stored?.1)?;
        (last, chain) = (Some(entry.log_id.into()), checksum);
        if let Payload::Normal(command) = &entry.payload {
            visit(&command.0, last <= applied);
        }
    }
    let vote = load::<VoteRecord>(storage, "vote", &keys::vote(group))?;
    Ok(last.max(applied).map(|end| LogEnd {
        last: end,
        is_complete: purge.is_none(),
        is_behind_state: applied > last,
        chain,
        next_term: vote.map_or(0, |it| it.term).max(end.term) + 1,
    }))
}

impl LogEnd {
    fn next(&self) -> LogIdRecord {
        LogIdRecord {
            term: self.next_term,
            index: self.last.index + 1,
        }
    }

    fn purge_to(group: GroupId, last: LogIdRecord, chain: u32, batch: &mut Batch) {
        delete_log(group, batch);
        batch.put(
            Family::Log,
            keys::purged(group),
            versioned(&PurgeMark { last, chain }),
        );
    }

    /// Makes `local` the only voter. It applies the rest of its log when it starts.
    pub fn take_over(
        &self,
        (group, local): (GroupId, NodeId),
        storage: &dyn Storage,
        batch: &mut Batch,
    ) -> Result<(), StorageError> {
        if self.is_behind_state {
            let Mark { term, index } = self.last;
            Self::purge_to(group, LogIdRecord { term, index }, self.chain, batch);
        }
        let entry = Entry {
            log_id: self.next().into(),
            payload: Payload::Membership(alone(local)),
        };
        let (bytes, _) = record::encode(self.chain, &entry);
        batch.put(Family::Log, keys::record(group, self.next().index), bytes);
        raise_vote(group, local, self.next_term, storage, batch)
    }

    /// As [`Self::take_over`], for a state that the caller replaces: no entry stays, so others get it as a snapshot.
    pub(crate) fn take_over_without_log(
        &self,
        (group, local): (GroupId, NodeId),
        storage: &dyn Storage,
        batch: &mut Batch,
    ) -> Result<(), StorageError> {
        Self::purge_to(group, self.next(), self.chain, batch);
        let applied = Some(self.next().into());
        let position = GroupPosition {
            applied,
            membership: StoredMembership::new(applied, alone(local)),
            installing: false,
        };
        batch.put(
            Family::Metadata,
            keys::position(group),
            encode_position(&position),
        );
        raise_vote(group, local, self.next_term, storage, batch)
    }
}

fn alone(local: NodeId) -> Membership {
    Membership::from(BTreeMap::from([(local.0, PeerNode::default())]))
}
