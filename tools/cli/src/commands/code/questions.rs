//! The commands of `engram code` that read a graph.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use engram_code::query::{CodeGraph, ConflictOptions, CycleOptions, Error, ImpactOptions, Index};
use serde::Serialize;
use serde_json::json;

use super::answers::{self, provenance};
use super::{authored, conflicts, survey};
use crate::context::ClientArgs;
use crate::options::point::{AsOfArgs, without_point};
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{Output, note, verbatim};
use crate::terminal::text::shell_word;

#[derive(Clone, Debug, Subcommand)]
pub(super) enum Question {
    /// Find the symbols, files and documents that answer a question; an exact name comes first
    Find(FindArgs),
    /// Print the code that answers a question, with its callers and callees, within a token budget
    Context(ContextArgs),
    /// List what calls a symbol or uses it otherwise, and the unresolved uses of its name
    Callers(CallsArgs),
    /// List what a symbol calls, and its unresolved calls
    Callees(CallsArgs),
    /// Rank what depends on a symbol, a file or the changes of the working tree
    Impact(ImpactArgs),
    /// Find cycles of imports or calls; the exit code is 1 if there are any
    Cycles(CyclesArgs),
    /// List the symbols that nothing uses, and for each the reasons to doubt that
    Unused(survey::UnusedArgs),
    /// Find functions that are exact or near copies of each other
    Duplicates(survey::DuplicatesArgs),
    /// Write the labels and links that you added to .engram-authored in the indexed directory
    ///
    /// Commit that file: engram code index reads it, so that every clone has them. A line that you
    /// remove from it removes the label or link.
    Authored(authored::AuthoredArgs),
    /// Show where the changes of two branches collide
    ///
    /// Prints three tiers, each when it is ready: symbols that both sides changed; changed signatures
    /// and removed symbols that the other side uses; overlapping impact. The exit code is 1 if one of
    /// the first two has a conflict. With --output json, the sides and each tier are one line.
    Conflicts(ConflictsArgs),
}

#[derive(Clone, Debug, Args)]
pub(super) struct BranchArgs {
    /// Name of the space, or SPACE@BRANCH
    space: String,
    /// An indexed git branch, which may be the default one [default: the one that is checked out, in
    /// the indexed repository]
    #[arg(long, value_name = "NAME")]
    branch: Option<String>,
    /// The working tree
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub path: PathBuf,
}

#[derive(Clone, Debug, Args)]
pub(super) struct GraphArgs {
    #[command(flatten)]
    which: BranchArgs,
    #[command(flatten)]
    past: AsOfArgs,
}

#[derive(Clone, Debug, Args)]
pub(super) struct FindArgs {
    #[command(flatten)]
    graph: GraphArgs,
    /// A question in words, or a name
    question: String,
    /// Maximum number of results
    #[arg(long, default_value_t = 10)]
    limit: usize,
}

#[derive(Clone, Debug, Args)]
pub(super) struct ContextArgs {
    #[command(flatten)]
    graph: GraphArgs,
    /// A question in words, or a name
    question: String,
    /// Maximum number of tokens, counted with o200k_base
    #[arg(long, value_name = "N", default_value_t = 2_000)]
    tokens: usize,
}

#[derive(Clone, Debug, Args)]
pub(super) struct CallsArgs {
    #[command(flatten)]
    graph: GraphArgs,
    /// An id (src/auth.ts:Auth.login), a qualified name, a name, or PATH:LINE
    symbol: String,
    /// Maximum number of results
    #[arg(long, default_value_t = 100)]
    limit: usize,
}

#[derive(Clone, Debug, Args)]
pub(super) struct ImpactArgs {
    #[command(flatten)]
    graph: GraphArgs,
    /// An id (src/auth.ts:Auth.login), a qualified name, a name, PATH:LINE, or a file
    #[arg(required_unless_present = "diff", conflicts_with = "diff")]
    symbol: Option<String>,
    /// Start from what the working tree changed since its merge base with this git revision
    #[arg(long, value_name = "REF")]
    diff: Option<String>,
    /// Maximum number of steps from the change to a dependent
    #[arg(long, default_value_t = ImpactOptions::default().depth)]
    depth: u32,
    /// Maximum number of dependents
    #[arg(long, default_value_t = ImpactOptions::default().limit)]
    limit: usize,
    /// Leave out paths whose confidence is lower, from 0 to 1
    #[arg(long, value_name = "C", default_value_t = 0.0)]
    min_confidence: f64,
}

