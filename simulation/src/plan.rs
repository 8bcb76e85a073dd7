//! What one run of the simulation is made of: plain data, drawn from a seed by `swarm` and made
//! smaller by `shrink`. The world carries it out; nothing here runs.
//!
//! What must hold: a plan and its seed decide a run completely.

use std::time::Duration;

use crate::split::Split;

/// Number of a simulated node, from 0. The `NodeId` is the cluster's own affair.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Host(pub usize);

/// A whole run.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    pub seed: u64,
    /// Nodes at the start. More may join by [`Fault::Join`].
    pub nodes: usize,
    /// Step of the world's clock, and the shortest delay of a message.
    pub tick: Duration,
    /// Length of the phase with faults and clients.
    pub safety: Duration,
    /// Bound on the time until everything is well again once faults have stopped.
    pub liveness: Duration,
    pub network: NetworkPlan,
    pub disk: DiskPlan,
    pub options: NodePlan,
    /// Offset of each node's wall clock, in milliseconds; nodes beyond the list have none.
    pub clock_offsets: Vec<i64>,
    pub spaces: Vec<SpacePlan>,
    /// In order of their time.
    pub faults: Vec<FaultEvent>,
    pub workloads: Vec<WorkloadPlan>,
    /// How long nodes offer a message of a spread before they offer it again. Short: messages come
    /// twice without any fault.
    pub spread_attempt_wait: Duration,
}

/// How the network behaves without a special fault.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct NetworkPlan {
    pub delay_min: Duration,
    pub delay_max: Duration,
    /// Share of datagrams lost, of 1.
    pub loss: f64,
    /// Share of datagrams delivered twice.
    pub duplicates: f64,
    /// Share of datagrams that overtake others by a further delay.
    pub reordered: f64,
}

/// How disks behave without a special fault.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct DiskPlan {
    pub sync_min: Duration,
    pub sync_max: Duration,
    /// Share of blocking work that takes ten times as long.
    pub slow: f64,
}

/// How all nodes are set up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodePlan {
    /// Entries after which a group's state is written to a snapshot.
    pub snapshot_every: u64,
    /// Bytes up to which a snapshot is never put off.
    pub small_snapshot: u64,
    /// Bytes below which a group keeps its snapshot in a file.
    pub kept_snapshot: u64,
    /// Entries that stay in the log although a snapshot has them.
    pub keep: u64,
    /// Entries in one replication message.
    pub payload: u64,
    /// Between two heartbeats of a leader; elections take as long in proportion.
    pub heartbeat: Duration,
    /// The mark of a log is on disk before anything is acknowledged.
    pub marks_before_ack: bool,
    /// How long a node is away before its replicas are created elsewhere.
    pub replace_after: Duration,
    /// How long nobody writes to a group before it rests.
    pub rest_after: Duration,
    /// Bytes of snapshots and tables that a node sends in a second.
    pub transfer_rate: u64,
    /// Whether a node may copy the columns of other nodes.
    pub copies: bool,
    /// Nodes are in so many zones, in turn.
    pub zones: usize,
}

/// A space that exists from the start.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpacePlan {
    pub name: String,
    pub partitions: u32,
    pub replicas: u32,
    /// It begins with one replica and gets the others before there are faults.
    pub grows: bool,
    pub dimension: u32,
}

/// A fault and its time since the start of the safety phase.
#[derive(Clone, Debug, PartialEq)]
pub struct FaultEvent {
    pub at: Duration,
    pub fault: Fault,
}

