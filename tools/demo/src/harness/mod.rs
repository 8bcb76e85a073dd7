//! Clusters of real processes on this machine, for the demo, tests and benchmarks.

pub mod ledger;
pub mod processes;
pub mod wait;