#[derive(Clone, Debug, Args)]
pub(super) struct CyclesArgs {
    #[command(flatten)]
    graph: GraphArgs,
    /// Follow calls between symbols instead of imports between files
    #[arg(long)]
    calls: bool,
    /// Maximum number of cycles
    #[arg(long, default_value_t = CycleOptions::default().limit)]
    limit: usize,
    /// Ignore references whose confidence is lower, from 0 to 1
    #[arg(long, value_name = "C", default_value_t = 0.0)]
    min_confidence: f64,
}

#[derive(Clone, Debug, Args)]
pub(super) struct ConflictsArgs {
    /// Name of the space, or SPACE@BRANCH
    space: String,
    #[command(flatten)]
    past: AsOfArgs,
    /// An indexed git branch, which may be the default one, or an Engram branch
    branch_a: String,
    /// The other branch
    branch_b: String,
    /// Compare both with this state, such as repo:v1 [default: the index of git's merge base, or else
    /// where the Engram branches forked]
    #[arg(long, value_name = "REVISION")]
    base: Option<String>,
    /// The git repository that knows the merge base
    #[arg(long, value_name = "DIR", default_value = ".")]
    path: PathBuf,
    /// Maximum number of conflicts in each tier
    #[arg(long, default_value_t = ConflictOptions::default().limit)]
    limit: usize,
}

impl BranchArgs {
    pub async fn open(
        &self,
        past: &AsOfArgs,
        client_args: &ClientArgs,
    ) -> Result<CodeGraph, Failure> {
        if !self.path.exists() {
            let message = format!("{} does not exist", self.path.display());
            return Err(Failure::usage(message, "name the working tree with --path"));
        }
        let client = client_args.connect()?;
        let mut graph = CodeGraph::new(&client, past.space(&client, &self.space)?.name());
        graph = match &self.branch {
            Some(name) => graph.branch(name).await?,
            None => graph.checked_out(&self.path).await?,
        };
        // A cursor belongs to one branch, so it is taken after the choice.
        let fixed = AsOfArgs::default().fixed(&client, graph.space()).await?;
        Ok(match fixed.name() == graph.space() {
            true => graph,
            false => CodeGraph::new(&client, fixed.name()),
        })
    }
}

impl GraphArgs {
    pub async fn open(&self, client_args: &ClientArgs) -> Result<CodeGraph, Failure> {
        Box::pin(self.which.open(&self.past, client_args)).await
    }
}

pub(super) async fn run(question: &Question, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let output = client_args.output;
    match question {
        Question::Find(args) => {
            let found = args
                .graph
                .open(client_args)
                .await?
                .find(&args.question, args.limit)
                .await?;
            found
                .warning
                .iter()
                .for_each(|warning| output.warn(warning));
            print(output, &found, &found.index, answers::found)
        }
        Question::Context(args) => context(args, client_args).await,
        Question::Callers(args) => {
            let callers = args
                .graph
                .open(client_args)
                .await?
                .callers(&args.symbol, args.limit)
                .await?;
            print(output, &callers, &callers.index, answers::callers)
        }
        Question::Callees(args) => {
            let callees = args
                .graph
                .open(client_args)
                .await?
                .callees(&args.symbol, args.limit)
                .await?;
            print(output, &callees, &callees.index, answers::callees)
        }
        Question::Impact(args) => impact(args, client_args).await,
        Question::Cycles(args) => cycles(args, client_args).await,
        Question::Unused(args) => survey::unused(args, client_args).await,
        Question::Duplicates(args) => survey::duplicates(args, client_args).await,
        Question::Authored(args) => authored::run(args, client_args).await,
        Question::Conflicts(args) => compare(args, client_args).await,
    }
}

