//! What the client and the engine share: ids, values, filters, log commands, limits and errors.
//!
//! Every other crate may use this one, and it imports none of them. `engram-core` re-exports its modules.
//!
//! What must hold: nothing here does I/O or reads a clock, and every encoding is a stored format that later
//! releases must read.

pub mod backoff;
pub mod cache;
pub mod command;
pub mod components;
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
pub mod rows;
pub mod scope;
pub mod split;
pub mod state;
pub mod storage;
pub mod text;
pub mod time;
pub mod transaction;
pub mod value;
pub mod vector;
