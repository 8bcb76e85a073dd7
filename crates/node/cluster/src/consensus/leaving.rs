//! A replica leaves its node, because the cluster map has none there any more.
//!
//! The map of a node may be behind: it says that the replica has left, while a newer one has it back,
//! and it votes and acknowledges. What must hold: no replica is deleted that counts. So a leader of the
//! group is asked when the replica has stopped: whatever it has acknowledged until then, it did as a
//! member that this leader knows of. And none that counts is left in a state in which it applies nothing:
//! one that stays is opened anew.
//!
//! A member that is behind may still count this node, and ask the next replica here for its vote. That one
//! must refuse as the old one would, which had the entry that changed the members: so the vote and the mark
//! of the log stay ([`super::deletion`]).

use engram_core::planted;
use engram_core::types::GroupId;

use super::damage::NoLeader;
use super::log::Mark;
use super::{Consensus, GroupSpec, Inner, StartError, wire};

/// Why a replica has not left its node: to be tried again.
#[derive(Clone, Debug, thiserror::Error)]
pub enum LeaveError {
    #[error(transparent)]
    NoLeader(#[from] NoLeader),
    /// The cluster map here is behind.
    #[error("this node is still, or again, a member of group {group}")]
    Member { group: GroupId },
    #[error("nobody takes over what this node alone has of group {group}")]
    Held { group: GroupId },
    #[error(transparent)]
    Start(#[from] StartError),
}

impl Consensus {
    /// Stops this node's replica of a group that goes on without it, on the nodes that `spec` names, and
    /// deletes it but for its vote. `hand_over` says whether others have what only this replica had; it applies
    /// nothing any more by then.
    ///
    /// # Errors
    /// See [`LeaveError`]; the replica runs as before unless it could not be deleted or started.
    pub(crate) async fn leave_group(
        &self,
        spec: &GroupSpec,
        hand_over: impl Future<Output = bool>,
    ) -> Result<(), LeaveError> {
        let group = spec.group;
        self.inner.check_left(spec).await?;
        if let Some(running) = self.inner.group(group) {
            running.stop("its replica leaves this node").await;
        }
        // Not before: what this replica alone has cannot be seen while it installs a snapshot.
        let left = match hand_over.await {
            true => self.inner.check_left(spec).await,
            false => Err(LeaveError::Held { group }),
        };
        let reached = match left {
            Ok(reached) => reached,
            Err(error) => {
                self.reopen_group(spec).await?;
                return Err(error);
            }
        };
        if planted!("left-vote-forgotten") {
            return Ok(self.remove_group(group).await?);
        }
        let reason = "its replica has left this node";
        self.inner.clear_group(group, reached, reason).await?;
        self.inner.damages.forget(group);
        Ok(())
    }

    /// Starts a stopped replica again, with all that it has on disk.
    pub(super) async fn reopen_group(&self, spec: &GroupSpec) -> Result<(), StartError> {
        let group = spec.group;
        // Among the remains until it runs again, so that nobody forgets it.
        self.inner.absent.lock().remains.insert(group);
        self.inner.groups.write().remove(&group);
        self.inner.settle_log(group).await?;
        self.start_group(spec).await
    }
}

impl Inner {
    /// How far the log of a leader reached that has proved that this node is no member.
    async fn check_left(&self, spec: &GroupSpec) -> Result<Option<Mark>, LeaveError> {
        let leader = self.find_leader(spec).await?;
        let mut members = leader.voters.iter().chain(&leader.learners);
        match members.any(|member| *member == self.config.node.0) {
            true => Err(LeaveError::Member { group: spec.group }),
            false => Ok(leader.last.map(|id| wire::read_log_id(id).into())),
        }
    }
}
