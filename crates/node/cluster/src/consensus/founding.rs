//! The first entry of a group's log, which says who its first members are.
//!
//! Each founder may write it, at a time of its own, and all must write the same. So it has no addresses,
//! which may change meanwhile. What must hold: nobody writes it into a log that has lost what it had.

use std::collections::BTreeMap;

use openraft::errors::{InitializeError, RaftError};
use openraft::storage::RaftLogStorageExt as _;

use super::log::LogStore;
use super::runtime::{CommittedLeaderId, Entry, LogId, Membership, Payload, PeerNode, Raft};
use super::{GroupSpec, StartError};

fn first_members(spec: &GroupSpec) -> BTreeMap<u64, PeerNode> {
    let alone = spec.voters.len() == 1;
    let members = spec.voters.iter().map(|(id, address)| {
        let address = if alone {
            address.clone()
        } else {
            String::new()
        };
        (id.0, PeerNode { address })
    });
    members.collect()
}

/// Has a running replica write the first entry. False when it cannot, although its log is empty: it has
/// voted, and is to be opened anew.
pub async fn initialize(raft: &Raft, spec: &GroupSpec) -> Result<bool, StartError> {
    match raft.initialize(first_members(spec)).await {
        Ok(()) => Ok(true),
        // Another member did so first and its messages are here already; or only its request for a vote.
        Err(RaftError::APIError(InitializeError::NotAllowed(state))) => {
            Ok(state.last_log_id.is_some())
        }
        Err(error) => Err(StartError::Raft {
            group: spec.group,
            reason: error.to_string(),
        }),
    }
}

/// Writes the first entry into the empty log of a replica that does not run yet but has voted: for
/// a founder that was never heard of again, perhaps, whose entries nobody else has. openraft takes a vote
/// for a sign of a group that was founded, and would wait for ever.
pub async fn write_first_entry(log: &LogStore, spec: &GroupSpec) -> Result<(), StartError> {
    let entry = Entry {
        log_id: LogId::new(CommittedLeaderId::new(0), 0),
        payload: Payload::Membership(Membership::from(first_members(spec))),
    };
    let written = log.clone().blocking_append([entry]).await;
    written.map_err(|error| StartError::Storage {
        group: spec.group,
        reason: error.to_string(),
    })
}
