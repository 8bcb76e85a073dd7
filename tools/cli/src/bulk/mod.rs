//! Bulk data: reading and writing JSONL and `.npy`, and loading records into a space.
//!
//! Used by `engram import`, `engram export`, the demo and the benchmarks.

mod batches;
pub mod colocate;
pub(super) mod decode;
mod edge_writes;
pub(super) mod ends;
pub mod fill;
pub mod jsonl;
pub(super) mod layout;
pub mod lines;
pub mod load;
pub mod npy;
pub mod progress;
pub(super) mod record;
pub(super) mod records;
pub(super) mod rehearse;
pub mod rejects;
pub(super) mod repeats;
pub(super) mod source;
mod timed;
