//! Reads the public interfaces from the current code, for the references.

pub mod commands;
pub mod configuration;
pub mod errors;
pub mod grpc;
pub mod limits;
pub mod metrics;
pub mod source;
