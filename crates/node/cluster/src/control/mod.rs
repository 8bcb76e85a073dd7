//! The control plane: nodes, spaces, slot ranges and placement, as one replicated state machine.
//!
//! [`apply`] is the pure function of its log, [`machine`] runs it in the control group, and
//! [`plane`] is what the rest of the node calls. What must hold: a map that a node publishes
//! reflects a prefix of the control group's log.

pub mod apply;
pub mod command;
mod directory;
pub mod extensions;
pub mod history;
pub mod identity;
pub mod join;
pub mod machine;
pub mod map;
pub mod plane;
mod role;
#[cfg(any(test, feature = "fakes"))]
pub mod samples;
pub mod scaling;
mod scopes;
pub mod service;
pub mod splits;
pub(crate) mod stored;
mod successor;
pub mod tenancy;
mod versions;
pub mod wire;

pub use command::{
    ControlCommand, ControlOutcome, ControlRefusal, ControlReply, NewMove, NewSpace,
    NodeDescription,
};
pub use extensions::SpaceExtensions;
pub use history::{HistoryChange, MergeJob, Pinned, SpaceHistory};
pub use machine::ControlMachine;
pub(crate) use map::MoveRecord;
pub use map::{
    ClusterId, ClusterMap, GroupRecord, LocalFallback, MoveCause, MoveId, NodeRecord, NodeState,
    PartitionRecord, Point, ReembedTarget, Reembedding, SpaceRecord, TextSettings,
};
pub use plane::{ControlError, ControlPlane};
pub use role::Role;
pub use splits::{SplitChange, Splits};
