//! An `exact` spread in rounds, as pure steps (ADR 0045): in each hop the coordinator asks only the nodes that have work,
//! and passes on what they send.
//!
//! Each request is sent once and answered once. Nothing here recovers from a loss: the caller then starts the protocol of
//! [`Coordinator`](super::Coordinator), as it does when the frontier is large.

mod coordinator;
mod participant;
mod wire;

pub use coordinator::{Next, RoundCoordinator};
pub use participant::RoundParticipant;
pub use wire::{Round, RoundReply, RoundRules};

use super::CoordinatorError;

/// Why the rounds cannot go on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RoundError {
    #[error("a round does not fit the spread: {0}")]
    Unfit(&'static str),
    #[error(transparent)]
    Reports(#[from] CoordinatorError),
}
