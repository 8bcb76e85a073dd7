//! Writes: to the leader of the partition's group, wherever that is, until the deadline.

use std::time::Duration;

use engram_core::command::{Applied, Op, PartitionCommand, Write};
use engram_core::planted;
use engram_core::types::{EdgeContext, NodeId, PartitionId};
use engram_proto::peer::{
    AcceptLocalRequest, ProposeRequest, accept_local_response, propose_response,
};

use super::ports::LinkError;
use super::pursuit::Pursuit;
use super::refusal::{Reason, Refusal};
use super::splits::SPLIT;
use super::transactions::{blocking_directory, is_futile_to_repeat, is_unannounced};
use super::{Deadline, NO_MAJORITY, Pauses, Router};
use crate::control::PartitionRecord;

/// Why a write was not answered with what it did.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    #[error("partition {partition} did not accept the write: {cause}")]
    NotApplied {
        partition: PartitionId,
        cause: String,
        leader: Option<NodeId>,
    },
    #[error(
        "partition {partition} did not respond within {waited:?}, so the write may or may not have been applied: {cause}"
    )]
    Unknown {
        partition: PartitionId,
        waited: Duration,
        cause: String,
        leader: Option<NodeId>,
    },
    /// Not applied.
    #[error("partition {partition} is overloaded: {cause}")]
    Overloaded {
        partition: PartitionId,
        cause: String,
    },
    /// Not applied, and never will be.
    #[error("{0}")]
    Invalid(Reason),
    /// Its space was dropped. Not applied by this attempt.
    #[error("partition {partition} no longer exists")]
    Gone { partition: PartitionId },
}

/// Why no replica accepted an edge change on its own. Nothing was kept.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LocalWriteError {
    #[error("no replica of partition {partition} accepted the write: {cause}")]
    NotAccepted {
        partition: PartitionId,
        /// A replica that gave no answer may have kept the change all the same.
        open: bool,
        cause: String,
    },
    #[error("{0}")]
    Invalid(Reason),
}

impl Router {
    /// Applies a write, once, however often it is attempted.
    ///
    /// # Errors
    /// See [`WriteError`].
    ///
    /// # Cancel safety
    /// Dropping the future leaves the outcome unknown.
    pub async fn write(
        &self,
        place: PartitionRecord,
        write: Write,
        deadline: Deadline,
    ) -> Result<Applied, WriteError> {
        self.command(place, PartitionCommand::Write(write), deadline)
            .await
    }

    /// Applies a command that may be applied again without harm, or a write.
    ///
    /// # Errors
    /// See [`WriteError`].
    pub async fn command(
        &self,
        place: PartitionRecord,
        mut command: PartitionCommand,
        deadline: Deadline,
    ) -> Result<Applied, WriteError> {
        self.pursue(place, &mut command, deadline).await
    }

    /// As [`Self::command`]. The command stays with the caller, marked if it may have been applied.
    pub async fn pursue(
        &self,
        place: PartitionRecord,
        command: &mut PartitionCommand,
        deadline: Deadline,
    ) -> Result<Applied, WriteError> {
        let started = self.seams().clock.monotonic();
        let (mut pursuit, mut pauses) = (Pursuit::default(), Pauses::default());
        let mut open = false;
        let mut last = Refusal::NoReplica;
        let mut cause = "no node with a replica is known".to_owned();
        loop {
            let replicas = self.replicas(place.id, place.group);
            if replicas.is_empty() {
                return Err(self.give_up(place, open, started, &Refusal::NoReplica, cause, true));
            }
            let left = deadline.left(self.seams());
            if left.is_zero() || is_futile_to_repeat(&last, left) {
                return Err(self.give_up(place, open, started, &last, cause, false));
            }
            let target = pursuit.target(self.believed_leader(place.group), &replicas);
            let Some(target) = target else { continue };
            let (mut pause, mut needs_all) = (true, false);
            match self
                .attempt(target, place.id, command, self.attempt_wait(deadline))
                .await
            {
                Ok(Ok(applied)) if is_unannounced(&applied) => {
                    cause = "the first write of a property `_id` needs all partitions".to_owned();
                    match self.announce_id_properties(place, deadline).await {
                        Ok(()) => pause = false,
                        Err(refusal) => (cause, needs_all) = (format!("{cause}: {refusal}"), true),
                    }
                }
                Ok(Ok(applied)) if let Some(epoch) = blocking_directory(&applied) => {
                    cause = "closing the directory of unique values needs all partitions".into();
                    match self.close_directory(place, epoch, deadline).await {
                        Ok(()) => pause = false,
                        Err(refusal) => (cause, needs_all) = (format!("{cause}: {refusal}"), true),
                    }
                }
                Ok(Ok(applied)) => {
                    self.note_leader(place.group, Some(target));
                    return Ok(applied);
                }
                Ok(Err(Refusal::Invalid(reason))) => {
                    if open {
                        // An earlier attempt may have been applied all the same.
                        let cause = reason.to_string();
                        return Err(self.give_up(place, true, started, &last, cause, false));
                    }
                    return Err(WriteError::Invalid(reason));
                }
                Ok(Err(refusal)) => {
                    cause = format!("node {target}: {refusal}");
                    match &refusal {
                        Refusal::NotLeader { hint } => pause = pursuit.redirected(target, *hint),
                        Refusal::Overloaded(_) => {}
                        Refusal::Unknown(_) => {
                            open = true;
                            pursuit.failed(target);
                        }
                        _ => pursuit.failed(target),
                    }
                    last = refusal;
                }
                Err(error) => {
                    open = open
                        || matches!(error, LinkError::Lost { .. })
                            && !planted!("lost-answer-not-applied");
                    cause = error.to_string();
                    last = Refusal::Stopped(cause.clone());
                    self.note_silent(target);
                    pursuit.failed(target);
                    self.note_leader(place.group, None);
                }
            }
            if let Some(write) = command.write_mut() {
                // The first attempt may have left its mark: contributions say so.
                write.retried |= open;
            }
            if needs_all
                && (self.map().partition(place.id)).is_some_and(|it| self.lacks_a_partition(it.0))
            {
                return Err(self.give_up(place, open, started, &last, cause, false));
            }
            if self.waits_in_vain(place.group, started) {
                let cause = format!("{NO_MAJORITY}; {cause}");
                return Err(self.give_up(place, open, started, &last, cause, false));
            }
            if pause {
                self.pause(place.group, &mut pauses, deadline).await;
            }
        }
    }