/// What may go wrong. Everything ends by itself or with the safety phase.
#[derive(Clone, Debug, PartialEq)]
pub enum Fault {
    /// The process dies at once, at whatever await point its tasks are, and starts again later. The
    /// disk keeps what was synced and a drawn prefix of the rest.
    Crash { host: Host, down: Duration },
    /// As `Crash`, at the disk's `writes`-th write from now: before it, or right after it.
    CrashAtWrite {
        host: Host,
        writes: u32,
        after: bool,
        down: Duration,
    },
    /// As `Crash`, at the disk's `writes`-th write after the next file of a snapshot or an index, or
    /// (half of them) of a process that was down for as long, soon after the installation of a snapshot
    /// has begun.
    CrashAtFile {
        host: Host,
        writes: u32,
        after: bool,
        down: Duration,
    },
    /// SIGTERM, an orderly stop, and a start.
    Restart { host: Host, down: Duration },
    /// SIGSTOP and SIGCONT.
    Pause { host: Host, length: Duration },
    /// Nothing goes from `from` to `to`; the other way only when `both`.
    Cut {
        from: Vec<Host>,
        to: Vec<Host>,
        both: bool,
        length: Duration,
    },
    /// The leader of a group of five and one of its followers are cut off from all other nodes.
    MinorityLeader { choice: u32, length: Duration },
    /// Messages between the two wait until the end, then all arrive.
    Clog {
        between: (Host, Host),
        length: Duration,
    },
    /// All connections of a node break, and do so `times` times, `every` so long.
    Reset {
        host: Host,
        times: u32,
        every: Duration,
    },
    /// Other network weather for a while.
    Weather {
        network: NetworkPlan,
        length: Duration,
    },
    /// Blocking work of a node takes `factor` times as long.
    SlowDisk {
        host: Host,
        factor: u32,
        length: Duration,
    },
    /// Writes fail as on a full disk until the node is started again, after `down`.
    FullDisk { host: Host, down: Duration },
    /// The next sync fails; the node is started again after `down`.
    FailedSync { host: Host, down: Duration },
    /// One stored record reads wrong, or not at all, until the node is started again, after `down`, or
    /// for good; or it does so from then on, the node having been down for as long.
    CorruptRecord { host: Host, down: Duration },
    /// The end of the cluster map's log reads wrong when the node starts again, after `down`. Its replica
    /// begins anew, and the node is cut off for `length` as soon as that has its first entries.
    CutRepair {
        host: Host,
        down: Duration,
        length: Duration,
    },
    /// One replica's store gains a record that its log never wrote. No checksum fails and no read
    /// shows it, so only a scrub finds it. Nodes verify in the background if a plan has this fault.
    CorruptReplica { choice: u32 },
    /// The wall clock jumps by this many milliseconds.
    ClockJump { host: Host, millis: i64 },
    /// A new node joins.
    Join,
    /// The primary of some group hands leadership over, and so does the next one.
    Transfer {
        choice: u32,
        times: u32,
        every: Duration,
    },
    /// An operator has a replica moved to a node that has none of its group.
    Move {
        choice: u32,
        /// The node that it leaves is cut off meanwhile.
        cut: Option<CutOff>,
    },
    /// An operator calls all moves off.
    CancelMoves,
    /// An operator drains a node or puts it into maintenance, and takes it back after `length`.
    Drain { host: Host, length: Duration },
    /// An operator has replicas and primaries spread evenly.
    Rebalance,
    /// An operator has a space split into more partitions.
    Split(Split),
    /// An operator gives a space so many read replicas.
    ReadReplicas { space: String, count: u32 },
    /// An operator has a node leave the cluster for good, as soon as enough others are there, and
    /// stops its process when it has left.
    Decommission { host: Host },
    /// The machine of a node is destroyed with all that it had, as soon as enough others are there; an
    /// operator finds out, and has the node leave. For so long one that is about to get a replica is waited
    /// for, and lost instead.
    Lose {
        host: Host,
        in_move: Duration,
        /// No operator finds out before the cluster has replaced it; otherwise a coin decides that.
        unnoticed: bool,
    },
    /// A process is down for a while. When it is sent a snapshot then, its disk is very slow for `length`.
    SlowReceiver {
        host: Host,
        down: Duration,
        length: Duration,
    },
    /// From now on the last step of a move comes again during the group's next one, as an attempt does that
    /// lay in a connection.
    RepeatSteps,
    /// A node is stopped in order, and started as the next release after `down`.
    Upgrade { host: Host, down: Duration },
    /// An operator has this node finish the upgrade, perhaps too early.
    FinishUpgrade { asked: Host },
    /// A node goes back to the release before, while another one, cut off for `length`, is asked to finish
    /// the upgrade.
    GoBack {
        host: Host,
        down: Duration,
        asked: Host,
        length: Duration,
    },
}

