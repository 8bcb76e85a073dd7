//! The gRPC door: the services of `engram.v1` as they are mounted on the client port.

pub(crate) mod guard;
mod pipeline;
mod results;
mod services;

pub(crate) use services::API_SERVICES;
pub(crate) use services::client_services;
