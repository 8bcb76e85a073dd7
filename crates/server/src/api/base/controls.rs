//! What the services ask of the control plane.

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use engram_cluster::control::plane::{ControlError, ControlPlane};
use engram_cluster::control::{ControlCommand, ControlReply};
use engram_cluster::routing::Deadline;
use engram_core::types::NodeId;
use futures::future::BoxFuture;

use super::Base;
use super::failure::Failure;

impl Base {
    /// Executes a command of the control plane. A refusal is part of the reply.
    pub(in crate::api) fn control_reply(
        &self,
        command: ControlCommand,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<ControlReply, ControlFailure>> {
        let wait = deadline.left(self.router().seams());
        self.inner.controls.execute(command, wait)
    }

    /// Executes a command, and waits until this node's map shows it or the deadline passes. Returns its index.
    /// It also waits after a refusal, so that the caller finds the cause in the map.
    pub(in crate::api) async fn change_map(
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

/// Executes commands of the control plane, wherever its leader is.
#[async_trait]
pub trait Controls: Send + Sync {
    /// # Errors
    /// When no answer came in time.
    async fn execute(
        &self,
        command: ControlCommand,
        wait: Duration,
    ) -> Result<ControlReply, ControlFailure>;

    /// Who leads the control plane, as far as this node knows.
    fn leader(&self) -> Option<NodeId>;

    /// Who votes in the control plane, as far as this node knows.
    fn voters(&self) -> BTreeSet<NodeId>;

    /// Whether this node cannot reach a majority of them.
    fn is_cut_off(&self) -> bool {
        false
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

#[async_trait]
impl Controls for ControlPlane {
    async fn execute(
        &self,
        command: ControlCommand,
        wait: Duration,
    ) -> Result<ControlReply, ControlFailure> {
        Self::execute(self, command, wait)
            .await
            .map_err(|error| ControlFailure {
                unknown: matches!(error, ControlError::Unknown { .. }),
                leader: Self::leader(self).filter(|_| !Self::is_cut_off(self)),
                reason: error.to_string(),
            })
    }

    fn leader(&self) -> Option<NodeId> {
        Self::leader(self)
    }

    fn voters(&self) -> BTreeSet<NodeId> {
        Self::voters(self)
    }

    fn is_cut_off(&self) -> bool {
        Self::is_cut_off(self)
    }
}
