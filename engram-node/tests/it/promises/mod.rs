//! The promises that hold where features meet: purges, cursors, restores, quotas and disk space.

mod conflicts;
mod derivation;
mod disk;
mod erasure;
pub mod files;
mod following;
mod interrupted;
mod model;
mod quotas;
pub mod restore;
pub mod rollbacks;
mod successors;
