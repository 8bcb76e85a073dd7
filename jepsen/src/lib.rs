//! Black-box fault injection against real Engram processes.
//!
//! The program `engram-jepsen` ([`cli`]) starts a cluster, runs workloads against it while a nemesis
//! injects faults, records a history, and checks it. README.md describes the parts.
//!
//! The program `split` measures convergence after a network split: [`split`] cuts the proxies of
//! [`links`], and [`lost`] and [`edges`] judge the writes of [`history`].

pub mod binary;
pub mod cli;
mod cluster;
pub mod edges;
mod edn;
mod events;
pub mod history;
mod judge;
pub mod links;
pub mod lost;
mod matrix;
mod nemesis;
mod network;
mod process;
mod report;
mod resources;
mod run;
mod shim;
pub mod split;
mod workload;
