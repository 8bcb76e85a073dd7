//! Silent corruption of one replica, for background verification to find (ADR 0030).
//!
//! The stray record is a pending removal of a memory that does not exist. It counts in the edge
//! digest, and no read shows it, so every judge holds the run to its usual promises.

use std::time::Duration;

use engram_cluster::config::VerificationConfig;
use engram_core::keys;
use engram_core::storage::{Batch, Durability, Family, Reader as _, Storage as _};
use engram_core::types::{GroupId, MemoryHash, PartitionId};
use engram_server::server::Server;

use super::World;
use super::node::Node;
use crate::plan::{Fault, FaultEvent, Plan};

/// Voters of the smallest group that can outvote one replica.
const VOTERS_MIN: usize = 3;

/// Frequent verification in plans that corrupt a replica, and none in the others.
pub(super) fn verification(plan: &Plan) -> VerificationConfig {
    let corrupts = |event: &FaultEvent| matches!(event.fault, Fault::CorruptReplica { .. });
    let mut config = VerificationConfig::default();
    config.interval = (plan.faults.iter().any(corrupts)).then_some(Duration::from_secs(2));
    config.scrub_interval = Some(Duration::from_secs(4));
    config.scrub_bytes_per_second = 4 << 20;
    config.kept_snapshot_bytes = plan.options.kept_snapshot;
    config
}

fn stray_key(partition: PartitionId) -> Vec<u8> {
    keys::source_removals(partition, MemoryHash([0xa5; 16]))
}

/// The groups of which a node holds a stray record. A snapshot may have brought it.
pub(super) fn corrupt_groups(node: &Node, server: &Server) -> Vec<GroupId> {
    let store = node.platter.store();
    let is_stray =
        |id: &PartitionId| matches!(store.get(Family::Edges, &stray_key(*id)), Ok(Some(_)));
    let groups = server.replicas().by_group().into_iter();
    let corrupt = groups.filter(|(_, partitions)| partitions.iter().any(is_stray));
    let corrupt: Vec<GroupId> = corrupt.map(|(group, _)| group).collect();
    if !corrupt.is_empty() {
        node.platter.note_corrupted();
    }
    corrupt
}

impl World {
    /// Returns false if no replica is fit for it.
    pub(super) fn corrupt_replica(&mut self, choice: u32) -> bool {
        let Some(map) = self.newest_map() else {
            return false;
        };
        let mut victims = Vec::new();
        for node in self.nodes.iter().filter(|node| node.platter.is_sound()) {
            let open = node.with_server(|server| server.replicas().partitions());
            for (group, partition) in open.into_iter().flatten() {
                // A branch does not read all key ranges of its own.
                if map.replicas(group).len() >= VOTERS_MIN && partition.fork().is_none() {
                    victims.push((node, partition.id()));
                }
            }
        }
        let Some((node, partition)) = victims.get(choice as usize % victims.len().max(1)) else {
            return false;
        };
        let mut batch = Batch::new();
        let no_removals = keys::encode(&Vec::<u8>::new());
        batch.put(Family::Edges, stray_key(*partition), no_removals);
        node.platter.note_corrupted();
        node.platter.store().write(batch, Durability::Sync).is_ok()
    }
}
