//! A whole partition in or out: snapshots between replicas, backups and bulk loads.

pub(super) mod backup;
pub(crate) mod load;
mod record_list;
pub(super) mod snapshot;
mod snapshot_check;
mod touched;
pub(super) mod unpacked;
