//! The exit codes and next steps of the errors of import, export and add.

use engram_client::Outcome;
use engram_import_export::Error;
use engram_import_export::formats::error::LoadError;

use crate::terminal::failure::{Exit, Failure};

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Load(error) => error.into(),
            Error::Client(error) => error.into(),
            Error::Interrupted(error) => Self::of_steps(error),
            Error::Usage { message, next } => Self::usage(message, next),
            Error::Refused { message, next } => Self::new(Exit::Refused, message, next),
            Error::Unavailable { message, next } => Self::new(Exit::Unavailable, message, next),
            Error::DiffRejected { code, message } => partly_applied(Self {
                code,
                ..Self::new(Exit::Refused, message, "correct the line")
            }),
            Error::DiffInterrupted(error) => partly_applied(Self::of_steps(error)),
        }
    }
}

fn partly_applied(mut failure: Failure) -> Failure {
    failure.message += "; a part of the diff may be applied";
    failure.next += "; then import the diff again";
    failure
}

/// The end of a load that the same command continues, as `advice` says.
pub(super) fn resumable(error: Error, advice: &str) -> Failure {
    match error {
        Error::Load(LoadError::Client { error }) => {
            let mut failure = Failure::of_steps(error);
            failure.next += &format!("; the same command {advice}");
            failure
        }
        other => other.into(),
    }
}

impl From<LoadError> for Failure {
    fn from(error: LoadError) -> Self {
        let message = error.to_string();
        match error {
            LoadError::Client { error } => {
                let is_refusal = !error.retryable && !error.hint.is_empty();
                let may_have_stored = error.outcome == Outcome::Unknown;
                let mut failure = Self::of_steps(error);
                if may_have_stored {
                    let first = match is_refusal || failure.exit == Exit::Refused {
                        true => failure.next.as_str(),
                        false => "engram cluster status",
                    };
                    failure.next = format!(
                        "{first}; then import again (memories are overwritten unchanged, but \
                         associations are counted again)"
                    );
                }
                failure
            }
            LoadError::Stopped { .. } => Self::new(
                Exit::Refused,
                message,
                "fix the line, or import with --on-error skip",
            ),
            LoadError::Colocate(_) => Self::usage(message, ""),
            LoadError::Io { .. }
            | LoadError::Npy { .. }
            | LoadError::RowCount { .. }
            | LoadError::Dimension { .. } => Self::usage(message, "engram help import"),
        }
    }
}
