//! How commands end: exit codes, and messages that say what to try next.

use std::fmt;

use engram_client::{Error, ErrorKind, Outcome};

use super::text::{escape, escape_lines};

/// The ways to write a time where a command takes a point in the past.
pub(crate) const TIME_FORMS: &str = "a date (2026-05-01), a time with its zone \
    (2026-05-01T12:00:00Z or 2026-05-01T14:00+02:00), or an age (\"2h ago\")";

/// Exit codes; stable, since scripts branch on them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    Ok = 0,
    /// The answer is no: replicas differ, the memory is not there.
    Negative = 1,
    /// The command line is wrong, or a file that it names.
    Usage = 2,
    /// Nobody answered, or it is unknown whether the change was applied.
    Unavailable = 3,
    /// The cluster refused: invalid, already there, not there, not allowed.
    Refused = 4,
}

impl Exit {
    /// The end of a command whose answer is yes or no.
    pub(crate) fn answer(is_yes: bool) -> Self {
        if is_yes { Self::Ok } else { Self::Negative }
    }
}

/// Shown by `engram help exit-codes`.
pub const EXIT_CODES: &str = "\
Exit codes:
  0  success
  1  negative result (for example, verify found a difference, get found no such memory, or
     a merge has open conflicts)
  2  invalid command line, or an unusable file or directory
  3  no node responded in time, or it is unknown whether the change was applied
  4  request refused (invalid, already exists, not found or not permitted); nothing was changed,
     except for earlier steps of a command such as import or add, which the message names";

/// A command that did not get its answer.
#[derive(Clone, Debug)]
pub struct Failure {
    pub exit: Exit,
    pub code: String,
    pub message: String,
    pub outcome: Option<Outcome>,
    /// The command or step to try next.
    pub next: String,
}

impl Failure {
    pub fn new(exit: Exit, message: impl Into<String>, next: impl Into<String>) -> Self {
        let code = match exit {
            Exit::Usage => "USAGE",
            Exit::Unavailable => "UNAVAILABLE",
            Exit::Ok | Exit::Negative | Exit::Refused => "REFUSED",
        };
        Self {
            exit,
            code: code.to_owned(),
            message: message.into(),
            outcome: None,
            next: next.into(),
        }
    }

    pub fn usage(message: impl Into<String>, next: impl Into<String>) -> Self {
        Self::new(Exit::Usage, message, next)
    }

    /// The end of a command that writes in several steps. The client calls its outcome unknown once a
    /// step has been stored, but a refusal that repeating cannot overcome is still a refusal.
    pub(crate) fn of_steps(mut error: Error) -> Self {
        if error.outcome != Outcome::Unknown || !is_lasting(&error) {
            return error.into();
        }
        error.outcome = Outcome::NotApplied;
        error.message += "; what was written before that stays";
        Self {
            outcome: None,
            ..error.into()
        }
    }

    /// For scripts that asked for JSON.
    #[must_use]
    pub fn json(&self) -> serde_json::Value {
        let outcome = self.outcome.map(|outcome| outcome.to_string());
        serde_json::json!({ "error": {
            "code": self.code,
            "message": self.message,
            "outcome": outcome,
            // As HTTP spells it.
            "outcome_code": outcome.as_ref().map(|it| it.replace(' ', "_")),
            "next": self.next,
        }})
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let message = match self.outcome {
            // A node's message is one line.
            Some(_) => escape(&self.message).into_owned(),
            // Further lines are indented, so that none can pass for a message or a suggestion.
            None => escape_lines(&self.message).replace('\n', "\n  | "),
        };
        write!(f, "error: {message}")?;
        if self.outcome == Some(Outcome::Unknown) {
            f.write_str("\n  It is unknown whether the change was applied.")?;
        }
        if !self.next.is_empty() {
            write!(f, "\n  try: {}", escape(&self.next))?;
        }
        Ok(())
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let next = if error.hint.is_empty() {
            next_step(&error)
        } else if error.code == "UNKNOWN_TAG" {
            // Any point that begins with a letter is a tag, also "yesterday" and the output of `date`.
            format!("{}; if you meant a time, write {TIME_FORMS}", error.hint)
        } else {
            error.hint.clone()
        };
        // The protocol has no outcome for a call that fails after all of it was applied.
        let (exit, outcome) = match error.code.as_str() {
            "CONSTRAINT_BROKEN" => (Exit::Negative, None),
            _ => (exit_of(&error), Some(error.outcome)),
        };
        Self {
            exit,
            message: format!("{} ({})", error.message, error.code),
            code: error.code,
            outcome,
            next,
        }
    }
}

