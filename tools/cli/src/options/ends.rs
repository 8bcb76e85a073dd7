//! How `associate`, `strengthen` and `remember` report an end that has no memory.

use clap::Args;
use engram_client::{Ends, EndsPolicy};
use serde_json::{Value, json};

use crate::terminal::text::escape;

// No doc comment: clap would show it as the help of the commands that use it.
#[derive(Clone, Copy, Debug, Args)]
pub struct EndsArgs {
    /// Store nothing unless both ends of each association exist [default: store it and warn]
    #[arg(long)]
    pub require_ends: bool,
}

impl EndsArgs {
    #[must_use]
    pub fn policy(self) -> EndsPolicy {
        match self.require_ends {
            true => EndsPolicy::Require,
            false => EndsPolicy::Report,
        }
    }
}

/// The ids that have no memory; `None` if the ends were not checked.
#[must_use]
pub fn missing(ends: &Ends) -> Option<&[String]> {
    match ends {
        Ends::Present => Some(&[]),
        Ends::Missing(ids) => Some(ids),
        _ => None,
    }
}

pub fn add_json(answer: &mut Value, ends: &Ends) {
    answer["ends_checked"] = json!(missing(ends).is_some());
    answer["missing_ends"] = json!(missing(ends));
}

/// Lines to append to the answer; empty if every end exists.
#[must_use]
pub fn text(ends: &Ends, from: &str) -> String {
    if let Ends::NotChecked(error) = ends {
        return format!("\nwarning: ends not checked: {}", escape(&error.message));
    }
    let line = |id: &String| {
        let end = if id == from { "source" } else { "target" };
        format!(
            "\nwarning: the {end} {} is missing: reads skip the association until that memory exists",
            escape(id)
        )
    };
    missing(ends).unwrap_or_default().iter().map(line).collect()
}
