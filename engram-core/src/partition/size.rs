//! The size of a partition's records, for quotas.

use super::record::MemoryRecord;
use super::{Partition, read};
use crate::keys;
use crate::storage::{Family, StorageError};

impl Partition {
    /// Bytes of the memories, their embeddings and the edges, before compression and without indexes
    /// or history. Reads all records.
    ///
    /// # Errors
    /// When a record cannot be read.
    pub fn record_bytes(&self) -> Result<u64, StorageError> {
        let view = self.view();
        let (reader, id) = (&*view.reader, view.partition);
        let embedding_bytes = u64::from(self.config().dimension) * 4;
        let mut bytes = 0;
        let memories = keys::partition_records(id);
        for entry in read::range(reader, Family::Memories, &memories) {
            let (key, value) = entry?;
            bytes += (key.len() + value.len()) as u64;
            if MemoryRecord::decode(&value)?.vector.is_some() {
                bytes += embedding_bytes;
            }
        }
        for range in [keys::all_edges(id), keys::all_edge_properties(id)] {
            for entry in read::range(reader, Family::Edges, &range) {
                let (key, value) = entry?;
                bytes += (key.len() + value.len()) as u64;
            }
        }
        Ok(bytes)
    }
}
