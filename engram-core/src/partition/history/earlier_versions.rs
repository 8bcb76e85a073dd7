//! Purges single earlier versions of a memory that still exists. The memory reads as absent for their time.

use serde::{Deserialize, Serialize};

use super::feed::VERSIONS_PER_SCAN;
use super::past::{decode, parse_undo};
use crate::filter::Filter;
use crate::index::VectorId;
use crate::keys::{self, history::Table};
use crate::partition::Partition;
use crate::partition::records::history::MemoryUndo;
use crate::partition::records::{MemoryRecord, read};
use crate::partition::writes::step::Step;
use crate::planted;
use crate::storage::{Family, StorageError};
use crate::transaction::is_schema;
use crate::types::{Hlc, Memory, MemoryHash, MemoryId, Sequence};

/// Versions that one command erases.
const ERASED_VERSIONS_MAX: planted::Limit = planted::limit(1_024, 3);

/// A page of earlier versions. Each is named by its memory and by the command that replaced it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct EarlierVersions {
    pub found: Vec<(MemoryId, Sequence)>,
    /// The next page begins behind this version.
    pub next: Option<(MemoryHash, Sequence)>,
}

impl Partition {
    /// The versions in history that pass the filter, of those memories that exist and no longer pass it.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn earlier_versions(
        &self,
        filter: &Filter,
        after: Option<(MemoryHash, Sequence)>,
    ) -> Result<EarlierVersions, StorageError> {
        let (view, mut page) = (self.view(), EarlierVersions::default());
        let mut range = Table::Memories.undo_range(self.id, (&[], None));
        if let Some((hash, sequence)) = after {
            range.start = Table::Memories.undo(self.id, &hash.0, sequence.next());
        }
        for (count, record) in read::range(&*view.reader, Family::Edges, &range).enumerate() {
            let (key, undo) = record?;
            let Some(before) = decode::<MemoryUndo>(&undo)?.before else {
                continue;
            };
            let (memory, sequence) = (MemoryRecord::decode(&before)?.memory, parse_undo(&key)?.1);
            let hash = memory.id.hash();
            if !is_schema(&memory)
                && filter.matches(&memory)
                && (view.visible(hash)?).is_some_and(|now| !filter.matches(&now.memory))
            {
                page.found.push((memory.id, sequence));
            }
            if count >= VERSIONS_PER_SCAN.get() || page.found.len() >= ERASED_VERSIONS_MAX.get() {
                page.next = Some((hash, sequence));
                break;
            }
        }
        Ok(page)
    }
}

impl Step<'_> {
    /// The versions of one memory are adjacent.
    pub(in crate::partition) fn erase_versions(
        &mut self,
        stamp: Hlc,
        versions: &[(MemoryHash, Sequence)],
    ) -> Result<(), StorageError> {
        let mut newest = Vec::new();
        for versions in versions.chunk_by(|one, next| one.0 == next.0) {
            let (hash, is_named) = (versions[0].0, |at, _: &_| {
                versions.iter().any(|it| it.1 == at)
            });
            newest.extend(self.erase_where(hash, &is_named)?.map(|it| (hash, it)));
        }
        self.track_erasures(stamp, &newest)
    }

    /// Follows a purge on another side of a sync, which knows the versions only by their times. The version that this
    /// command replaces is among them.
    pub(in crate::partition) fn erase_versions_before(
        &mut self,
        hash: MemoryHash,
        millis: u64,
    ) -> Result<(), StorageError> {
        let is_older = |_, it: &Memory| it.updated.millis() < millis;
        if let Some(now) = self.memory(hash)?.map(|it| &it.memory)
            && now.updated.millis() < millis
        {
            let slot = now.id.hash_slot();
            self.changes.unrecorded.insert(hash, slot);
        }
        self.erase_where(hash, &is_older).map(drop)
    }

    /// Returns when the newest erased version was written.
    fn erase_where(
        &mut self,
        hash: MemoryHash,
        is_erased: &dyn Fn(Sequence, &Memory) -> bool,
    ) -> Result<Option<u64>, StorageError> {
        let (reader, partition, mut newest) = (self.reader, self.partition, None);
        let range = Table::Memories.undos_at(partition, hash);
        // The vector of the last version that stays. A later version may hold the only copy of it.
        let mut needed: Option<VectorId> = None;
        for record in read::range(reader, Family::Edges, &range) {
            let (key, value) = record?;
            let (undo, sequence) = (decode::<MemoryUndo>(&value)?, parse_undo(&key)?.1);
            let Some(before) = &undo.before else {
                continue;
            };
            let before = MemoryRecord::decode(before)?;
            if !is_erased(sequence, &before.memory) {
                needed = before.vector;
                continue;
            }
            newest = newest.max(Some(before.memory.updated.millis()));
            if let Some(vector) = undo.vector.filter(|it| Some(*it) != needed) {
                self.take_history(&keys::history::vector(partition, vector.0))?;
            }
            let erased = MemoryUndo {
                before: None,
                vector: undo.vector.filter(|it| Some(*it) == needed),
                purged_slot: Some(before.memory.id.hash_slot()),
            };
            self.delete_history(&key, &value);
            self.put_history(key.into_vec(), erased.encode());
        }
        self.purge();
        Ok(newest)
    }
}
