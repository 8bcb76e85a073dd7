//! Why reading or loading a file ended early.

use super::npy::NpyError;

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
    /// Why `--colocate` cannot place these records.
    #[error("{0}")]
    Colocate(String),
    #[error("{error}")]
    Client { error: engram_client::Error },
}

impl From<engram_client::Error> for LoadError {
    fn from(error: engram_client::Error) -> Self {
        Self::Client { error }
    }
}

pub fn io_error(file: &str) -> impl Fn(std::io::Error) -> LoadError + use<> {
    let file = file.to_owned();
    move |error| LoadError::Io {
        file: file.clone(),
        error,
    }
}
