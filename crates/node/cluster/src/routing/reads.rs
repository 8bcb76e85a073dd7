//! Reads: from the leader after a barrier, or from the replica here once it is as far (`follower`);
//! from a replica that covers a session's position; or from any replica.

use std::time::Duration;

use engram_core::types::{EdgeContext, NodeId, PartitionId};
use engram_proto::peer::{ReadLevel, ReadRequest, read_response};

use super::pursuit::Pursuit;
use super::refusal::{Reason, Refusal};
use super::splits::SPLIT;
use super::wire::{Answer, ReadQuery, Served};
use super::{Deadline, NO_MAJORITY, Pauses, Router};
use crate::control::PartitionRecord;
use crate::control::scaling::ReaderState;

/// How fresh an answer has to be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadAt {
    /// Shows all that was acknowledged before: the leader, after a majority has confirmed it, or a
    /// replica that it has told how far to be.
    Linearizable,
    /// Any replica that covers what the session has read and written in this partition.
    Session(EdgeContext),
    Stale,
}

/// The answer of one partition.
#[derive(Debug)]
pub struct Read {
    pub node: NodeId,
    /// Covers all that the answer rests on.
    pub position: EdgeContext,
    pub answer: Answer,
}

/// Why a partition gave no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    #[error("partition {partition} cannot be read: {cause}")]
    Unavailable {
        partition: PartitionId,
        cause: String,
        leader: Option<NodeId>,
    },
    #[error("no replica of partition {partition} has reached the session's position yet: {cause}")]
    Behind {
        partition: PartitionId,
        cause: String,
    },
    #[error("{0}")]
    Invalid(Reason),
    #[error("partition {partition} no longer exists")]
    Gone { partition: PartitionId },
}

impl Router {
    /// # Errors
    /// See [`ReadError`].
    pub async fn read(
        &self,
        place: PartitionRecord,
        query: &ReadQuery,
        at: &ReadAt,
        deadline: Deadline,
    ) -> Result<Read, ReadError> {
        match at {
            ReadAt::Linearizable => self.read_leader(place, query, deadline).await,
            ReadAt::Session(_) | ReadAt::Stale => {
                self.read_replica(place, query, at, deadline).await
            }
        }
    }

    async fn read_leader(
        &self,
        place: PartitionRecord,
        query: &ReadQuery,
        deadline: Deadline,
    ) -> Result<Read, ReadError> {
        let (mut pursuit, mut pauses) = (Pursuit::default(), Pauses::default());
        let mut cause = "no node with a replica is known".to_owned();
        let started = self.seams().clock.monotonic();
        loop {
            let replicas = self.replicas(place.id, place.group);
            if replicas.is_empty() {
                return Err(self.gone(place.id));
            }
            let is_in_vain = self.waits_in_vain(place.group, started);
            if is_in_vain || deadline.has_passed(self.seams()) {
                if is_in_vain {
                    cause = format!("{NO_MAJORITY}; {cause}");
                }
                let leader = self.leader_hint(place.group);
                return Err(ReadError::Unavailable {
                    partition: place.id,
                    cause,
                    leader,
                });
            }
            let believed = self.believed_leader(place.group);
            let Some(target) = pursuit.target(believed, &replicas) else {
                continue;
            };
            let wait = self.attempt_wait(deadline);
            let mut pause = true;
            match self.read_under(target, place, query, wait).await {
                Ok(read) => {
                    self.note_leader(place.group, Some(target));
                    return Ok(read);
                }
                Err(Refusal::Invalid(reason)) => return Err(ReadError::Invalid(reason)),
                Err(refusal) => {
                    cause = format!("node {target}: {refusal}");
                    if let Refusal::NotLeader { hint } = refusal {
                        pause = pursuit.redirected(target, hint);
                    } else {
                        if matches!(refusal, Refusal::Silent(_)) {
                            self.note_silent(target);
                        }
                        pursuit.failed(target);
                        self.note_leader(place.group, None);
                    }
                }
            }
            if pause {
                self.pause(place.group, &mut pauses, deadline).await;
            }
        }
    }

