//! How a node comes to have a place in a cluster: it remembers one, founds one, or joins one.

use std::sync::Arc;

use engram_cluster::bootstrap::service::stored_pledge;
use engram_cluster::config::Config;
use engram_cluster::control::identity::{ClusterMember, NodeIdentity};
use engram_cluster::control::join::{JoinError, Joined, join};
use engram_cluster::control::{ClusterId, ClusterMap, NodeDescription};
use engram_cluster::seams::Seams;
use engram_cluster::transport::Peers;
use engram_core::storage::{Storage, StorageError};
use engram_core::types::NodeId;

/// The founder's id; the control plane numbers from it.
const FOUNDER: NodeId = NodeId(1);

/// A place in a cluster, and the map that came with it.
pub struct Entry {
    pub member: ClusterMember,
    /// Of the node that was joined; the control group brings newer ones.
    pub map: Option<ClusterMap>,
}

/// Why a node has no place.
#[derive(Debug, thiserror::Error)]
pub enum EntryError {
    #[error(transparent)]
    Join(#[from] JoinError),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(
        "this data directory has agreed to join another node's cluster; start it with --initial-members or --join"
    )]
    Pledged,
}

/// The peers to join, without this node itself: one list may serve all nodes of a cluster, and the
/// node that is alone on its list founds it.
#[must_use]
pub fn others(config: &Config, description: &NodeDescription) -> Vec<String> {
    let other = |target: &&String| **target != description.peer_address;
    let listed = config.join.iter().chain(&config.initial_members);
    listed.filter(other).cloned().collect()
}

/// Durable on return.
///
/// # Errors
/// When the cluster refuses this node or its place cannot be stored. Peers that do not answer are
/// asked again for ever.
pub async fn enter(
    seams: &Seams,
    storage: &Arc<dyn Storage>,
    identity: NodeIdentity,
    config: &Config,
    peers: &Peers,
    description: &NodeDescription,
) -> Result<Entry, EntryError> {
    if let Some(member) = identity.member {
        return Ok(Entry { member, map: None });
    }
    let targets = others(config, description);
    let joined = if targets.is_empty() {
        let store = Arc::clone(storage);
        let pledge = seams.blocking(move || stored_pledge(store.as_ref()));
        if pledge.await?.is_some() {
            return Err(EntryError::Pledged);
        }
        None
    } else {
        tracing::info!(peers = ?targets, "joining a cluster");
        Some(join(seams, peers, &targets, description).await?)
    };
    settle(seams, storage, identity, joined).await
}

/// Stores the node's place in the cluster that it has joined, or else in a new one.
pub(super) async fn settle(
    seams: &Seams,
    storage: &Arc<dyn Storage>,
    identity: NodeIdentity,
    joined: Option<Joined>,
) -> Result<Entry, EntryError> {
    let entry = if let Some(joined) = joined {
        let member = ClusterMember {
            cluster: joined.cluster,
            node: joined.node,
            founder: false,
        };
        Entry {
            member,
            map: Some(joined.map),
        }
    } else {
        let cluster = ClusterId(seams.random_id());
        tracing::info!(%cluster, "founding a cluster");
        Entry {
            member: ClusterMember {
                cluster,
                node: FOUNDER,
                founder: true,
            },
            map: None,
        }
    };
    let (storage, member, mut identity) = (Arc::clone(storage), entry.member, identity);
    seams
        .blocking(move || identity.become_member(storage.as_ref(), member))
        .await?;
    Ok(entry)
}
