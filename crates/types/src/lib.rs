//! What the client and the engine share: ids, values, filters, log commands, limits and errors.
//!
//! Every other crate may use this one, and it imports none of them. `engram-core` re-exports its modules.
//!
//! What must hold: nothing here does I/O or reads a clock, and every encoding is a stored format that later
//! releases must read.
//!
//! The engine builds these types and matches them exhaustively, which `#[non_exhaustive]` would forbid outside
//! this crate. So a type that may grow has `#[cfg_attr(doc, non_exhaustive)]`: its documentation says so, and
//! programs must treat it so. `#[doc(hidden)]` items are for the engine alone.

#[doc(hidden)]
pub mod backoff;
#[doc(hidden)]
pub mod cache;
pub mod command;
mod compat;
#[doc(hidden)]
pub mod components;
#[doc(hidden)]
pub mod conversation;
pub mod derivation;
pub mod device_sync;
pub mod edges;
pub mod filter;
pub mod history;
pub mod limits;
pub mod model;
pub mod neighbors;
pub mod planted;
pub mod record;
#[doc(hidden)]
pub mod rows;
pub mod scope;
pub mod split;
pub mod state;
pub mod storage;
pub mod text;
#[doc(hidden)]
pub mod time;
#[doc(hidden)]
pub mod transaction;
#[doc(hidden)]
pub mod value;
pub mod vector;
