//! The calls of the edits workload, as the history records them.
//!
//! They come in *batches*: a few memories with the same `owner` property, which one client writes and
//! reads in turn. A sequential model therefore knows the answer to every call.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use crate::history::Level;

/// A call about the memories of one batch.
#[derive(Clone, Debug, PartialEq)]
pub struct Edit {
    /// So large that neighbouring owners are equal as floats.
    pub owner: u64,
    pub call: Call,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Call {
    Remember {
        id: String,
        item: Item,
        expiry: Expiry,
    },
    Update {
        id: String,
        change: Change,
    },
    /// All pages.
    List(Condition, Level),
    Count(Condition, Level),
    ForgetWhere(Condition),
}

/// The parts of a memory that the workload writes.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Item {
    pub content: String,
    pub labels: BTreeSet<String>,
    pub properties: BTreeMap<String, Value>,
}

/// What an update names.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    Content(String),
    AddLabel(String),
    RemoveLabel(String),
    Set(String, Value),
    Unset(String),
    Expiry(Expiry),
}

/// The clocks of the nodes differ and jump by hours, so only a distant time has one meaning.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    Never,
    LongAgo,
    /// The memory may be gone at any time.
    Soon,
    FarAhead,
}

/// What a filter asks besides the owner.
#[derive(Clone, Debug, PartialEq)]
pub enum Condition {
    All,
    Label(String),
    NotLabel(String),
    RankAtLeast(i64),
}

/// The answer to a call that is not a write of one memory.
#[derive(Clone, Debug, PartialEq)]
pub enum EditAnswer {
    Listed(Vec<(String, Item)>),
    Counted(u64),
    Forgotten { count: u64, complete: bool },
}

impl Call {
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Remember { .. } => "remember",
            Self::Update { .. } => "update",
            Self::List(..) => "list",
            Self::Count(..) => "count",
            Self::ForgetWhere(_) => "forget-where",
        }
    }

    /// `None` for a write.
    #[must_use]
    pub fn level(&self) -> Option<Level> {
        match self {
            Self::List(_, level) | Self::Count(_, level) => Some(*level),
            Self::Remember { .. } | Self::Update { .. } | Self::ForgetWhere(_) => None,
        }
    }
}

impl Condition {
    #[must_use]
    pub fn filter(&self, owner: u64) -> String {
        let rest = match self {
            Self::All => String::new(),
            Self::Label(label) => format!(" and label = {label:?}"),
            Self::NotLabel(label) => format!(" and not label = {label:?}"),
            Self::RankAtLeast(rank) => format!(" and property.detail.rank >= {rank}"),
        };
        format!("property.owner = {owner}{rest}")
    }

    #[must_use]
    pub fn holds(&self, item: &Item) -> bool {
        match self {
            Self::All => true,
            Self::Label(label) => item.labels.contains(label),
            Self::NotLabel(label) => !item.labels.contains(label),
            Self::RankAtLeast(least) => {
                let detail = item.properties.get("detail");
                let rank = detail.and_then(|detail| detail["rank"].as_i64());
                rank.is_some_and(|rank| rank >= *least)
            }
        }
    }
}
