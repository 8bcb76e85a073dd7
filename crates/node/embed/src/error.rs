//! Failures, by what the caller can do about them.

/// Why a call failed. The message names the cause and the next step.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
#[non_exhaustive]
pub struct Error {
    pub kind: ErrorKind,
    pub message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorKind {
    /// A text is refused; a retry fails again.
    Input,
    /// The queue is full, or the provider limits the rate.
    Busy,
    /// The model cannot be loaded, or the provider fails.
    Unavailable,
    Deadline,
}

impl Error {
    pub(crate) fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        let message = message.into();
        Self { kind, message }
    }

    pub(crate) fn unavailable(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Unavailable, message)
    }
}

/// Turns a panic into an error: libraries that parse models and texts have some.
pub(crate) fn catch_panic<T>(work: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(work)).unwrap_or_else(|_| {
        Err(Error::unavailable(
            "the embedder failed unexpectedly; see the node's standard error, and report this as a bug",
        ))
    })
}
