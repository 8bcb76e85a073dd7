//! The command line: one binary, `engram`.
//!
//! Commands talk to a cluster through the client library alone, so whatever they can do a program
//! can do. What must hold: answers go to standard output, everything else to standard error; exit
//! codes are stable ([`failure::Exit`]); an error says what to try next.
//! All output goes through [`output`], which escapes control characters.
#![warn(clippy::print_stdout, clippy::print_stderr)]

pub mod backup;
pub mod bulk;
pub mod cert;
pub mod cluster;
mod compound;
pub mod context;
pub mod edge;
pub mod ends;
pub mod export;
pub mod failure;
mod fields;
mod forget_where;
pub mod import;
mod list;
pub mod memory;
pub mod output;
pub mod recall;
pub mod repair;
pub mod space;
pub mod spread;
pub mod start;
pub mod text;
mod time;
pub mod token;
mod update;
pub mod vector;
mod waiting;
pub mod walk;

use std::process::ExitCode;

use clap::{CommandFactory as _, Parser, Subcommand};
use engram_core::storage::RocksOptions;

use self::context::{ClientArgs, WithClient};
use self::failure::{EXIT_CODES, Exit, Failure};
use self::output::Output;
use crate::config::StartArgs;
use crate::demo::{self, DemoArgs};
use crate::seams::{Seams, os};

/// A distributed, replicated memory graph.
#[derive(Debug, Parser)]
#[command(name = "engram", version, propagate_version = true, after_help = EXIT_CODES)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start a local cluster and run a guided tour
    Demo(DemoArgs),
    /// Run a node
    Start(StartArgs),
    /// Salvage the data directory of a node that does not start
    ///
    /// Without --apply this is a dry run: it reports the damage and what a repair would lose. With --apply
    /// the original files are kept in the data directory. Stop the node first. A replica that may have lost
    /// log entries does not vote until the other replicas have restored them.
    Repair(repair::RepairArgs),
    /// Create, list, describe, alter and drop spaces
    Space(WithClient<space::SpaceArgs>),
    /// Load memories and associations into a space
    ///
    /// A memory is a JSON object: {"id", "content", "embedding": [..], "labels": [..],
    /// "properties": {..}, "confidence"}. An association is {"from", "to", "relation", "weight",
    /// "confidence"}. A file holds one object per line, or a JSON array of objects. Row i of the
    /// .npy file (float16, float32 or float64) belongs to memory i; blank lines do not count. Any
    /// input may be a pipe, - for standard input, or compressed with gzip.
    Import(WithClient<import::ImportArgs>),
    /// Export a space to a directory that `engram import` can read
    Export(WithClient<export::ExportArgs>),
    /// Back up spaces to a directory; list, check and remove backups
    Backup(WithClient<backup::BackupArgs>),
    /// Create spaces from a backup
    Restore(WithClient<backup::RestoreArgs>),
    /// Store a memory
    Remember(WithClient<memory::RememberArgs>),
    /// Show memories by id
    Get(WithClient<memory::GetArgs>),
    /// Change the named fields of a memory and keep the rest
    Update(WithClient<update::UpdateArgs>),
    /// List the memories that match a filter
    List(WithClient<list::ListArgs>),
    /// Count the memories that match a filter
    Count(WithClient<list::CountArgs>),
    /// Remove a memory, or all that match a filter, with their outgoing associations
    Forget(WithClient<memory::ForgetArgs>),
    /// Associate one memory with another
    Associate(WithClient<edge::AssociateArgs>),
    /// Add evidence of weight 1 to an association
    Strengthen(WithClient<edge::StrengthenArgs>),
    /// Remove an association
    Dissociate(WithClient<edge::EdgeArgs>),
    /// Show a memory's associations, or the memories within a number of hops
    Neighbors(WithClient<edge::NeighborsArgs>),
    /// Find the shortest or the strongest path between two memories
    Path(WithClient<walk::PathArgs>),
    /// Show the connected component of a memory
    Component(WithClient<walk::ComponentArgs>),
    /// Find the memories nearest to a vector or to another memory
    Recall(WithClient<recall::RecallArgs>),
    /// Spread activation along associations
    Spread(WithClient<spread::SpreadArgs>),
    /// Inspect and manage nodes and partitions
    Cluster(WithClient<cluster::ClusterArgs>),
    /// Compare the digests of every replica of a space
    Verify(WithClient<cluster::VerifyArgs>),
    /// Create TLS certificates for a cluster
    Cert(cert::CertArgs),
    /// Create bearer tokens for clients
    Token(token::TokenArgs),
    /// Print a completion script for a shell
    Completions {
        /// Shell to generate the script for
        shell: clap_complete::Shell,
    },
    /// Explain the exit codes
    #[command(long_about = EXIT_CODES)]
    ExitCodes,
}

