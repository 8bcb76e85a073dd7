//! What every backup command needs around its work: warnings on standard error, and a clean exit on a signal.

use std::sync::{Arc, OnceLock};

use engram_platform::signals::Stops;
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;
use tracing::Level;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::Output;
use engram_backup::{Place, Repository};
use engram_seams::Seams;

/// Scripts see it in the JSON of a warning.
const TARGET: &str = "engram_cli::backup::session";

/// Runs `command`. A lock in a bucket outlives its process, so SIGINT or SIGTERM first ends the command,
/// which releases the lock, and then exits with the status that a shell reports for that signal.
pub async fn run(
    place: &Place,
    client_args: &ClientArgs,
    seams: &Seams,
    command: impl AsyncFnOnce(&CancellationToken) -> Result<Exit, Failure>,
) -> Result<Exit, Failure> {
    show_warnings(client_args.output);
    let interrupt = CancellationToken::new();
    let status = Arc::new(OnceLock::new());
    if !matches!(place, Place::Directory(_)) {
        watch_signals(seams, interrupt.clone(), Arc::clone(&status))?;
    }
    let ended = interrupt
        .run_until_cancelled(Box::pin(command(&interrupt)))
        .await;
    match (ended, status.get()) {
        (Some(Ok(exit)), _) => Ok(exit),
        (Some(Err(failure)), None) => Err(failure),
        (_, status) => std::process::exit(status.copied().unwrap_or(Exit::Unavailable as i32)),
    }
}

fn watch_signals(
    seams: &Seams,
    interrupt: CancellationToken,
    status: Arc<OnceLock<i32>>,
) -> std::io::Result<()> {
    let mut stops = Stops::listen()?;
    seams.spawn("signals", async move {
        loop {
            let code = stops.recv().await.exit_code();
            if status.set(code).is_err() {
                tracing::error!(target: TARGET, "exiting; if a lock is left, run: engram backup unlock PLACE");
                std::process::exit(code);
            }
            tracing::warn!(target: TARGET, "interrupted; releasing the lock (interrupt again to exit at once)");
            interrupt.cancel();
        }
    });
    Ok(())
}

/// With JSON output, scripts parse standard error: only what needs an operator's action goes there.
fn show_warnings(output: Output) {
    let only = |level: Level| {
        let targets = ["engram_backup", TARGET];
        let targets = Targets::new().with_targets(targets.map(|target| (target, level)));
        tracing_subscriber::registry().with(targets)
    };
    let lines = || tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    // A program that embeds the command line may have a subscriber of its own.
    drop(match output {
        Output::Json => only(Level::ERROR).with(lines().json()).try_init(),
        Output::Table | Output::Dot | Output::Csv => {
            let plain = lines().without_time().with_target(false).with_ansi(false);
            only(Level::INFO).with(plain).try_init()
        }
    });
}

/// Adds the source of the repository's credentials to a JSON result.
pub fn with_credentials(mut value: Value, repository: &dyn Repository) -> Value {
    if let Some(source) = repository.credentials_source() {
        value["credentials"] = json!(source);
    }
    value
}
