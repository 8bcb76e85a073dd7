//! Packs: one state of a space as a read-only file that answers queries through range reads (ADR 0054).
//!
//! `engram pack` fills a [`Writer`]. A [`Pack`] reads through a [`Source`] and a bounded cache, and answers what a partition
//! answers. The server's operations and the WebAssembly module are built on that. It knows no runtime, clock or cluster.
//! This crate is internal: programs open a pack with `engram_node::open_pack`.
//!
//! What must hold: an answer has the bits of the partition's. Every block is verified before it is used, so a damaged file
//! gives an error and never another answer. Every version of the format stays readable.

mod error;
mod format;
mod read;
pub mod source;
#[cfg(test)]
mod tests;
#[cfg(not(target_family = "wasm"))]
mod write;

pub use error::{Error, Result};
pub use format::Origin;
pub use read::UNPACKED_PACK_BYTES_MAX;
pub use read::{CACHE_BYTES_DEFAULT, Follow, Neighbors, Pack};
pub use source::Source;
#[cfg(not(target_family = "wasm"))]
pub use write::{Finished, Writer, Written};
