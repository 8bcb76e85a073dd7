//! Why a tool call, an import or the server itself failed.

/// The text of an error names the cause and the next step, for a person or a model.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The input is wrong or exceeds a limit.
    #[error("{0}")]
    Invalid(String),
    /// A call to the database failed.
    #[error("{0}{hint}", hint = hint(.0))]
    Client(Box<engram_client::Error>),
    /// One of several writes failed.
    #[error("{0}. Part of the change may have been applied; it is safe to repeat the call.")]
    Incomplete(Box<Error>),
    /// The connection to the MCP client, or the listening socket, failed.
    #[error("{0}")]
    Transport(String),
}

impl Error {
    pub(crate) fn incomplete(cause: impl Into<Self>) -> Self {
        match cause.into() {
            incomplete @ Self::Incomplete(_) => incomplete,
            cause => Self::Incomplete(Box::new(cause)),
        }
    }

    pub(crate) fn bad_cursor() -> Self {
        Self::Invalid("the cursor is not valid; pass the nextCursor of the previous page".into())
    }
}

impl From<engram_client::Error> for Error {
    fn from(error: engram_client::Error) -> Self {
        Self::Client(Box::new(error))
    }
}

fn hint(error: &engram_client::Error) -> String {
    match error.hint.as_str() {
        "" => String::new(),
        hint => format!("; try: {hint}"),
    }
}

/// Whether the call might succeed without the embedder. One that hangs, as during a download, can
/// use up the deadline before the node says so, and then looks like a node that does not answer.
pub(crate) fn may_be_embedder(error: &engram_client::Error) -> bool {
    matches!(
        error.code.as_str(),
        "CONNECTION"
            | "DEADLINE_EXCEEDED"
            | "EMBEDDER_BUSY"
            | "EMBEDDER_FAILED"
            | "EMBEDDER_SLOW"
            | "UNKNOWN_EMBEDDER"
            | "WRONG_MODEL"
    )
}

/// Whether a conditional write found another version of its memory, or none.
pub(crate) fn is_conflict(error: &engram_client::Error) -> bool {
    matches!(error.code.as_str(), "VERSION_MISMATCH" | "UNKNOWN_MEMORY")
}

/// Fails if `what` has more than `max` of `unit`.
pub(crate) fn at_most(what: &str, count: usize, max: usize, unit: &str) -> Result<(), Error> {
    match count <= max {
        true => Ok(()),
        false => Err(Error::Invalid(format!(
            "{what} has {count} {unit}, and the limit is {max}; split it into smaller ones"
        ))),
    }
}
