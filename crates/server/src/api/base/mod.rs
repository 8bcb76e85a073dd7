//! What all calls share: access, admission, input, failures, and the way to the partitions.

pub(crate) mod access;
pub(super) mod admission;
pub mod auth;
pub(super) mod controls;
pub(super) mod extensions;
pub(crate) mod failure;
mod fitness;
pub(super) mod input;
pub(super) mod partition_read;
pub(super) mod past;
pub(super) mod reads;
pub(super) mod releases;
pub(crate) mod replies;
pub(super) mod schemas;
pub(super) mod scopes;
pub(crate) mod status;
pub(super) mod survey;
pub(super) mod token;
pub(super) mod writes;
