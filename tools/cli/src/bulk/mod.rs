//! The bulk loader: reads records in batches, and sends them to a space.
//!
//! Used by `engram import`, the demo and the benchmarks.

mod batches;
pub mod colocate;
mod direct;
pub(super) mod duplicates;
mod edge_writes;
pub(super) mod ends;
pub mod fill;
pub(super) mod gaps;
mod items;
pub mod load;
pub(super) mod rehearse;
pub mod rejects;
mod timed;

// The paths of 0.2.
pub use crate::formats::{jsonl, lines, npy};
pub use crate::terminal::progress;