/// How a node is cut off while a replica leaves it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CutOff {
    pub length: Duration,
    /// From all nodes, or from the other replicas alone: then it hears of the new map from the rest.
    pub from_all: bool,
}

/// The kind of [`Fault::Lose`].
pub const LOST: &str = "lost-node";

impl Fault {
    /// A stable name, for tables and counters.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Crash { .. } => "crash",
            Self::CrashAtWrite { .. } => "crash-at-write",
            Self::CrashAtFile { .. } => "crash-at-file",
            Self::Restart { .. } => "restart",
            Self::Pause { .. } => "pause",
            Self::Cut { both: true, .. } => "cut",
            Self::Cut { both: false, .. } => "cut-one-way",
            Self::MinorityLeader { .. } => "minority-leader",
            Self::Clog { .. } => "clog",
            Self::Reset { .. } => "reset",
            Self::Weather { .. } => "weather",
            Self::SlowDisk { .. } => "slow-disk",
            Self::FullDisk { .. } => "full-disk",
            Self::FailedSync { .. } => "failed-sync",
            Self::CorruptRecord { .. } => "corrupt-record",
            Self::CorruptReplica { .. } => "corrupt-replica",
            Self::CutRepair { .. } => "cut-repair",
            Self::ClockJump { .. } => "clock-jump",
            Self::Join => "join",
            Self::Transfer { .. } => "transfer",
            Self::Move { .. } => "move",
            Self::CancelMoves => "cancel-moves",
            Self::Split(_) => "split",
            Self::ReadReplicas { .. } => "read-replicas",
            Self::Drain { .. } => "drain",
            Self::Rebalance => "rebalance",
            Self::Decommission { .. } => "decommission",
            Self::Lose { .. } => LOST,
            Self::SlowReceiver { .. } => "slow-receiver",
            Self::RepeatSteps => "repeated-step",
            Self::Upgrade { .. } => "upgrade",
            Self::FinishUpgrade { .. } => "finish-upgrade",
            Self::GoBack { .. } => "go-back",
        }
    }

    /// The hosts that it names.
    #[must_use]
    pub fn hosts(&self) -> Vec<Host> {
        match self {
            Self::Crash { host, .. }
            | Self::CrashAtWrite { host, .. }
            | Self::CrashAtFile { host, .. }
            | Self::Restart { host, .. }
            | Self::Pause { host, .. }
            | Self::Reset { host, .. }
            | Self::SlowDisk { host, .. }
            | Self::Drain { host, .. }
            | Self::Decommission { host }
            | Self::Lose { host, .. }
            | Self::SlowReceiver { host, .. }
            | Self::FullDisk { host, .. }
            | Self::FailedSync { host, .. }
            | Self::CorruptRecord { host, .. }
            | Self::CutRepair { host, .. }
            | Self::Upgrade { host, .. }
            | Self::FinishUpgrade { asked: host }
            | Self::ClockJump { host, .. } => vec![*host],
            Self::GoBack { host, asked, .. } => vec![*host, *asked],
            Self::Cut { from, to, .. } => from.iter().chain(to).copied().collect(),
            Self::Clog { between, .. } => vec![between.0, between.1],
            Self::Weather { .. }
            | Self::MinorityLeader { .. }
            | Self::CorruptReplica { .. }
            | Self::Join
            | Self::Transfer { .. }
            | Self::Move { .. }
            | Self::Split(_)
            | Self::ReadReplicas { .. }
            | Self::CancelMoves
            | Self::RepeatSteps
            | Self::Rebalance => Vec::new(),
        }
    }

    /// When it is over by itself, counted from its beginning.
    #[must_use]
    pub fn length(&self) -> Duration {
        match self {
            Self::Crash { down, .. }
            | Self::CrashAtWrite { down, .. }
            | Self::CrashAtFile { down, .. }
            | Self::Restart { down, .. }
            | Self::Upgrade { down, .. }
            | Self::FullDisk { down, .. }
            | Self::FailedSync { down, .. }
            | Self::CorruptRecord { down, .. } => *down,
            Self::Pause { length, .. }
            | Self::Cut { length, .. }
            | Self::MinorityLeader { length, .. }
            | Self::Clog { length, .. }
            | Self::Weather { length, .. }
            | Self::SlowDisk { length, .. }
            | Self::Drain { length, .. } => *length,
            Self::Reset { times, every, .. } | Self::Transfer { times, every, .. } => {
                *every * times.saturating_sub(1)
            }
            Self::CutRepair { down, length, .. } | Self::SlowReceiver { down, length, .. } => {
                *down + *length
            }
            Self::GoBack { down, length, .. } => (*down).max(*length),
            Self::Move { cut, .. } => cut.map_or(Duration::ZERO, |cut| cut.length),
            Self::ClockJump { .. }
            | Self::CorruptReplica { .. }
            | Self::Join
            | Self::CancelMoves
            | Self::Rebalance
            | Self::Split(_)
            | Self::ReadReplicas { .. }
            | Self::Decommission { .. }
            | Self::FinishUpgrade { .. }
            | Self::RepeatSteps
            | Self::Lose { .. } => Duration::ZERO,
        }
    }
}

