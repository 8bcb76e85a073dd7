//! Engram's protocol buffers: generated code, and the conversions to and from core types. The client, the
//! tools, the cluster and the server use it.
//!
//! The `.proto` files under `proto/` are the source. `engram.v1` is the public API, `engram.log.v1`
//! the bytes of log entries. What must hold: decoding never loses a part that it does not know
//! (an unknown command is an error, not an empty one), and encode then decode is the identity.

#![allow(
    clippy::large_enum_variant,
    clippy::doc_markdown,
    unused_qualifications
)]

pub mod convert;
#[cfg(not(target_family = "wasm"))]
pub mod errors;
#[cfg(not(target_family = "wasm"))]
mod rpc;

/// The public API.
pub mod v1 {
    include!(concat!(env!("OUT_DIR"), "/engram.v1.rs"));
}

/// Log entries.
pub mod log {
    pub use v1::*;

    /// The path by which generated code of other packages names these messages.
    pub mod v1 {
        include!(concat!(env!("OUT_DIR"), "/engram.log.v1.rs"));
    }
}

/// Entries of the control plane's log.
#[cfg(feature = "peer")]
pub mod control {
    pub use v1::*;

    #[allow(missing_docs)]
    pub mod v1 {
        include!(concat!(env!("OUT_DIR"), "/engram.control.v1.rs"));
    }
}

/// What nodes say to each other.
#[cfg(feature = "peer")]
pub mod peer {
    pub use v1::*;

    #[allow(missing_docs)]
    pub mod v1 {
        include!(concat!(env!("OUT_DIR"), "/engram.peer.v1.rs"));
    }
}

/// The route under which a node serves the web console.
pub const CONSOLE_PATH: &str = "/console/";

/// All files, encoded as a `FileDescriptorSet`, for gRPC reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/engram.bin"));
