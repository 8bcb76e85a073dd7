//! `engram code`: the commands of the code graph.

mod answers;
mod conflicts;
mod index;
mod origin;
mod questions;

use clap::{Args, Subcommand};
use engram_seams::Seams;

use crate::context::{ClientArgs, DatabaseUse};
use crate::terminal::failure::{Exit, Failure};

#[derive(Clone, Debug, Args)]
pub struct CodeArgs {
    #[command(subcommand)]
    command: CodeCommand,
}

#[derive(Clone, Debug, Subcommand)]
enum CodeCommand {
    /// Store the files, symbols and references of a source tree, or bring them up to date
    ///
    /// Reads Rust, Python, TypeScript, JavaScript, Vue, Svelte, Go and Markdown. Hidden files, symbolic links and
    /// what .gitignore or .ignore excludes are left out. Creates the space if it does not exist. A git
    /// branch other than the default one goes to SPACE@BRANCH. Labels, properties and associations
    /// that you add are kept.
    Index(index::IndexArgs),
    #[command(flatten)]
    Question(questions::Question),
}

impl CodeArgs {
    pub(crate) fn database_use(&self) -> DatabaseUse {
        match self.command {
            CodeCommand::Index(_) => DatabaseUse::Create,
            CodeCommand::Question(_) => DatabaseUse::Existing,
        }
    }
}

pub(crate) async fn run(
    args: &CodeArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    match &args.command {
        CodeCommand::Index(args) => index::run(args, client_args, seams).await,
        CodeCommand::Question(question) => Box::pin(questions::run(question, client_args)).await,
    }
}
