//! Memories: reading, writing and forgetting them, with all that a write must keep consistent.

pub(super) mod consolidate;
pub(super) mod content;
mod count;
pub(super) mod documents;
mod expiry;
pub(super) mod export;
mod forget;
mod forget_where;
mod get;
pub(super) mod import;
pub(super) mod import_attempts;
pub(super) mod list;
pub(super) mod load;
mod missing;
pub(super) mod purge;
pub(super) mod recall;
mod released_clients;
mod remember;
pub(super) mod turns;
pub(super) mod update;
