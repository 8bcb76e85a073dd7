//! A switch is in the log before it writes its records, so a replica cannot refuse it. It begins only when they fit.

use std::collections::BTreeMap;

use engram_cluster::control::scaling::ReaderState;
use engram_cluster::control::{ReembedTarget, SpaceRecord};
use engram_core::types::NodeId;
use futures::future::try_join_all;

use super::Tally;
use crate::base::failure::Failure;
use crate::text::TextRoom;

/// The records are in the write-ahead log and in tables for a while.
const COPIES: u64 = 2;
/// Every node's reserve has room for less.
const CHECKED_BYTES_MIN: u64 = 1 << 20;

/// What each node writes, given the nodes and the bytes of each partition.
fn needs(partitions: impl Iterator<Item = (Vec<NodeId>, u64)>) -> BTreeMap<NodeId, u64> {
    let mut needs = BTreeMap::new();
    for (nodes, bytes) in partitions {
        for node in nodes {
            *needs.entry(node).or_default() += COPIES * bytes;
        }
    }
    needs.retain(|_, bytes| *bytes >= CHECKED_BYTES_MIN);
    needs
}

impl TextRoom {
    /// A node that does not answer holds nothing up.
    pub(super) async fn require_room(
        &self,
        space: &SpaceRecord,
        tallies: &[Tally],
        target: &ReembedTarget,
    ) -> Result<(), Failure> {
        let map = self.base.router().map();
        let needs = needs(space.partitions.iter().zip(tallies).map(|(place, tally)| {
            let mut nodes = map.replicas(place.group).to_vec();
            nodes.extend(map.readers_in(place.group, ReaderState::Serving));
            (nodes, tally.switch_bytes(target))
        }));
        let mut asked = Vec::new();
        for (node, needed) in needs {
            asked.push(self.require_spare_bytes(node, needed));
        }
        try_join_all(asked).await.map(drop)
    }

    async fn require_spare_bytes(&self, node: NodeId, needed: u64) -> Result<(), Failure> {
        match needed.saturating_sub(self.base.spare_bytes_of(node).await.unwrap_or(u64::MAX)) {
            0 => Ok(()),
            // Rounded, since each change of the message is a change of the cluster map.
            lacking => Err(Failure::SwitchNeedsRoom {
                node,
                bytes: lacking.next_power_of_two(),
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_needs_room_for_all_its_partitions_twice() {
        let [one, two, three] = [1, 2, 3].map(NodeId);
        let partitions = [
            (vec![one, two], 3 << 30),
            (vec![two], 1 << 30),
            (vec![three], 1_000),
        ];
        let expected = BTreeMap::from([(one, 6 << 30), (two, 8 << 30)]);
        assert_eq!(needs(partitions.into_iter()), expected);
    }
}
