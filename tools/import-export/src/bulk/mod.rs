//! The loader: reads records in batches, and sends them to a space.
//!
//! Used by `engram import`, the demo and the benchmarks.

mod batch;
mod batches;
pub mod colocate;
pub mod duplicates;
pub mod ends;
pub mod gaps;
pub mod input;
pub mod load;
mod pass;
pub mod rehearse;
pub mod rejects;
mod timed;
