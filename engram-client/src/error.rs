//! What can go wrong, in a form that a program can act on.
//!
//! A failed call carries an `ErrorDetail` in its status details; a status without one did not come
//! from Engram's services (the connection broke, a proxy answered) and is judged by its gRPC code.

use std::fmt;

use engram_proto::v1;
use tonic::{Code, Status};

pub(crate) const TLS_FAILED: &str = "TLS_FAILED";
/// Ends the hint of an import that was stored in part.
const RESUME_HINT: &str = "; then import what was not stored";

/// Whether the mutation may have happened. Reads are always `NotApplied`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Applied,
    NotApplied,
    /// It may have happened or may yet happen. Repeating the same request is safe; a new request
    /// may apply a second time.
    Unknown,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Applied => "applied",
            Self::NotApplied => "not applied",
            Self::Unknown => "unknown",
        })
    }
}

/// What sort of failure it is: enough to choose a reaction. [`Error::code`] names the exact one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The request itself is wrong; repeating it cannot help.
    Invalid,
    NotFound,
    AlreadyExists,
    /// The state is not what the request expected, for example another version.
    Conflict,
    /// A bound was hit: too large, too many, too busy.
    Exhausted,
    Unauthenticated,
    PermissionDenied,
    /// No node that could serve it was reached, or none is able to at present.
    Unavailable,
    DeadlineExceeded,
    Unsupported,
    /// A defect of the server, or damaged data.
    Internal,
}

/// A failed call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error {
    pub kind: ErrorKind,
    /// Stable name, for example `WRONG_DIMENSION`.
    pub code: String,
    pub message: String,
    pub outcome: Outcome,
    /// Whether the same call may succeed later. The client has already retried within its deadline.
    pub retryable: bool,
    /// The command or step to try next; empty when there is none.
    pub hint: String,
    /// Client address of the node to ask instead, when the server named one.
    pub leader_hint: Option<String>,
}

impl std::error::Error for Error {}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}", self.message, self.code)?;
        if self.is_partial() {
            f.write_str("; the acknowledged batches were stored, and no others")?;
        } else if self.outcome == Outcome::Unknown {
            f.write_str("; it is unknown whether the change was applied")?;
        }
        f.write_str(")")
    }
}

impl Error {
    /// Whether a quota has ended an import of which exactly the acknowledged batches were stored. Its
    /// outcome is [`Outcome::Unknown`], because the import as a whole was neither applied nor left out.
    #[must_use]
    pub fn is_partial(&self) -> bool {
        self.outcome == Outcome::Unknown && self.hint.ends_with(RESUME_HINT)
    }

    pub(crate) fn into_partial(mut self) -> Self {
        self.outcome = Outcome::Unknown;
        self.hint += RESUME_HINT;
        self
    }

    pub(crate) fn new(kind: ErrorKind, code: &str, message: impl Into<String>) -> Self {
        Self {
            kind,
            code: code.to_owned(),
            message: message.into(),
            outcome: Outcome::NotApplied,
            retryable: false,
            hint: String::new(),
            leader_hint: None,
        }
    }

