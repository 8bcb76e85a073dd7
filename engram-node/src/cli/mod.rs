//! The binary `engram`: the commands that need the server's code, and those of `engram-cli`.
#![warn(clippy::print_stdout, clippy::print_stderr)]

mod hold;
mod local;
mod pack;
mod pages;
mod recover;
pub mod repair;
pub mod start;

use clap::{ArgMatches, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use engram_cli::{ClientCommand, Group, with_groups};
pub use engram_cli::{failure, output, progress, text};
use engram_core::storage::RocksOptions;
pub use engram_server::commands::{cert, token};

use self::failure::{EXIT_CODES, Exit, Failure};
use self::output::Output;
use engram_cluster::config::StartArgs;
use engram_cluster::os;
use engram_cluster::seams::Seams;
use engram_demo::{self as demo, DemoArgs};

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
    #[command(display_order = Group::Start as usize)]
    Demo(DemoArgs),
    #[command(flatten)]
    Client(Box<ClientCommand>),
    /// Run a node
    #[command(display_order = Group::Start as usize)]
    Start(StartArgs),
    /// Write a space into one read-only file that answers queries
    #[command(display_order = Group::Data as usize)]
    Pack(engram_cli::pack::PackArgs),
    /// Salvage the data directory of a node that does not start
    ///
    /// Without --apply this is a dry run: it reports the damage and what a repair would lose. With --apply
    /// the original files are kept in the data directory. Stop the node first. A replica that may have lost
    /// log entries does not vote until the other replicas have restored them.
    #[command(display_order = Group::Operations as usize)]
    Repair(repair::RepairArgs),
    #[command(skip)]
    Recover(recover::RecoverArgs),
    /// Serve a directory on its socket until standard input closes
    #[command(hide = true)]
    Hold(hold::HoldArgs),
    /// Convert the file on standard input for `add`
    #[command(name = engram_documents::SUBCOMMAND, hide = true)]
    ConvertDocument,
    /// Create TLS certificates for a cluster
    #[command(display_order = Group::Access as usize)]
    Cert(cert::CertArgs),
    /// Create bearer tokens that reach all spaces, such as the administrator's
    #[command(display_order = Group::Access as usize)]
    Token(token::TokenArgs),
    /// Print a completion script for a shell
    #[command(display_order = Group::Shell as usize)]
    Completions {
        /// Shell to generate the script for
        shell: clap_complete::Shell,
    },
    /// Explain the exit codes
    #[command(long_about = EXIT_CODES, display_order = Group::Shell as usize)]
    ExitCodes,
}

/// The definition of all commands and options, for references and compatibility checks.
#[must_use]
pub fn definition() -> clap::Command {
    with_groups(commands())
}

fn commands() -> clap::Command {
    recover::add_to(Cli::command())
}

fn parse(matches: &ArgMatches) -> Result<Command, clap::Error> {
    match recover::parse(matches) {
        Some(args) => args.map(Command::Recover),
        None => Cli::from_arg_matches(matches).map(|it| it.command),
    }
}

/// Runs the command line of this process.
#[must_use]
pub fn exit_status() -> u8 {
    pages::fit_to(engram_cluster::memory::detect_limit(|path| {
        std::fs::read_to_string(path).ok()
    }));
    let parsed = commands().try_get_matches();
    let parsed = parsed.and_then(|matches| Ok((parse(&matches)?, matches)));
    let (command, matches) = match parsed {
        Ok(parsed) => parsed,
        Err(error) => return usage_error(error),
    };
    if matches!(command, Command::ConvertDocument) {
        return engram_documents::serve();
    }
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    if matches!(command, Command::Start(_)) {
        runtime.worker_threads(os::async_threads());
    }
    let runtime = match runtime.enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            output::note(&format!("error: cannot start the async runtime: {error}"));
            return Exit::Unavailable as u8;
        }
    };
    let output = command.output();
    let ended = runtime.block_on(async {
        let seams = os::seams(RocksOptions::default());
        Box::pin(run(command, &matches, &seams)).await
    });
    // Tasks that still hold a connection have nothing left to do.
    runtime.shutdown_background();
    match ended {
        Ok(exit) => exit as u8,
        Err(failure) => {
            output.fail(&failure);
            failure.exit as u8
        }
    }
}

/// Prints help or a usage error. clap quotes the offending value as it is, so a command line with
/// control characters is parsed again in escaped form.
fn usage_error(error: clap::Error) -> u8 {
    // Only now is the help laid out, so that a command that parses does not wait for it.
    let error = definition().try_get_matches().err().unwrap_or(error);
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
    let error = definition()
        .try_get_matches_from(escaped)
        .err()
        .unwrap_or(error);
    output::note(error.render().to_string().trim_end());
    Exit::Usage as u8
}

async fn run(command: Command, matches: &ArgMatches, seams: &Seams) -> Result<Exit, Failure> {
    match command {
        Command::Demo(args) => demo::run(&args, seams).await,
        Command::Start(args) => start::run(args, seams).await,
        Command::Repair(args) => repair::run(&args, seams),
        Command::Recover(args) => recover::run(&args, seams),
        Command::Hold(args) => Box::pin(hold::run(&args, seams)).await,
        Command::ConvertDocument => unreachable!("it runs before the runtime starts"),
        Command::Client(mut command) => {
            let matches = matches.subcommand().map_or(matches, |(_, it)| it);
            command.run(matches, seams, local::open).await
        }
        Command::Pack(args) => {
            let matches = matches.subcommand().map_or(matches, |(_, it)| it);
            Box::pin(pack::run(args, matches, seams)).await
        }
        Command::Cert(args) => local(cert::run(&args, seams).map_err(|error| error.to_string())),
        Command::Token(args) => {
            local(token::run(&args, &*seams.entropy).map_err(|error| error.to_string()))
        }
        Command::Completions { shell } => {
            clap_complete::generate(shell, &mut commands(), "engram", &mut std::io::stdout());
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
            Self::Recover(args) => args.output,
            Self::Pack(args) => args.client.output,
            Self::Hold(_) => Output::Json,
            Self::Client(command) => command.client().output,
            _ => Output::Table,
        }
    }
}
