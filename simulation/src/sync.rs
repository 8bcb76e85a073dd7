//! The calls of the sync workload. A *side* is the hub or a device, and a call's record names it.
//!
//! Every content, label and observation is a unique [`Fact`]. A write that replaces facts of a memory
//! is a compare-and-set, so its record says exactly which.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::history::EdgeName;

/// The workload's own space.
pub const HUB: &str = "sync";
pub const DEVICES: [&str; 2] = ["sync-laptop", "sync-desktop"];
/// Begins the id of every memory whose facts the judge follows.
pub const NOTE: &str = "note-";

/// The content and the labels of a memory; empty if it does not exist.
pub type Texts = BTreeSet<String>;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fact {
    /// The id of a memory, and its content or one of its labels.
    Text(String, String),
    /// An edge and the number of a contribution to it.
    Observation(EdgeName, u32),
}

#[derive(Clone, Debug, PartialEq)]
pub enum SyncCall {
    Get(String),
    Write {
        id: String,
        /// The version that the client has read; 0 if there was none.
        version: u64,
        write: Write,
        replaces: Texts,
    },
    Observe(EdgeName, u32),
    Evidence(EdgeName),
    /// With the evidence that the client has read just before. A sync may have brought more since.
    Dissociate(EdgeName, u64),
    Register,
    /// With a limit, the client drops the sync after that time.
    Transfer(Direction, Option<Duration>),
    Conflicts,
    /// Decides a conflict as it was listed: for the device's side, or else for the hub's.
    Resolve {
        conflict: Conflict,
        keeps_ours: bool,
    },
    Export,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Write {
    Remember {
        content: String,
        label: String,
        embedding: Vec<f32>,
    },
    SetContent(String),
    /// Applies to any version.
    AddLabel(String),
    RemoveLabel(String),
    Forget,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    Push,
    Pull,
    Both,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Conflict {
    pub id: String,
    pub ours: Texts,
    pub theirs: Texts,
}

#[derive(Clone, Debug, PartialEq)]
pub enum SyncAnswer {
    Done,
    /// With its version.
    Got(Option<(u64, Note)>),
    /// The sum of confidences, in units of 2^-32.
    Evidence(u64),
    /// `is_idle`: it changed neither side, and left nothing pending or in conflict.
    Transferred {
        is_idle: bool,
    },
    Dropped,
    Conflicts(Vec<Conflict>),
    Exported(State),
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Note {
    pub content: String,
    pub labels: Texts,
    pub embedding: Vec<f32>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct State {
    pub memories: BTreeMap<String, Note>,
    pub evidence: BTreeMap<EdgeName, u64>,
}

impl Note {
    #[must_use]
    pub fn texts(&self) -> Texts {
        self.labels.iter().chain([&self.content]).cloned().collect()
    }
}

impl Write {
    #[must_use]
    pub fn adds(&self) -> Vec<&String> {
        match self {
            Self::Remember { content, label, .. } => vec![content, label],
            Self::SetContent(text) | Self::AddLabel(text) => vec![text],
            Self::RemoveLabel(_) | Self::Forget => Vec::new(),
        }
    }

    #[must_use]
    pub fn replaces(&self, before: &Note) -> Texts {
        match self {
            Self::Remember { .. } | Self::Forget => before.texts(),
            Self::SetContent(_) => [before.content.clone()].into(),
            Self::RemoveLabel(label) => [label.clone()].into(),
            Self::AddLabel(_) => Texts::new(),
        }
    }
}

impl SyncCall {
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Get(_) => "get",
            Self::Write { write, .. } => match write {
                Write::Remember { .. } => "compare-and-set",
                Write::SetContent(_) | Write::AddLabel(_) | Write::RemoveLabel(_) => "update",
                Write::Forget => "forget",
            },
            Self::Observe(..) => "contribute",
            Self::Evidence(_) => "neighbors",
            Self::Dissociate(..) => "dissociate",
            Self::Register => "sync-register",
            Self::Transfer(..) => "sync",
            Self::Conflicts => "sync-conflicts",
            Self::Resolve { .. } => "sync-resolve",
            Self::Export => "export",
        }
    }

    #[must_use]
    pub fn is_read(&self) -> bool {
        matches!(
            self,
            Self::Get(_) | Self::Evidence(_) | Self::Conflicts | Self::Export
        )
    }
}
