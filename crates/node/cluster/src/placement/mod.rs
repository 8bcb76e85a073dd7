//! Placement: where replicas belong ([`planner`], pure), who decides when they move ([`manager`] on
//! the control plane's leader), how a group comes to have other members ([`change`], pure, carried
//! out by [`mover`] on the group's leader), who leads ([`leaders`]), and making it so on each node
//! ([`reconciler`]).
//!
//! ```text
//! operator, dead node -> planner -> StartMove -> map -> mover of the group's leader
//!     -> add learners, catch up, joint change -> FinishMove -> map -> old replica goes (reconciler)
//! ```

pub mod change;
pub mod health;
pub mod leaders;
pub mod manager;
pub mod members;
pub mod mover;
pub mod planner;
mod readers;
pub mod reconciler;

use std::collections::{BTreeMap, BTreeSet};

use engram_core::types::{GroupId, PartitionId};

/// The partitions whose replicas run here.
pub trait LocalPartitions: Send + Sync {
    /// All of them, by their groups.
    fn by_group(&self) -> BTreeMap<GroupId, BTreeSet<PartitionId>>;

    fn has(&self, group: GroupId, partition: PartitionId) -> bool {
        (self.by_group().get(&group)).is_some_and(|it| it.contains(&partition))
    }

    /// Blocks. Whether all that the group has on disk here can be read: a partition whose snapshot was not
    /// installed to its end cannot.
    fn are_all_open(&self, group: GroupId) -> bool;
}
