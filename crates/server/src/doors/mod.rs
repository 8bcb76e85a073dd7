//! The ways into the operations of [`crate::api`]. A door decodes, calls and encodes, and nothing else.

pub mod grpc;
#[cfg(feature = "rocksdb")]
pub mod http;
