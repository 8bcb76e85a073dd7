//! The product: the binary `engram`, and [`open`] for a database inside a Rust program.
//!
//! What must hold: this crate only assembles the server and the tools, and no other part of the product imports it.

#[cfg(feature = "rocksdb")]
pub mod cli;

pub use engram_backup as backup;
#[cfg(feature = "rocksdb")]
pub use engram_cluster::os;
pub use engram_cluster::{config, consensus, control, memory, seams};
#[cfg(feature = "rocksdb")]
pub use engram_demo::harness;
#[cfg(feature = "rocksdb")]
pub use engram_server::local::{self, open, open_pack};
pub use engram_server::{api, doors, security, server};

/// Compiles the example of the guide to embedded use, which needs RocksDB.
#[cfg(all(doctest, feature = "rocksdb"))]
#[doc = include_str!("../../docs/guides/embedded.md")]
struct EmbeddedGuide;
