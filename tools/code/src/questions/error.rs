//! Why a question has no answer.

use std::fmt::Display;

use super::item::Item;
#[cfg(not(target_family = "wasm"))]
use crate::git::GitError;

/// The text names the cause. It can quote stored text, so escape it for a terminal.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    #[error("space {space} holds no code index")]
    NotIndexed { space: String },
    /// The question needs what the indexer did not store then.
    #[error("an older version indexed {space}, and stored too little for this question")]
    Outdated { space: String },
    #[error(
        "no file or symbol is named {name:?}{}",
        listed("; similar names", similar)
    )]
    UnknownSymbol { name: String, similar: Vec<Item> },
    /// `has_more`: there are candidates beyond the listed ones.
    #[error(
        "{name:?} fits several definitions{}{}",
        listed("; choose one of these ids", candidates),
        if *has_more { "\nand more" } else { "" }
    )]
    AmbiguousSymbol {
        name: String,
        candidates: Vec<Item>,
        has_more: bool,
    },
    #[error("the branch {name:?} is not indexed; these are: {}", known.join(", "))]
    UnknownBranch { name: String, known: Vec<String> },
    /// The input is wrong, or exceeds a limit.
    #[error("{0}")]
    Invalid(String),
    #[cfg(not(target_family = "wasm"))]
    #[error(transparent)]
    Git(#[from] GitError),
    #[cfg(not(target_family = "wasm"))]
    #[error(transparent)]
    Client(Box<engram_client::Error>),
    /// A [`Reads`](super::Reads) other than the client failed.
    #[error(transparent)]
    Read(Box<dyn std::error::Error + Send + Sync>),
}

#[cfg(not(target_family = "wasm"))]
impl From<engram_client::Error> for Error {
    fn from(error: engram_client::Error) -> Self {
        Self::Client(Box::new(error))
    }
}

fn listed(heading: &str, items: &[Item]) -> String {
    let line = |item: &Item| format!("\n{}  ({}, line {})", item.id, item.kind, item.start_line);
    match items {
        [] => String::new(),
        _ => format!("{heading}:{}", String::from_iter(items.iter().map(line))),
    }
}

/// Fails unless the argument `what` is in `min..=max`.
pub(crate) fn within<T: PartialOrd + Display + Copy>(
    what: &str,
    value: T,
    min: T,
    max: T,
) -> Result<(), Error> {
    match (min..=max).contains(&value) {
        true => Ok(()),
        false => Err(Error::Invalid(format!(
            "{what} must be from {min} to {max}, not {value}"
        ))),
    }
}
