//! `engram cluster ...` and `engram verify`: looking at a cluster ([`show`], [`health`]) and steering
//! it ([`operate`]). What must hold: nothing is done that would cost a partition its majority unless
//! it was forced; an operation that was begun goes on without this command, or is called off whole.

pub mod certificates;
mod health;
pub mod operate;
pub mod show;
pub mod undo;
mod upgrade;
mod verification;
pub mod verify;
pub mod watch;

use clap::{Args, Subcommand, ValueEnum};

pub use self::show::{liveness_name, partition_table};
pub use self::verify::{VerifyArgs, verify, verify_text};
use self::watch::WaitArgs;
use crate::context::ClientArgs;
use crate::terminal::failure::{Exit, Failure};
use engram_seams::Seams;

#[derive(Clone, Debug, Args)]
pub struct ClusterArgs {
    #[command(subcommand)]
    pub command: ClusterCommand,
}

#[derive(Clone, Debug, Subcommand)]
pub enum ClusterCommand {
    /// Show a summary of the cluster
    Status,
    /// List nodes with their addresses, liveness, replicas and primaries
    Nodes,
    /// List partitions with their slots, primary and replica progress
    Partitions {
        /// Restrict to this space
        space: Option<String>,
    },
    /// List edge writes that arrived too late to be merged exactly, newest first
    Conflicts {
        /// Name of the space
        space: String,
        /// Maximum number of conflicts per partition
        #[arg(long, default_value_t = 100)]
        limit: u32,
    },
    /// List running and queued replica moves
    Moves,
    /// Check that all nodes are alive and every partition has a primary and all its replicas
    Health(health::HealthArgs),
    /// Time one write and one read on every partition
    Probe {
        /// Restrict to this space
        space: Option<String>,
    },
    /// Transfer a node's primaries away and stop placing new replicas on it
    Drain(NodeArgs),
    /// Return a node to service after a drain, maintenance or unfinished decommission
    Undrain {
        /// Id of the node
        node: u64,
    },
    /// Drain a node temporarily; its replicas are not replaced while it is down
    Maintenance {
        /// Start or end maintenance
        #[arg(value_enum)]
        switch: Switch,
        #[command(flatten)]
        args: NodeArgs,
    },
    /// Move a node's replicas to other nodes and remove it from the cluster
    Decommission(NodeArgs),
    /// Distribute replicas, primaries and data evenly across nodes
    Rebalance {
        /// Show the planned moves without starting them
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Move one replica of a partition to another node
    Move(MoveArgs),
    /// Make another replica of a partition the primary
    Transfer {
        /// Id of the partition
        partition: u64,
        /// Id of the node that becomes the primary
        #[arg(long)]
        to: u64,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Finalize an upgrade once all nodes run the new release; prevents a downgrade
    Upgrade {
        /// Show the resulting release without changing anything
        #[arg(long)]
        dry_run: bool,
    },
    /// Cancel moves and return replicas to their original nodes
    Cancel {
        /// Ids of the Raft groups whose moves to cancel [default: all]
        groups: Vec<u64>,
    },
}

#[derive(Clone, Debug, Args)]
pub struct NodeArgs {
    /// Id of the node
    pub node: u64,
    /// Show blockers and planned moves without changing anything
    #[arg(long)]
    pub dry_run: bool,
    /// Proceed even if a partition would lose quorum
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub wait: WaitArgs,
}

#[derive(Clone, Debug, Args)]
pub struct MoveArgs {
    /// Id of the partition; the partitions that share its group move with it
    pub partition: u64,
    /// Id of the source node
    #[arg(long)]
    pub from: u64,
    /// Id of the destination node
    #[arg(long)]
    pub to: u64,
    /// Show the planned moves without starting them
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub wait: WaitArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Switch {
    On,
    Off,
}

pub async fn run(
    args: &ClusterArgs,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let client = client_args.connect()?;
    let operator = operate::Operator {
        client: &client,
        args: client_args,
        seams,
    };
    match &args.command {
        ClusterCommand::Status => show::status(&client, client_args).await,
        ClusterCommand::Nodes => show::nodes(&client, client_args).await,
        ClusterCommand::Partitions { space } => {
            show::partitions(&client, client_args, space.as_deref()).await
        }
        ClusterCommand::Conflicts { space, limit } => {
            show::conflicts(&client, client_args, space, *limit).await
        }
        ClusterCommand::Moves => operator.moves().await,
        ClusterCommand::Health(args) => health::health(&client, client_args, args, seams).await,
        ClusterCommand::Probe { space } => {
            health::probe(&client, client_args, space.as_deref()).await
        }
        ClusterCommand::Drain(args) => operator.drain(args).await,
        ClusterCommand::Undrain { node } => operator.activate(*node, false).await,
        ClusterCommand::Maintenance {
            switch: Switch::Off,
            args,
        } => operator.activate(args.node, args.dry_run).await,
        ClusterCommand::Maintenance {
            switch: Switch::On,
            args,
        } => operator.maintenance(args).await,
        ClusterCommand::Decommission(args) => operator.decommission(args).await,
        ClusterCommand::Rebalance { dry_run, wait } => operator.rebalance(*dry_run, wait).await,
        ClusterCommand::Move(args) => operator.move_replica(args).await,
        ClusterCommand::Transfer {
            partition,
            to,
            wait,
        } => operator.transfer(*partition, *to, wait).await,
        ClusterCommand::Upgrade { dry_run } => {
            upgrade::upgrade(&client, client_args, *dry_run).await
        }
        ClusterCommand::Cancel { groups } => operator.cancel(groups).await,
    }
}