    fn give_up(
        &self,
        place: PartitionRecord,
        open: bool,
        started: Duration,
        last: &Refusal,
        cause: String,
        gone: bool,
    ) -> WriteError {
        let partition = place.id;
        let leader = self.leader_hint(place.group);
        if open {
            let waited = self.seams().clock.monotonic().saturating_sub(started);
            return WriteError::Unknown {
                partition,
                waited,
                cause,
                leader,
            };
        }
        match last {
            _ if gone && self.successors(partition).is_some() => WriteError::NotApplied {
                partition,
                cause: SPLIT.into(),
                leader: None,
            },
            _ if gone => WriteError::Gone { partition },
            Refusal::Overloaded(_) => WriteError::Overloaded { partition, cause },
            _ => WriteError::NotApplied {
                partition,
                cause,
                leader,
            },
        }
    }

    /// One node's answer, if it gives one.
    async fn attempt(
        &self,
        target: NodeId,
        partition: PartitionId,
        command: &mut PartitionCommand,
        wait: Duration,
    ) -> Result<Result<Applied, Refusal>, LinkError> {
        use propose_response::Answer;
        if target == self.local() {
            return Ok(self.here().propose_in_place(partition, command, wait).await);
        }
        let request = ProposeRequest {
            partition: partition.0,
            wait_millis: wait.as_millis() as u64,
            command: Some((&*command).into()),
            // Whoever sends it knows the receiver's time.
            expires: None,
        };
        let response = self.inner.remote.propose(target, request, wait).await?;
        Ok(match response.answer {
            Some(Answer::Applied(applied)) => applied.try_into().map_err(Refusal::invalid_response),
            Some(Answer::NotServed(refusal)) => Err(refusal.into()),
            None => Err(Refusal::unknown_response()),
        })
    }

    /// Has one replica of the partition accept edge changes: this node's if it has one, else any
    /// that answers. The position covers them.
    ///
    /// # Errors
    /// See [`LocalWriteError`].
    pub async fn write_local(
        &self,
        place: PartitionRecord,
        write: &Write,
        deadline: Deadline,
    ) -> Result<EdgeContext, LocalWriteError> {
        let mut cause = "no node with a replica is known".to_owned();
        let mut open = false;
        let mut targets = self.nearest_first(place);
        // A read replica may be removed at any time.
        (self.map().readers(place.group)).for_each(|(node, _)| targets.retain(|it| *it != node));
        let count = targets.len() as u32;
        for (target, others) in targets.into_iter().zip((0..count).rev()) {
            let wait = self.shared_wait(deadline, others);
            let accepted = if target == self.local() {
                self.here().accept_local(place.id, write, wait).await
            } else {
                self.accept_at(target, place.id, write, wait).await
            };
            match accepted {
                Ok(position) => return Ok(position),
                Err(Refusal::Invalid(reason)) => return Err(LocalWriteError::Invalid(reason)),
                Err(refusal) => {
                    // What a failed sync left on the disk may be there after a restart.
                    open |= matches!(refusal, Refusal::Unknown(_) | Refusal::Storage(_));
                    cause = format!("node {target}: {refusal}");
                }
            }
        }
        Err(LocalWriteError::NotAccepted {
            partition: place.id,
            open,
            cause,
        })
    }

    async fn accept_at(
        &self,
        target: NodeId,
        partition: PartitionId,
        write: &Write,
        wait: Duration,
    ) -> Result<EdgeContext, Refusal> {
        use accept_local_response::Answer;
        let request = AcceptLocalRequest {
            partition: partition.0,
            write: Some(write.into()),
            expires: None,
        };
        let expires = self.deadline(wait);
        let answer = self.inner.remote.accept_local(target, request, wait).await;
        let removes = |(_, op): &(u32, Op)| op.needs_context();
        if matches!(answer, Err(LinkError::Lost { .. })) && write.ops.iter().any(removes) {
            // The connection broke early. Until it expires the removal may still be carried out there, and
            // would take along what is written after another replica has acknowledged it.
            self.seams().clock.sleep(expires.left(self.seams())).await;
        }
        // A change that was kept without an answer is a twin of the next attempt's: it counts once.
        let answer = answer.map_err(|error| match error {
            LinkError::Lost { .. } => Refusal::Unknown(error.to_string()),
            _ => Refusal::Stopped(error.to_string()),
        })?;
        match answer.answer {
            Some(Answer::Position(position)) => {
                position.try_into().map_err(Refusal::invalid_response)
            }
            Some(Answer::NotServed(refusal)) => Err(refusal.into()),
            None => Err(Refusal::unknown_response()),
        }
    }
}
