//! The memory that loads and imports may still take on this node.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use engram_cluster::memory::MemoryBudget;
use engram_cluster::replica::Replicas;

use crate::base::failure::Failure;

/// Checks what the indexes hold in memory and the rows of the bulk load against the node's budget.
pub struct Room {
    budget: MemoryBudget,
    replicas: Arc<Replicas>,
    load_bytes: AtomicU64,
}

impl Room {
    pub fn new(budget: MemoryBudget, replicas: Arc<Replicas>) -> Self {
        if let Some(bytes) = budget.data_bytes() {
            metrics::gauge!("engram_memory_data_budget_bytes").set(bytes as f64);
            replicas.set_data_bytes(bytes);
        }
        Self {
            budget,
            replicas,
            load_bytes: AtomicU64::new(0),
        }
    }

    /// What the rows of the bulk load may take in all, in bytes.
    pub(crate) fn load_bytes_max(&self) -> usize {
        usize::try_from(self.budget.load_bytes(self.replicas.resident_bytes()))
            .unwrap_or(usize::MAX)
    }

    /// What open partitions may hold before unused ones are closed, in bytes.
    pub(crate) fn open_bytes_max(&self) -> u64 {
        self.budget.data_bytes().map_or(u64::MAX, |max| max / 2)
    }

    /// What the page cache can hold of the vector indexes, in bytes.
    pub(crate) fn kept_file_bytes_max(&self) -> u64 {
        self.budget.file_bytes().unwrap_or(u64::MAX)
    }

    pub(crate) fn set_load_bytes(&self, bytes: usize) {
        self.load_bytes.store(bytes as u64, Ordering::Relaxed);
        metrics::gauge!("engram_bulk_load_bytes").set(bytes as f64);
    }

    /// Makes room for more embeddings by moving indexes into their files. Refuses them if that does not help.
    pub async fn admit_embeddings(&self) -> Result<(), Failure> {
        let Some(max) = self.budget.data_bytes() else {
            return Ok(());
        };
        // An index grows in steps of up to a quarter of its size.
        let max = max / 5 * 4;
        let used = || self.replicas.resident_bytes() + self.load_bytes.load(Ordering::Relaxed);
        if used() < max {
            return Ok(());
        }
        self.replicas.release_memory(max / 2).await;
        let used = used();
        match used < max {
            true => Ok(()),
            false => Err(Failure::MemoryFull { used, max }),
        }
    }
}
