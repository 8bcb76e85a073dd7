//! A snapshot as the source of declared indexes.

use std::cell::Cell;

use super::GraphView;
use crate::checkpoint::scaled;
use crate::history::Subject;
use crate::partition::declared::{Answer, Cursor, Request, Shape, Source};
use crate::partition::records::read;
use crate::planted::Limit;
use crate::scope::Scope;
use crate::storage::StorageError;
use crate::types::{EdgeKey, MemoryHash, Value, Values};

/// Keys that are listed at a time.
const PAGE_KEYS: Limit = scaled(16 << 10, 32);
/// Hits in one answer to another node.
const PAGE_HITS: Limit = scaled(32 << 10, 16);
/// Terms and postings that a full-text search visits in one partition for another node, which cannot interrupt it.
const REMOTE_SEARCH_WORK_MAX: usize = 1 << 30;

pub struct Records<'a> {
    graph: &'a GraphView,
    /// Whether expiry and the overlay are left out of account.
    is_logged: bool,
}

impl GraphView {
    pub(in crate::partition) fn logged_records(&self) -> Records<'_> {
        Records {
            graph: self,
            is_logged: true,
        }
    }

    pub(in crate::partition) fn shown_records(&self) -> Records<'_> {
        Records {
            graph: self,
            is_logged: false,
        }
    }
}

impl Records<'_> {
    /// The subjects in which the logged and the shown records may differ. Neither expiry nor the overlay adds a property.
    pub(crate) fn unlogged_changes(&self, shape: &Shape) -> Vec<Subject> {
        let GraphView {
            view, attributes, ..
        } = self.graph;
        match shape.is_on_edges {
            true => view
                .overlay
                .edges()
                .into_iter()
                .cloned()
                .map(Subject::Edge)
                .collect(),
            false => attributes
                .expired(view.now_millis)
                .map(|row| Subject::Memory(attributes.hash(row)))
                .collect(),
        }
    }

    fn is_inside(&self, memory: MemoryHash) -> bool {
        self.graph.scope.is_none() || self.graph.is_member(memory) == Some(true)
    }

    fn has_label(&self, shape: &Shape, memory: MemoryHash) -> bool {
        let attributes = &self.graph.attributes;
        attributes
            .row_of(memory)
            .is_some_and(|row| shape.labels.iter().any(|it| attributes.has_label(it, row)))
    }

    fn node(&self, shape: &Shape, hash: MemoryHash) -> Result<Option<Vec<Value>>, StorageError> {
        let view = &self.graph.view;
        let is_shown = self.is_logged || self.graph.exists(hash);
        if shape.is_on_edges || !is_shown || !self.has_label(shape, hash) {
            return Ok(None);
        }
        let found = view
            .record(hash)?
            .map(|it| view.found(it, shape.needs_embeddings()));
        Ok(found
            .transpose()?
            .and_then(|it| shape.values_of_node(&it.into())))
    }

    fn edge(&self, key: &EdgeKey) -> Result<Values, StorageError> {
        let view = &self.graph.view;
        if !self.is_logged {
            return view.properties_of(key);
        }
        let stored = read::stored_edge(&*view.reader, view.partition, key)?.properties;
        Ok(stored.unwrap_or_default().into_values())
    }

    fn memories(&self, after: Option<MemoryHash>) -> Vec<MemoryHash> {
        let attributes = &self.graph.attributes;
        let Some(name) = &self.graph.scope else {
            let rows = attributes.in_order(after).take(PAGE_KEYS.get());
            return rows.map(|row| attributes.hash(row)).collect();
        };
        let scope = Scope::new(name).ok();
        let members = scope.iter().flat_map(|it| attributes.members(it));
        let mut members = Vec::from_iter(members.filter(|it| Some(*it) > after));
        members.sort_unstable();
        members.truncate(PAGE_KEYS.get());
        members
    }
}

impl Source for Records<'_> {
    type Error = StorageError;

    fn list(
        &self,
        shape: &Shape,
        cursor: &Cursor,
    ) -> Result<(Vec<Subject>, Option<Cursor>), StorageError> {
        let mut subjects = if shape.is_on_edges {
            let after = match &cursor.after {
                Some(Subject::Edge(key)) => Some(key),
                _ => None,
            };
            let keys = self.graph.edges_with_properties(after, PAGE_KEYS.get())?;
            Vec::from_iter(keys.into_iter().map(Subject::Edge))
        } else {
            let hashes = self.memories(cursor.after.as_ref().map(Subject::home));
            Vec::from_iter(hashes.into_iter().map(Subject::Memory))
        };
        let after = subjects.get(PAGE_KEYS.get() - 1).cloned();
        subjects.retain(|it| shape.is_on_edges || self.has_label(shape, it.home()));
        Ok((
            subjects,
            after.is_some().then_some(Cursor { label: 0, after }),
        ))
    }

    fn values(
        &self,
        shape: &Shape,
        subjects: &[Subject],
    ) -> Result<Vec<Option<Vec<Value>>>, StorageError> {
        let values = subjects.iter().map(|subject| match subject {
            _ if !self.is_inside(subject.home()) => Ok(None),
            Subject::Memory(hash) => self.node(shape, *hash),
            Subject::Edge(key) => Ok(Some(shape.values_of_edge(&self.edge(key)?))),
        });
        values.collect()
    }

    fn edges_from(&self, source: MemoryHash) -> Result<(Vec<Subject>, bool), StorageError> {
        let is_member = self.graph.is_member(source);
        if is_member == Some(false) {
            return Ok((Vec::new(), false));
        }
        let keys = self.graph.with_properties_from(source);
        let edges = keys
            .map(|it| it.map(Subject::Edge))
            .collect::<Result<_, _>>()?;
        Ok((edges, is_member.is_some()))
    }
}

impl GraphView {
    pub(super) fn answer_declared(&self, request: &Request) -> Result<Answer, StorageError> {
        let left = Cell::new(REMOTE_SEARCH_WORK_MAX);
        self.search_declared(request, PAGE_HITS.get(), &|units| {
            left.set(left.get().saturating_sub(units));
            left.get() > 0
        })
    }

    /// Whether the partition has a memory in any scope.
    #[must_use]
    pub fn has_scopes(&self) -> bool {
        self.attributes.has_scopes()
    }

    /// The first `limit` scopes from the name `first` on, ascending. Expired memories count until they are removed.
    #[must_use]
    pub fn scope_names_from(&self, first: &str, limit: usize) -> Vec<std::sync::Arc<str>> {
        self.attributes.scope_names_from(first, limit)
    }
}
