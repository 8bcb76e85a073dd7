//! Consolidation: groups similar episodes into semantic memories (ADR 0031).
//!
//! [`plan`] is a pure function of the episodes, the existing semantic memories and the [`Rules`]. It
//! reads no index and sorts its input, so it gives the same answer on every layout. The caller
//! carries a plan out in two steps: it *stages* every [`Record`], and then *settles* each, which
//! gives it a [`Centroid`] and a text. [`is_committed`] tells a later run how far an earlier one came.

mod centroid;
mod linkage;
mod neighbors;
mod plan;
mod record;
#[cfg(test)]
mod tests;

use serde::{Deserialize, Serialize};

pub use centroid::{Centroid, confidence};
pub use linkage::group;
pub use plan::{Episode, Plan, Semantic, committed_runs, is_committed, plan};
pub use record::{Member, Record};

use crate::types::{Unit, Value};

/// The value of [`Rules::within`] that stands for the scope of an episode, and not for a property.
pub const WITHIN_SCOPES: &str = "{scope}";
/// The label of semantic memories.
pub const SEMANTIC_LABEL: &str = crate::derivation::SEMANTIC_LABEL;
/// Begins the id of every semantic memory.
pub const SEMANTIC_PREFIX: &str = crate::derivation::SEMANTIC_PREFIX;
/// The relation from an episode to its semantic memory.
pub const INSTANCE_OF: &str = crate::derivation::INSTANCE_OF;

/// What is consolidated, and how. Field order is part of the cluster map's format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rules {
    /// Selects the episodes; empty selects all.
    pub filter: String,
    /// Episodes are grouped only if this property is equal; empty groups all.
    pub within: String,
    /// Two groups merge if the mean cosine between their episodes is at least this.
    pub similarity: Unit,
    /// Fewest episodes of a new semantic memory.
    pub size_min: u32,
    pub forgetting: Option<Forgetting>,
}

/// Which consolidated episodes are removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Forgetting {
    /// Least time since the episode's last write.
    pub older_than_millis: u64,
    /// An association of this weight or more keeps the episode.
    pub weaker_than: Unit,
}

impl Forgetting {
    #[must_use]
    pub fn new(older_than_millis: u64, weaker_than: Unit) -> Self {
        Self {
            older_than_millis,
            weaker_than,
        }
    }
}

impl Default for Rules {
    /// A similarity of 0.7, groups of two or more, and nothing is forgotten.
    fn default() -> Self {
        Self {
            filter: String::new(),
            within: String::new(),
            similarity: Unit::from_f64(0.7).unwrap_or(Unit::ONE),
            size_min: 2,
            forgetting: None,
        }
    }
}

impl Rules {
    /// Names the runs that continue each other's semantic memories.
    #[must_use]
    pub fn series(&self) -> u128 {
        digest(&(&self.filter, &self.within))
    }

    /// Names the episodes of a series that have this value of the property `within`.
    #[must_use]
    pub fn scope(&self, owner: Option<&Value>) -> u128 {
        digest(&(self.series(), owner.map(canonical)))
    }
}

/// Filters hold 3 and 3.0 to be equal.
fn canonical(value: &Value) -> Value {
    value.to_simple().map_or_else(|| value.clone(), Value::from)
}

fn digest(value: &impl Serialize) -> u128 {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&blake3::hash(&crate::keys::encode(value)).as_bytes()[..16]);
    u128::from_be_bytes(bytes)
}
