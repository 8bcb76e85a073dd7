//! Spreading activation across nodes (`exact` and `async`, ADR 0005): [`coordinator`] runs a client's
//! query, [`hybrid`] begins it at the nearest of a vector, [`registry`] holds this node's [`part`] in the
//! queries that run, [`messages`] carries what nodes send, [`answer`] is what the client gets, and
//! [`reinforce`] what the query leaves behind if it is asked to. [`directed`] runs the spreads that follow
//! associations backwards, without participants. The frames of a small spread travel in [`rounds`], which
//! [`sparse`] coordinates, and involve only the nodes that it reaches.
//!
//! The rules are engram-core's step machines; here are only transport, deadlines and attempts.
//! What must hold: everything kept for a query ends when its coordinator says so, which it does
//! however the query ends, and at its deadline at the latest; messages that come before their start
//! wait, within a bound; a message delivered twice changes nothing.

mod answer;
mod coordinator;
mod directed;
mod hybrid;
mod inbox;
mod messages;
mod parameters;
mod part;
mod refractory;
mod registry;
mod reinforce;
mod rounds;
mod sparse;
#[cfg(test)]
mod tests;

pub(crate) use hybrid::compare_answer;
pub use messages::SpreadService;
pub use parameters::HOPS_DEFAULT;
pub use registry::Registry;

/// Largest message of a spread, in bytes.
pub const SPREAD_MESSAGE_BYTES_MAX: usize = 64 << 20;
