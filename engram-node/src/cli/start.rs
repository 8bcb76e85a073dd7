//! `engram start`: the one place where the command line meets the server.

use std::sync::Arc;

use engram_cluster::config::{ConfigError, StartArgs};
use engram_cluster::os;
use engram_cluster::seams::Seams;
use engram_core::storage::StorageError;
use engram_query::CsvSources;
use engram_seams::signals;
use engram_server::embedding::Configured;
use engram_server::local::socket::Socket;
use engram_server::server::attached::Attached;
use engram_server::server::{self, ServerError, logging, resources};

use super::failure::{Exit, Failure};

/// Runs a node until SIGTERM or SIGINT.
pub async fn run(args: StartArgs, seams: &Seams) -> Result<Exit, Failure> {
    let usage = |error: ConfigError| Failure::usage(error.to_string(), "engram start --help");
    let mut config = args.resolve().map_err(usage)?;
    let csv_sources = CsvSources::new(&config.load_csv_from);
    let csv_sources = csv_sources.map_err(|why| Failure::usage(why, "engram start --help"))?;
    logging::install(&config);
    server::declare_only_node();
    // These variables are often set for every process of a host, so they must not keep a node from starting.
    if let Err(error) = config
        .telemetry
        .apply_environment(|name| std::env::var(name).ok())
    {
        tracing::error!(%error, "traces are off");
    }
    let store = resources::plan(&mut config);
    super::pages::fit_to(config.memory.memory_limit_bytes);
    let seams = Seams {
        disk: os::seams(store).disk,
        tasks: os::server_tasks(),
        ..seams.clone()
    };
    // Installed first: a signal during a long start ends it in order, too.
    let shutdown = signals()?;
    tokio::pin!(shutdown);
    let embedders = Arc::new(Configured::new(&config.embedding, seams.clone()));
    loop {
        let (connections, attached) = Attached::beside_ports();
        let starting = Box::pin(server::start_attached_with_embedders(
            config.clone(),
            seams.clone(),
            attached.with_csv_sources(csv_sources.clone()),
            Arc::<Configured>::clone(&embedders),
        ));
        let server = tokio::select! {
            biased;
            () = &mut shutdown => return Ok(Exit::Ok),
            started = starting => started.map_err(|error| no_start(&error))?,
        };
        let socket = Socket::serve(&config.data_dir, connections, &seams);
        let ends = tokio::select! {
            biased;
            () = &mut shutdown => true,
            () = server.until_restart_helps() => false,
        };
        drop(socket);
        server.stop().await;
        if ends {
            return Ok(Exit::Ok);
        }
        tracing::warn!("a write failed on a full disk, and there is room now: starting again");
    }
}

pub(super) fn no_start(error: &ServerError) -> Failure {
    let next = match error {
        ServerError::Storage(StorageError::Corrupt { .. }) => {
            "engram repair --data-dir DIR (a dry run); or replace the node: engram start --join PEER with an empty --data-dir, then engram cluster decommission"
        }
        _ => "engram start --help",
    };
    let message = format!("the node cannot start: {error}");
    Failure::new(Exit::Unavailable, message, next)
}
