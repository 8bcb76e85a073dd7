//! Raft's messages between openraft's types and the peer protocol's.
//!
//! Decoding refuses what is incomplete: a missing vote or an unreadable entry is an error, never
//! an empty one.

use bytes::Bytes;
use engram_proto::peer::raft_append_answer::Answer as AppendAnswer;
use engram_proto::peer::raft_transfer_answer::Answer as TransferAnswer;
use engram_proto::peer::{
    RaftAppend, RaftAppendAnswer, RaftEntry, RaftLogEnd, RaftLogId, RaftNothing, RaftTransfer,
    RaftTransferAnswer, RaftVote, RaftVoteAnswer, RaftVoteRequest,
};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::vote::RaftLeaderId as _;

use super::codec::{LogIdRecord, decode_payload, encode_payload};
use super::runtime::{Entry, LeaderId, LogId, Types, Vote};

/// A message that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed raft message: {0}")]
pub struct Malformed(String);

fn missing(what: &str) -> Malformed {
    Malformed(format!("{what} is missing"))
}

pub fn vote(vote: Vote) -> RaftVote {
    RaftVote {
        term: vote.leader_id.term,
        node: vote.leader_id.voted_for,
        committed: vote.committed,
    }
}

pub fn read_vote(vote: Option<RaftVote>) -> Result<Vote, Malformed> {
    vote.map(vote_of).ok_or_else(|| missing("vote"))
}

pub fn vote_of(vote: RaftVote) -> Vote {
    Vote {
        leader_id: LeaderId::new(vote.term, vote.node),
        committed: vote.committed,
    }
}

pub fn log_id(id: LogId) -> RaftLogId {
    let LogIdRecord { term, index } = id.into();
    RaftLogId { term, index }
}

pub fn read_log_id(id: RaftLogId) -> LogId {
    LogIdRecord {
        term: id.term,
        index: id.index,
    }
    .into()
}

pub fn append(request: &AppendEntriesRequest<Types>) -> RaftAppend {
    let entries = request.entries.iter().map(|entry| RaftEntry {
        id: Some(log_id(entry.log_id)),
        payload: Bytes::from(encode_payload(&entry.payload, Vec::new())),
    });
    RaftAppend {
        vote: Some(vote(request.vote)),
        previous: request.prev_log_id.map(log_id),
        entries: entries.collect(),
        leader_commit: request.leader_commit.map(log_id),
    }
}

pub fn read_append(request: RaftAppend) -> Result<AppendEntriesRequest<Types>, Malformed> {
    let entries = request.entries.into_iter().map(|entry| {
        let id = entry.id.ok_or_else(|| missing("entry id"))?;
        let payload = decode_payload(&entry.payload).map_err(Malformed)?;
        Ok(Entry {
            log_id: read_log_id(id),
            payload,
        })
    });
    let vote = read_vote(request.vote)?;
    // With a deposed leader's entries and its successor's commit, the follower would apply an overwritten entry.
    if (request.leader_commit).is_some_and(|commit| commit.term > vote.leader_id.term) {
        return Err(Malformed(
            "the commit is of a later term than the sender's".into(),
        ));
    }
    Ok(AppendEntriesRequest {
        vote,
        prev_log_id: request.previous.map(read_log_id),
        entries: entries.collect::<Result<_, _>>()?,
        leader_commit: request.leader_commit.map(read_log_id),
    })
}

/// `taken` is the last entry that was stored, if the entries after it were left out.
pub fn append_answer(answer: &AppendResult<Types>, taken: Option<LogId>) -> RaftAppendAnswer {
    let answer = match (answer, taken) {
        (Ok(_), None) => AppendAnswer::Success(RaftNothing {}),
        (Ok(_), Some(last)) => AppendAnswer::Partial(log_id(last)),
        (Err(AppendError::Conflict { .. }), _) => AppendAnswer::Conflict(RaftNothing {}),
        (Err(AppendError::HigherVote(higher)), _) => AppendAnswer::HigherVote(vote(*higher)),
    };
    RaftAppendAnswer {
        answer: Some(answer),
    }
}

pub fn read_append_answer(
    request: &AppendEntriesRequest<Types>,
    answer: RaftAppendAnswer,
) -> Result<AppendResult<Types>, Malformed> {
    let answer = answer
        .answer
        .ok_or_else(|| missing("answer to an append"))?;
    Ok(match answer {
        AppendAnswer::Success(_) => Ok(request.last_log_id()),
        AppendAnswer::Partial(last) => Ok(Some(read_log_id(last))),
        AppendAnswer::Conflict(_) => {
            let at_start = || Malformed("a conflict with the beginning of the log".into());
            let log_id = request.prev_log_id.ok_or_else(at_start)?;
            Err(AppendError::Conflict { log_id, hint: None })
        }
        AppendAnswer::HigherVote(vote) => Err(AppendError::HigherVote(vote_of(vote))),
    })
}