    pub(crate) fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = hint.into();
        self
    }

    /// The call's deadline passed before there was an answer.
    pub(crate) fn timed_out(what: &str, limit: std::time::Duration) -> Self {
        let message = format!("{what} gave no answer within {limit:?}");
        let mut error = Self::new(ErrorKind::DeadlineExceeded, "DEADLINE_EXCEEDED", message);
        error.outcome = Outcome::Unknown;
        error.retryable = true;
        error
    }

    /// An answer that breaks the protocol.
    pub(crate) fn protocol(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Internal, "PROTOCOL", message)
    }

    /// A call was answered as if it had been another one.
    pub(crate) fn unfit(what: &str) -> Self {
        let mut error = Self::protocol(format!("the reply to {what} is of the wrong type"));
        error.outcome = Outcome::Unknown;
        error
    }

    /// `address` is the node that answered, or did not.
    pub(crate) fn from_status(status: &Status, address: &str) -> Self {
        match engram_proto::errors::detail(status) {
            Some(detail) => Self::from_detail(status, detail),
            None => Self::from_bare(status, address),
        }
    }

    fn from_detail(status: &Status, detail: v1::ErrorDetail) -> Self {
        use v1::error_detail::Outcome as Wire;
        let outcome = match detail.outcome() {
            Wire::Applied => Outcome::Applied,
            Wire::NotApplied => Outcome::NotApplied,
            // An unnamed outcome promises nothing.
            Wire::Unknown | Wire::Unspecified => Outcome::Unknown,
        };
        Self {
            kind: kind_of(status.code()),
            code: detail.code,
            message: status.message().to_owned(),
            outcome,
            retryable: detail.retryable,
            hint: detail.hint,
            leader_hint: (!detail.leader_hint.is_empty()).then_some(detail.leader_hint),
        }
    }

    fn from_bare(status: &Status, address: &str) -> Self {
        let broken = is_connection_failure(status.code());
        if broken && let Some(error) = Self::from_handshake(status, address) {
            return error;
        }
        let refused = connection_refused(status);
        let kind = if broken {
            ErrorKind::Unavailable
        } else {
            kind_of(status.code())
        };
        let (code, message) = match (refused, broken) {
            (true, _) => (
                "CONNECTION_REFUSED",
                format!("nothing listens at {address}"),
            ),
            (_, true) => ("CONNECTION", format!("{address}: {}", causes(status))),
            _ if status.message().is_empty() => (
                bare_code(status.code()),
                format!("{address}: {}", status.code().description()),
            ),
            _ => (bare_code(status.code()), status.message().to_owned()),
        };
        let mut error = Self::new(kind, code, message);
        error.retryable = broken;
        if broken && !refused && !was_not_processed(status) {
            error.outcome = Outcome::Unknown;
        }
        if broken {
            error.hint = "engram cluster status --endpoint HOST:PORT".to_owned();
        }
        error
    }

    /// A failure of TLS that lasts until a setting or a certificate changes. Another node may still do.
    fn from_handshake(status: &Status, address: &str) -> Option<Self> {
        // The libraries pass it on only in words.
        let causes = causes(status);
        let from = |words: &str| causes.find(words).map(|at| &causes[at..]);
        let (what, hint) = if let Some(cause) = from("invalid peer certificate") {
            (
                format!("the certificate of {address} is not trusted: {cause}"),
                "--ca with the ca.crt of this cluster, and an --endpoint that the node's certificate names",
            )
        } else if from("corrupt message of type InvalidContentType").is_some() {
            (
                format!("{address} does not use TLS"),
                "the same command without --ca",
            )
        } else {
            let alert = from("received fatal alert")?;
            let names = ["Certificate", "UnknownCA"];
            names.iter().find(|name| alert.contains(**name))?;
            (
                format!("{address} refused the client's certificate: {alert}"),
                "--cert and --key, from engram cert create-client",
            )
        };
        let mut error = Self::new(ErrorKind::Unauthenticated, TLS_FAILED, what).with_hint(hint);
        error.retryable = true;
        Some(error)
    }

    /// Whether the node that was asked will serve no call for now, so that another one is to be tried.
    pub(crate) fn rules_out_node(&self) -> bool {
        self.is_connection()
            || self.kind == ErrorKind::DeadlineExceeded
            || matches!(
                self.code.as_str(),
                TLS_FAILED | "NODE_LEFT" | "DIRECTORY_GONE" | "KEYS_UNCONFIRMED"
            )
            // It may be cut off from the majority.
            || (self.leader_hint.is_none()
                && matches!(
                    self.code.as_str(),
                    "NO_PRIMARY" | "PARTITION_UNAVAILABLE" | "CONTROL_UNAVAILABLE" | "REPLICAS_BEHIND"
                ))
    }

    /// Whether the connection, and not the service behind it, failed.
    pub(crate) fn is_connection(&self) -> bool {
        matches!(self.code.as_str(), "CONNECTION" | "CONNECTION_REFUSED")
    }
}

/// Codes that tonic and proxies use when a connection breaks or cannot be made, or when a proxy gave up
/// on a call that a node may go on with. A node itself always says more.
fn is_connection_failure(code: Code) -> bool {
    matches!(
        code,
        Code::Unavailable
            | Code::Unknown
            | Code::Cancelled
            | Code::Internal
            | Code::Aborted
            | Code::DeadlineExceeded
            | Code::ResourceExhausted
    )
}

fn kind_of(code: Code) -> ErrorKind {
    match code {
        Code::InvalidArgument | Code::OutOfRange => ErrorKind::Invalid,
        Code::NotFound => ErrorKind::NotFound,
        Code::AlreadyExists => ErrorKind::AlreadyExists,
        Code::FailedPrecondition | Code::Aborted => ErrorKind::Conflict,
        Code::ResourceExhausted => ErrorKind::Exhausted,
        Code::Unauthenticated => ErrorKind::Unauthenticated,
        Code::PermissionDenied => ErrorKind::PermissionDenied,
        Code::Unavailable | Code::Cancelled => ErrorKind::Unavailable,
        Code::DeadlineExceeded => ErrorKind::DeadlineExceeded,
        Code::Unimplemented => ErrorKind::Unsupported,
        Code::Ok | Code::Unknown | Code::Internal | Code::DataLoss => ErrorKind::Internal,
    }
}

fn bare_code(code: Code) -> &'static str {
    match code {
        Code::InvalidArgument => "INVALID_ARGUMENT",
        Code::OutOfRange => "MESSAGE_TOO_LARGE",
        Code::NotFound => "NOT_FOUND",
        Code::AlreadyExists => "ALREADY_EXISTS",
        Code::FailedPrecondition => "FAILED_PRECONDITION",
        Code::ResourceExhausted => "RESOURCE_EXHAUSTED",
        Code::Unauthenticated => "UNAUTHENTICATED",
        Code::PermissionDenied => "PERMISSION_DENIED",
        Code::DeadlineExceeded => "DEADLINE_EXCEEDED",
        Code::Unimplemented => "UNIMPLEMENTED",
        Code::DataLoss => "DATA_LOSS",
        Code::Ok
        | Code::Unknown
        | Code::Internal
        | Code::Unavailable
        | Code::Cancelled
        | Code::Aborted => "CONNECTION",
    }
}

