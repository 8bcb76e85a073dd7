//! Refuses what a full disk cannot take.

use std::time::Duration;

use engram_core::types::NodeId;
use engram_proto::peer::GetRoomRequest;
use engram_proto::peer::node_disk_client::NodeDiskClient;

use super::Base;
use super::failure::Failure;

/// How long a node may take to say how much room it has. Writers may be waiting meanwhile.
const ROOM_WAIT: Duration = Duration::from_secs(1);

/// A write is in the log and in the records, and for a while in the write-ahead log of both.
const COPIES_OF_A_WRITE: u64 = 3;

impl Base {
    pub fn has_room_to_write(&self, bytes: u64) -> bool {
        let needed = bytes.saturating_mul(COPIES_OF_A_WRITE);
        self.inner.beats.has_room_for(needed)
    }

    /// Refuses to add `bytes` to a space if one of its partitions has no majority of replicas with room, or to a
    /// space that does not exist yet if no node has any.
    pub(crate) fn check_disks(&self, space: &str, bytes: u64) -> Result<(), Failure> {
        let mut full = self.inner.beats.full_nodes();
        if !self.has_room_to_write(bytes) {
            full.insert(self.router().local());
        }
        if full.is_empty() {
            return Ok(());
        }
        let map = self.router().map();
        let root = space.split(['@', ':']).next().unwrap_or(space);
        let node = match map.space(root) {
            Some(space) => space.partitions.iter().find_map(|place| {
                let replicas = map.replicas(place.group);
                let lacking = Vec::from_iter(replicas.iter().filter(|it| full.contains(it)));
                let lacks_majority = 2 * lacking.len() >= replicas.len();
                lacking.first().filter(|_| lacks_majority).map(|it| **it)
            }),
            None if map.nodes.keys().all(|it| full.contains(it)) => full.first().copied(),
            None => None,
        };
        node.map_or(Ok(()), |node| Err(Failure::DiskFull { node }))
    }

    /// `None` if the node does not tell.
    pub(crate) async fn spare_bytes_of(&self, node: NodeId) -> Option<u64> {
        if node == self.router().local() {
            return Some(self.inner.staging.storage().room()?.spare_bytes);
        }
        let mut client = NodeDiskClient::new(self.inner.links.channel(node)?);
        let asked = Box::pin(client.get_room(GetRoomRequest {}));
        let answer = self.router().seams().timeout(ROOM_WAIT, asked).await;
        answer.ok()?.ok()?.into_inner().spare_bytes
    }
}