impl From<std::io::Error> for Failure {
    fn from(error: std::io::Error) -> Self {
        Self::usage(error.to_string(), "")
    }
}

/// Whether a node refused for a reason that stays until someone removes it.
fn is_lasting(error: &Error) -> bool {
    !error.retryable
        && matches!(
            error.kind,
            ErrorKind::Invalid
                | ErrorKind::NotFound
                | ErrorKind::Exhausted
                | ErrorKind::Unauthenticated
                | ErrorKind::PermissionDenied
        )
}

fn exit_of(error: &Error) -> Exit {
    if error.outcome == Outcome::Unknown {
        return Exit::Unavailable;
    }
    match error.kind {
        ErrorKind::Unavailable | ErrorKind::DeadlineExceeded | ErrorKind::Internal => {
            Exit::Unavailable
        }
        ErrorKind::Exhausted if error.retryable => Exit::Unavailable,
        _ if matches!(
            error.code.as_str(),
            "NO_ENDPOINT" | "BAD_ENDPOINT" | "BAD_TOKEN"
        ) =>
        {
            Exit::Usage
        }
        _ => Exit::Refused,
    }
}

fn next_step(error: &Error) -> String {
    let next = match error.kind {
        ErrorKind::Unavailable => "engram cluster status, or use another node with --endpoint",
        ErrorKind::DeadlineExceeded => "a longer --deadline, or engram cluster partitions",
        ErrorKind::NotFound => "engram space list",
        ErrorKind::AlreadyExists => "engram space describe NAME",
        ErrorKind::Unauthenticated => {
            "--token or --token-file (create a token with engram token create)"
        }
        ErrorKind::PermissionDenied => "a token with a higher role",
        ErrorKind::Conflict if error.code == "CONSTRAINT_VIOLATED" => {
            "engram query SPACE 'SHOW CONSTRAINTS'"
        }
        ErrorKind::Conflict => {
            "read the memory again (engram get) and retry with its current version"
        }
        ErrorKind::Unsupported => "engram cluster nodes, to compare versions",
        ErrorKind::Exhausted => "the same command later, or a smaller request",
        ErrorKind::Invalid => "the same command with --help",
        _ => "engram cluster status",
    };
    next.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(kind: ErrorKind, outcome: Outcome) -> Error {
        Error {
            kind,
            code: "X".into(),
            message: "x".into(),
            outcome,
            retryable: false,
            hint: String::new(),
            leader_hint: None,
        }
    }

    #[test]
    fn an_unknown_outcome_is_never_called_refused() {
        for kind in [ErrorKind::Invalid, ErrorKind::Conflict, ErrorKind::Internal] {
            assert_eq!(exit_of(&error(kind, Outcome::Unknown)), Exit::Unavailable);
        }
        assert_eq!(
            exit_of(&error(ErrorKind::NotFound, Outcome::NotApplied)),
            Exit::Refused
        );
        assert_eq!(
            exit_of(&error(ErrorKind::Unavailable, Outcome::NotApplied)),
            Exit::Unavailable
        );
    }

    #[test]
    fn a_lasting_refusal_after_earlier_steps_is_not_to_be_retried() {
        let full = error(ErrorKind::Exhausted, Outcome::Unknown);
        let failure = Failure::of_steps(full.clone());
        assert_eq!((failure.exit, failure.outcome), (Exit::Refused, None));
        let busy = Error {
            retryable: true,
            ..full
        };
        // As for REQUEST_TOO_OLD.
        let forgotten = error(ErrorKind::Conflict, Outcome::Unknown);
        for error in [busy, forgotten] {
            assert_eq!(Failure::of_steps(error).exit, Exit::Unavailable);
        }
    }

    #[test]
    fn an_outcome_is_also_spelled_as_over_http() {
        for (outcome, words, code) in [
            (Outcome::NotApplied, "not applied", "not_applied"),
            (Outcome::Applied, "applied", "applied"),
            (Outcome::Unknown, "unknown", "unknown"),
        ] {
            let json = Failure::from(error(ErrorKind::Invalid, outcome)).json();
            assert_eq!(json["error"]["outcome"], words);
            assert_eq!(json["error"]["outcome_code"], code);
        }
        let json = Failure::usage("x", "").json();
        assert_eq!(
            json["error"].get("outcome_code"),
            Some(&serde_json::Value::Null)
        );
    }

    #[test]
    fn every_error_says_what_to_try_next() {
        for kind in [
            ErrorKind::Unavailable,
            ErrorKind::NotFound,
            ErrorKind::Invalid,
        ] {
            let failure = Failure::from(error(kind, Outcome::NotApplied));
            assert!(failure.to_string().contains("\n  try: "), "{failure}");
        }
    }
}
