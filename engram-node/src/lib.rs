//! The product: the binary `engram`, and [`open`] for a database inside a Rust program.
//!
//! This crate only assembles the server and the tools, and no other part of the product imports it. What must hold:
//! every path that a release had here stays, as a re-export.

#[cfg(feature = "rocksdb")]
pub mod cli;

pub use engram_backup as backup;
pub use engram_cluster::{
    bootstrap, config, consensus, control, liveness, membership, memory, overlay, placement,
    replica, routing, seams, staging, telemetry, transport,
};
#[cfg(feature = "rocksdb")]
pub use engram_cluster::{os, repair};
#[cfg(feature = "rocksdb")]
pub use engram_demo::{self as demo, harness};
#[cfg(feature = "rocksdb")]
pub use engram_server::local::{self, open, open_pack};
pub use engram_server::{api, doors, embedding, http, security, server};

/// The paths of 0.1 for what is in [`api`] and [`doors`].
pub mod services {
    pub use engram_server::api::*;
    pub use engram_server::doors::grpc::client_services;
}

/// Compiles the example of the guide to embedded use, which needs RocksDB.
#[cfg(all(doctest, feature = "rocksdb"))]
#[doc = include_str!("../../docs/guides/embedded.md")]
struct EmbeddedGuide;