pub fn vote_request(request: &VoteRequest<Types>) -> RaftVoteRequest {
    RaftVoteRequest {
        vote: Some(vote(request.vote)),
        last: request.last_log_id.map(log_id),
        leadership_transfer: request.leadership_transfer_from.is_some(),
    }
}

/// `followed` is the receiver's own vote. A term has one leader, and the target of a transfer campaigns in the next
/// term, so the message need not name the leader that authorized it.
pub fn read_vote_request(
    request: RaftVoteRequest,
    followed: Option<Vote>,
) -> Result<VoteRequest<Types>, Malformed> {
    let vote = read_vote(request.vote)?;
    let authorized = |leader: &Vote| {
        request.leadership_transfer
            && leader.committed
            && vote.leader_id.term.checked_sub(1) == Some(leader.leader_id.term)
    };
    Ok(VoteRequest {
        vote,
        last_log_id: request.last.map(read_log_id),
        leadership_transfer_from: followed.filter(authorized),
    })
}

pub fn vote_answer(answer: &VoteResponse<Types>) -> RaftVoteAnswer {
    RaftVoteAnswer {
        vote: Some(vote(answer.vote)),
        granted: answer.vote_granted,
        last: answer.last_log_id.map(log_id),
    }
}

pub fn read_vote_answer(answer: RaftVoteAnswer) -> Result<VoteResponse<Types>, Malformed> {
    Ok(VoteResponse {
        vote: read_vote(answer.vote)?,
        vote_granted: answer.granted,
        last_log_id: answer.last.map(read_log_id),
    })
}

pub fn transfer(request: &TransferLeaderRequest<Types>) -> RaftTransfer {
    RaftTransfer {
        from_leader: Some(vote(*request.from_leader())),
        to: *request.to_node_id(),
        last: request.last_log_id().copied().map(log_id),
    }
}

pub fn read_transfer(request: RaftTransfer) -> Result<TransferLeaderRequest<Types>, Malformed> {
    let from = read_vote(request.from_leader)?;
    Ok(TransferLeaderRequest::new(
        from,
        request.to,
        request.last.map(read_log_id),
    ))
}

pub fn transfer_answer(answer: &TransferLeaderResponse<Types>) -> RaftTransferAnswer {
    let answer = match answer {
        Ok(()) => TransferAnswer::Accepted(RaftNothing {}),
        Err(TransferLeaderError::VoteChanged { actual, .. }) => {
            TransferAnswer::VoteChanged(vote(*actual))
        }
        Err(TransferLeaderError::LogNotFlushed { actual, .. }) => {
            TransferAnswer::NotFlushed(RaftLogEnd {
                last: actual.map(log_id),
                leads: true,
                ..RaftLogEnd::default()
            })
        }
    };
    RaftTransferAnswer {
        answer: Some(answer),
    }
}

pub fn read_transfer_answer(
    request: &TransferLeaderRequest<Types>,
    answer: RaftTransferAnswer,
) -> Result<TransferLeaderResponse<Types>, Malformed> {
    Ok(
        match answer
            .answer
            .ok_or_else(|| missing("answer to a transfer"))?
        {
            TransferAnswer::Accepted(_) => Ok(()),
            TransferAnswer::VoteChanged(actual) => Err(TransferLeaderError::VoteChanged {
                expected: *request.from_leader(),
                actual: read_vote(Some(actual))?,
            }),
            TransferAnswer::NotFlushed(actual) => Err(TransferLeaderError::LogNotFlushed {
                expected: request.last_log_id().copied(),
                actual: actual.last.map(read_log_id),
            }),
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commit_of_a_later_leader_is_refused() {
        let with_commit = |term| {
            read_append(RaftAppend {
                vote: Some(vote(Vote::new_committed(4, 1))),
                leader_commit: Some(RaftLogId { term, index: 9 }),
                ..RaftAppend::default()
            })
        };
        assert!(with_commit(3).is_ok() && with_commit(4).is_ok());
        assert!(with_commit(5).is_err());
    }

    #[test]
    fn a_transfer_overrides_only_the_lease_of_the_leader_that_began_it() {
        let authorizer = |leadership_transfer, followed| {
            let request = RaftVoteRequest {
                vote: Some(vote(Vote::new(5, 2))),
                last: None,
                leadership_transfer,
            };
            let request = read_vote_request(request, Some(followed)).unwrap();
            request.leadership_transfer_from
        };
        let leader = Vote::new_committed(4, 1);
        assert_eq!(authorizer(true, leader), Some(leader));
        assert_eq!(authorizer(false, leader), None);
        assert_eq!(authorizer(true, Vote::new_committed(3, 1)), None);
        assert_eq!(authorizer(true, Vote::new(4, 1)), None);
    }
}