    async fn read_replica(
        &self,
        place: PartitionRecord,
        query: &ReadQuery,
        at: &ReadAt,
        deadline: Deadline,
    ) -> Result<Read, ReadError> {
        let (mut pauses, started) = (Pauses::default(), self.seams().clock.monotonic());
        loop {
            let (mut cause, mut behind) = ("no node with a replica is known".to_owned(), false);
            let targets = self.nearest_first(place);
            if targets.is_empty() {
                return Err(self.gone(place.id));
            }
            for target in targets {
                let wait = self.attempt_wait(deadline);
                match self.read_at(target, place.id, query, at, wait).await {
                    Ok(read) => return Ok(read),
                    Err(Refusal::Invalid(reason)) => return Err(ReadError::Invalid(reason)),
                    Err(refusal) => {
                        if matches!(refusal, Refusal::Silent(_)) {
                            self.note_silent(target);
                        }
                        behind |= refusal == Refusal::Behind;
                        cause = format!("node {target}: {refusal}");
                    }
                }
            }
            pauses.pause(self.seams(), deadline).await;
            if deadline.has_passed(self.seams()) || self.waits_in_vain(place.group, started) {
                let (partition, leader) = (place.id, self.leader_hint(place.group));
                return Err(match behind {
                    true => ReadError::Behind { partition, cause },
                    false => ReadError::Unavailable {
                        partition,
                        cause,
                        leader,
                    },
                });
            }
        }
    }

    fn gone(&self, partition: PartitionId) -> ReadError {
        match self.successors(partition) {
            None => ReadError::Gone { partition },
            Some(_) => ReadError::Unavailable {
                partition,
                cause: SPLIT.into(),
                leader: None,
            },
        }
    }

    /// Nodes with a replica: this one, then the believed leader, then the others; last those that have just not
    /// answered.
    pub(super) fn nearest_first(&self, place: PartitionRecord) -> Vec<NodeId> {
        let leader = self.believed_leader(place.group);
        let mut nodes = self.replicas(place.id, place.group);
        if !nodes.is_empty() {
            nodes.extend(self.map().readers_in(place.group, ReaderState::Serving));
        }
        nodes.sort_by_key(|node| {
            let is_local = *node == self.local();
            (!is_local, self.is_silent(*node), Some(*node) != leader)
        });
        nodes
    }

    /// The node that a read of the partition would ask first, unless all have just not answered.
    #[must_use]
    pub fn nearest(&self, place: PartitionRecord) -> Option<NodeId> {
        let first = self.nearest_first(place).first().copied();
        first.filter(|node| !self.is_silent(*node))
    }

    /// Makes a small stale read at one node for its effect, without waiting. It may be lost.
    pub fn notify(&self, target: NodeId, partition: PartitionId, query: ReadQuery, wait: Duration) {
        let request = || read_request(partition, &query, &ReadAt::Stale, wait);
        if target == self.local() || !self.inner.remote.notify(target, request()) {
            let router = self.clone();
            self.seams().spawn("snapshot-notice", async move {
                drop((router.read_at(target, partition, &query, &ReadAt::Stale, wait)).await);
            });
        }
    }

    /// One attempt at one node.
    ///
    /// # Errors
    /// See [`Refusal`]; of a node that does not answer, [`Refusal::Silent`].
    pub async fn read_at(
        &self,
        target: NodeId,
        partition: PartitionId,
        query: &ReadQuery,
        at: &ReadAt,
        wait: Duration,
    ) -> Result<Read, Refusal> {
        let Served { position, answer } = if target == self.local() {
            self.here().read(partition, query, at, wait).await?
        } else {
            let request = read_request(partition, query, at, wait);
            let answer = self.inner.remote.read(target, request, wait).await;
            match answer
                .map_err(|error| Refusal::Silent(error.to_string()))?
                .answer
            {
                Some(read_response::Answer::Served(served)) => Served {
                    position: (served.position.and_then(|it| it.try_into().ok()))
                        .ok_or_else(Refusal::unknown_response)?,
                    answer: Answer::received(served.answer),
                },
                Some(read_response::Answer::NotServed(refusal)) => return Err(refusal.into()),
                None => return Err(Refusal::unknown_response()),
            }
        };
        Ok(Read {
            node: target,
            position,
            answer,
        })
    }
}

fn read_request(
    partition: PartitionId,
    read: &ReadQuery,
    at: &ReadAt,
    wait: Duration,
) -> ReadRequest {
    let (level, position) = match at {
        ReadAt::Linearizable => (ReadLevel::Leader, None),
        ReadAt::Session(position) => (ReadLevel::Covering, Some(position.into())),
        ReadAt::Stale => (ReadLevel::Any, None),
    };
    ReadRequest {
        partition: partition.0,
        wait_millis: wait.as_millis() as u64,
        level: level.into(),
        position,
        name: read.query.name().to_owned(),
        query: read.query.encode(),
        model: read.model.clone(),
        as_of: read.as_of,
    }
}
