//! A partition's history (ADR 0026).
//!
//! Each command lists what it changed in a change log, and keeps what it replaced in undo records
//! (`recording`). `past` turns these into a reader of an earlier state, and `branch` puts a branch's
//! own records over such a reader. `inherit` derives the in-memory indexes of both from the parent's,
//! so that a past state and a branch are ordinary [`Partition`](super::Partition)s to every read.
//!
//! What must hold: all of it is a function of the group's log, which a branch shares with its parent;
//! a state before the floor is never read.

mod anchor;
mod as_of;
mod branch;
mod commands;
mod diff;
mod earlier_versions;
mod erase;
mod feed;
mod inherit;
mod loaded;
mod merge_apply;
mod merge_base;
mod merge_plan;
mod merger;
mod parts;
mod past;
mod recording;
mod split;
mod tables;
pub(super) mod timeline;
mod vectors;

pub(super) use as_of::PastStates;
pub(super) use branch::LayeredStorage;
pub use commands::HistoryStatus;
pub use diff::DiffPlace;
pub use earlier_versions::EarlierVersions;
pub(super) use feed::RecentChanges;
pub use feed::{ChangePage, ChangeQuery};
pub(super) use inherit::{Inheritance, Inherited};
pub(super) use loaded::delete_loaded_history;
pub(crate) use loaded::{loaded_changes, loaded_undo};
pub use merge_base::{MergedSide, RestorePin};
pub use merge_plan::{AddedEdge, MergeGrowth, PlanPage};
pub(super) use merger::{EdgeDecision, Merger};
pub(super) use split::{own_entries, recount, slot_in_history};
pub(super) use vectors::Heirs;
