//! Short calls that change nothing share one stream to each node (ADR 0069). That saves the headers and the tasks of
//! a gRPC call, and calls that are ready together travel in one message. The stream has a connection in plain
//! [`frames`].
//!
//! What must hold: each call gets its own answer or an error, and a slow one delays no other. A call that its caller
//! has given up is cancelled, as are all when their stream breaks. A notice is a call that gets no answer.

mod caller;
mod frames;
mod service;
#[cfg(test)]
mod tests;
mod watchdog;

pub use caller::CallStream;
pub use frames::CALLS_PREFACE;
pub use service::{CallHandler, CallService};

/// The greatest answer of any method, with room for its envelope.
const ANSWER_BYTES_MAX: usize = 65 << 20;
/// A greater request is a gRPC call of its own, which others do not have to wait for.
const REQUEST_BYTES_MAX: usize = 1 << 20;
/// The number of every notice. Calls count from 1.
const NOTICE: u64 = 0;
/// Messages that wait for the connection, in either direction.
const QUEUED_MAX: usize = 1_024;