/// The definition of all commands and options, for references and compatibility checks.
#[must_use]
pub fn definition() -> clap::Command {
    Cli::command()
}

/// Runs the command line of this process.
#[must_use]
pub fn main() -> ExitCode {
    let cli = match Cli::try_parse() {
        Ok(cli) => cli,
        Err(error) => return usage_error(error),
    };
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    if matches!(cli.command, Command::Start(_)) {
        runtime.worker_threads(os::async_threads());
    }
    let runtime = match runtime.enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            output::note(&format!("error: cannot start the async runtime: {error}"));
            return ExitCode::from(Exit::Unavailable as u8);
        }
    };
    let output = cli.command.output();
    let ended = runtime.block_on(async {
        let seams = os::seams(RocksOptions::default());
        Box::pin(run(cli.command, &seams)).await
    });
    // Tasks that still hold a connection have nothing left to do.
    runtime.shutdown_background();
    match ended {
        Ok(exit) => ExitCode::from(exit as u8),
        Err(failure) => {
            output.fail(&failure);
            ExitCode::from(failure.exit as u8)
        }
    }
}

/// Prints help or a usage error. clap quotes the offending value as it is, so a command line with
/// control characters is parsed again in escaped form.
fn usage_error(error: clap::Error) -> ExitCode {
    let lossy = |text: std::ffi::OsString| text.to_string_lossy().into_owned();
    let words: Vec<String> = std::env::args_os().map(lossy).collect();
    let settings = std::env::vars_os()
        .filter(|(name, _)| name.as_encoded_bytes().starts_with(b"ENGRAM_"))
        .map(|(_, value)| lossy(value));
    let mut inputs = words.iter().cloned().chain(settings);
    if !error.use_stderr() || !inputs.any(|input| input.contains(text::is_control)) {
        error.exit();
    }
    let escaped = words.iter().map(|word| text::escape(word).into_owned());
    let error = Cli::try_parse_from(escaped).err().unwrap_or(error);
    output::note(error.render().to_string().trim_end());
    ExitCode::from(Exit::Usage as u8)
}

async fn run(command: Command, seams: &Seams) -> Result<Exit, Failure> {
    // Before anything is sent: a change would be made, and nothing said of it.
    if command.output() == Output::Dot && !matches!(command, Command::Spread(_) | Command::Path(_))
    {
        let message = "--output dot is supported only by spread and path";
        return Err(Failure::usage(message, "--output table or --output json"));
    }
    match command {
        Command::Demo(args) => demo::run(&args, seams).await,
        Command::Start(args) => start::run(args, seams).await,
        Command::Repair(args) => repair::run(&args, seams),
        Command::Space(with) => space::run(&with.args, &with.client, seams).await,
        Command::Import(with) => import::run(&with.args, &with.client, seams).await,
        Command::Export(with) => export::run(&with.args, &with.client, seams).await,
        Command::Backup(with) => backup::run(&with.args, &with.client, seams).await,
        Command::Restore(with) => backup::restore(&with.args, &with.client, seams).await,
        Command::Remember(with) => memory::remember(&with.args, &with.client).await,
        Command::Get(with) => memory::get(&with.args, &with.client).await,
        Command::Update(with) => update::run(&with.args, &with.client).await,
        Command::List(with) => list::list(&with.args, &with.client).await,
        Command::Count(with) => list::count(&with.args, &with.client).await,
        Command::Forget(with) => memory::forget(&with.args, &with.client).await,
        Command::Associate(with) => edge::associate(&with.args, &with.client).await,
        Command::Strengthen(with) => edge::strengthen(&with.args, &with.client).await,
        Command::Dissociate(with) => edge::dissociate(&with.args, &with.client).await,
        Command::Neighbors(with) => edge::neighbors(&with.args, &with.client).await,
        Command::Path(with) => walk::path(&with.args, &with.client).await,
        Command::Component(with) => walk::component(&with.args, &with.client).await,
        Command::Recall(with) => recall::run(&with.args, &with.client).await,
        Command::Spread(with) => spread::run(&with.args, &with.client).await,
        Command::Cluster(with) => cluster::run(&with.args, &with.client, seams).await,
        Command::Verify(with) => cluster::verify(&with.args, &with.client).await,
        Command::Cert(args) => local(cert::run(&args, seams).map_err(|error| error.to_string())),
        Command::Token(args) => {
            local(token::run(&args, &*seams.entropy).map_err(|error| error.to_string()))
        }
        Command::Completions { shell } => {
            clap_complete::generate(shell, &mut Cli::command(), "engram", &mut std::io::stdout());
            Ok(Exit::Ok)
        }
        Command::ExitCodes => output::line(EXIT_CODES).map(|()| Exit::Ok),
    }
}