pub(super) fn print<T: Serialize>(
    output: Output,
    answer: &T,
    index: &Index,
    lines: fn(&T) -> Vec<String>,
) -> Result<Exit, Failure> {
    answers::warn_if_incomplete(output, index);
    output.print(&json!(answer), || {
        format!("{}\n\n{}", lines(answer).join("\n"), provenance(index))
    })?;
    Ok(Exit::Ok)
}

async fn context(args: &ContextArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let (graph, output) = (args.graph.open(client_args).await?, client_args.output);
    let context = graph.context(&args.question, args.tokens).await?;
    answers::warn_if_incomplete(output, &context.index);
    context
        .warning
        .iter()
        .for_each(|warning| output.warn(warning));
    if context.passages.is_empty() {
        output.warn("nothing was found that fits the budget");
    }
    if output == Output::Json {
        output.print(&json!(context), String::new)?;
    } else {
        // Standard output has only what the budget covers.
        note(&provenance(&context.index));
        verbatim(&context.text)?;
    }
    Ok(Exit::Ok)
}

async fn impact(args: &ImpactArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let mut options = ImpactOptions::default();
    (options.depth, options.limit, options.min_confidence) =
        (args.depth, args.limit, args.min_confidence);
    let graph = args.graph.open(client_args).await?;
    let impact = match (&args.diff, args.symbol.as_deref()) {
        (Some(against), _) => {
            graph
                .impact_of_diff(&args.graph.which.path, against, &options)
                .await?
        }
        (None, symbol) => graph.impact(symbol.unwrap_or_default(), &options).await?,
    };
    for warning in impact.diff.iter().flat_map(answers::diff_warnings) {
        client_args.output.warn(&warning);
    }
    print(client_args.output, &impact, &impact.index, answers::impact)
}

async fn cycles(args: &CyclesArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let mut options = CycleOptions::default();
    (options.calls, options.limit, options.min_confidence) =
        (args.calls, args.limit, args.min_confidence);
    let cycles = args.graph.open(client_args).await?.cycles(&options).await?;
    print(client_args.output, &cycles, &cycles.index, answers::cycles)?;
    Ok(Exit::answer(cycles.total == 0))
}

async fn compare(args: &ConflictsArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let mut options = ConflictOptions::default();
    (options.limit, options.repository) = (args.limit, Some(args.path.clone()));
    options.base.clone_from(&args.base);
    // Not a cursor, which would belong to only one of the branches.
    let client = client_args.connect()?;
    let space = args.past.space(&client, &args.space)?;
    let graph = CodeGraph::new(&client, space.name());
    let comparison = graph
        .conflicts(&args.branch_a, &args.branch_b, &options)
        .await?;
    conflicts::print(
        comparison,
        [&args.branch_a, &args.branch_b],
        client_args.output,
    )
    .await
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let message = error.to_string();
        let (exit, code, next) = match error {
            Error::Client(cause) => return Self::from(*cause),
            Error::NotIndexed { space } => {
                let space = shell_word(&without_point(&space)).into_owned();
                (
                    Exit::Refused,
                    "NOT_INDEXED",
                    format!("engram code index PATH --space {space}"),
                )
            }
            Error::Outdated { .. } => (
                Exit::Refused,
                "OUTDATED_INDEX",
                "run engram code index again".to_owned(),
            ),
            Error::UnknownBranch { .. } => (
                Exit::Refused,
                "UNKNOWN_BRANCH",
                "check the branch out, and run engram code index".to_owned(),
            ),
            Error::UnknownSymbol { .. } => (
                Exit::Negative,
                "UNKNOWN_SYMBOL",
                "engram code find SPACE WORDS".to_owned(),
            ),
            Error::AmbiguousSymbol { .. } => (
                Exit::Usage,
                "AMBIGUOUS_SYMBOL",
                "the same command with an id or a qualified name".to_owned(),
            ),
            _ => return Self::usage(message, "the same command with --help"),
        };
        Self {
            code: code.to_owned(),
            ..Self::new(exit, message, next)
        }
    }
}
