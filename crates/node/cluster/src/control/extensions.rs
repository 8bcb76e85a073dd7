//! The optional parts of a space in the cluster map. Field order is the format of the map.

use std::sync::Arc;

use engram_core::consolidate::Rules;
use engram_core::scope::Scope;
use engram_core::transaction::Numbering;
use engram_core::types::IndexCodes;
use serde::{Deserialize, Serialize};

use super::splits::Splits;

/// What a space has beyond its text settings and its history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SpaceExtensions {
    pub splits: Splits,
    /// How long a memory that fired in a spread does not fire again; 0 if there is no such period.
    pub refractory_millis: u64,
    pub schedule: Option<Schedule>,
    /// Of the present schedule.
    pub last_run: Option<LastRun>,
    /// History may hold semantic memories that a purge has to reach.
    pub was_consolidated: bool,
    /// A drop is refused.
    pub is_protected: bool,
    /// Of Cypher's `id()`. A space and its branches have the same.
    pub numbering: Arc<Numbering>,
    /// The unfinished restores of a root space: one of the space, or some of scopes.
    pub restores: Vec<Restore>,
    /// The schedule does not run.
    pub is_schedule_paused: bool,
    /// Never in the map: set in the copy of a call in one scope.
    #[serde(skip)]
    pub(super) scope: Option<Scope>,
}

/// Unfinished restores of the scopes of one space.
pub(crate) const RESTORES_PER_SPACE_MAX: usize = 64;

/// An unfinished restore. The fields are those of the API's message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    pub scope: String,
    pub origin: String,
    pub source: String,
    pub command: String,
    pub run: u64,
}

/// When and how a space is consolidated (ADR 0031).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    pub every_millis: u64,
    pub rules: Rules,
}

/// The end of a scheduled consolidation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastRun {
    pub ended_millis: u64,
    /// Empty if it succeeded.
    pub failure: String,
}

/// A change of [`SpaceExtensions`], or of the codes. The order of the variants is part of the control log's format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExtensionChange {
    SetRefractory(u64),
    SetSchedule(Option<Schedule>),
    /// Ignored unless the space still has this schedule.
    FinishRun(Schedule, LastRun),
    NoteConsolidated,
    /// For the space and its branches.
    SetCodes(IndexCodes),
    SetProtected(bool),
    /// Only in the log entries of 0.4.
    KeepLongIds,
    SetPausedSchedule(Schedule),
    BeginRestore(Restore),
    FinishRestore(Restore),
    /// Adds its moved ids. Long ids replace short ones, but not the reverse.
    Renumber(Numbering),
}
