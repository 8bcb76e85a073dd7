//! Why a pack gives no answer.

use engram_core::keys::Undecodable;

use crate::format::VERSION;

pub type Result<T, E = Error> = std::result::Result<T, E>;

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("this is not an Engram pack; make one with: engram pack SPACE FILE")]
    NotAPack,
    #[error(
        "the pack has format {0}, and this version reads formats up to {VERSION}; upgrade Engram"
    )]
    Newer(u32),
    #[error("the pack is cut off: it ends before byte {0}; copy it again")]
    Cut(u64),
    #[error(
        "the pack is damaged at byte {0}, or was replaced while it was open; open or copy it again"
    )]
    Damaged(u64),
    /// The checksums are right, but no release wrote it.
    #[error("the pack is malformed: its parts do not fit together; pack the space again")]
    Malformed,
    #[error("the pack cannot be read: {0}")]
    Unreadable(String),
    /// The question is wrong, and the pack is not.
    #[error("{0}")]
    Invalid(String),
}

impl Error {
    pub fn invalid(cause: impl std::fmt::Display) -> Self {
        Self::Invalid(cause.to_string())
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        Self::Unreadable(error.to_string())
    }
}

impl From<Undecodable> for Error {
    fn from(_: Undecodable) -> Self {
        Self::Malformed
    }
}
