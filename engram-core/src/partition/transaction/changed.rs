//! The reads by which a new constraint follows the changes of a partition. Where the tracker has no answer, it reads
//! everything again.

use std::collections::BTreeSet;

use super::GraphView;
use crate::history::Subject;
use crate::keys;
use crate::limits::CHANGES_FOLLOWED_MAX;
use crate::partition::changes::Change;
use crate::partition::records::read;
use crate::scope::Scope;
use crate::storage::StorageError;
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
                    let keys = self.with_properties_from(hash);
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

    /// The edges out of a memory that have properties.
    pub(super) fn with_properties_from(
        &self,
        source: MemoryHash,
    ) -> impl Iterator<Item = Result<EdgeKey, StorageError>> + use<'_> {
        let range = keys::out_edges(self.view.partition, source);
        read::edges_with_properties(&*self.view.reader, &range)
    }

    /// The first `limit` edges behind `after` that have properties, whatever has become of their evidence and targets.
    pub(super) fn edges_with_properties(
        &self,
        after: Option<&EdgeKey>,
        limit: usize,
    ) -> Result<Vec<EdgeKey>, StorageError> {
        let Some(name) = &self.scope else {
            let range = keys::edges_after(self.view.partition, after);
            let keys = read::edges_with_properties(&*self.view.reader, &range);
            return keys.take(limit).collect();
        };
        let scope = Scope::new(name).ok();
        let mut sources = Vec::from_iter(scope.iter().flat_map(|it| self.attributes.members(it)));
        sources.retain(|source| after.is_none_or(|after| *source >= after.from));
        sources.sort_unstable();
        let keys = sources
            .into_iter()
            .flat_map(|it| self.with_properties_from(it));
        let keys = keys.filter(|it| !matches!(it, Ok(key) if Some(key) <= after));
        keys.take(limit).collect()
    }
}
