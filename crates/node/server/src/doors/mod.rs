//! The ways into the operations of [`engram_api`]. A door decodes, calls and encodes, and nothing else.

pub(crate) mod bolt;
pub(crate) mod direct;
pub(crate) mod framed;
pub mod grpc;
#[cfg(feature = "rocksdb")]
pub mod http;