impl WorkloadKind {
    pub const ALL: [Self; 14] = [
        Self::Register,
        Self::Set,
        Self::Counter,
        Self::Edges,
        Self::Recall,
        Self::Spread,
        Self::Spaces,
        Self::Backup,
        Self::Walk,
        Self::Load,
        Self::Edits,
        Self::Text,
        Self::History,
        Self::Sync,
    ];

    /// A stable name, for tables and the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Register => "register",
            Self::Set => "set",
            Self::Counter => "counter",
            Self::Edges => "edges",
            Self::Recall => "recall",
            Self::Spread => "spread",
            Self::Spaces => "spaces",
            Self::Backup => "backup",
            Self::Walk => "walk",
            Self::Load => "load",
            Self::Edits => "edits",
            Self::Text => "text",
            Self::History => "history",
            Self::Sync => crate::sync::HUB,
        }
    }
}

/// What clients do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorkloadPlan {
    pub kind: WorkloadKind,
    pub clients: u32,
    /// Of each client.
    pub operations: u32,
    /// Time of a client from one to the next, on average.
    pub every: Duration,
    /// Of a hundred changes of edges, so many are asked of one replica alone.
    pub local_percent: u32,
}

/// One per file in `workload/`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum WorkloadKind {
    /// Reads and compare-and-set of few memories.
    Register,
    /// Unique memories, each written once.
    Set,
    /// Evidence added to an edge through request ids that are retried.
    Counter,
    /// Associate, strengthen and dissociate, against an operation-log oracle.
    Edges,
    /// Recall against brute force.
    Recall,
    /// Exact spreads against the single-partition oracle.
    Spread,
    /// Spaces that come and go.
    Spaces,
    /// Backups under writes, restored into other spaces.
    Backup,
    /// Neighbourhoods, components and paths against a plain search.
    Walk,
    /// New spaces that are filled by bulk loads.
    Load,
    /// Updates, expiry, listing, counting and forgetting by filter, against a sequential model.
    Edits,
    /// Notes, documents and searches, while the space gets a keyword index and changes its model.
    Text,
    /// A watch, tags, and branches that are merged while their coordinator crashes.
    History,
    /// Two devices and their hub write, sync and resolve conflicts.
    Sync,
}
