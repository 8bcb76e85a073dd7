//! All that a snapshot shows, exactly and a page at a time: what a pack is made from.
//!
//! Unlike a backup, it keeps the versions of memories and the order of vectors, and can be of one scope. Field and variant
//! order is the format between a node and `engram pack`.

use std::iter::Peekable;

use serde::{Deserialize, Serialize};

use super::{GraphAnswer, GraphView};
use crate::command::EvidenceSums;
use crate::keys;
use crate::partition::records::{MemoryRecord, read};
use crate::partition::{Direction, PartitionView};
use crate::planted;
use crate::scope::Scope;
use crate::storage::{Family, Records, StorageError};
use crate::text::MemoryText;
use crate::transaction::{is_schema, is_schema_copy, schema_hash};
use crate::types::{BackupKey, EdgeKey, Memory, MemoryHash, MemoryId, Relation, Values};

/// A page ends with the record that brings it to this size.
const RECORD_PAGE_BYTES: planted::Limit = planted::limit(1 << 20, 512);
/// Every page sorts the members of a smaller scope. Those of a larger one are picked from the partition's order.
const SORTED_MEMBERS: planted::Limit = planted::limit(4_096, 4);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum WholeRecord {
    Memory(Box<WholeMemory>),
    Edge(WholeEdge),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WholeMemory {
    /// Without the next two fields, which it does not serialise.
    pub memory: Memory,
    pub values: Values,
    pub expires_at_millis: Option<u64>,
    pub text: Option<MemoryText>,
    /// Its place in the order of the partition's vectors, and the embedding.
    pub vector: Option<(u64, Vec<f32>)>,
}

/// Its target may not exist.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct WholeEdge {
    pub from: MemoryId,
    pub to: MemoryId,
    pub relation: Relation,
    pub evidence: EvidenceSums,
    pub properties: Values,
}

impl GraphView {
    /// Each memory, followed by its out-edges. Those that leave the view's scope are left out.
    pub(super) fn records(&self, after: Option<&BackupKey>) -> Result<GraphAnswer, StorageError> {
        let (begun, after_edge) = match after {
            None => (None, None),
            Some(BackupKey::Memory(hash)) => (Some(*hash), None),
            Some(BackupKey::Edge(key)) => (Some(key.from), Some(key)),
        };
        let scope = self.scope.as_ref().and_then(|name| Scope::new(name).ok());
        let (mut records, mut bytes) = (Vec::new(), 0);
        if let Some(scope) = scope.as_ref().filter(|_| after.is_none())
            && let Some(schema) = self.view.standalone_schema_record(scope)?
        {
            records.push(self.whole_memory(schema)?);
        }
        let schema_of_scope = scope.as_ref().map(|it| schema_hash(Some(it.name())));
        let mut fills_page = |record: WholeRecord| {
            bytes += postcard::serialized_size(&record).unwrap_or_default();
            records.push(record);
            bytes >= RECORD_PAGE_BYTES.get()
        };
        // The members of a scope lie far apart, so their edges are looked up.
        let mut cursor = scope.is_none().then(|| EdgeCursor::new(&self.view, after));
        for entry in self.stored_memories(scope.as_ref(), begun) {
            let (hash, record) = entry?;
            if record.memory.is_expired(self.view.now_millis)
                || is_schema_copy(self.view.state.slots, hash)
                || Some(hash) == schema_of_scope
            {
                continue;
            }
            let (from, has_edges) = (record.memory.id.clone(), !is_schema(&record.memory));
            if Some(hash) != begun && fills_page(self.whole_memory(record)?) {
                return Ok(GraphAnswer::Records(records, Some(BackupKey::Memory(hash))));
            }
            if !has_edges {
                continue;
            }
            if let Some(cursor) = &mut cursor
                && self.view.overlay.out_edges(hash).next().is_none()
            {
                while let Some((key, edge)) = cursor.next_from(hash, &from)? {
                    if Some(&key) > after_edge && fills_page(WholeRecord::Edge(edge)) {
                        return Ok(GraphAnswer::Records(records, Some(BackupKey::Edge(key))));
                    }
                }
                continue;
            }
            for key in self.view.edge_keys(hash, Direction::Out)? {
                if Some(&key) > after_edge
                    && let Some(edge) = self.whole_edge(&from, &key)?
                    && scope
                        .as_ref()
                        .is_none_or(|it| it.contains(edge.to.as_str()))
                    && fills_page(WholeRecord::Edge(edge))
                {
                    return Ok(GraphAnswer::Records(records, Some(BackupKey::Edge(key))));
                }
            }
        }
        Ok(GraphAnswer::Records(records, None))
    }

