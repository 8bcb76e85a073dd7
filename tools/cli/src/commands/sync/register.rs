//! `engram sync register|unregister`.

use clap::Args;
use engram_client::Registration;
use serde_json::json;

use super::conflicts::ChoiceArgs;
use super::connection::{cluster_args, device, to_store};
use super::status::{pending, status_json};
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::text::{escape, shell_word};

const NOT_REGISTERED: &str = "NOT_REGISTERED";

#[derive(Clone, Debug, Args)]
pub(super) struct RegisterArgs {
    /// Name of the space or branch
    space: String,
    /// What to call this device, for example "My laptop"
    #[arg(long)]
    name: String,
    /// The cluster's space or branch, if it has another name
    #[arg(long, value_name = "SPACE")]
    remote: Option<String>,
    /// Keep only the memories that match this filter, and their associations
    #[arg(long, value_name = "EXPR")]
    filter: Option<String>,
    #[command(flatten)]
    choice: ChoiceArgs,
}

#[derive(Clone, Debug, Args)]
pub(super) struct UnregisterArgs {
    /// Name of the space on this device
    space: String,
    /// Proceed although changes are pending or conflicts are open
    #[arg(long)]
    force: bool,
}

pub(super) async fn register(args: &RegisterArgs, client: &ClientArgs) -> Result<Exit, Failure> {
    let sync = device(&args.space, client)?;
    let mut registration = Registration::new(&args.name);
    // Registering again keeps what is not given again.
    let earlier = sync.status().await.unwrap_or_default();
    let cluster = cluster_args(client, &earlier.connection);
    registration.remote_space = args.remote.clone().unwrap_or(earlier.remote_space);
    registration.filter = args.filter.clone().unwrap_or(earlier.filter);
    registration.rules = args.choice.rules()?;
    registration.connection = to_store(&cluster)?;
    let status = sync.register(&cluster.connect()?, registration).await?;
    if cluster.token.is_some() {
        let message =
            "the token is not stored; later syncs need it too, or register with --token-file";
        client.output.warn(message);
    }
    client.output.print(&status_json(&status), || {
        let directory = client.local.clone().unwrap_or_default();
        format!(
            "registered \"{}\" as device {} of {}; {}\nnext: engram sync all {} --local {}",
            escape(&status.name),
            status.device,
            escape(&status.remote_space),
            pending(&status),
            shell_word(&args.space),
            shell_word(&directory.to_string_lossy()),
        )
    })?;
    Ok(Exit::Ok)
}

pub(super) async fn unregister(
    args: &UnregisterArgs,
    client: &ClientArgs,
) -> Result<Exit, Failure> {
    let sync = device(&args.space, client)?;
    let status = match sync.status().await {
        // An earlier call may have stopped halfway.
        Err(error) if error.code == NOT_REGISTERED => None,
        status => Some(status?),
    };
    let unsynced =
        (status.iter()).find(|it| it.pending_memories + it.pending_edges + it.conflicts > 0);
    if let Some(status) = unsynced.filter(|_| !args.force) {
        let message = format!(
            "the cluster does not have all of this device's changes: {}",
            pending(status)
        );
        return Err(Failure::new(
            Exit::Refused,
            message,
            "engram sync all, or --force",
        ));
    }
    sync.unregister().await?;
    let value = json!({ "space": args.space, "was_registered": status.is_some() });
    client.output.print(&value, || match &status {
        Some(status) => format!(
            "{} no longer syncs\nto retire the device: engram sync devices {} --retire {}",
            escape(&args.space),
            shell_word(&status.remote_space),
            status.device
        ),
        None => format!("{} was not registered", escape(&args.space)),
    })?;
    Ok(Exit::Ok)
}
