//! The first catch-up after a start. A node is not ready before it, so that a rolling restart does not stop the
//! next node while this one cannot yet help a majority.

use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::NodeDescription;
use engram_cluster::control::join::was_removed;
use engram_cluster::transport::Peers;
use engram_core::types::GroupId;

use super::watchers::{LEFT, NodeHealth};
use crate::services::Services;

const ATTEMPT_WAIT: Duration = Duration::from_secs(1);
const ATTEMPT_PAUSE: Duration = Duration::from_millis(100);
/// How often a node that hears from no control leader asks whether it is still a member.
const MEMBERSHIP_PERIOD: Duration = Duration::from_secs(5);

pub struct CatchUp {
    pub services: Arc<Services>,
    pub health: Arc<NodeHealth>,
    pub peers: Peers,
    pub description: NodeDescription,
}

impl CatchUp {
    pub async fn run(self) {
        let clock = &self.services.base.seams().clock;
        let mut asked = clock.monotonic();
        while !self.attempt(GroupId::CONTROL).await {
            if clock.monotonic() > asked + MEMBERSHIP_PERIOD {
                if self.is_removed().await {
                    tracing::error!("{LEFT}");
                    self.services.base.note_removal();
                    *self.health.starting.lock() = Some(LEFT.to_owned());
                    return;
                }
                asked = clock.monotonic();
            }
        }
        while !Box::pin(self.services.admin.leave_old_release()).await {
            clock.sleep(ATTEMPT_PAUSE).await;
        }
        let router = self.services.base.router();
        Box::pin((router.here().volatile()).recover(&router.map(), router.local())).await;
        for group in self.health.plane.map().groups.keys() {
            while !self.attempt(*group).await {}
        }
        *self.health.starting.lock() = None;
    }

    /// Whether the group needs no more waiting for. Pauses if it does.
    async fn attempt(&self, group: GroupId) -> bool {
        let (router, map) = (self.services.base.router(), self.health.plane.map());
        let is_here = group == GroupId::CONTROL || map.serving(group).contains(&router.local());
        if !is_here || Box::pin(router.confirm_replica(group, ATTEMPT_WAIT)).await {
            return true;
        }
        *self.health.starting.lock() = Some(format!("the replica of group {group} is catching up"));
        router.seams().clock.sleep(ATTEMPT_PAUSE).await;
        false
    }

    async fn is_removed(&self) -> bool {
        let (plane, seams) = (&self.health.plane, self.services.base.seams());
        let map = plane.map();
        let others = map.nodes.values().filter(|it| it.id != plane.local());
        let targets: Vec<String> = others.map(|it| it.peer_address.clone()).collect();
        was_removed(
            seams,
            &self.peers,
            &targets,
            &self.description,
            plane.cluster(),
        )
        .await
    }
}
