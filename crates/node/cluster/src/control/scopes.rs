//! A space as a call in one scope sees it: with only the partition that holds the scope (ADR 0046).

use std::sync::Arc;

use engram_core::filter::Filter;
use engram_core::scope::Scope;
use engram_core::types::SlotRange;

use super::map::{PartitionRecord, SpaceRecord};

impl SpaceRecord {
    /// The copy for a call in this scope. Without one it is unchanged.
    #[must_use]
    pub fn narrowed_to(mut self, scope: Option<&Scope>) -> Self {
        if let Some(scope) = scope {
            self.partitions = vec![self.partition_of(scope.slot())];
            Arc::make_mut(&mut self.extensions).scope = Some(scope.clone());
        }
        self
    }

    #[must_use]
    pub fn scope(&self) -> Option<&Scope> {
        self.extensions.scope.as_ref()
    }

    /// Whether the call may see the memory with this stored id.
    #[must_use]
    pub fn has_in_scope(&self, id: &str) -> bool {
        self.scope().is_none_or(|scope| scope.contains(id))
    }

    /// The name under which a request gets this copy.
    #[must_use]
    pub fn scoped_name(&self) -> String {
        let name = &self.config.name;
        (self.scope()).map_or_else(|| name.clone(), |scope| scope.of_space(name))
    }

    /// A valid filter, for the memories that the call may see.
    #[must_use]
    pub fn confine(&self, filter: &str) -> String {
        match (self.scope().map(Filter::of_scope), filter) {
            (None, filter) => filter.to_owned(),
            (Some(scope), "") => scope.to_string(),
            (Some(scope), filter) => format!("{scope} and ({filter})"),
        }
    }

    /// The slots that a spread or a walk looks for in a partition. In a scope those are all: an association that
    /// leaves the scope ends there like one without a target.
    #[must_use]
    pub fn slots_sought_in(&self, place: PartitionRecord) -> SlotRange {
        self.scope().map_or(place.slots, |_| SlotRange::ALL)
    }
}
