//! `--local DIR`: runs a client command on a directory instead of a cluster.

use std::path::Path;

use clap::ArgMatches;
use engram_cli::context::{ClientArgs, Connector};
use engram_cli::{ClientCommand, DatabaseUse};
use engram_cluster::seams::Seams;
use engram_server::local::{OpenError, OpenOptions};

use super::failure::{Exit, Failure};
use super::start::no_start;
use super::text::shell_word;

/// Chooses between `--local` and `--endpoint`: a flag beats the environment, which beats the default.
pub fn choose_target(client: &mut ClientArgs, matches: &ArgMatches) -> Result<(), Failure> {
    let (local, endpoint) = (
        matches.value_source("local"),
        matches.value_source("endpoint"),
    );
    if local.is_some() && local == endpoint {
        let message = "--local (ENGRAM_LOCAL) and --endpoint (ENGRAM_ENDPOINT) are both set";
        return Err(Failure::usage(
            message,
            "the same command with only one of them",
        ));
    }
    if local < endpoint {
        client.local = None;
    }
    Ok(())
}

/// Runs the command, on its directory if it names one.
pub async fn run(command: &mut ClientCommand, seams: &Seams) -> Result<Exit, Failure> {
    let (args, usage) = (command.client(), command.database_use());
    let Some(path) = args.local.as_ref().filter(|_| usage != DatabaseUse::None) else {
        return command.run(seams).await;
    };
    let options = OpenOptions::default()
        .create(usage == DatabaseUse::Create)
        .wait(args.deadline);
    let local = options
        .open(path)
        .await
        .map_err(|error| failure(&error, path))?;
    command.client_mut().connector = Some(Connector::new(local.client_builder()));
    let ended = command.run(seams).await;
    local.close().await;
    ended
}

pub(super) fn failure(error: &OpenError, path: &Path) -> Failure {
    let path = path.to_string_lossy();
    let path = shell_word(&path);
    let (exit, code, next) = match error {
        OpenError::Start(error) => return no_start(error),
        OpenError::Client(error) => return Failure::from((**error).clone()),
        OpenError::Missing(_) => (
            Exit::Usage,
            "NO_DATABASE",
            format!("check the path, or create one: engram space create NAME --local {path}"),
        ),
        OpenError::Foreign(_) => (
            Exit::Usage,
            "NOT_A_DATABASE",
            "--local with a new or empty directory".to_owned(),
        ),
        OpenError::Clustered(_) => (
            Exit::Usage,
            "PART_OF_CLUSTER",
            format!(
                "engram start --data-dir {path}, or --endpoint with another node of the cluster"
            ),
        ),
        OpenError::Busy { .. } => (
            Exit::Unavailable,
            "DIRECTORY_BUSY",
            "a longer --deadline; a node of release 0.1 is reached with --endpoint".to_owned(),
        ),
        _ => return Failure::usage(error.to_string(), ""),
    };
    Failure {
        code: code.to_owned(),
        ..Failure::new(exit, error.to_string(), next)
    }
}
