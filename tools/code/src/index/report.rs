//! What a run tells its caller.

use std::path::PathBuf;

use engram_client::ErrorKind;
use serde::Serialize;

use crate::git::GitError;
use crate::schema::IndexState;

/// What one run did.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Report {
    /// The space or `SPACE@BRANCH` that was written.
    pub space: String,
    /// The run created that space or branch.
    pub created: bool,
    /// The run compared every record with the space, because the cache did not describe it.
    pub compared_all: bool,
    /// What the space holds now.
    pub state: IndexState,
    pub files_parsed: u64,
    pub files_resolved: u64,
    /// Files of the tree with syntax errors or beyond a limit, which are indexed as far as possible.
    pub files_partial: u64,
    /// Memories of files and symbols.
    pub added: u64,
    pub updated: u64,
    pub removed: u64,
    /// Added and updated memories whose content was written. No other needs an embedding.
    pub texts_written: u64,
    pub associations_written: u64,
    /// Removed memories whose authored data went to their new id.
    pub moved: u64,
    /// Removed memories that stay, with the label `code:removed`, for their authored data.
    pub kept: u64,
    /// All files of the tree that are not indexed, by path.
    pub skipped: Vec<Skipped>,
    /// The files that may use indexed code, but are in another language or not checked out.
    pub unread: Vec<Skipped>,
    /// The files that have changed since a SCIP index covered them.
    pub scip_stale: Vec<String>,
    /// The links that lead nowhere, in the documents that the run looked at.
    pub dead_links: Vec<String>,
    pub warnings: Vec<String>,
    pub millis: u64,
}

impl Report {
    /// Whether the run changed a file or symbol in the space.
    pub fn has_changes(&self) -> bool {
        self.added + self.updated + self.removed > 0
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Skipped {
    pub path: String,
    pub reason: String,
}

/// How many files of a stage are done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Progress {
    pub stage: Stage,
    pub done: u64,
    pub total: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Stage {
    Parsing,
    /// Resolving, embedding and writing.
    Writing,
}

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum IndexError {
    #[error("cannot read the directory {}: {cause}", path.display())]
    Root {
        path: PathBuf,
        cause: std::io::Error,
    },
    #[error("the tree has more than {0} source files")]
    TooManyFiles(usize),
    #[error(transparent)]
    Git(#[from] GitError),
    #[error("space {space} exists, and its embedder is {}", if actual.is_empty() { "none" } else { actual })]
    OtherEmbedder { space: String, actual: String },
    #[error("another run changed the index of {0} at the same time")]
    Concurrent(String),
    #[error("the git branch changed while the tree was read")]
    BranchChanged,
    #[error("cannot watch the tree: {0}")]
    Watch(String),
    /// The text names the file, the line and the cause.
    #[error("{0}")]
    AuthoredFile(String),
    #[error("cannot use the SCIP index {}: {reason}", path.display())]
    Scip { path: PathBuf, reason: String },
    /// The text names the space, or its repository.
    #[error("{0} holds another source tree, whose files this run would remove")]
    OtherTree(String),
    #[error("the directory is empty, so this run would remove all files of {0}")]
    EmptyTree(String),
    /// The run does not fit the repositories that the space holds.
    #[error("{0}")]
    Repository(String),
    #[error(transparent)]
    Client(#[from] engram_client::Error),
}

impl IndexError {
    /// Whether the next run may succeed although the user changes nothing.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Concurrent(_) | Self::BranchChanged => true,
            Self::Client(error) => {
                error.retryable
                    || matches!(
                        error.kind,
                        ErrorKind::Unavailable | ErrorKind::DeadlineExceeded
                    )
            }
            _ => false,
        }
    }
}
