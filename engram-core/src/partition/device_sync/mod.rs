//! A partition's part in device sync (ADR 0027), as the hub or as a device.
//!
//! `tracking` records ordinary writes in the command's own batch. `hub` applies pushes and `feed`
//! answers pulls. On a device, `queue` holds what is to be pushed and `receive` applies what comes back.
//! `edge_conflicts` keeps the device's side of an association that the hub has changed too.
//! `deferred` and `incoming` hold back what depends on a conflict, and `rejoin` follows a restore of the hub.
//!
//! What must hold: the hub's version of a memory only grows; each operation on an association is
//! applied once; a device changes an unpushed memory only by a merge that keeps its changes, a
//! policy, or a purge.

mod commands;
mod deferred;
mod edge_conflicts;
mod feed;
mod hub;
mod incoming;
mod marks;
mod queue;
mod receive;
mod records;
mod rejoin;
mod split;
mod syncing;
mod tracking;

pub(super) use records::is_device;
pub(super) use split::{home_of_queued, recompute_digest, slot_in_sync};
