//! The reads by which a new constraint follows the changes of a partition. Where the tracker has no answer, it reads
//! everything again.

use std::collections::BTreeSet;

use super::GraphView;
use crate::history::Subject;
use crate::keys::KeyRange;
use crate::keys::history::{Table, edge_name, parse_edge_name};
use crate::limits::CHANGES_FOLLOWED_MAX;
use crate::partition::changes::Change;
use crate::partition::records::read;
use crate::scope::Scope;
use crate::storage::{Family, StorageError};
use crate::types::{EdgeKey, MemoryHash, Sequence};

impl GraphView {
    /// Ascending: at least the memories, and the edges with properties, that differ between this state and another. In a
    /// scope, those that are gone may be of any.
    pub(super) fn changed(
        &self,
        other: Sequence,
        with_edges: bool,
    ) -> Result<Option<Vec<Subject>>, StorageError> {
        let Some(changes) = self.changes.between(self.view.sequence(), other) else {
            return Ok(None);
        };
        let (mut memories, mut edges) = (BTreeSet::new(), BTreeSet::new());
        for change in changes {
            match change {
                // An edge belongs to a scope only while its source exists.
                Change::NewMemory(hash) if with_edges && self.is_member(hash) == Some(true) => {
                    let keys = self.keys_in(&self.properties_from(hash));
                    edges.extend(keys.collect::<Result<Vec<_>, _>>()?);
                    memories.insert(hash);
                }
                Change::NewMemory(hash) | Change::Memory(hash) => memories.extend([hash]),
                Change::EdgeProperties(key) => edges.extend(with_edges.then_some(key)),
            }
        }
        let is_known = edges.len() <= CHANGES_FOLLOWED_MAX;
        let all =
            (memories.into_iter().map(Subject::Memory)).chain(edges.into_iter().map(Subject::Edge));
        let shown = all.filter(|it| self.is_member(it.home()) != Some(false));
        Ok(is_known.then(|| shown.collect()))
    }

    /// Whether a memory is in the view's scope. `None` without a scope, or if the memory is not stored.
    pub(super) fn is_member(&self, memory: MemoryHash) -> Option<bool> {
        let name = self.scope.as_ref()?;
        let row = self.attributes.row_of(memory)?;
        Some(self.attributes.is_in_scope(name, row))
    }

    pub(super) fn properties_from(&self, source: MemoryHash) -> KeyRange {
        KeyRange::of_prefix(Table::EdgeProperties.key(self.view.partition, &source.0))
    }

    pub(super) fn keys_in(
        &self,
        range: &KeyRange,
    ) -> impl Iterator<Item = Result<EdgeKey, StorageError>> + use<'_> {
        read::range(&*self.view.reader, Family::Edges, range).map(|entry| {
            let key = entry?.0;
            let named = Table::of(self.view.partition, Family::Edges, &key);
            let edge = named.and_then(|(table, name)| parse_edge_name(table, name));
            edge.ok_or_else(|| read::bad_key("the properties of an edge"))
        })
    }

    /// The first `limit` edges behind `after` that have properties, whatever has become of their evidence and targets.
    pub(super) fn edges_with_properties(
        &self,
        after: Option<&EdgeKey>,
        limit: usize,
    ) -> Result<Vec<EdgeKey>, StorageError> {
        let (table, partition) = (Table::EdgeProperties, self.view.partition);
        let Some(name) = &self.scope else {
            let mut range = table.range(partition, (&[], None));
            if let Some(after) = after {
                range.start = table.key(partition, &edge_name(after));
            }
            return behind(self.keys_in(&range), after, limit);
        };
        let scope = Scope::new(name).ok();
        let mut sources = Vec::from_iter(scope.iter().flat_map(|it| self.attributes.members(it)));
        sources.retain(|source| after.is_none_or(|after| *source >= after.from));
        sources.sort_unstable();
        let ranges = sources.into_iter().map(|it| self.properties_from(it));
        behind(ranges.flat_map(|it| self.keys_in(&it)), after, limit)
    }
}

fn behind(
    keys: impl Iterator<Item = Result<EdgeKey, StorageError>>,
    after: Option<&EdgeKey>,
    limit: usize,
) -> Result<Vec<EdgeKey>, StorageError> {
    let keys = keys.filter(|it| !matches!(it, Ok(key) if Some(key) <= after));
    keys.take(limit).collect()
}
