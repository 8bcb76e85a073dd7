//! Why reading or loading a file ended early, and what the user can do about it.

use engram_client::Outcome;

use super::npy::NpyError;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::text::shell_word;

/// Why loading ended early. What was acknowledged before stays.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    #[error("{file}: {error}")]
    Io { file: String, error: std::io::Error },
    #[error("{file}: {error}")]
    Npy { file: String, error: NpyError },
    #[error(
        "{embeddings} has {rows} rows, but {memories} has {lines} lines with a record; each record needs one row"
    )]
    RowCount {
        embeddings: String,
        rows: usize,
        memories: String,
        lines: u64,
    },
    #[error("{embeddings} has rows of dimension {actual}, but the space has dimension {expected}")]
    Dimension {
        embeddings: String,
        actual: usize,
        expected: u32,
    },
    #[error("{file}, line {line}: {reason} ({code})")]
    Stopped {
        file: String,
        line: u64,
        code: String,
        reason: String,
    },
    #[error("{error}")]
    Client { error: engram_client::Error },
    /// A bulk load is all or nothing in each partition, and this one has filled some of them.
    #[error(
        "{failed} of {partitions} partitions may not have been loaded; the first error: {reason}"
    )]
    Partly {
        load: String,
        failed: usize,
        partitions: usize,
        reason: String,
    },
    #[error("{error}")]
    Interrupted {
        load: String,
        error: Box<engram_client::Error>,
    },
}

impl From<engram_client::Error> for LoadError {
    fn from(error: engram_client::Error) -> Self {
        Self::Client { error }
    }
}

pub(crate) fn io_error(file: &str) -> impl Fn(std::io::Error) -> LoadError {
    let file = file.to_owned();
    move |error| LoadError::Io {
        file: file.clone(),
        error,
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
            LoadError::Interrupted { load, error } => {
                let mut failure = Self::from(*error);
                if failure.outcome.is_some() {
                    failure.next = again(&load);
                }
                failure
            }
            LoadError::Partly { load, .. } => Self::new(Exit::Unavailable, message, again(&load)),
            LoadError::Stopped { .. } => Self::new(
                Exit::Refused,
                message,
                "fix the line, or import with --on-error skip",
            ),
            LoadError::Io { .. }
            | LoadError::Npy { .. }
            | LoadError::RowCount { .. }
            | LoadError::Dimension { .. } => Self::usage(message, "engram help import"),
        }
    }
}

/// A bulk load applies once to each partition, however often it is repeated.
fn again(load: &str) -> String {
    let load = shell_word(load);
    format!("the same command with --load {load}, which loads only the remaining partitions")
}
