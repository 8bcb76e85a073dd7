//! The server: the operations of the API, the doors that lead to them, security, and the life of a node.
//!
//! `engram-node` starts it, and so do local mode and the simulation. It stands on `engram-cluster` and imports no tool.
//!
//! What must hold: each operation is implemented once, in `api`; a door decodes, calls it and encodes. The machine is
//! reached through the seams. Without the feature `rocksdb` there is no local mode, no model and no HTTP/JSON: that is what the
//! simulation builds.

pub mod api;
pub mod commands;
pub mod doors;
pub mod embedding;
pub mod http;
mod jobs;
#[cfg(feature = "rocksdb")]
pub mod local;
pub mod security;
pub mod server;