/// The end of a command that works on files alone: what to print, or what was in the way.
fn local(ended: Result<String, String>) -> Result<Exit, Failure> {
    let text = ended.map_err(|message| Failure::usage(message, ""))?;
    output::line(text.trim_end()).map(|()| Exit::Ok)
}

impl Command {
    /// How the user wants errors, too.
    fn output(&self) -> Output {
        if let Self::Repair(args) = self {
            return args.output;
        }
        self.client().map_or(Output::Table, |client| client.output)
    }

    fn client(&self) -> Option<&ClientArgs> {
        match self {
            Self::Space(with) => Some(&with.client),
            Self::Import(with) => Some(&with.client),
            Self::Export(with) => Some(&with.client),
            Self::Backup(with) => Some(&with.client),
            Self::Restore(with) => Some(&with.client),
            Self::Remember(with) => Some(&with.client),
            Self::Get(with) => Some(&with.client),
            Self::Update(with) => Some(&with.client),
            Self::List(with) => Some(&with.client),
            Self::Count(with) => Some(&with.client),
            Self::Forget(with) => Some(&with.client),
            Self::Associate(with) => Some(&with.client),
            Self::Strengthen(with) => Some(&with.client),
            Self::Dissociate(with) => Some(&with.client),
            Self::Neighbors(with) => Some(&with.client),
            Self::Path(with) => Some(&with.client),
            Self::Component(with) => Some(&with.client),
            Self::Recall(with) => Some(&with.client),
            Self::Spread(with) => Some(&with.client),
            Self::Cluster(with) => Some(&with.client),
            Self::Verify(with) => Some(&with.client),
            Self::Demo(_)
            | Self::Start(_)
            | Self::Repair(_)
            | Self::Cert(_)
            | Self::Token(_)
            | Self::Completions { .. }
            | Self::ExitCodes => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_command_says_what_it_does() {
        for command in Cli::command().get_subcommands() {
            let about = command
                .get_about()
                .map(ToString::to_string)
                .unwrap_or_default();
            assert!(
                !about.is_empty() && !about.contains("ClientArgs"),
                "{}",
                command.get_name()
            );
        }
    }

    #[test]
    fn options_are_found_where_people_put_them() {
        let parse = |line: &str| Cli::try_parse_from(line.split_whitespace());
        for line in [
            "engram space --endpoint a:1 list",
            "engram space list --endpoint a:1,b:2 -o json",
            "engram recall s --like dog --limit 3",
            "engram recall s --like dog --spread --hops 2 --nearest 5 --activation-weight 0.3",
            "engram spread s --like dog --nearest 20 --similarity-weight 0.2 --explain",
            "engram spread s --seed dog=0.5 --seed cat --explain -o dot",
            "engram import s --memories m.jsonl --embeddings e.npy --create --partitions 3",
            "engram import s --edges e.jsonl --on-error stop",
            "engram import s --memories m.jsonl --edges e.jsonl --colocate out",
            "engram neighbors s dog --hops 2 --direction both --relation is",
            "engram path s dog cat --by strength --max-hops 4 -o dot",
            "engram component s dog --limit 50 --stale",
            "engram help exit-codes",
            "engram cluster drain 2 --dry-run -o json",
            "engram cluster decommission 2 --on-interrupt cancel --wait-limit 5m",
            "engram cluster rebalance --dry-run",
            "engram cluster move 7 --from 1 --to 4 --no-wait",
            "engram cluster transfer 7 --to 2",
            "engram cluster maintenance on 2",
            "engram cluster health --wait",
            "engram cluster cancel 3 4",
            "engram space alter words --replicas 3",
            "engram backup create D --space a --space b --parallel 2",
            "engram backup list D -o json",
            "engram backup verify D 20260101T000000Z --remove-damaged",
            "engram backup remove D 20260101T000000Z",
            "engram restore D --id x --space a --as b --partitions 4 --replicas 1",
            "engram restore D --resume --id x",
            #[cfg(feature = "object-store")]
            "engram backup create s3://bucket/x",
        ] {
            let parsed = parse(line);
            let help = |error: &clap::Error| error.kind() == clap::error::ErrorKind::DisplayHelp;
            assert!(
                parsed.is_ok() || parsed.as_ref().is_err_and(help),
                "{line}: {parsed:?}"
            );
        }
        for line in [
            "engram",
            "engram recall s",
            "engram recall s --like a --vector-file f",
            "engram recall s --like a --hops 2",
            "engram spread s --like a --vector-file f",
            "engram spread s",
            "engram import s",
            "engram import s --edges e.jsonl --embeddings e.npy",
            "engram import s --edges e.jsonl --colocate out",
            "engram get s",
            "engram path s dog",
            "engram neighbors s dog --hops 0",
            "engram get s a --deadline 10",
            "engram backup create s3:///x",
            "engram restore file:///etc",
            "engram restore D --as b",
            "engram restore D --resume",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }
}
