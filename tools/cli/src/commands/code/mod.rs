//! `engram code`: the commands of the code graph.

mod answers;
mod authored;
mod conflicts;
mod hooks;
mod index;
mod origin;
mod questions;
mod survey;
mod team;
mod webhook;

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
    /// Reads Rust, Python, TypeScript, JavaScript, Vue, Svelte, Go and Markdown. Hidden files, symbolic links,
    /// what .ignore excludes and untracked files that .gitignore excludes are left out. Creates the space
    /// if it does not exist. A git branch other than the default one goes to SPACE@BRANCH. Labels,
    /// properties and associations that you add are kept.
    Index(index::IndexArgs),
    #[command(flatten)]
    Question(questions::Question),
    /// Describe a pull request, as Markdown: its symbols, dependents, tests, documents, conflicts and owners
    ///
    /// The exit code is 1 if a trusted .engram-hooks.toml blocks the branch.
    Review(team::ReviewArgs),
    /// Check all open branches against each other, and send the notices of .engram-hooks.toml
    ///
    /// Each notice is sent once, whichever machine finds it. The exit code is 1 if a branch is blocked,
    /// and 3 if a notice could not be sent.
    Check(team::CheckArgs),
    /// Keep the index in step with git, and trust a repository's hooks file
    #[command(subcommand)]
    Hooks(hooks::HooksCommand),
}

impl CodeArgs {
    pub(crate) fn database_use(&self) -> DatabaseUse {
        match &self.command {
            CodeCommand::Index(_) => DatabaseUse::Create,
            CodeCommand::Question(_) | CodeCommand::Review(_) | CodeCommand::Check(_) => {
                DatabaseUse::Existing
            }
            CodeCommand::Hooks(command) => command.database_use(),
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
        CodeCommand::Review(args) => Box::pin(team::review(args, client_args, seams)).await,
        CodeCommand::Check(args) => Box::pin(team::check(args, client_args, seams)).await,
        CodeCommand::Hooks(command) => Box::pin(hooks::run(command, client_args, seams)).await,
    }
}
