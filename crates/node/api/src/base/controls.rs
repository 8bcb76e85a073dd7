//! What the services ask of the control plane.

use engram_cluster::control::plane::ControlError;
use engram_cluster::control::{ControlCommand, ControlReply};
use engram_cluster::routing::Deadline;
use engram_core::types::{NodeId, Release};
use futures::future::BoxFuture;

use super::Base;
use super::failure::Failure;

impl Base {
    /// Executes a command of the control plane. A refusal is part of the reply.
    pub(crate) fn control_reply(
        &self,
        command: ControlCommand,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<ControlReply, ControlFailure>> {
        Box::pin(async move {
            // After an upgrade, a request may arrive before the starting node has raised the cluster's release.
            // A space that it created would keep the old release's rules for ever.
            let to = Release::OLDEST_RUNNING;
            if self.router().map().release < to
                && !matches!(command, ControlCommand::FinishUpgrade { .. })
            {
                let upgrade = self.execute_control(ControlCommand::FinishUpgrade { to }, deadline);
                upgrade.await.map_err(|it| ControlFailure {
                    unknown: false,
                    ..it
                })?;
            }
            self.execute_control(command, deadline).await
        })
    }

    async fn execute_control(
        &self,
        command: ControlCommand,
        deadline: Deadline,
    ) -> Result<ControlReply, ControlFailure> {
        let plane = &self.inner.controls;
        let reply = plane.execute(command, deadline.left(self.seams())).await;
        reply.map_err(|error| ControlFailure {
            unknown: matches!(error, ControlError::Unknown { .. }),
            leader: plane.leader().filter(|_| !plane.is_cut_off()),
            reason: error.to_string(),
        })
    }

    /// Executes a command, and waits until this node's map shows it or the deadline passes. Returns its index.
    /// It also waits after a refusal, so that the caller finds the cause in the map.
    pub(crate) async fn change_map(
        &self,
        command: ControlCommand,
        deadline: Deadline,
    ) -> Result<u64, Failure> {
        let reply = self.control_reply(command, deadline).await?;
        self.wait_for_map(deadline, |map| map.index >= reply.index)
            .await;
        reply.outcome?;
        Ok(reply.index)
    }
}

/// Why a control command has no answer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct ControlFailure {
    /// The command may yet be applied.
    pub unknown: bool,
    pub leader: Option<NodeId>,
    pub reason: String,
}
