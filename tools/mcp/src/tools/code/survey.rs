//! The questions about a whole tree: what is unused, and what is copied.

use std::sync::Arc;

use engram_code::query::{DuplicateOptions, Duplicates, Unused, UnusedOptions};
use schemars::JsonSchema;
use serde::Deserialize;

use super::{default_limit, fitting, graph};
use crate::error::Error;
use crate::tools::retrieve::default_hits;
use crate::tools::{About, Context, Effect, Reply, Tool};

pub(super) fn unused_tool() -> Tool {
    Tool::new(&UNUSED, unused)
}

pub(super) fn duplicates_tool() -> Tool {
    Tool::new(&DUPLICATES, duplicates)
}

impl Reply for Unused {}
impl Reply for Duplicates {}

const UNUSED: About = About {
    name: "code_unused",
    title: "Find unused code",
    effect: Effect::Reads,
    description: "List the symbols that nothing in the repository uses. One with caveats is only \
        possibly unused: check each of them before you delete it.",
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Idle {
    /// Only the symbols in this file or directory of the repository.
    #[serde(default)]
    under: String,
    /// Also list what needs no use, such as tests, entry points, operators and decorated functions.
    #[serde(default)]
    all: bool,
    /// Most symbols.
    #[serde(default = "default_limit")]
    #[schemars(range(min = 1, max = 10_000))]
    limit: usize,
    /// An indexed git branch to read instead of the one that is checked out.
    #[serde(default)]
    branch: String,
    /// Read the past: a tag of the space, or an RFC 3339 time in UTC.
    #[serde(default)]
    as_of: String,
}

async fn unused(context: Arc<Context>, given: Idle) -> Result<Unused, Error> {
    let graph = graph(&context, &given.branch, &given.as_of).await?;
    let mut options = UnusedOptions::default();
    (options.under, options.all, options.limit) = (given.under, given.all, given.limit);
    // It reads the whole space, so it is asked only once.
    let whole = graph.unused(&options).await?;
    let shortened = |limit| {
        let mut answer = whole.clone();
        answer.truncated |= answer.symbols.len() > limit;
        answer.symbols.truncate(limit);
        std::future::ready(Ok(answer))
    };
    fitting(&context, given.limit, shortened).await
}

const DUPLICATES: About = About {
    name: "code_duplicates",
    title: "Find copied code",
    effect: Effect::Reads,
    description: "Find the groups of functions that are copies of each other: exact, with other \
        names, or with small edits. Use it to find where else a fix is needed, or what to merge.",
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Copied {
    /// Only the groups with a function in this file or directory of the repository.
    #[serde(default)]
    under: String,
    /// Ignores functions with fewer lines of code.
    #[serde(default = "default_min_lines")]
    min_lines: u32,
    /// How similar a copy must be. At 1, only names, comments and layout may differ.
    #[serde(default = "default_min_similarity")]
    #[schemars(range(min = 0.6, max = 1.0))]
    min_similarity: f64,
    /// Most groups.
    #[serde(default = "default_hits")]
    #[schemars(range(min = 1, max = 10_000))]
    limit: usize,
    /// An indexed git branch to read instead of the one that is checked out.
    #[serde(default)]
    branch: String,
    /// Read the past: a tag of the space, or an RFC 3339 time in UTC.
    #[serde(default)]
    as_of: String,
}

fn default_min_lines() -> u32 {
    DuplicateOptions::default().min_lines
}

fn default_min_similarity() -> f64 {
    DuplicateOptions::default().min_similarity
}

async fn duplicates(context: Arc<Context>, given: Copied) -> Result<Duplicates, Error> {
    let graph = graph(&context, &given.branch, &given.as_of).await?;
    let mut options = DuplicateOptions::default();
    (options.under, options.limit) = (given.under, given.limit);
    (options.min_lines, options.min_similarity) = (given.min_lines, given.min_similarity);
    let whole = graph.duplicates(&options).await?;
    let shortened = |limit| {
        let mut answer = whole.clone();
        answer.truncated |= answer.groups.len() > limit;
        answer.groups.truncate(limit);
        std::future::ready(Ok(answer))
    };
    fitting(&context, given.limit, shortened).await
}
