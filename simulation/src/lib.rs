//! Deterministic simulation of Engram: what happens is decided by one seed.
//!
//! [`swarm`] draws a [`plan`] from a seed; [`run`] carries it out on a [`world`]: real nodes and
//! clients on a simulated network, disk and clock. Clients do what [`workload`] says, their
//! questions and answers make the [`history`], and [`invariant`] watches the nodes and judges the
//! answers. What fails is made smaller by [`shrink`]. The binary `simulate` does this for many seeds.
//!
//! [`replicas`] holds the replicas of one partition around a given log, without consensus: small, and
//! exhaustive about crashes between two commands. [`gossip`] holds membership and the exchange of edge
//! changes in clusters of hundreds of nodes, in virtual time. [`overlays`] holds the replicas of one
//! partition that are wiped, restored, moved and expelled while edges change on all of them. [`logs`]
//! holds one log over a disk that crashes between any two writes. [`pushes`] holds the nodes of one
//! `async` spread, some of which do not reach each other. [`bootstrap`] holds the initial members of a
//! cluster during its first start.
//!
//! What must hold: a seed run twice gives the same trace, on any machine.

mod algorithms;
pub mod bootstrap;
pub mod commits;
mod detaches;
mod detours;
mod documents;
pub mod edit;
mod following;
mod fragments;
pub mod gossip;
pub mod history;
#[cfg(all(test, feature = "planted"))]
mod hunt;
mod imports;
pub mod invariant;
pub mod keys;
mod libc_seam;
pub mod linearizability;
pub mod logs;
pub mod observe;
pub mod overlays;
mod pieces;
pub mod plan;
mod probes;
pub mod pushes;
mod quotas;
pub mod replicas;
pub mod revision;
pub mod run;
pub mod scale;
pub mod scenario;
pub mod scopes;
pub mod shrink;
pub mod split;
pub mod swarm;
pub mod sync;
pub mod text;
pub mod thread;
pub mod transactions;
mod wal;
pub mod workload;
pub mod world;
