//! Administration: spaces, nodes, placement, splits, disks, backups and verification.

mod backup;
mod cluster;
pub(super) mod codes;
pub mod disk;
pub(super) mod following;
mod jobs;
mod locks;
mod losses;
mod pack_backup;
mod placement;
mod probe;
mod protection;
mod residency;
mod restores;
mod scaling;
pub(super) mod scope_size;
pub(super) mod spaces;
mod split;
pub(super) mod usage;
pub mod verification;
mod verify;

use std::sync::Arc;

use engram_cluster::replica::{Reclaimer, Replicas};

use super::base::Base;
use super::memories::MemoriesRoom;
use super::text::TextRoom;

/// The operations of administrators.
#[derive(Clone)]
pub struct AdminRoom {
    base: Arc<Base>,
    memories: Arc<MemoriesRoom>,
    text: Arc<TextRoom>,
    state: Arc<State>,
}

struct State {
    replicas: Arc<Replicas>,
    reclaimer: Reclaimer,
}

impl AdminRoom {
    pub fn new(
        base: Arc<Base>,
        memories: Arc<MemoriesRoom>,
        text: Arc<TextRoom>,
        replicas: Arc<Replicas>,
        reclaimer: Reclaimer,
    ) -> Self {
        let state = State {
            replicas,
            reclaimer,
        };
        Self {
            base,
            memories,
            text,
            state: Arc::new(state),
        }
    }
}
