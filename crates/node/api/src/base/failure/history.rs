//! Why a call of history or of sync fails.

use engram_cluster::routing::Reason;
use engram_core::device_sync::SyncRefusal;

/// Changes of one side that the plan of a merge holds.
pub const MERGE_CHANGES_MAX: usize = 4_000_000;

/// Why a call cannot use a space's history.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HistoryFailure {
    #[error("{}", Reason::HistoryOff)]
    Off,
    #[error("{}", Reason::HistoryExpired)]
    Expired,
    #[error(
        "the cursor belongs to another history: the space was restored, rolled back or created again"
    )]
    Diverged,
    #[error("space {space:?} has no tag {tag:?}")]
    UnknownTag { space: String, tag: String },
    #[error("{0:?} names a point in the past, which this call does not take")]
    PastIsReadOnly(String),
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    InvalidRule(String),
    #[error("the merge has more than {} changes", MERGE_CHANGES_MAX)]
    TooManyChanges,
    #[error(
        "a change of model starts the history again, and the space would lose {changes} kept changes"
    )]
    WouldBeLost { changes: u64 },
    #[error("the node is stopping")]
    Stopping,
}

/// Why a call of sync is refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SyncFailure {
    #[error(transparent)]
    Refused(#[from] SyncRefusal),
    #[error("the device's space has {device}, but the space that it syncs with has {hub}")]
    OtherModel { device: String, hub: String },
    #[error("{0}")]
    Invalid(String),
}
