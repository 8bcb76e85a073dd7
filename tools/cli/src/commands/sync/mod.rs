//! `engram sync` (docs/guides/sync.md). `--local` names the device, and `--endpoint` the cluster.

mod conflicts;
mod connection;
mod devices;
mod register;
mod status;
mod transfer;

use clap::{Args, Subcommand};

use crate::context::{ClientArgs, DatabaseUse};
use crate::terminal::failure::{Exit, Failure};

#[derive(Clone, Debug, Args)]
pub struct SyncArgs {
    #[command(subcommand)]
    command: SyncCommand,
}

#[derive(Clone, Debug, Args)]
struct SpaceArgs {
    /// Name of the space on this device
    space: String,
}

#[derive(Clone, Debug, Subcommand)]
enum SyncCommand {
    /// Make a space of this directory a device of a cluster's space
    ///
    /// Creates the directory and the space if they are missing. The endpoint and the paths of the TLS
    /// and token files are stored for later syncs; a token itself is not.
    Register(register::RegisterArgs),
    /// Send this device's changes
    Push(SpaceArgs),
    /// Fetch the changes of the cluster and of other devices
    Pull(SpaceArgs),
    /// Push and pull
    All(SpaceArgs),
    /// Show what is pending; needs no connection
    Status(SpaceArgs),
    /// Show open conflicts, or decide them; needs no connection
    ///
    /// This device is "ours". The next push sends the results.
    Resolve(conflicts::ResolveArgs),
    /// Keep syncing until interrupted
    Daemon(transfer::DaemonArgs),
    /// List the devices of a space, or retire one
    Devices(devices::DevicesArgs),
    /// Stop syncing a space; its memories stay on the device
    Unregister(register::UnregisterArgs),
}

impl SyncArgs {
    pub(crate) fn database_use(&self) -> DatabaseUse {
        match self.command {
            SyncCommand::Register(_) => DatabaseUse::Create,
            _ => DatabaseUse::Existing,
        }
    }
}

pub(crate) async fn run(args: &SyncArgs, client: &ClientArgs) -> Result<Exit, Failure> {
    use transfer::{Direction, transfer};
    match &args.command {
        SyncCommand::Register(args) => Box::pin(register::register(args, client)).await,
        SyncCommand::Push(args) => Box::pin(transfer(&args.space, Direction::Push, client)).await,
        SyncCommand::Pull(args) => Box::pin(transfer(&args.space, Direction::Pull, client)).await,
        SyncCommand::All(args) => Box::pin(transfer(&args.space, Direction::Both, client)).await,
        SyncCommand::Status(args) => status::run(&args.space, client).await,
        SyncCommand::Resolve(args) => conflicts::run(args, client).await,
        SyncCommand::Daemon(args) => Box::pin(transfer::daemon(args, client)).await,
        SyncCommand::Devices(args) => devices::run(args, client).await,
        SyncCommand::Unregister(args) => register::unregister(args, client).await,
    }
}
