//! What a backup keeps of a partition: memories and edges as readers see them, each as the operation
//! that restores it, in an order that the keys alone decide.
//!
//! The node's backup service walks one view from the start to the end. What must hold: all that is
//! walked is of the view's one sequence and overlay; restoring the operations into an empty space,
//! whatever its partitions, shows readers the same memories and the same edges, to the bit. Sequences,
//! dots, applied request ids and the graph of the index stay behind: they belong to the partition.

use crate::command::{EvidenceSums, Expected, Op, Remember, RestoreEdge, RestoreMemory};
use crate::edges::EdgeRecord;
use crate::partition::reads::view::{PartitionView, ReadError};
use crate::partition::records::{MemoryRecord, read};
use crate::planted;
use crate::storage::StorageError;
use crate::text::MemoryText;
use crate::transaction::is_schema_copy;
use crate::types::{EdgeKey, Embedding, Memory, MemoryHash, MemoryId};

pub use crate::types::BackupKey;

/// One record of a backup.
#[derive(Clone, Debug, PartialEq)]
#[allow(
    clippy::large_enum_variant,
    reason = "nearly every record is the large variant"
)]
pub enum BackupRecord {
    /// The operation that restores it.
    Kept(Op),
    /// An edge whose source is no memory: nobody sees it, and without the source's id nobody can
    /// tell which partition would own it.
    WithoutSource,
}

impl PartitionView {
    /// Visits what a backup keeps, behind `after`, until `visit` answers false. True when it came to
    /// the end.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn back_up(
        &self,
        after: Option<&BackupKey>,
        visit: &mut dyn FnMut(BackupKey, BackupRecord) -> bool,
    ) -> Result<bool, ReadError> {
        let after = match after {
            Some(BackupKey::Edge(key)) => return Ok(self.back_up_edges(Some(key), visit)?),
            Some(BackupKey::Memory(hash)) => Some(*hash),
            None => None,
        };
        Ok(self.back_up_memories(after, visit)? && self.back_up_edges(None, visit)?)
    }

    fn back_up_memories(
        &self,
        after: Option<MemoryHash>,
        visit: &mut dyn FnMut(BackupKey, BackupRecord) -> bool,
    ) -> Result<bool, StorageError> {
        for entry in read::memories(&*self.reader, self.partition, after) {
            let (hash, value) = entry?;
            let record = MemoryRecord::decode(&value)?;
            if record.memory.is_expired(self.now_millis) || is_schema_copy(self.state.slots, hash) {
                continue;
            }
            let vector = read::embedding(&*self.reader, self.partition, record.vector)?;
            if record.vector.is_some() && vector.is_none() {
                return Err(StorageError::Corrupt {
                    what: format!("memory {}", record.memory.id),
                    reason: "its embedding is missing".into(),
                });
            }
            let embedding = vector
                .map(Embedding::from_log)
                .transpose()
                .map_err(|error| StorageError::Corrupt {
                    what: format!("the embedding of memory {}", record.memory.id),
                    reason: error.to_string(),
                })?;
            let embedding = embedding.filter(|_| !planted!("backup-without-embeddings"));
            let op = restore_op(record.memory, embedding, record.text);
            if !visit(BackupKey::Memory(hash), BackupRecord::Kept(op)) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn back_up_edges(
        &self,
        after: Option<&EdgeKey>,
        visit: &mut dyn FnMut(BackupKey, BackupRecord) -> bool,
    ) -> Result<bool, StorageError> {
        // Edges come by source: one look for all of a memory's.
        let mut source: Option<(MemoryHash, Option<MemoryId>)> = None;
        let mut ended = true;
        self.walk_edges(after, |key, record| {
            let known = source.take().filter(|(hash, _)| *hash == key.from);
            let (_, from) = match known {
                Some(known) => source.insert(known),
                None => source.insert((key.from, self.id_of(key.from)?)),
            };
            if let Some(record) = self.edge_record(&key, record, from.as_ref())? {
                ended = visit(BackupKey::Edge(key), record);
            }
            Ok(ended)
        })?;
        Ok(ended)
    }

    /// The target of an edge and its sums, unless nothing is left of it but removals.
    pub(in crate::partition) fn evidence(
        &self,
        key: &EdgeKey,
        record: Option<EdgeRecord>,
    ) -> Result<Option<(MemoryId, EvidenceSums)>, StorageError> {
        let overlay = self.overlay.of_edge(key);
        let removals = read::source_removals(&*self.reader, self.partition, key.from)?;
        let value = self.value(key, record.as_ref(), removals.as_ref())?;
        let to = record
            .map(|record| record.to)
            .or_else(|| Some(overlay.first()?.to.clone()));
        Ok(to.zip(value.sums()))
    }

    /// `None`: nothing is left of the edge but removals. Edges towards absent memories are kept:
    /// they are seen again when the memory comes back.
    fn edge_record(
        &self,
        key: &EdgeKey,
        record: Option<EdgeRecord>,
        from: Option<&MemoryId>,
    ) -> Result<Option<BackupRecord>, StorageError> {
        let Some((to, evidence)) = self.evidence(key, record)? else {
            return Ok(None);
        };
        let Some(from) = from else {
            return Ok(Some(BackupRecord::WithoutSource));
        };
        let restore = RestoreEdge {
            from: from.clone(),
            to,
            relation: key.relation.clone(),
            evidence,
        };
        let properties = self.properties_of(key)?;
        Ok(Some(BackupRecord::Kept(match properties.is_empty() {
            true => Op::RestoreEdge(restore),
            false => Op::RestoreEdgeWithProperties(restore, properties),
        })))
    }
}

/// The operation that restores a memory.
#[must_use]
pub fn restore_op(memory: Memory, embedding: Option<Embedding>, text: Option<MemoryText>) -> Op {
    let restore = RestoreMemory {
        created: memory.created,
        updated: memory.updated,
        memory: Remember {
            id: memory.id,
            content: memory.content,
            embedding,
            embedding_model: memory.embedding_model,
            labels: memory.labels,
            properties: memory.properties,
            values: memory.values,
            expires_at_millis: memory.expires_at_millis,
            confidence: memory.confidence,
            edges: Vec::new(),
            expected: Expected::Absent,
        },
    };
    match text {
        Some(text) => Op::RestoreText(restore, text),
        None => Op::RestoreMemory(restore),
    }
}
