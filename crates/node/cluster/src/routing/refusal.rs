//! Why a node did not serve a request that reached it, and its form on the wire.

use engram_core::partition::ReadError;
use engram_core::types::NodeId;
use engram_proto::convert::{DecodeError, decode_record, encode_record};
use engram_proto::peer::NotServed;
use serde::{Deserialize, Serialize};

use crate::consensus::{BarrierError, ProposeError};

/// A refusal says what the caller may do next; only [`Refusal::Unknown`] leaves the outcome open.
/// Variant order is the wire format.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Refusal {
    #[error("it is not the partition's primary")]
    NotLeader { hint: Option<NodeId> },
    #[error("it holds no replica of the partition")]
    NoReplica,
    #[error("its replica is out of service: {0}")]
    Stopped(String),
    /// Never on the wire: the caller of a read that nobody answered says it to itself.
    #[error("{0}")]
    Silent(String),
    #[error("{0}")]
    Overloaded(String),
    #[error("{0}")]
    Unknown(String),
    #[error("{0}")]
    NoQuorum(String),
    #[error("its replica has not reached the requested position")]
    Behind,
    /// Asking again is of no use.
    #[error("{0}")]
    Invalid(Reason),
    #[error("its store failed: {0}")]
    Storage(String),
}

/// Why no replica serves a request. Callers act on the named reasons.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Reason {
    #[error("{0}")]
    Other(String),
    /// The reply exceeds [`MESSAGE_BYTES_MAX`](super::MESSAGE_BYTES_MAX).
    #[error("the reply would exceed the limit of 16 MiB")]
    ReplyTooLarge,
    /// The request was prepared for another model than the partition has, or has to wait for a switch. The client
    /// repeats it.
    #[error("the space is switching to another embedding model")]
    ModelChanging,
    #[error("the disk is full, so the write was not applied")]
    DiskFull,
    #[error("that point is not in the history that the space keeps")]
    HistoryExpired,
    #[error("the space keeps no history")]
    HistoryOff,
}

impl From<&str> for Reason {
    fn from(text: &str) -> Self {
        Self::Other(text.into())
    }
}

impl Refusal {
    pub fn invalid(why: impl std::fmt::Display) -> Self {
        Self::Invalid(Reason::Other(why.to_string()))
    }

    pub(super) fn unknown_response() -> Self {
        Self::Unknown("its response has an unknown type".into())
    }

    pub(super) fn invalid_response(error: impl std::fmt::Display) -> Self {
        Self::Unknown(format!("invalid response: {error}"))
    }
}

impl From<ProposeError> for Refusal {
    fn from(error: ProposeError) -> Self {
        let text = error.to_string();
        match error {
            ProposeError::NotLeader { hint, .. } => Self::NotLeader { hint },
            ProposeError::NoReplica { .. } => Self::NoReplica,
            ProposeError::Unknown { .. } => Self::Unknown(text),
            ProposeError::Stopped { .. } => Self::Stopped(text),
            ProposeError::Overloaded { .. } => Self::Overloaded(text),
            ProposeError::TooLarge { .. } => Self::invalid(text),
        }
    }
}

impl From<BarrierError> for Refusal {
    fn from(error: BarrierError) -> Self {
        let text = error.to_string();
        match error {
            BarrierError::NotLeader { hint, .. } => Self::NotLeader { hint },
            BarrierError::NoReplica { .. } => Self::NoReplica,
            BarrierError::NoQuorum { .. } => Self::NoQuorum(text),
            BarrierError::Stopped { .. } => Self::Stopped(text),
        }
    }
}

impl From<Refusal> for NotServed {
    fn from(refusal: Refusal) -> Self {
        let refusal = encode_record(&match refusal {
            Refusal::Silent(detail) => Refusal::Unknown(detail),
            refusal => refusal,
        });
        Self { refusal }
    }
}

impl From<NotServed> for Refusal {
    /// A refusal that this version does not know leaves the outcome open.
    fn from(message: NotServed) -> Self {
        decode_record(&message.refusal).unwrap_or_else(Self::invalid_response)
    }
}

impl From<ReadError> for Refusal {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Storage(error) => Self::Storage(error.to_string()),
            ReadError::CalledOff => Self::Storage(error.to_string()),
            ReadError::WrongDimension { .. }
            | ReadError::NotFinite { .. }
            | ReadError::TooLarge { .. } => Self::invalid(error),
        }
    }
}

impl From<DecodeError> for Refusal {
    fn from(error: DecodeError) -> Self {
        Self::invalid(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_survive_the_wire() {
        let text = || "why".to_owned();
        for refusal in [
            Refusal::NotLeader { hint: None },
            Refusal::NotLeader {
                hint: Some(NodeId(3)),
            },
            Refusal::NoReplica,
            Refusal::Stopped(text()),
            Refusal::Overloaded(text()),
            Refusal::Unknown(text()),
            Refusal::NoQuorum(text()),
            Refusal::Behind,
            Refusal::invalid(text()),
            Refusal::Invalid(Reason::DiskFull),
            Refusal::Storage(text()),
        ] {
            assert_eq!(Refusal::from(NotServed::from(refusal.clone())), refusal);
        }
    }

    #[test]
    fn a_reason_of_a_later_version_leaves_the_outcome_open() {
        let later = NotServed {
            refusal: encode_record(&(99_u32, "new")),
        };
        assert!(matches!(Refusal::from(later), Refusal::Unknown(_)));
    }
}
