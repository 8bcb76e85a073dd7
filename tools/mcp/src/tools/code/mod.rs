//! The questions about a code graph. They are listed only if the server has a code space.

mod survey;

use std::sync::Arc;

use engram_code::query::{
    self, Callees, Callers, CodeGraph, ConflictOptions, CycleOptions, Cycles, Found, Impact,
    ImpactOptions, Sides, Tier,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::retrieve::{default_hits, default_tokens};
use super::{About, Context, Effect, Reply, Tool, json_bytes};
use crate::error::Error;

/// Converts the size of a page into the greatest token budget.
const BYTES_PER_TOKEN: usize = 4;

pub(super) fn tools() -> Vec<Tool> {
    vec![
        Tool::new(&FIND, find),
        Tool::new(&CONTEXT, pack_context),
        Tool::new(&CALLERS, callers),
        Tool::new(&CALLEES, callees),
        Tool::new(&IMPACT, impact),
        Tool::new(&CYCLES, cycles),
        survey::unused_tool(),
        survey::duplicates_tool(),
        Tool::new(&CONFLICTS, conflicts),
    ]
}

impl Reply for Found {}
impl Reply for query::Context {}
impl Reply for Callers {}
impl Reply for Callees {}
impl Reply for Impact {}
impl Reply for Cycles {}
impl Reply for Comparison {}

impl From<query::Error> for Error {
    fn from(error: query::Error) -> Self {
        match error {
            query::Error::Client(cause) => Self::Client(cause),
            query::Error::Outdated { .. } => Self::Invalid(format!(
                "{error}; the user can renew the index with engram code index"
            )),
            query::Error::NotIndexed { .. } => Self::Invalid(format!(
                "{error}; the user can make one with engram code index"
            )),
            other => Self::Invalid(other.to_string()),
        }
    }
}

/// The graph of the branch that is checked out, unless a branch or a past state is named.
async fn graph(context: &Context, branch: &str, as_of: &str) -> Result<CodeGraph, Error> {
    // A code graph is shared by all scopes.
    let client = context.client.without_scope();
    let space = client.space(context.options.code_space.clone().unwrap_or_default());
    let space = if as_of.is_empty() {
        space
    } else {
        space.as_of(as_of)
    };
    let graph = CodeGraph::new(&client, space.name());
    Ok(if branch.is_empty() {
        graph.checked_out(&context.options.code_path).await?
    } else {
        graph.branch(branch).await?
    })
}

/// Asks again with a lower limit until the answer fits into a page. The answer then says that it
/// is truncated.
async fn fitting<R: Serialize, F: Future<Output = Result<R, query::Error>>>(
    context: &Context,
    mut limit: usize,
    ask: impl Fn(usize) -> F,
) -> Result<R, Error> {
    let page_bytes = context.options.page_bytes;
    loop {
        let answer = Box::pin(ask(limit)).await?;
        let bytes = json_bytes(&answer);
        if bytes <= page_bytes {
            return Ok(answer);
        }
        if limit == 1 {
            return Err(Error::Invalid(format!(
                "the shortest answer has {bytes} bytes, and a page has {page_bytes}; ask about \
                 something smaller, or have the server started with a greater --page-bytes"
            )));
        }
        limit = (limit * page_bytes / bytes).min(limit * 3 / 4).max(1);
    }
}

fn default_limit() -> usize {
    50
}

fn default_depth() -> u32 {
    ImpactOptions::default().depth
}

const FIND: About = About {
    name: "code_find",
    title: "Find code",
    effect: Effect::Reads,
    description: "Find the functions, types, files and documents of the repository that answer a \
        question or have a name. An exact name comes first. Returns ids, locations and signatures; \
        code_context returns the text. In every code tool, index says which commit the answer is \
        from, and index.warnings what it may lack.",
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Find {
    /// A question, some keywords, or a name.
    query: String,
    /// Most hits.
    #[serde(default = "default_hits")]
    #[schemars(range(min = 1, max = 200))]
    limit: usize,
    /// An indexed git branch to read instead of the one that is checked out.
    #[serde(default)]
    branch: String,
    /// Read the past: a tag of the space, or an RFC 3339 time in UTC.
    #[serde(default)]
    as_of: String,
}

async fn find(context: Arc<Context>, given: Find) -> Result<Found, Error> {
    let graph = graph(&context, &given.branch, &given.as_of).await?;
    fitting(&context, given.limit, |limit| {
        graph.find(&given.query, limit)
    })
    .await
}

const CONTEXT: About = About {
    name: "code_context",
    title: "Gather code",
    effect: Effect::Reads,
    description: "Get the code that answers a question as one text within a token budget. Each \
        passage is under a line [PATH:LINES] to cite, and the best ones are followed by the signatures \
        of their callers and callees. Use it before you read or change unfamiliar code.",
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Question {
    /// A question, a description of the task, or a name.
    query: String,
    /// Most tokens of the text. The server may allow fewer.
    #[serde(default = "default_tokens")]
    #[schemars(range(min = 1))]
    tokens: usize,
    /// An indexed git branch to read instead of the one that is checked out.
    #[serde(default)]
    branch: String,
    /// Read the past: a tag of the space, or an RFC 3339 time in UTC.
    #[serde(default)]
    as_of: String,
}

async fn pack_context(context: Arc<Context>, given: Question) -> Result<query::Context, Error> {
    let graph = graph(&context, &given.branch, &given.as_of).await?;
    let allowed = query::limits::TOKENS_MAX.min(context.options.page_bytes / BYTES_PER_TOKEN);
    fitting(&context, given.tokens.min(allowed), |tokens| {
        graph.context(&given.query, tokens)
    })
    .await
}

const CALLERS: About = About {
    name: "code_callers",
    title: "List callers",
    effect: Effect::Reads,
    description: "List what calls a symbol, with the line, how the call was resolved, and a \
        confidence. references are its other uses. Places in unresolved and unresolved_references have \
        the same name and may use it too, and caveats say how else it may be used. It is unused only if \
        all five lists are empty.",
};

const CALLEES: About = About {
    name: "code_callees",
    title: "List callees",
    effect: Effect::Reads,
    description: "List what a symbol calls, with the line, how the call was resolved, and a \
        confidence. Also names its unresolved calls, and those that leave the project.",
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Calls {
    /// An id such as src/auth.ts:Auth.login, a qualified name, a name, or PATH:LINE.
    symbol: String,
    /// Most results.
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

async fn callers(context: Arc<Context>, given: Calls) -> Result<Callers, Error> {
    let graph = graph(&context, &given.branch, &given.as_of).await?;
    fitting(&context, given.limit, |limit| {
        graph.callers(&given.symbol, limit)
    })
    .await
}

async fn callees(context: Arc<Context>, given: Calls) -> Result<Callees, Error> {
    let graph = graph(&context, &given.branch, &given.as_of).await?;
    fitting(&context, given.limit, |limit| {
        graph.callees(&given.symbol, limit)
    })
    .await
}

const IMPACT: About = About {
    name: "code_impact",
    title: "Assess impact",
    effect: Effect::Reads,
    description: "Rank what depends, directly or indirectly, on a symbol, a file, or the changes of \
        the working tree, with the path for each. Give either symbol or diff. Use it before you change \
        something, and to choose what to test or review afterwards. Read caveats before you trust an \
        empty list.",
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Changing {
    /// An id such as src/auth.ts:Auth.login, a qualified name, a name, PATH:LINE, or a file.
    #[serde(default)]
    symbol: String,
    /// A git revision, such as main or HEAD. Starts from what the working tree changed since its
    /// merge base with that revision.
    #[serde(default)]
    diff: String,
    /// Most steps from the change to a dependent.
    #[serde(default = "default_depth")]
    #[schemars(range(min = 1, max = 32))]
    depth: u32,
    /// Most dependents.
    #[serde(default = "default_limit")]
    #[schemars(range(min = 1, max = 1_000))]
    limit: usize,
    /// Leaves out paths whose confidence is lower, from 0 to 1.
    #[serde(default)]
    min_confidence: f64,
    /// An indexed git branch to read instead of the one that is checked out.
    #[serde(default)]
    branch: String,
    /// Read the past: a tag of the space, or an RFC 3339 time in UTC.
    #[serde(default)]
    as_of: String,
}

async fn impact(context: Arc<Context>, given: Changing) -> Result<Impact, Error> {
    if given.symbol.is_empty() == given.diff.is_empty() {
        return Err(Error::Invalid("give either symbol or diff".to_owned()));
    }
    let graph = graph(&context, &given.branch, &given.as_of).await?;
    let (graph, given, directory) = (&graph, &given, &context.options.code_path);
    let ask = |limit| async move {
        let mut options = ImpactOptions::default();
        (options.depth, options.limit, options.min_confidence) =
            (given.depth, limit, given.min_confidence);
        match given.diff.is_empty() {
            true => graph.impact(&given.symbol, &options).await,
            false => graph.impact_of_diff(directory, &given.diff, &options).await,
        }
    };
    fitting(&context, given.limit, ask).await
}

const CYCLES: About = About {
    name: "code_cycles",
    title: "Find cycles",
    effect: Effect::Reads,
    description: "Find the groups of files that import each other, or of symbols that call each \
        other, with a shortest cycle for each group.",
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Circular {
    /// Follow calls between symbols instead of imports between files.
    #[serde(default)]
    calls: bool,
    /// Most groups.
    #[serde(default = "default_hits")]
    #[schemars(range(min = 1, max = 1_000))]
    limit: usize,
    /// Ignores references whose confidence is lower, from 0 to 1.
    #[serde(default)]
    min_confidence: f64,
    /// An indexed git branch to read instead of the one that is checked out.
    #[serde(default)]
    branch: String,
    /// Read the past: a tag of the space, or an RFC 3339 time in UTC.
    #[serde(default)]
    as_of: String,
}

async fn cycles(context: Arc<Context>, given: Circular) -> Result<Cycles, Error> {
    let graph = &graph(&context, &given.branch, &given.as_of).await?;
    let ask = |limit| async move {
        let mut options = CycleOptions::default();
        (options.calls, options.limit, options.min_confidence) =
            (given.calls, limit, given.min_confidence);
        graph.cycles(&options).await
    };
    fitting(&context, given.limit, ask).await
}

const CONFLICTS: About = About {
    name: "code_conflicts",
    title: "Compare branches",
    effect: Effect::Reads,
    description: "Find where the changes of two indexed git branches collide, also where git would \
        merge them cleanly. Tier 1: both changed a symbol. Tier 2: one removed a symbol or changed its \
        signature, and the other uses it. Tier 3, for review: something depends on changes of both.",
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct Branches {
    /// An indexed git branch. It may be the default branch.
    branch_a: String,
    /// The other branch.
    branch_b: String,
    /// Most conflicts of each tier.
    #[serde(default = "default_limit")]
    #[schemars(range(min = 1, max = 10_000))]
    limit: usize,
    /// Compare the branches as they were at an RFC 3339 time in UTC.
    #[serde(default)]
    as_of: String,
}

#[derive(Serialize, JsonSchema)]
struct Comparison {
    #[serde(flatten)]
    sides: Sides,
    tiers: Vec<Tier>,
}

async fn conflicts(context: Arc<Context>, given: Branches) -> Result<Comparison, Error> {
    let graph = graph(&context, "", &given.as_of).await?;
    let (graph, given, directory) = (&graph, &given, &context.options.code_path);
    let ask = |limit| async move {
        let mut options = ConflictOptions::default();
        (options.limit, options.repository) = (limit, Some(directory.clone()));
        let mut comparison = graph
            .conflicts(&given.branch_a, &given.branch_b, &options)
            .await?;
        let mut tiers = Vec::new();
        while let Some(tier) = comparison.next_tier().await? {
            tiers.push(tier);
        }
        Ok(Comparison {
            sides: comparison.sides().clone(),
            tiers,
        })
    };
    fitting(&context, given.limit, ask).await
}
