//! Commands of the control plane and what applying them answers, as types.
//!
//! A proposer builds a [`ControlCommand`]; [`super::wire`] gives it its bytes; [`super::apply`]
//! applies it. What must hold: everything random or timed is in the command, so that every replica
//! arrives at the same map.

use std::collections::BTreeSet;

use engram_core::command::ReembedPhase;
use engram_core::types::{GroupId, MarkId, NodeId, PartitionId, Release, SpaceConfig, SpaceId};

use super::extensions::{ExtensionChange, Restore};
use super::history::HistoryChange;
use super::map::{
    ClusterId, LocalFallback, MoveCause, MoveId, NodeState, ReembedTarget, TextSettings,
};
use super::splits::SplitChange;
use super::tenancy::TenancyChange;

/// A change of the cluster map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ControlCommand {
    /// The first command of a cluster's life. Its founder becomes node 1.
    InitCluster {
        cluster: ClusterId,
        founder: NodeDescription,
    },
    /// A node joins, or says where it can be reached now. Idempotent by identity.
    RegisterNode(NodeDescription),
    CreateSpace(NewSpace),
    /// A space with a keyword index.
    CreateTextSpace(NewSpace, TextSettings),
    /// A space that keeps its changes for so many milliseconds.
    CreateSpaceWithHistory(NewSpace, Option<TextSettings>, u64),
    ChangeHistory(SpaceId, HistoryChange),
    Split(SpaceId, SplitChange),
    /// A space with text settings, a retention of history, a refractory period in milliseconds, and a restore.
    CreateRefractorySpace(
        NewSpace,
        Option<TextSettings>,
        Option<u64>,
        u64,
        Option<Restore>,
    ),
    ChangeExtensions(SpaceId, ExtensionChange),
    ChangeTenancy(TenancyChange),
    /// The space has a keyword index from now on.
    IndexKeywords {
        space: SpaceId,
    },
    /// The space begins to change its model, and has a keyword index from now on.
    StartReembed {
        space: SpaceId,
        target: ReembedTarget,
    },
    /// Ends a round of a change of model, if that is the present one.
    AdvanceReembed {
        space: SpaceId,
        round: u64,
        /// `None`: the change is over.
        next: Option<ReembedPhase>,
        failure: String,
    },
    CancelReembed {
        space: SpaceId,
    },
    /// The space is there no more. Its name stays taken until all its partitions are known to be
    /// dropped.
    DropSpace {
        name: String,
    },
    /// Proposed by the leader of the partition's group once the group's own log has dropped it: from
    /// then on no node can serve it as if it were there, however old its map is.
    FinishDrop {
        partition: PartitionId,
        /// False in old entries, which left shared groups where they were.
        frees_groups: bool,
    },
    /// A fresh verification mark.
    AllocateMark,
    SetNodeState {
        node: NodeId,
        state: NodeState,
    },
    /// A leaving node without replicas is no longer part of the cluster.
    RemoveNode {
        node: NodeId,
    },
    StartMove(NewMove),
    /// The replicas go back to where they were.
    CancelMove {
        group: GroupId,
        id: MoveId,
    },
    /// Proposed by the group's leader once the group has the members that the move wanted, for
    /// certain.
    FinishMove {
        group: GroupId,
        id: MoveId,
    },
    /// Which replica of a group is to lead.
    PreferPrimary {
        group: GroupId,
        node: NodeId,
    },
    AlterSpace {
        name: String,
        replicas: u32,
    },
    /// Other nodes vote in the control group: one that did is lost.
    SetVoters {
        /// Who votes, as far as the proposer knew.
        expected: BTreeSet<NodeId>,
        voters: BTreeSet<NodeId>,
    },
    /// From now on nodes write what this release writes. All of them run it, or a later one.
    FinishUpgrade {
        to: Release,
    },
}

/// A move that is to be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewMove {
    pub group: GroupId,
    /// Where the planner believed the replicas to be.
    pub expected: Vec<NodeId>,
    /// Where they are to be; the first is the preferred primary.
    pub goal: Vec<NodeId>,
    pub cause: MoveCause,
    /// Milliseconds since the Unix epoch, for people.
    pub now_millis: u64,
}

/// What a node says of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeDescription {
    /// Random, durable in the node's data directory.
    pub identity: [u8; 16],
    /// `host:port`, as others reach it.
    pub client_address: String,
    pub peer_address: String,
    pub http_address: String,
    pub zone: String,
    pub version: String,
}

/// A space that is to be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewSpace {
    /// Its space id is ignored: the state machine allocates one.
    pub config: SpaceConfig,
    pub replicas: u32,
    /// The nodes of each partition, in slot order; the first node is the preferred primary.
    pub placement: Vec<Vec<NodeId>>,
    pub local_fallback: LocalFallback,
}

/// What an applied command answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControlReply {
    /// Commands that the map reflects after this one.
    pub index: u64,
    pub outcome: Result<ControlOutcome, ControlRefusal>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ControlOutcome {
    NodeRegistered {
        node: NodeId,
        /// It had been registered before.
        known: bool,
    },
    SpaceCreated {
        space: SpaceId,
        /// It was there before, with the same configuration.
        existed: bool,
    },
    SpaceDropped {
        space: SpaceId,
    },
    MarkAllocated {
        mark: MarkId,
    },
    MoveStarted {
        id: MoveId,
    },
    /// Whatever was asked for holds now.
    Done,
}

/// Why a command changed nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ControlRefusal {
    #[error("the cluster is not initialized yet")]
    NotInitialized,
    #[error("cluster id mismatch: {reason}")]
    OtherCluster { reason: String },
    #[error("a space with this name already exists: {reason}")]
    SpaceExistsDifferent { reason: String },
    #[error("space {name:?} does not exist")]
    UnknownSpace { name: String },
    /// Until all replicas know.
    #[error("a space named {name:?} is still being dropped")]
    SpaceBeingDropped { name: String },
    #[error("{reason}")]
    InvalidConfig { reason: String },
    #[error("invalid placement: {reason}")]
    InvalidPlacement { reason: String },
    #[error("{reason}")]
    InvalidNode { reason: String },
    #[error("{reason}")]
    Limit { reason: String },
    #[error("node {node} is not part of the cluster")]
    UnknownNode { node: NodeId },
    /// Another change came first: plan again.
    #[error("{reason}")]
    Conflict { reason: String },
    #[error("{reason}")]
    NotPossible { reason: String },
}
