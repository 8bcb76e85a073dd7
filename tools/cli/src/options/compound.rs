//! Arguments of the form `ID[=NUMBER]`, in which the id may itself end in `=NUMBER`.
//!
//! If a memory has the whole text as its id, the argument names that memory. Otherwise a trailing
//! `=NUMBER` is the number. Flags that take the id as a word of its own need no lookup.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Args;
use engram_client::{Client, Error, ErrorKind, types as v1};
use engram_types::model::MemoryId;

use crate::context::ClientArgs;
use crate::terminal::failure::Failure;

/// Longest wait for one lookup, so that an unavailable partition does not use up the deadline.
const LOOKUP_LIMIT: Duration = Duration::from_secs(2);

/// An argument, read as an id and a number.
#[derive(Clone, Debug, PartialEq)]
pub struct Numbered {
    /// The argument as it was given.
    pub text: String,
    pub id: String,
    pub number: Option<f64>,
}

impl Numbered {
    /// Splits off a trailing `=NUMBER`.
    #[must_use]
    pub fn split(text: &str) -> Self {
        let (id, number) = split_number(text);
        let text = text.to_owned();
        Self { text, id, number }
    }

    /// Takes the whole text as the id.
    pub(crate) fn keep_whole(&mut self) {
        self.id.clone_from(&self.text);
        self.number = None;
    }

    #[must_use]
    pub fn is_ambiguous(&self) -> bool {
        self.number.is_some() && MemoryId::check(&self.text).is_ok()
    }
}

/// Decides between the two readings by looking the ids up.
pub struct Resolver<'a> {
    pub client: &'a Client,
    pub args: &'a ClientArgs,
    pub space: &'a str,
    pub stale: bool,
    /// The flags that are not ambiguous, for messages.
    pub exact_flags: &'static str,
}

impl Resolver<'_> {
    /// Keeps each argument whole that is the id of a memory.
    ///
    /// # Errors
    /// When no replica can say whether such a memory exists; the arguments are then unchanged.
    pub async fn resolve(&self, arguments: &mut [Numbered]) -> Result<(), Error> {
        let mut ambiguous: Vec<_> = arguments
            .iter_mut()
            .filter(|it| it.is_ambiguous())
            .collect();
        let texts = ambiguous.iter().map(|it| it.text.clone()).collect();
        let existing = self.existing(texts).await?;
        ambiguous.retain(|it| existing.contains(&it.text));
        let shorter = ambiguous.iter().map(|it| it.id.clone());
        let shorter = shorter.filter(|id| !id.is_empty()).collect();
        // This lookup only decides on a warning.
        let also_existing = self.existing(shorter).await.unwrap_or_default();
        for argument in ambiguous {
            if also_existing.contains(&argument.id) {
                self.args.output.warn(&format!(
                    "both {:?} and {:?} exist; using {0:?} (to choose, use {})",
                    argument.text, argument.id, self.exact_flags
                ));
            }
            argument.keep_whole();
        }
        Ok(())
    }

    /// Explains how an argument was split, if the id that remained turned out not to exist.
    pub(crate) fn explain_missing(&self, arguments: &[Numbered], missing: &[String]) {
        for Numbered { text, id, number } in arguments {
            if let Some(number) = number.filter(|_| missing.contains(id)) {
                self.args.output.warn(&format!(
                    "{text:?} was read as the id {id:?} and the number {number} (to give an id exactly, use {})",
                    self.exact_flags
                ));
            }
        }
    }

    /// The failure of the command itself, with a hint if a split may have caused it.
    #[must_use]
    pub fn refused(&self, arguments: &[Numbered], error: Error) -> Failure {
        let mut failure = Failure::from(error);
        if matches!(failure.code.as_str(), "OUT_OF_RANGE" | "MISSING_END")
            && arguments.iter().any(|it| it.number.is_some())
        {
            failure.next += &format!("; if =NUMBER is part of an id, use {}", self.exact_flags);
        }
        failure
    }

    async fn existing(&self, ids: Vec<String>) -> Result<BTreeSet<String>, Error> {
        let limit = LOOKUP_LIMIT.min(self.args.deadline);
        let space = self.client.with_deadline(limit).space(self.space);
        let first = match self.stale {
            true => v1::Consistency::Stale,
            false => v1::Consistency::Linearizable,
        };
        let missing = match space.missing(&ids, first).await {
            // The command itself may not need a majority in that partition.
            Err(error) if !self.stale && is_outage(&error) => {
                space.missing(&ids, v1::Consistency::Stale).await?
            }
            answer => answer?,
        };
        Ok(ids.into_iter().filter(|id| !missing.contains(id)).collect())
    }

    /// The failure of a command that cannot go on without the lookup.
    #[must_use]
    pub fn undecided(&self, error: Error) -> Failure {
        if !is_outage(&error) {
            return error.into();
        }
        let failure = Failure::from(error);
        Failure {
            message: format!(
                "cannot tell whether \"=NUMBER\" is part of an id: {}",
                failure.message
            ),
            next: format!("the same command with {}", self.exact_flags),
            ..failure
        }
    }
}

#[must_use]
pub fn is_outage(error: &Error) -> bool {
    matches!(
        error.kind,
        ErrorKind::Unavailable | ErrorKind::DeadlineExceeded
    )
}

#[derive(Clone, Debug, Args)]
#[group(skip)]
pub struct ExactEdgeArgs {
    /// Association of weight 1, with relation and id taken exactly as given. Repeatable
    #[arg(long, num_args = 2, value_names = ["RELATION", "ID"], allow_hyphen_values = true)]
    edge_to: Vec<String>,
    /// As --edge-to, with a weight in [0, 1]. Repeatable
    #[arg(long, num_args = 3, value_names = ["RELATION", "ID", "WEIGHT"], allow_hyphen_values = true)]
    weighted_edge: Vec<String>,
}

impl ExactEdgeArgs {
    /// `edge` takes the relation, the target and the weight.
    pub fn read<T>(&self, edge: fn(&str, &str, Option<f64>) -> T) -> Result<Vec<T>, Failure> {
        let plain = self.edge_to.as_chunks().0.iter();
        let mut edges = Vec::from_iter(plain.map(|[relation, to]| edge(relation, to, None)));
        for [relation, to, weight] in self.weighted_edge.as_chunks().0 {
            edges.push(edge(relation, to, Some(number("--weighted-edge", weight)?)));
        }
        Ok(edges)
    }
}

/// A number that is a word of its own after `flag`.
///
/// # Errors
/// When it is not a number.
pub fn number(flag: &str, text: &str) -> Result<f64, Failure> {
    text.parse().map_err(|_| {
        let message = format!("the last value of {flag} must be a number, not {text:?}");
        Failure::usage(message, "the same command with --help")
    })
}

/// `TEXT=NUMBER` in its parts; a text whose end is no number is taken whole, since ids may hold '='.
pub fn split_number(text: &str) -> (String, Option<f64>) {
    if let Some((head, number)) = text.rsplit_once('=')
        && let Ok(number) = number.parse()
    {
        return (head.to_owned(), Some(number));
    }
    (text.to_owned(), None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_split_off_only_when_they_are_numbers() {
        assert_eq!(split_number("dog=0.5"), ("dog".into(), Some(0.5)));
        assert_eq!(split_number("a=b"), ("a=b".into(), None));
        assert_eq!(split_number("a=b=1"), ("a=b".into(), Some(1.0)));
    }
}
