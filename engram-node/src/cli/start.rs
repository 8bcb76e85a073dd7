//! `engram start`: the one place where the command line meets the server.

use engram_core::storage::StorageError;

use super::failure::{Exit, Failure};
use crate::config::StartArgs;
use crate::seams::Seams;
use crate::seams::descriptors::Budget;
use crate::server::{self, ServerError, logging, signals};

/// Runs a node until SIGTERM or SIGINT.
pub async fn run(args: StartArgs, seams: &Seams) -> Result<Exit, Failure> {
    let mut config = args
        .resolve()
        .map_err(|error| Failure::usage(error.to_string(), "engram start --help"))?;
    logging::install(&config);
    config.connections = config.connections.within(Budget::claim().connections);
    // Installed first: a signal during a long start ends it in order, too.
    let shutdown = signals()?;
    let starting = Box::pin(server::start(config, seams.clone()));
    tokio::pin!(shutdown);
    let server = tokio::select! {
        biased;
        () = &mut shutdown => return Ok(Exit::Ok),
        started = starting => started.map_err(|error| no_start(&error))?,
    };
    server.run_until(shutdown).await;
    Ok(Exit::Ok)
}

fn no_start(error: &ServerError) -> Failure {
    let next = match error {
        ServerError::Storage(StorageError::Corrupt { .. }) => {
            "engram start --join PEER with an empty --data-dir, then engram cluster decommission for the damaged node"
        }
        _ => "engram start --help",
    };
    let message = format!("the node does not start: {error}");
    Failure::new(Exit::Unavailable, message, next)
}
