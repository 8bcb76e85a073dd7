//! The types of history (ADR 0026): commands, cursors, changes, and the rules of a three-way merge.
//! `partition/history` stores and reads it.

mod change;
mod command;
mod cursor;
mod evidence;
mod schemas;
mod three_way;
mod whole;

pub use change::{Change, Difference, EdgeImage, Event, MemoryImage, Origin, Subject};
pub use command::{
    Fork, HistoryCommand, HistoryOutcome, MergeKind, MergeProgress, MergeSpec, PinId, Revision,
};
pub use cursor::{Anchor, Anchored};
pub use cursor::{CURSOR_PREFIX, Cursor, Position};
pub use evidence::OwnEvidence;
pub use three_way::{Choice, EdgeConflict, MemoryConflict, Policy, Side, check_field_pattern};
pub use three_way::{merge_edge_properties, merge_memory};
pub use whole::{Delays, LoggedCommand, Surroundings, Window};

use crate::storage::StorageError;

/// Why a partition cannot answer from its history.
#[derive(Clone, Debug, thiserror::Error)]
pub enum HistoryError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("the space keeps no history")]
    Off,
    #[error("the history of that point is not kept")]
    Expired,
    /// Another replica may have it.
    #[error("this replica has not reached that point")]
    Behind,
    #[error("the two revisions have no common ancestor")]
    Unrelated,
}
