//! All that a snapshot shows, exactly and a page at a time: what a pack is made from.
//!
//! Unlike a backup, it keeps the versions of memories and the order of vectors, and can be of one scope. Field and variant
//! order is the format between a node and `engram pack`.

use serde::{Deserialize, Serialize};

use super::{GraphAnswer, GraphView};
use crate::command::EvidenceSums;
use crate::partition::Direction;
use crate::partition::records::{MemoryRecord, read};
use crate::planted;
use crate::scope::Scope;
use crate::storage::StorageError;
use crate::text::MemoryText;
use crate::transaction::is_schema;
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
        let mut fills_page = |record: WholeRecord| {
            bytes += postcard::experimental::serialized_size(&record).unwrap_or_default();
            records.push(record);
            bytes >= RECORD_PAGE_BYTES.get()
        };
        for hash in begun.into_iter().chain(self.hashes(scope.as_ref(), begun)) {
            let Some(record) = self.view.unexpired(hash)? else {
                continue;
            };
            let (from, has_edges) = (record.memory.id.clone(), !is_schema(&record.memory));
            if Some(hash) != begun && fills_page(self.whole_memory(record)?) {
                return Ok(GraphAnswer::Records(records, Some(BackupKey::Memory(hash))));
            }
            for key in self.view.edge_keys(hash, Direction::Out)? {
                if has_edges
                    && Some(&key) > after_edge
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

    /// Ascending.
    fn hashes<'a>(
        &'a self,
        scope: Option<&'a Scope>,
        after: Option<MemoryHash>,
    ) -> Box<dyn Iterator<Item = MemoryHash> + 'a> {
        let attributes = &self.attributes;
        let all = attributes.in_order(after).map(|row| attributes.hash(row));
        let Some(scope) = scope else {
            return Box::new(all);
        };
        if attributes
            .members(scope)
            .nth(SORTED_MEMBERS.get())
            .is_some()
        {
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
        let record = read::edge(&*view.reader, view.partition, key)?;
        let Some((to, evidence)) = view.evidence(key, record)? else {
            return Ok(None);
        };
        Ok(Some(WholeEdge {
            from: from.clone(),
            to,
            relation: key.relation.clone(),
            evidence,
            properties: view.properties_of(key)?,
        }))
    }
}
