//! The seams between the node and its machine: the traits of `engram-seams`, the budget of file
//! descriptors, relays of tasks, and routes to peers.

pub mod descriptors;
pub(crate) mod relay;
pub mod routes;

pub use engram_seams::*;
