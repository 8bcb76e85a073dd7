//! The calls of the history workload: watch, tags, branches and merges.
//!
//! Observations are never removed, and a branch writes each of its own notes once. So a state tells
//! which writes it holds, and how often.

use std::collections::BTreeMap;

use crate::history::EdgeName;

/// Begins the id of every memory that the judges follow.
pub const NOTE: &str = "note-";
/// The note that a branch and its parent both write, so that merges have conflicts.
pub const CONTESTED: &str = "note-contested";
/// So short that a watcher's pause outlasts it.
pub const SHORT_RETENTION_MILLIS: i64 = 2_000;
pub const EXPIRED: &str = "CURSOR_EXPIRED";

/// A call to the space or branch of its record.
#[derive(Clone, Debug, PartialEq)]
pub enum HistoryCall {
    SetRetention(i64),
    Remember {
        id: String,
        value: String,
        embedding: Vec<f32>,
    },
    Forget(String),
    /// An edge and the number of the contribution to it.
    Observe(EdgeName, u32),
    CreateTag(String),
    DropTag(String),
    CreateBranch(String),
    DropBranch,
    /// Takes the cursor of the source, and merges that revision.
    Merge {
        source: String,
    },
    /// Exports all notes and edges.
    Read(Point),
    /// Takes changes after the watcher's cursor for a while.
    Follow,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Point {
    Now,
    Tag(String),
    /// A new cursor, from which the watcher then follows.
    Start,
    /// The watcher's cursor.
    Cursor(String),
    /// The present, after the watcher has received every change.
    CaughtUp,
}

#[derive(Clone, Debug, PartialEq)]
pub enum HistoryAnswer {
    Done,
    /// False if the merge stopped at conflicts.
    Merged(bool),
    Read(State),
    Started {
        cursor: String,
        state: State,
    },
    Followed {
        changes: Vec<Change>,
        cursor: String,
        has_expired: bool,
    },
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct State {
    pub notes: BTreeMap<String, String>,
    /// The sum of confidences, in units of 2^-32.
    pub evidence: BTreeMap<EdgeName, u64>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    pub partition: u64,
    pub sequence: u64,
    pub is_merged: bool,
    pub event: Event,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    Created(String, String),
    Updated(String, String),
    Forgotten(String),
    /// The evidence after the change; 0 if the edge was removed.
    Edge(EdgeName, u64),
}

impl HistoryCall {
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::SetRetention(_) => "set-retention",
            Self::Remember { .. } => "remember",
            Self::Forget(_) => "forget",
            Self::Observe(..) => "contribute",
            Self::CreateTag(_) => "create-tag",
            Self::DropTag(_) => "drop-tag",
            Self::CreateBranch(_) => "create-branch",
            Self::DropBranch => "drop-branch",
            Self::Merge { .. } => "merge",
            Self::Read(Point::Now | Point::CaughtUp) => "export",
            Self::Read(_) => "export-as-of",
            Self::Follow => "watch",
        }
    }

    #[must_use]
    pub fn is_read(&self) -> bool {
        matches!(self, Self::Read(_) | Self::Follow)
    }
}
