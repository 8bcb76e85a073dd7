//! A team's workflow around the code graph. The guide is docs/guides/code-team.md.
//!
//! Git's hooks (`hooks`) start a run that makes the space follow the clone's refs (`follow`). A check
//! compares the open branches (`check`, `rules`), judges their conflicts by the repository's hooks
//! file (`policy`), and announces each once (`notices`). `review` describes one branch.
//!
//! What must hold: nothing in a repository takes effect before the user has trusted it, and no secret
//! reaches a file or a message.

mod check;
mod checkout;
mod follow;
mod hooks;
mod notices;
mod patterns;
mod policy;
mod review;
mod rules;

use std::io;
use std::path::{Path, PathBuf};

use engram_client::{Client, ErrorKind};
use engram_seams::Seams;
use serde::{Deserialize, Serialize};

pub use self::check::{BranchConflict, Check, Party, Resolution, Unchecked};
pub use self::checkout::Checkout;
pub use self::follow::{FollowOptions, Followed, Indexed};
pub use self::hooks::{Activity, Hook, HookState, LastRun, Queue, Settings, Status, Turn};
pub use self::notices::{Announced, Post, Refusal};
pub use self::policy::{HOOKS_FILE, Trust};
pub use self::review::{Document, Owners, Review, ReviewedChange};
use crate::git::GitError;
use crate::index::IndexError;
use crate::query::{self, Home};
use crate::schema::IndexState;

/// The text can quote users' text, so escape it for a terminal.
#[derive(Debug, thiserror::Error)]
pub enum TeamError {
    #[error("{cause}")]
    Invalid { cause: String, next: &'static str },
    #[error("{}: {cause}", path.display())]
    File { path: PathBuf, cause: io::Error },
    #[error(transparent)]
    Git(#[from] GitError),
    #[error(transparent)]
    Index(Box<IndexError>),
    #[error(transparent)]
    Query(#[from] query::Error),
}

impl TeamError {
    fn invalid(cause: impl Into<String>, next: &'static str) -> Self {
        let cause = cause.into();
        Self::Invalid { cause, next }
    }

    fn at(path: &Path) -> impl Fn(io::Error) -> Self {
        move |cause| Self::File {
            path: path.to_owned(),
            cause,
        }
    }

    /// Whether the next attempt may succeed although the user changes nothing.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Index(error) => error.is_transient(),
            Self::Query(query::Error::Client(error)) => {
                error.retryable
                    || [ErrorKind::Unavailable, ErrorKind::DeadlineExceeded].contains(&error.kind)
            }
            _ => false,
        }
    }
}

impl From<IndexError> for TeamError {
    fn from(error: IndexError) -> Self {
        Self::Index(Box::new(error))
    }
}

impl From<engram_client::Error> for TeamError {
    fn from(error: engram_client::Error) -> Self {
        Self::Query(error.into())
    }
}

/// Where a repository is indexed. The fields are as in [`IndexOptions`](crate::index::IndexOptions).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Destination {
    /// Without a branch or a point.
    pub space: String,
    pub repository: Option<String>,
    pub embedder: Option<String>,
    pub default_branch: Option<String>,
}

impl Destination {
    pub fn new(space: impl Into<String>) -> Self {
        Self {
            space: space.into(),
            ..Self::default()
        }
    }

    fn check(&self) -> Result<(), TeamError> {
        match self.space.is_empty() || self.space.contains(['@', ':']) {
            true => Err(TeamError::invalid(
                format!("{:?} is not the name of a space", self.space),
                "--space without @ or :, because the branch follows git",
            )),
            false => Ok(()),
        }
    }
}

/// A clone, and the space in which it is indexed.
#[derive(Clone)]
pub struct Team {
    checkout: Checkout,
    destination: Destination,
    home: Home,
    seams: Seams,
}

impl Team {
    /// The space need not exist yet.
    ///
    /// # Errors
    /// When the space cannot be read, or holds several repositories and none is named.
    pub async fn open(
        client: &Client,
        seams: &Seams,
        checkout: Checkout,
        destination: Destination,
    ) -> Result<Self, TeamError> {
        destination.check()?;
        let state = match Box::pin(IndexState::read(&client.space(&destination.space))).await {
            Err(error) if error.kind == ErrorKind::NotFound => None,
            state => state?,
        };
        let name = destination.repository.clone();
        if name.is_none() && state.is_some_and(|it| !it.repositories.is_empty()) {
            let cause = format!("{} holds several repositories", destination.space);
            return Err(TeamError::invalid(
                cause,
                "the same command with --repo NAME",
            ));
        }
        let home = Home {
            client: client.clone(),
            space: destination.space.clone(),
            name,
        };
        Ok(Self {
            checkout,
            destination,
            home,
            seams: seams.clone(),
        })
    }

    /// Runs git or reads files off the async threads.
    async fn locally<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Checkout) -> Result<T, TeamError> + Send + 'static,
    ) -> Result<T, TeamError> {
        let checkout = self.checkout.clone();
        self.seams.blocking(move || work(&checkout)).await
    }
}
