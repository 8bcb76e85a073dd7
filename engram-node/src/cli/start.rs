//! `engram start`: the one place where the command line meets the server.

use engram_core::storage::{RocksSettings, StorageError};

use super::failure::{Exit, Failure};
use crate::config::{ConfigError, StartArgs};
use crate::memory::{self, MemoryBudget, MemoryOptions};
use crate::seams::descriptors::Budget;
use crate::seams::{Seams, os};
use crate::server::{self, ServerError, logging, signals};

/// Runs a node until SIGTERM or SIGINT.
pub async fn run(args: StartArgs, seams: &Seams) -> Result<Exit, Failure> {
    let usage = |error: ConfigError| Failure::usage(error.to_string(), "engram start --help");
    let mut config = args.resolve().map_err(usage)?;
    logging::install(&config);
    let descriptors = Budget::claim();
    config.connections = config.connections.within(descriptors.connections);
    let detected = memory::detect_limit(|path| std::fs::read_to_string(path).ok());
    let budget = plan_memory(&mut config.memory, detected);
    let store_bytes = usize::try_from(budget.store_bytes()).unwrap_or(usize::MAX);
    let store = RocksSettings::from_budgets(store_bytes, descriptors.store);
    let seams = Seams {
        disk: os::seams_with(store).disk,
        ..seams.clone()
    };
    // Installed first: a signal during a long start ends it in order, too.
    let shutdown = signals()?;
    let starting = Box::pin(server::start(config, seams));
    tokio::pin!(shutdown);
    let server = tokio::select! {
        biased;
        () = &mut shutdown => return Ok(Exit::Ok),
        started = starting => started.map_err(|error| no_start(&error))?,
    };
    server.run_until(shutdown).await;
    Ok(Exit::Ok)
}

/// Fills in the `detected` limit unless an option sets one.
fn plan_memory(options: &mut MemoryOptions, detected: Option<u64>) -> MemoryBudget {
    let limit = options.memory_limit_bytes.or(detected);
    options.memory_limit_bytes = limit;
    let budget = options.budget();
    let (store_bytes, data_bytes) = (budget.store_bytes(), budget.data_bytes());
    tracing::info!(
        limit_bytes = limit,
        store_bytes,
        data_bytes,
        "memory budget"
    );
    if let Some(available) = detected.filter(|it| limit > Some(*it) || store_bytes > it / 2) {
        tracing::warn!(
            available,
            "the memory options exceed what this process may use"
        );
    }
    budget
}

fn no_start(error: &ServerError) -> Failure {
    let next = match error {
        ServerError::Storage(StorageError::Corrupt { .. }) => {
            "engram repair --data-dir DIR (a dry run); or replace the node: engram start --join PEER with an empty --data-dir, then engram cluster decommission"
        }
        _ => "engram start --help",
    };
    let message = format!("the node cannot start: {error}");
    Failure::new(Exit::Unavailable, message, next)
}
