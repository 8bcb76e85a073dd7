//! The binary `engram`: the commands that need the server's code, and those of `engram-cli`.
#![warn(clippy::print_stdout, clippy::print_stderr)]

mod console;
mod hold;
mod local;
mod mcp;
pub mod repair;
pub mod start;

use std::process::ExitCode;

use clap::parser::ValueSource;
use clap::{ArgMatches, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use engram_cli::ClientCommand;
pub use engram_cli::{
    backup, bulk, cluster, context, edge, ends, export, failure, import, memory, output, recall,
    space, spread, text, vector, walk,
};
use engram_core::storage::RocksOptions;
pub use engram_server::commands::{cert, token};

use self::failure::{EXIT_CODES, Exit, Failure};
use self::output::Output;
use crate::demo::{self, DemoArgs};
use engram_cluster::config::StartArgs;
use engram_cluster::os;
use engram_cluster::seams::Seams;

/// A distributed, replicated memory graph.
#[derive(Debug, Parser)]
#[command(name = "engram", version, propagate_version = true, after_help = EXIT_CODES)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
#[allow(clippy::large_enum_variant, reason = "a process has one")]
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
    #[command(flatten)]
    Client(Box<ClientCommand>),
    /// Serve a directory on its socket until standard input closes
    #[command(hide = true)]
    Hold(hold::HoldArgs),
    /// Create TLS certificates for a cluster
    Cert(cert::CertArgs),
    /// Create bearer tokens for clients
    Token(token::TokenArgs),
    /// Serve memory to an agent over the Model Context Protocol
    ///
    /// Offers the nine tools of the reference memory server, and remember, search, context, related and
    /// forget. It speaks on standard input and output unless --http is given, and creates its space if
    /// that is missing.
    Mcp(context::WithClient<mcp::McpArgs>),
    /// Open the web console
    ///
    /// For a cluster, this opens the console that its nodes serve, which asks for a key if it needs one. With
    /// --local, it serves the console on a loopback port until Ctrl-C, under a link with a secret.
    Console(context::WithClient<console::ConsoleArgs>),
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
    let parsed = Cli::command().try_get_matches();
    let parsed = parsed.and_then(|matches| Ok((Cli::from_arg_matches(&matches)?, matches)));
    let (cli, matches) = match parsed {
        Ok(parsed) => parsed,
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
        Box::pin(run(cli.command, &matches, &seams)).await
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

async fn run(command: Command, matches: &ArgMatches, seams: &Seams) -> Result<Exit, Failure> {
    match command {
        Command::Demo(args) => demo::run(&args, seams).await,
        Command::Start(args) => start::run(args, seams).await,
        Command::Repair(args) => repair::run(&args, seams),
        Command::Hold(args) => Box::pin(hold::run(&args, seams)).await,
        Command::Client(mut command) => {
            match matches.subcommand() {
                // It uses both the directory and the cluster.
                Some(("sync", matches)) => {
                    let source = matches.value_source("endpoint");
                    command.client_mut().has_endpoint_flag =
                        source == Some(ValueSource::CommandLine);
                }
                Some((_, matches)) => local::choose_target(command.client_mut(), matches)?,
                None => {}
            }
            Box::pin(local::run(&mut command, seams)).await
        }
        Command::Cert(args) => local(cert::run(&args, seams).map_err(|error| error.to_string())),
        Command::Token(args) => {
            local(token::run(&args, &*seams.entropy).map_err(|error| error.to_string()))
        }
        Command::Mcp(command) => {
            Box::pin(mcp::run(command, matches.subcommand_matches("mcp"))).await
        }
        Command::Console(command) => {
            let matches = matches.subcommand_matches("console");
            Box::pin(console::run(command, matches, seams)).await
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
        match self {
            Self::Repair(args) => args.output,
            Self::Hold(_) => Output::Json,
            Self::Client(command) => command.client().output,
            Self::Mcp(command) => command.client.output,
            Self::Console(command) => command.client.output,
            _ => Output::Table,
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
