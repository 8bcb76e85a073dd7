//! Rebuilds a running replica that verification has found wrong (ADR 0030).
//!
//! Verification asks, and the reconciler acts, since it alone starts and deletes replicas. The
//! deletion is that of [`super::damage`]. Until then every failure leaves the replica running.

use std::time::Duration;

use engram_core::storage::StorageError;
use engram_core::types::{GroupId, NodeId};
use tokio::sync::oneshot;

use super::{Consensus, GroupSpec, RepairError};

/// A request that the reconciler has not taken by then is withdrawn: its evidence is too old.
const START_WAIT: Duration = Duration::from_secs(10);
/// How long the successor may take to lead.
const TRANSFER_WAIT: Duration = Duration::from_secs(2);
const LEADER_SEARCHES_MAX: u32 = 8;
const LEADER_SEARCH_PAUSE: Duration = Duration::from_millis(250);

/// Why a replica was not rebuilt.
#[derive(Debug, thiserror::Error)]
pub enum RebuildError {
    #[error("the node is busy, or the replica no longer runs here")]
    NotStarted,
    #[error("no replica accepted this node's unreplicated edge writes")]
    Overlay,
    #[error(transparent)]
    Repair(#[from] RepairError),
}

/// A rebuild that waits for the reconciler. Dropping it refuses it.
pub(crate) struct RebuildRequest {
    pub group: GroupId,
    /// A healthy replica, which takes over if this one leads.
    successor: NodeId,
    outcome: oneshot::Sender<Result<(), RebuildError>>,
}

impl Consensus {
    /// Has the reconciler rebuild the replica, and waits until it has started empty. One at a time.
    pub async fn request_rebuild(
        &self,
        group: GroupId,
        successor: NodeId,
    ) -> Result<(), RebuildError> {
        let (outcome, mut answer) = oneshot::channel();
        *self.inner.rebuild.lock() = Some(RebuildRequest {
            group,
            successor,
            outcome,
        });
        let answered = match self.inner.seams.timeout(START_WAIT, &mut answer).await {
            Ok(answered) => answered,
            Err(_) => {
                drop(self.take_rebuild_request());
                answer.await
            }
        };
        answered.unwrap_or(Err(RebuildError::NotStarted))
    }

    pub(crate) fn take_rebuild_request(&self) -> Option<RebuildRequest> {
        self.inner.rebuild.lock().take()
    }

    /// Carries out a request. `hand_over` says whether another replica has what only this one had.
    pub(crate) async fn rebuild_group(
        &self,
        spec: &GroupSpec,
        request: RebuildRequest,
        hand_over: impl Future<Output = bool>,
    ) {
        let rebuilt = self.rebuild(spec, request.successor, hand_over).await;
        drop(request.outcome.send(rebuilt));
    }

    async fn rebuild(
        &self,
        spec: &GroupSpec,
        successor: NodeId,
        hand_over: impl Future<Output = bool>,
    ) -> Result<(), RebuildError> {
        let (inner, group) = (&self.inner, spec.group);
        let running = inner.group(group).filter(|it| it.stopped().is_none());
        let running = running.ok_or(RebuildError::NotStarted)?;
        if running.leadership().leader == Some(inner.config.node) {
            running.transfer(successor, TRANSFER_WAIT).await;
        }
        self.wait_for_other_leader(spec).await?;
        running.stop("verification found it wrong").await;
        drop(running);
        let error = if hand_over.await {
            let damage = StorageError::Corrupt {
                what: format!("the replica of group {group}"),
                reason: "verification found it wrong".into(),
            };
            // If the deletion fails halfway, the reconciler repeats it.
            inner.damages.note(group, &damage);
            match self.repair_group(spec).await {
                Err(error @ RepairError::NoLeader(_)) => {
                    inner.damages.forget(group);
                    error.into()
                }
                repaired => return Ok(repaired?),
            }
        } else {
            RebuildError::Overlay
        };
        // The group may need its vote.
        self.reopen_group(spec).await.map_err(RepairError::from)?;
        Err(error)
    }

    async fn wait_for_other_leader(&self, spec: &GroupSpec) -> Result<(), RepairError> {
        for _ in 1..LEADER_SEARCHES_MAX {
            if self.inner.find_leader(spec).await.is_ok() {
                return Ok(());
            }
            self.inner.seams.clock.sleep(LEADER_SEARCH_PAUSE).await;
        }
        Ok(self.inner.find_leader(spec).await.map(drop)?)
    }
}
