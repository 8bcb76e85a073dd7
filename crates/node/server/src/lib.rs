//! The server: the doors that lead to the operations, security, and the life of a node.
//!
//! `engram-node` starts it, and so do local mode and the simulation. It assembles `engram-cluster` and the
//! rooms of `engram-api` and `engram-query`, and imports no tool.
//!
//! What must hold: each operation is implemented once, in its room; a door decodes, calls it and encodes. The machine is
//! reached through the seams. Without the feature `rocksdb` there is no local mode, no model and no HTTP/JSON: that is what the
//! simulation builds.

pub mod commands;
pub mod doors;
pub mod embedding;
pub mod http;
#[cfg(feature = "rocksdb")]
pub mod local;
pub mod security;
pub mod server;
mod services;
