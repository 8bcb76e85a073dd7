//! What folding needs to know of a partition: which edges have enough to fold, and what folding
//! left undecided (ADR 0003). The primary asks; replicas fold when the log says so.

use crate::keys;
use crate::limits;
use crate::partition::Partition;
use crate::partition::reads::view::PartitionView;
use crate::partition::records::{ConflictRecord, read};
use crate::storage::{Family, Record, StorageError};
use crate::types::{EdgeContext, EdgeKey, MemoryHash, MemoryId, PartitionId, Sequence};

/// A part of the way through a partition's edges.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FoldPage {
    /// Edges that are worth a place in a folding command, in canonical order.
    pub edges: Vec<EdgeKey>,
    /// Where the next part begins; `None` at the end.
    pub next: Option<EdgeKey>,
}

/// How far one look goes.
#[derive(Clone, Copy, Debug)]
pub struct FoldScan {
    /// Records looked at.
    pub records_max: usize,
    /// An edge with fewer contributions to fold is left alone.
    pub contributions_min: usize,
}

/// A conflict and its number, counted from 1 in the order of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NumberedConflict {
    pub number: u64,
    pub record: ConflictRecord,
}

impl Partition {
    /// No later command has left an edge with several contributions. So a search for edges to fold that has reached
    /// this one need not be repeated.
    #[must_use]
    pub fn last_foldable(&self) -> Sequence {
        self.published.read().last_foldable
    }
}

impl PartitionView {
    /// What the log covers here, without the overlay.
    #[must_use]
    pub fn log_context(&self) -> &EdgeContext {
        &self.log
    }

    #[must_use]
    pub fn partition(&self) -> PartitionId {
        self.partition
    }

    /// The id behind a hash; `None` when the memory is not there.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn id_of(&self, memory: MemoryHash) -> Result<Option<MemoryId>, StorageError> {
        Ok(self.visible(memory)?.map(|record| record.memory.id))
    }

    /// Edges behind `after` with contributions that the frontier covers.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn foldable(
        &self,
        frontier: &EdgeContext,
        after: Option<&EdgeKey>,
        scan: FoldScan,
    ) -> Result<FoldPage, StorageError> {
        let range = keys::edges_after(self.partition, after);
        let mut page = FoldPage::default();
        let records = read::edges(&*self.reader, &range);
        for (looked_at, entry) in records.enumerate() {
            let (key, value) = entry?;
            let state = read::decode_edge(&value)?.state;
            let is_last = looked_at + 1 == scan.records_max
                || page.edges.len() + 1 == limits::EDGES_PER_FOLD_MAX;
            if is_last {
                page.next = Some(key.clone());
            }
            if state.foldable(frontier) >= scan.contributions_min {
                page.edges.push(key);
            }
            if is_last {
                break;
            }
        }
        Ok(page)
    }

    /// What folding left undecided, the newest first.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn conflicts(&self, limit: usize) -> Result<Vec<NumberedConflict>, StorageError> {
        let range = keys::conflicts(self.partition);
        let records = read::reversed(&*self.reader, Family::Metadata, &range);
        let decode = |entry: Result<Record, StorageError>| {
            let (key, value) = entry?;
            let number = keys::parse_number(&key).ok_or_else(|| read::bad_key("a conflict"))?;
            let record = keys::decode(&value).map_err(|error| error.at("a conflict"))?;
            Ok(NumberedConflict { number, record })
        };
        records.take(limit).map(decode).collect()
    }
}
