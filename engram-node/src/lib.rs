//! The product: the binary `engram`, and [`open`] for a database inside a Rust program.
//!
//! What must hold: this crate only assembles the server and the tools, and no other part of the product imports it.

#[cfg(feature = "rocksdb")]
pub mod cli;

#[cfg(feature = "rocksdb")]
pub use engram_server::local::{Local, OpenError, OpenOptions, open, open_pack};

/// Compiles the example of the guide to embedded use, which needs RocksDB.
#[cfg(all(doctest, feature = "rocksdb"))]
#[doc = include_str!("../../docs/guides/embedded.md")]
struct EmbeddedGuide;
