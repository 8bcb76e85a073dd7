//! Administration: spaces, nodes, placement, splits, disks, backups and verification.

mod backup;
mod cluster;
pub(super) mod codes;
pub(super) mod disk;
mod placement;
mod probe;
mod residency;
mod scaling;
pub(super) mod spaces;
mod split;
pub(super) mod usage;
pub(crate) mod verification;
mod verify;
