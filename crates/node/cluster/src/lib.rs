//! The cluster: Raft groups, the cluster map, and the way of a read or a write to a replica.
//!
//! `engram-server` assembles these parts into a node and calls them from its operations; the simulation runs them
//! unchanged. This crate knows no operation of the public API, no door, no model and no tool.
//!
//! What must hold: only `consensus` uses openraft and only `membership` uses foca, each behind an interface that is
//! not generic, so that they are compiled once. Everything that touches the machine goes through `seams`, which
//! `os` implements for a real process.

pub mod bootstrap;
pub mod config;
pub mod consensus;
pub mod control;
pub mod liveness;
pub mod membership;
pub mod memory;
pub mod migrate;
#[cfg(feature = "rocksdb")]
pub mod os;
pub mod overlay;
pub mod placement;
#[cfg(feature = "rocksdb")]
pub mod repair;
pub mod replica;
pub mod routing;
pub mod seams;
pub mod staging;
pub mod telemetry;
pub mod transport;
