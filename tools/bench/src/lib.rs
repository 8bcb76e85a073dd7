//! The load generator of `engram bench`: synthetic data, a mix of operations, and their latencies.
//!
//! What must hold: the same seed gives the same data and operations. Memory depends on the number of clients, not
//! on the data or the duration.

pub mod data;
pub mod drive;
pub mod limits;
pub mod mix;
pub mod schedule;
pub mod tally;
pub mod workload;
