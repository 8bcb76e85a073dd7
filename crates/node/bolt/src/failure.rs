//! What a `FAILURE` message says.

use std::borrow::Cow;

/// Drivers repeat a managed transaction if the code begins with `Neo.TransientError`.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Failure {
    pub code: Cow<'static, str>,
    pub message: String,
}

const OUTCOME_UNKNOWN: &str = "Neo.DatabaseError.Transaction.OutcomeUnknown";

impl Failure {
    pub fn new(code: impl Into<Cow<'static, str>>, message: impl Into<String>) -> Self {
        Self {
            code: code.into(),
            message: message.into(),
        }
    }

    /// The request may have changed something. No driver repeats it.
    pub fn outcome_unknown(message: impl Into<String>) -> Self {
        Self::new(OUTCOME_UNKNOWN, message)
    }

    pub(crate) fn is_outcome_unknown(&self) -> bool {
        self.code == OUTCOME_UNKNOWN
    }

    /// The request breaks the protocol, or one of its limits.
    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new("Neo.ClientError.Request.Invalid", message)
    }
}

impl From<engram_cypher::Error> for Failure {
    /// For a parameter that is well formed, but out of range.
    fn from(error: engram_cypher::Error) -> Self {
        Self::new("Neo.ClientError.Statement.ArgumentError", error.to_string())
    }
}
