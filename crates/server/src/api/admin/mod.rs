//! Administration: spaces, nodes, placement, splits, disks, backups and verification.

mod backup;
mod cluster;
pub(super) mod codes;
pub(super) mod disk;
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
pub(crate) mod verification;
mod verify;

use std::sync::Arc;

use engram_cluster::replica::{Reclaimer, Replicas};

use super::history::HistoryRoom;
use super::stands_on;

/// The operations of administrators.
#[derive(Clone)]
pub struct AdminRoom {
    below: Arc<HistoryRoom>,
    state: Arc<State>,
}

stands_on!(AdminRoom, HistoryRoom);

struct State {
    replicas: Arc<Replicas>,
    reclaimer: Reclaimer,
}

impl AdminRoom {
    pub(super) fn new(below: HistoryRoom, replicas: Arc<Replicas>, reclaimer: Reclaimer) -> Self {
        let state = State {
            replicas,
            reclaimer,
        };
        Self {
            below: Arc::new(below),
            state: Arc::new(state),
        }
    }
}