/// Whether no connection was made at all, so that nothing can have been sent.
fn connection_refused(status: &Status) -> bool {
    let mut source = std::error::Error::source(status);
    while let Some(error) = source {
        if let Some(io) = error.downcast_ref::<std::io::Error>()
            && io.kind() == std::io::ErrorKind::ConnectionRefused
        {
            return true;
        }
        source = error.source();
    }
    false
}

/// Whether HTTP/2 guarantees that the node did not start the request: it was never sent, or it lay beyond the
/// last stream of a GOAWAY. Both happen when a node closes an idle connection just as it is used again.
fn was_not_processed(status: &Status) -> bool {
    let first = std::error::Error::source(status);
    std::iter::successors(first, |error| error.source()).any(|error| {
        let is_unsent = error.downcast_ref().is_some_and(hyper::Error::is_canceled);
        let is_declined = error.downcast_ref().is_some_and(|error: &h2::Error| {
            let is_graceful = error.is_go_away() && error.reason() == Some(h2::Reason::NO_ERROR);
            error.is_remote() && (is_graceful || error.reason() == Some(h2::Reason::REFUSED_STREAM))
        });
        is_unsent || is_declined
    })
}

/// The message and its causes, each said once.
fn causes(status: &Status) -> String {
    let mut text = status.message().to_owned();
    let mut source = std::error::Error::source(status);
    while let Some(error) = source {
        let cause = error.to_string();
        if !cause.is_empty() && !text.contains(&cause) {
            text.push_str(": ");
            text.push_str(&cause);
        }
        source = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use prost::Message as _;

    use super::*;

    fn with_detail(code: Code, detail: &v1::ErrorDetail) -> Status {
        Status::with_details(code, "no such space", detail.encode_to_vec().into())
    }

    #[test]
    fn details_of_the_service_are_decoded() {
        let status = with_detail(
            Code::Unavailable,
            &v1::ErrorDetail {
                code: "NOT_PRIMARY".into(),
                outcome: v1::error_detail::Outcome::NotApplied.into(),
                retryable: true,
                leader_hint: "127.0.0.1:7500".into(),
                hint: "engram cluster partitions".into(),
                retry_after_millis: 0,
            },
        );
        let error = Error::from_status(&status, "n1");
        assert_eq!(error.kind, ErrorKind::Unavailable);
        assert_eq!(error.code, "NOT_PRIMARY");
        assert_eq!(error.outcome, Outcome::NotApplied);
        assert!(error.retryable && !error.is_connection());
        assert_eq!(error.leader_hint.as_deref(), Some("127.0.0.1:7500"));
        assert_eq!(error.hint, "engram cluster partitions");
    }

    #[test]
    fn both_encodings_of_the_details_give_the_same_error() {
        let detail = v1::ErrorDetail {
            code: "UNKNOWN_SPACE".into(),
            outcome: v1::error_detail::Outcome::NotApplied.into(),
            ..Default::default()
        };
        let bare = with_detail(Code::NotFound, &detail);
        let wrapped = engram_proto::errors::rpc_status(bare.code(), bare.message(), bare.details());
        let wrapped = Status::with_details(bare.code(), bare.message(), wrapped.into());
        let error = Error::from_status(&wrapped, "n1");
        assert_eq!(error.code, "UNKNOWN_SPACE");
        assert_eq!(error, Error::from_status(&bare, "n1"));
    }

    #[test]
    fn an_unnamed_outcome_promises_nothing() {
        let detail = v1::ErrorDetail {
            code: "X".into(),
            ..Default::default()
        };
        let error = Error::from_status(&with_detail(Code::Internal, &detail), "n1");
        assert_eq!(error.outcome, Outcome::Unknown);
        assert!(!error.retryable);
    }

    #[test]
    fn a_broken_connection_is_retryable_and_its_outcome_unknown() {
        let error = Error::from_status(&Status::unknown("transport error"), "n1:7400");
        assert!(error.is_connection() && error.retryable);
        assert_eq!(error.outcome, Outcome::Unknown);
        assert!(error.message.contains("n1:7400"));
    }

    #[test]
    fn a_refused_connection_changed_nothing() {
        let io = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        let error = Error::from_status(&Status::from_error(Box::new(io)), "n1:7400");
        assert_eq!(error.code, "CONNECTION_REFUSED");
        assert_eq!(error.outcome, Outcome::NotApplied);
        assert!(error.retryable);
    }

    #[test]
    fn a_bare_refusal_is_final() {
        let error = Error::from_status(&Status::unauthenticated("no token"), "n1");
        assert_eq!(error.kind, ErrorKind::Unauthenticated);
        assert!(!error.retryable);
        assert_eq!(error.outcome, Outcome::NotApplied);
    }
}
