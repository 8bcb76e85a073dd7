//! The operations of `engram.v1`, in rooms by subject, and the lists of them. Every door reaches this code.
//!
//! From the bottom up, the rooms are [`base`], [`graph`], [`memories`], [`text`], [`history`], [`admin`] and
//! [`pack`]. Each has one type, whose methods are its operations and whose state is private. It has a field for each
//! lower room that it calls, so it can never call upward. `engram-query` is one more room above them, and
//! `engram-server` assembles them.
//!
//! A call is admitted, its input checked, carried out through the router, and its failure given a code in one place.
//! Operations hold no state of the data: everything they answer comes from partitions and the cluster map.
//!
//! What must hold: bad input changes nothing; an error says what may have happened; whatever is
//! held for a call (permits, running spreads) is released at its deadline.

pub mod admin;
pub mod base;
pub mod embedding;
pub mod graph;
pub mod history;
pub mod jobs;
pub mod memories;
pub mod operations;
pub mod pack;
pub mod text;
pub mod tokens;

use std::pin::Pin;
use std::time::Duration;

use futures::Stream;
use tonic::Status;

/// How long a call may take that names no deadline.
pub const WAIT_DEFAULT: Duration = Duration::from_secs(10);
pub use engram_cluster::routing::WAIT_MAX;

/// Calls of clients that a node works on at once.
pub const REQUESTS_IN_FLIGHT_MAX: usize = 1_024;

/// A stream of answers.
pub type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;
