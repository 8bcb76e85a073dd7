//! Clusters of real processes on this machine, for the demo, tests and benchmarks.

pub mod ledger;
mod ports;
pub mod processes;
pub mod wait;
