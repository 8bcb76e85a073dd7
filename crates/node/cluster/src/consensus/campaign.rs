//! What happens when a node is lost: of each group that it led, one chosen survivor campaigns.
//!
//! Campaigns are pre-votes first, so a wrong alarm disturbs nothing: a node that heard from the
//! leader within its lease refuses, this one included. Hence the repetition, until there is a leader,
//! the lost one perhaps: nodes are also taken for lost when one of their replicas was. The other
//! survivors' ordinary election timeouts are the fallback.

use std::sync::Arc;

use engram_core::types::NodeId;

use super::Inner;
use super::group::Group;
use super::rest::{Pulses, Verdict};

/// How a campaign ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ended {
    Elected,
    /// The leader was not lost.
    LeaderLives,
    /// This replica cannot lead.
    Unfit,
    InVain,
}

impl Inner {
    pub fn on_node_lost(self: &Arc<Self>, node: NodeId) {
        if node == self.config.node {
            return;
        }
        self.lost.lock().insert(node);
        for group in self.all_groups() {
            let rests_well =
                |pulses: &Arc<dyn Pulses>| group.judge_rest(&**pulses) == Verdict::Rests;
            if group.rest.is_asleep() && self.pulses.get().is_some_and(rests_well) {
                // The node lost some replica, or is late: those who rest find out which by themselves.
                continue;
            }
            if group.leadership().leader == Some(node) && self.is_chosen(&group, node) {
                group.stir();
                let this = Arc::clone(self);
                self.seams.spawn("campaign", async move {
                    if this.campaign(&group).await == Ended::InVain {
                        tracing::warn!(group = %group.id, "no leader was found after a node was lost");
                    }
                });
            }
        }
    }

    /// The lowest voter that is not known to be lost.
    fn is_chosen(&self, group: &Group, lost: NodeId) -> bool {
        let all_lost = self.lost.lock();
        let mut candidates = group.voters().into_iter();
        candidates.find(|id| *id != lost && !all_lost.contains(id)) == Some(self.config.node)
    }

    pub(super) async fn campaign(&self, group: &Group) -> Ended {
        let before = group.leadership();
        let mut heard = None;
        for _ in 0..self.config.campaign_attempts {
            let now = group.leadership();
            if now.leader.is_some() && now != before {
                return Ended::Elected;
            }
            let waits = group.recovery.as_ref();
            let waits = waits.is_some_and(|it| !it.may_campaign(group.log_end(), &group.voters()));
            if group.stopped().is_some() || waits {
                return Ended::Unfit;
            }
            metrics::counter!("engram_campaigns_total").increment(1);
            if group.raft.trigger().elect(true).await.is_err() {
                return Ended::Unfit;
            }
            self.seams.clock.sleep(self.config.campaign_pause).await;
            // The first pause is for what the lost leader had sent before.
            let words = group.words_of_leaders();
            if *heard.get_or_insert(words) != words && group.leadership() == before {
                return Ended::LeaderLives;
            }
        }
        Ended::InVain
    }
}
