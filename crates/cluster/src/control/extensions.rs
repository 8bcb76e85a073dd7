//! The optional parts of a space in the cluster map. Field order is the format of the map.

use engram_core::consolidate::Rules;
use engram_core::scope::Scope;
use engram_core::types::IndexCodes;
use serde::{Deserialize, Serialize};

use super::splits::Splits;

/// What a space has beyond its text settings and its history. The default is that of a space of 0.1,
/// and is not written.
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
    /// A drop is refused. The map encodes this apart.
    #[serde(skip)]
    #[doc(hidden)]
    pub is_protected: bool,
    /// Cypher's `id()` has 53 bits, which JavaScript holds exactly, and not 63. The map encodes this apart.
    #[serde(skip)]
    #[doc(hidden)]
    pub has_short_ids: bool,
    /// The unfinished restores of a root space: one of the space, or some of scopes. The map encodes this apart.
    #[serde(skip)]
    pub restores: Vec<Restore>,
    /// The schedule does not run. The map encodes this apart.
    #[serde(skip)]
    pub is_schedule_paused: bool,
    /// Never in the map: set in the copy of a call in one scope.
    #[serde(skip)]
    pub(super) scope: Option<Scope>,
}

/// Unfinished restores of the scopes of one space.
pub const RESTORES_PER_SPACE_MAX: usize = 64;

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
#[cfg_attr(doc, non_exhaustive)]
pub struct Schedule {
    pub every_millis: u64,
    pub rules: Rules,
}

/// The end of a scheduled consolidation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(doc, non_exhaustive)]
pub struct LastRun {
    pub ended_millis: u64,
    /// Empty if it succeeded.
    pub failure: String,
}

/// A change of [`SpaceExtensions`], or of the codes. The order of the variants is part of the control log's format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ExtensionChange {
    SetRefractory(u64),
    SetSchedule(Option<Schedule>),
    /// Ignored unless the space still has this schedule.
    FinishRun(Schedule, LastRun),
    NoteConsolidated,
    /// For the space and its branches. Releases before 0.3 do not read it.
    SetCodes(IndexCodes),
    /// Releases before 0.4 do not read it.
    #[doc(hidden)]
    SetProtected(bool),
    /// For a copy of a space from before 0.4. Those releases do not read it.
    #[doc(hidden)]
    KeepLongIds,
    SetPausedSchedule(Schedule),
    BeginRestore(Restore),
    FinishRestore(Restore),
}
