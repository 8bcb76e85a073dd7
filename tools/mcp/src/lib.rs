//! The Model Context Protocol server of Engram. The guide is docs/guides/mcp.md.
//!
//! `engram mcp` in `engram-cli` runs it. `tools` is the table of tools, `graph` stores the entities
//! and relations of the reference memory server, and `stdio` and `http` are the transports, for
//! which `message` reads the requests.
//!
//! What must hold: it is an ordinary client of a cluster or a local directory and keeps no data of
//! its own, so any number of servers can share a space. Standard output belongs to the protocol.
//! Every request with an id gets an answer.
#![warn(clippy::print_stdout, clippy::print_stderr)]

mod error;
mod graph;
mod handler;
mod hold;
mod http;
pub mod limits;
mod message;
mod request_ids;
mod server;
mod space;
mod stdio;
mod tools;

pub use self::error::Error;
pub use self::graph::{Imported, MemoryFile};
pub use self::hold::Hold;
pub use self::http::{HttpListener, HttpOptions};
pub use self::server::{Options, Server};
