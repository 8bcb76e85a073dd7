//! Why an import, an export or an `add` ends early.

use crate::formats::error::LoadError;

/// `next` is the command or step to try.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Load(#[from] LoadError),
    #[error(transparent)]
    Client(#[from] engram_client::Error),
    /// A call has failed after earlier calls may have stored something.
    #[error(transparent)]
    Interrupted(engram_client::Error),
    /// An option is wrong, or a file that it names.
    #[error("{message}")]
    Usage { message: String, next: String },
    #[error("{message}")]
    Refused { message: String, next: String },
    #[error("{message}")]
    Unavailable { message: String, next: String },
    /// A node has rejected a line of a diff. Earlier lines may be applied.
    #[error("{message}")]
    DiffRejected { code: String, message: String },
    /// A call has failed after a part of a diff may have been applied.
    #[error(transparent)]
    DiffInterrupted(engram_client::Error),
}

impl Error {
    pub fn usage(message: impl Into<String>, next: impl Into<String>) -> Self {
        let (message, next) = (message.into(), next.into());
        Self::Usage { message, next }
    }

    pub fn refused(message: impl Into<String>, next: impl Into<String>) -> Self {
        let (message, next) = (message.into(), next.into());
        Self::Refused { message, next }
    }

    pub fn unavailable(message: impl Into<String>, next: impl Into<String>) -> Self {
        let (message, next) = (message.into(), next.into());
        Self::Unavailable { message, next }
    }
}

impl From<std::io::Error> for Error {
    fn from(error: std::io::Error) -> Self {
        Self::usage(error.to_string(), "")
    }
}
