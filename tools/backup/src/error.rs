//! Why making, following, checking or restoring a backup ends early.

use engram_client::{Error, ErrorKind, Outcome};

use crate::{OpenError, RepositoryError};

#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    #[error(transparent)]
    Client(#[from] Error),
    /// A load has failed, whose earlier batches may be stored.
    #[error(transparent)]
    Load(Error),
    #[error(transparent)]
    Repository(#[from] RepositoryError),
    #[error(transparent)]
    Open(#[from] OpenError),
    #[error(transparent)]
    ManifestTooLarge(RepositoryError),
    #[error("a node sent invalid backup data: {0}")]
    Unfit(&'static str),
    #[error("the cluster acknowledged only {answered} of {total} records")]
    Unacknowledged { answered: u64, total: u64 },
    #[error("the repository follows another cluster")]
    AnotherCluster,
    /// Repeating the call cannot help. `next` says what can.
    #[error("{message}")]
    Refused {
        code: &'static str,
        message: String,
        next: String,
    },
    /// A restore could not create this space, or continue in it.
    #[error("space {0}: {1}")]
    NotBegun(String, Box<Self>),
    /// A restore has left this space or scope unfinished.
    #[error("{1}; {0} is unusable until its restore has finished")]
    Interrupted(String, Box<Self>),
}

impl BackupError {
    pub(crate) fn refused(message: impl Into<String>, next: impl Into<String>) -> Self {
        Self::refused_as("REFUSED", message, next)
    }

    pub(crate) fn refused_as(
        code: &'static str,
        message: impl Into<String>,
        next: impl Into<String>,
    ) -> Self {
        let (message, next) = (message.into(), next.into());
        Self::Refused {
            code,
            message,
            next,
        }
    }

    pub(crate) fn interrupting(self, name: &str) -> Self {
        Self::Interrupted(name.to_owned(), Box::new(self))
    }

    /// Whether the cluster or the store did not answer, so that a later attempt may succeed.
    pub(crate) fn is_outage(&self) -> bool {
        match self {
            Self::Client(error) => match error.kind {
                ErrorKind::Unavailable | ErrorKind::DeadlineExceeded | ErrorKind::Internal => true,
                ErrorKind::Exhausted if error.retryable => true,
                _ => error.outcome == Outcome::Unknown,
            },
            Self::Repository(RepositoryError::Store { .. }) | Self::Unfit(_) => true,
            _ => false,
        }
    }
}
