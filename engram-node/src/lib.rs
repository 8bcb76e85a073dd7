//! The Engram server and command line.
//!
//! Only `consensus` speaks openraft; only `membership` speaks foca;
//! everything that touches the machine goes through `seams`. Without the feature `rocksdb` there are
//! no seams of a real process, and no command line: that is what the simulation builds.

pub mod api;
pub mod bootstrap;
#[cfg(feature = "rocksdb")]
pub mod cli;
pub mod config;
pub mod consensus;
pub mod control;
#[cfg(feature = "rocksdb")]
pub mod demo;
pub mod doors;
pub mod embedding;
#[cfg(feature = "rocksdb")]
pub mod harness;
pub mod http;
pub mod liveness;
#[cfg(feature = "rocksdb")]
pub mod local;
pub mod membership;
pub mod memory;
#[cfg(feature = "rocksdb")]
pub mod os;
pub mod overlay;
pub mod placement;
#[cfg(feature = "rocksdb")]
pub mod repair;
pub mod replica;
pub mod routing;
pub mod seams;
pub mod security;
pub mod server;
pub mod staging;
pub mod telemetry;
pub mod transport;

#[cfg(feature = "rocksdb")]
pub use local::open;

pub use engram_backup as backup;

/// The paths of 0.1 for what is in [`api`] and [`doors`].
pub mod services {
    pub use crate::api::*;
    pub use crate::doors::grpc::client_services;
}

/// Compiles the example of the guide to embedded use, which needs RocksDB.
#[cfg(all(doctest, feature = "rocksdb"))]
#[doc = include_str!("../../docs/guides/embedded.md")]
struct EmbeddedGuide;
