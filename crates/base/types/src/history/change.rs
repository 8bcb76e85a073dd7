//! What the change feed and a diff report.

use serde::{Deserialize, Serialize};

use super::PinId;
use crate::edges::{EdgeValue, EvidenceSums};
use crate::model::{
    ClientId, EdgeKey, Memory, MemoryHash, MemoryId, Sequence, Values, memory_bytes, values_bytes,
};
use crate::text::MemoryText;

/// What a change is about. Hashes, so that a purge leaves no id behind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Subject {
    Memory(MemoryHash),
    Edge(EdgeKey),
}

impl Subject {
    /// The memory that decides its partition.
    pub fn home(&self) -> MemoryHash {
        match self {
            Self::Memory(hash) => *hash,
            Self::Edge(key) => key.from,
        }
    }
}

/// What made a change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    #[default]
    Write,
    /// A merge between the branch that has this pin and its parent.
    Merge(PinId),
    Revert,
}

/// A memory at one point of history.
#[derive(Clone, Debug, PartialEq)]
pub struct MemoryImage {
    pub memory: Memory,
    pub embedding: Option<Vec<f32>>,
    pub text: Option<MemoryText>,
}

impl MemoryImage {
    /// Whether both say the same, whatever their versions and times.
    #[must_use]
    pub(crate) fn same_as(&self, other: &Self) -> bool {
        self.same_without(other, &[])
    }

    pub(crate) fn same_without(&self, other: &Self, properties: &[String]) -> bool {
        fn others<'a, V>(
            map: &'a crate::model::SortedMap<String, V>,
            ignored: &'a [String],
        ) -> impl Iterator<Item = (&'a String, &'a V)> {
            map.iter().filter(|(key, _)| !ignored.contains(key))
        }
        let (one, two) = (&self.memory, &other.memory);
        one.content == two.content
            && one.labels == two.labels
            && others(&one.properties, properties).eq(others(&two.properties, properties))
            && others(&one.values, properties).eq(others(&two.values, properties))
            && one.confidence == two.confidence
            && one.expires_at_millis == two.expires_at_millis
            && one.embedding_model == two.embedding_model
            && self.embedding == other.embedding
    }

    pub fn are_same(one: Option<&Self>, other: Option<&Self>) -> bool {
        match (one, other) {
            (Some(one), Some(other)) => one.same_as(other),
            (one, other) => one.is_none() && other.is_none(),
        }
    }
}

/// An association at one point of history.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct EdgeImage {
    pub to: MemoryId,
    pub evidence: EvidenceSums,
    pub properties: Values,
}

impl EdgeImage {
    #[must_use]
    pub fn value(&self) -> EdgeValue {
        EdgeValue::of_sums(&self.evidence)
    }
}

/// One entry of the change feed.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    pub sequence: Sequence,
    pub millis: u64,
    /// `None` for a version that is older than the history.
    pub writer: Option<ClientId>,
    pub origin: Origin,
    pub event: Event,
}

/// With neither `before` nor `after`, the subject was purged, then or later.
#[derive(Clone, Debug, PartialEq)]
#[allow(
    clippy::large_enum_variant,
    reason = "most events are the large variant"
)]
pub enum Event {
    Memory {
        hash: MemoryHash,
        before: Option<Memory>,
        after: Option<Memory>,
    },
    Edge {
        key: EdgeKey,
        /// `None` if the source was no memory and the write did not name it.
        from: Option<MemoryId>,
        before: Option<EdgeImage>,
        after: Option<EdgeImage>,
    },
    /// Both sides of a merge changed a memory.
    Conflict {
        hash: MemoryHash,
        id: Option<MemoryId>,
        ours: Option<ClientId>,
        theirs: Option<ClientId>,
        is_resolved: bool,
    },
}

/// What two revisions have under one key. At least one side is there.
#[derive(Clone, Debug, PartialEq)]
#[allow(clippy::large_enum_variant, reason = "a page holds few of them")]
pub enum Difference {
    Memory {
        base: Option<MemoryImage>,
        target: Option<MemoryImage>,
    },
    Edge {
        key: EdgeKey,
        from: MemoryId,
        base: Option<EdgeImage>,
        target: Option<EdgeImage>,
    },
}

impl Difference {
    /// Whether it is a memory that differs in nothing but these top-level properties.
    #[must_use]
    pub fn is_only_in(&self, properties: &[String]) -> bool {
        matches!(self, Self::Memory { base: Some(base), target: Some(target) }
            if base.same_without(target, properties))
    }

    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Self::Memory { base, target } => {
                base.iter().chain(target).map(MemoryImage::bytes).sum()
            }
            Self::Edge {
                from, base, target, ..
            } => {
                let ids = |to: &MemoryId| from.as_str().len() + to.as_str().len();
                let edges = base.iter().chain(target);
                edges
                    .map(|edge| ids(&edge.to) + values_bytes(&edge.properties))
                    .sum()
            }
        }
    }
}

impl MemoryImage {
    #[must_use]
    pub fn bytes(&self) -> usize {
        memory_bytes(&self.memory) + self.embedding.as_ref().map_or(0, |it| it.len() * 4)
    }
}

/// What a change takes beside its texts, in bytes.
const CHANGE_BYTES: usize = 1_024;

impl Change {
    #[must_use]
    pub fn bytes(&self) -> usize {
        let edge_bytes = |edge: &EdgeImage| values_bytes(&edge.properties);
        CHANGE_BYTES
            + match &self.event {
                Event::Memory { before, after, .. } => {
                    before.iter().chain(after).map(memory_bytes).sum()
                }
                Event::Edge { before, after, .. } => {
                    before.iter().chain(after).map(edge_bytes).sum()
                }
                Event::Conflict { .. } => 0,
            }
    }
}
