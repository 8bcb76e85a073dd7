//! The Engram engine: everything that is a pure function of a partition's log.
//!
//! `engram-cluster` feeds it commands that a Raft group has ordered; the embedded facade feeds it
//! directly. Nothing here knows a network, an async runtime, a wall clock or a random number
//! generator: time, ids and random bits arrive inside commands. Nothing here spawns a thread:
//! background work is handed out as jobs that the caller runs where it likes.
//!
//! What must hold: two replicas that applied the same commands have equal digests, whatever CPU,
//! thread count, restart history or storage backend they ran on.

mod by_hash;
#[cfg(test)]
mod cases;
pub mod checkpoint;
pub mod consolidate;
pub mod edges;
pub mod embedded;
pub mod index;
pub mod kernel;
pub mod keys;
pub mod load;
pub mod migrate;
pub mod partition;
pub mod reach;
pub mod search;
pub mod spread;
pub mod storage;
mod sync;
pub mod walk;

// The engine's functions take and return these types, and an embedding program depends on this crate alone.
pub use engram_types::{
    backoff, cache, command, conversation, derivation, device_sync, filter, history, limits,
    model as types, planted, rows, scope, split, state, text, time, transaction, value,
};