    /// The memories from `first` on, in the order of their hashes.
    fn stored_memories<'a>(
        &'a self,
        scope: Option<&'a Scope>,
        first: Option<MemoryHash>,
    ) -> impl Iterator<Item = Result<(MemoryHash, MemoryRecord), StorageError>> + 'a {
        let view = &self.view;
        let members = scope
            .into_iter()
            .flat_map(move |it| self.scope_members(it, first));
        let looked_up = (first.into_iter().chain(members))
            .filter_map(move |hash| Some(view.record(hash).transpose()?.map(|it| (hash, it))));
        let scanned = scope
            .is_none()
            .then(|| read::memories(&*view.reader, view.partition, first));
        looked_up.chain(scanned.into_iter().flatten().map(|entry| {
            let (hash, value) = entry?;
            Ok((hash, MemoryRecord::decode(&value)?))
        }))
    }

    /// Ascending.
    fn scope_members<'a>(
        &'a self,
        scope: &'a Scope,
        after: Option<MemoryHash>,
    ) -> Box<dyn Iterator<Item = MemoryHash> + 'a> {
        let attributes = &self.attributes;
        if attributes
            .members(scope)
            .nth(SORTED_MEMBERS.get())
            .is_some()
        {
            let all = attributes.in_order(after).map(|row| attributes.hash(row));
            return Box::new(all.filter(|hash| attributes.is_member(scope, *hash)));
        }
        let mut members = Vec::from_iter(attributes.members(scope).filter(|it| Some(*it) > after));
        members.sort_unstable();
        Box::new(members.into_iter())
    }

    fn whole_memory(&self, mut record: MemoryRecord) -> Result<WholeRecord, StorageError> {
        let (text, vector) = (record.text.take(), record.vector);
        let mut found = self.view.found(record, true)?;
        if vector.is_some() && found.embedding.is_none() {
            return Err(StorageError::Corrupt {
                what: format!("memory {}", found.memory.id),
                reason: "its embedding is missing".into(),
            });
        }
        Ok(WholeRecord::Memory(Box::new(WholeMemory {
            values: std::mem::take(&mut found.memory.values),
            expires_at_millis: found.memory.expires_at_millis.take(),
            memory: found.memory,
            text,
            vector: vector.map(|id| id.0).zip(found.embedding),
        })))
    }

    fn whole_edge(
        &self,
        from: &MemoryId,
        key: &EdgeKey,
    ) -> Result<Option<WholeEdge>, StorageError> {
        let view = &self.view;
        let edge = read::stored_edge(&*view.reader, view.partition, key)?;
        let Some((to, evidence)) = view.evidence(key, edge.record)? else {
            return Ok(None);
        };
        Ok(Some(WholeEdge {
            from: from.clone(),
            to,
            relation: key.relation.clone(),
            evidence,
            properties: view.visible_properties(key, edge.properties),
        }))
    }
}

/// Reads the edges of the log beside their sources, whose keys have the same order. It needs no lookups.
struct EdgeCursor<'a> {
    edges: Peekable<Records<'a>>,
}

impl<'a> EdgeCursor<'a> {
    /// Begins at this edge, or at the first edge of this memory.
    fn new(view: &'a PartitionView, first: Option<&BackupKey>) -> Self {
        let mut edges = keys::all_edges(view.partition);
        match first {
            None => {}
            Some(BackupKey::Memory(hash)) => {
                edges.start = keys::out_edges(view.partition, *hash).start
            }
            Some(BackupKey::Edge(key)) => edges.start = keys::edge(view.partition, key),
        }
        let edges = read::range(&*view.reader, Family::Edges, &edges).peekable();
        Self { edges }
    }

    /// Returns the next edge of a source that has evidence. It skips the edges of earlier sources.
    fn next_from(
        &mut self,
        source: MemoryHash,
        from: &MemoryId,
    ) -> Result<Option<(EdgeKey, WholeEdge)>, StorageError> {
        let is_later = |key: &[u8]| keys::split_edge(key).is_some_and(|it| it.0 > source);
        while let Some(entry) = self
            .edges
            .next_if(|it| !matches!(it, Ok((key, _)) if is_later(key)))
        {
            let (key, value) = entry?;
            let key = keys::parse_edge(&key).ok_or_else(|| read::bad_key("an edge"))?;
            if key.from != source {
                continue;
            }
            let stored = read::decode_stored_edge(Some(&value))?;
            if let Some(record) = stored.record
                && let Some(evidence) = record.state.value().sums()
            {
                let edge = WholeEdge {
                    from: from.clone(),
                    to: record.to,
                    relation: key.relation.clone(),
                    evidence,
                    properties: stored.properties.unwrap_or_default().into_values(),
                };
                return Ok(Some((key, edge)));
            }
        }
        Ok(None)
    }
}
