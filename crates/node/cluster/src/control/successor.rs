//! The first map of a cluster that the survivors of another one form (ADR 0073).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use engram_core::types::{GroupId, NodeId};

use super::{ClusterId, ClusterMap, NodeState};

/// Partitions and clients may have seen maps that are lost. The numbers that they compare skip so many.
const NUMBERS_SKIPPED: u64 = 1 << 16;

impl ClusterMap {
    /// Each group has one replica, at its node in `holders`. A group without one begins empty at the first survivor.
    pub(crate) fn successor(
        mut self,
        cluster: ClusterId,
        survivors: &BTreeSet<NodeId>,
        holders: &BTreeMap<GroupId, NodeId>,
    ) -> Self {
        self.cluster = cluster;
        self.index += NUMBERS_SKIPPED;
        self.next_mark += NUMBERS_SKIPPED;
        for (id, mut node) in std::mem::take(&mut self.nodes) {
            if survivors.contains(&id) {
                node.state = NodeState::Active;
                self.nodes.insert(id, node);
            } else {
                self.left.insert(id, node.identity);
            }
        }
        self.control.clear();
        for group in self.groups.values_mut() {
            let holder = holders.get(&group.id);
            group.replicas = Vec::from_iter(holder.or(survivors.first()).copied());
            group.change = None;
            if holder.is_none() {
                group.founders.clone_from(&group.replicas);
            }
        }
        Arc::make_mut(&mut self.tenancy).scaling.readers.clear();
        self
    }
}
