//! The graph of a pack as a read-only partition in memory, so that Cypher reads it as it reads any other (ADR 0054).

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use super::record_list::RecordList;
use crate::command::EvidenceSums;
use crate::edges::StoredEdge;
use crate::index::VectorId;
use crate::keys;
use crate::partition::indexes::attributes::Attributes;
use crate::partition::records::{MemoryRecord, VectorRecord, read};
use crate::partition::{GraphView, Partition};
use crate::storage::{Batch, Family, MemoryStorage, Order, Reader, Records, StorageError};
use crate::types::{
    EdgeKey, Memory, MemoryHash, MemoryId, PartitionId, Sequence, SlotRange, SpaceConfig, Values,
};

const PARTITION: PartitionId = PartitionId(1);
/// Bytes of long texts, lists and vectors in the columns of an unpacked pack.
const UNPACKED_LONG_BYTES_MAX: usize = 128 << 20;

/// Returns the embedding of a row of the pack. It may block. Embeddings are large and rarely read, so they stay there.
pub type Embeddings = Box<dyn Fn(u32) -> Result<Option<Vec<f32>>, String> + Send + Sync>;

/// The records of the partition. They are added in any order.
pub struct UnpackedRecords {
    memories: RecordList,
    edges: RecordList,
    memory_count: u64,
    edge_count: u64,
    embeddings: Embeddings,
}

impl UnpackedRecords {
    #[must_use]
    pub fn new(embeddings: Embeddings) -> Self {
        Self {
            memories: RecordList::default(),
            edges: RecordList::default(),
            memory_count: 0,
            edge_count: 0,
            embeddings,
        }
    }

    #[must_use]
    pub fn bytes(&self) -> usize {
        self.memories.bytes() + self.edges.bytes()
    }

    /// `row` is `None` if the memory is known to have no embedding.
    pub fn add_memory(&mut self, memory: Memory, row: Option<u32>) {
        let key = keys::memory(PARTITION, memory.id.hash());
        let record = MemoryRecord {
            memory,
            vector: row.map(|it| VectorId(it.into())),
            text: None,
        };
        self.memories.push(&key, &record.encode());
        self.memory_count += 1;
    }

    pub fn add_edge(&mut self, key: &EdgeKey, to: MemoryId, sums: &EvidenceSums, values: Values) {
        let record = StoredEdge::of_sums(to, sums, values).encode();
        (self.edges).push(&keys::edge(PARTITION, key), &record.unwrap_or_default());
        (self.edges).push(&keys::reverse_edge(PARTITION, key), &keys::encode(&()));
        self.edge_count += 1;
    }

    /// Blocks while it builds the attribute index and the columns.
    ///
    /// # Errors
    /// When a record is invalid.
    pub fn finish(mut self, config: SpaceConfig) -> Result<Unpacked, StorageError> {
        self.memories.sort();
        self.edges.sort();
        let (unused, batch) = (Arc::new(MemoryStorage::new()), &mut Batch::default());
        let partition = Partition::create(unused, PARTITION, config, SlotRange::ALL, batch);
        {
            let mut published = partition.published.write();
            let state = Arc::make_mut(&mut published.state);
            (state.memories, state.edges) = (self.memory_count, self.edge_count);
            published.attributes = Arc::new(Attributes::read(&self, PARTITION)?);
            published.frozen = Some(Arc::new(self));
        }
        partition.request_columns();
        partition.published.read().columns.note_missed();
        partition.maintain_columns(Duration::ZERO, UNPACKED_LONG_BYTES_MAX)?;
        Ok(Unpacked(partition))
    }

    fn list(&self, family: Family) -> Option<&RecordList> {
        match family {
            Family::Memories => Some(&self.memories),
            Family::Edges => Some(&self.edges),
            Family::Log | Family::Vectors | Family::Metadata => None,
        }
    }

    /// Only the components of the record have a meaning.
    fn vector(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        let row = keys::parse_number(key).ok_or_else(|| read::bad_key("a vector"))?;
        let found = (self.embeddings)(row as u32).map_err(unreadable_embeddings)?;
        Ok(found.map(|components| {
            keys::encode(&VectorRecord {
                inserted: Sequence(0),
                owner: MemoryHash([0; 16]),
                components,
            })
        }))
    }
}

fn unreadable_embeddings(reason: String) -> StorageError {
    let family = "the embeddings of the pack";
    StorageError::Read { family, reason }
}

impl Reader for UnpackedRecords {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        if family == Family::Vectors {
            return self.vector(key);
        }
        let first = self.list(family).and_then(|it| it.range(key, None).next());
        Ok(first.filter(|it| it.0 == key).map(|it| it.1.to_vec()))
    }

    fn scan<'a>(&'a self, family: Family, start: &[u8], end: &[u8], order: Order) -> Records<'a> {
        if family == Family::Vectors {
            let reason = "they cannot be scanned; load the pack with engram restore first";
            return Box::new(std::iter::once(Err(unreadable_embeddings(reason.into()))));
        }
        let records = self.list(family).map(|it| it.range(start, Some(end)));
        let records =
            (records.into_iter().flatten()).map(|(key, value)| Ok((key.into(), value.into())));
        match order {
            Order::Ascending => Box::new(records),
            Order::Descending => Box::new(records.rev()),
        }
    }
}

/// It has no vector index and no keyword index, so it offers only graph views.
pub struct Unpacked(Arc<Partition>);

impl Unpacked {
    #[must_use]
    pub fn view(&self, scope: Option<String>, now_millis: u64) -> GraphView {
        self.0.now_millis.fetch_max(now_millis, Ordering::Relaxed);
        self.0.graph_view(scope)
    }
}
