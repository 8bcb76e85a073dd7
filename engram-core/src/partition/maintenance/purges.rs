//! How far a replica is with the purges that the log has asked for, and how their vectors leave its records.
//!
//! A small index is linked anew without them. A large one stores its links in their place (ADR 0040).

use std::sync::atomic::Ordering;

use serde::{Deserialize, Serialize};

use crate::index::{STAND_IN_SLOTS_MIN, VectorId};
use crate::keys;
use crate::migrate::Rule;
use crate::partition::records::read;
use crate::partition::writes::step::Step;
use crate::partition::{Applier, Partition, Purges};
use crate::planted::Limit;
use crate::storage::{Batch, Durability, Family, Reader, StorageError};
use crate::types::{PartitionId, Sequence};

/// Bytes of stored links in one record and one write.
const PART_BYTES: Limit = crate::planted::limit(1 << 20, 256);

/// What has become of the vectors that were dead at a purge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeadVectors {
    /// No record holds one.
    Deleted,
    /// They are needed until the log has a `Renew`.
    AwaitRenewal,
    /// They are needed by jobs of the index.
    AwaitLinking,
}

/// Which links are stored.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct LinksHead {
    /// The vectors that were dead after this command are deleted.
    upto: Sequence,
    parts: u64,
}

fn links_head(reader: &dyn Reader, id: PartitionId) -> Result<Option<LinksHead>, StorageError> {
    let key = keys::stored_links(id).start;
    read::record(reader, Family::Metadata, &key, "the stored links")
}

/// The vectors that were dead after this command are deleted in favour of stored links.
pub(in crate::partition) fn vectors_deleted_upto(
    reader: &dyn Reader,
    id: PartitionId,
) -> Result<Sequence, StorageError> {
    Ok(links_head(reader, id)?.unwrap_or_default().upto)
}

pub(in crate::partition) fn stored_links(
    reader: &dyn Reader,
    id: PartitionId,
) -> Result<Option<Vec<u8>>, StorageError> {
    let Some(LinksHead { upto, parts }) = links_head(reader, id)? else {
        return Ok(None);
    };
    let mut bytes = Vec::new();
    for part in 0..parts {
        let stored = reader.get(Family::Metadata, &keys::links_part(id, upto.0, part))?;
        bytes.extend_from_slice(&stored.ok_or_else(|| StorageError::Corrupt {
            what: "the stored links".into(),
            reason: format!("part {part} is missing"),
        })?);
    }
    Ok(Some(bytes))
}

pub(in crate::partition) fn delete_stored_links(id: PartitionId, batch: &mut Batch) {
    let range = keys::stored_links(id);
    batch.delete_range(Family::Metadata, range.start, range.end);
}

impl Applier {
    /// Of the newest generation.
    pub(in crate::partition) fn slots(&self, next_vector: u64) -> u64 {
        self.newest.base + (next_vector - self.newest.first.0)
    }

    /// Lets the index do without the vectors that are dead, if a purge may have some in it.
    pub(in crate::partition) fn renew(&self, step: &mut Step<'_>) {
        if self.purges.last <= self.newest.start {
            return;
        }
        step.changes.renews = !Rule::StandIns.holds_in(step.release)
            || self.slots(step.state.next_vector) < STAND_IN_SLOTS_MIN.get();
        if !step.changes.renews && !self.has_stand_ins {
            step.changes.begins_stand_ins = true;
            let (key, from) = (keys::stand_ins(step.partition), step.sequence());
            step.batch.put(Family::Metadata, key, keys::encode(&from));
        }
    }
}

impl Partition {
    /// The purges that the log has asked for, and how far this replica is with them.
    #[must_use]
    pub fn purges(&self) -> Purges {
        self.purges_until(Sequence(u64::MAX))
    }

    /// As [`Self::purges`], as if none had been asked for after this command. `asked` counts them all.
    #[must_use]
    pub(crate) fn purges_until(&self, command: Sequence) -> Purges {
        let record = self.published.read().purges;
        let last = record.last.min(command);
        // In nearly all partitions there is none, and they are all asked every second.
        let is_none = last == Sequence(0);
        // Records of older generations are deleted when this one serves.
        let serving_start = || (self.index).serving_start(self.kept_from.load(Ordering::Acquire));
        Purges {
            asked: record.asked,
            last,
            are_begun: is_none || self.index.newest_start() >= last,
            are_served: is_none || serving_start().is_some_and(|start| start >= last),
        }
    }

    /// Blocks. Deletes the vectors that were dead after the command `last`, as soon as the index can do without them.
    ///
    /// # Errors
    /// When storage cannot be read or written.
    pub fn delete_dead_vectors(&self, last: Sequence) -> Result<DeadVectors, StorageError> {
        // A generation without a window has no job whose commit would let go of the older ones.
        self.let_go()?;
        if self.stored_dead_vectors(last)?.is_empty() {
            return Ok(DeadVectors::Deleted);
        }
        if self.purges_until(last).are_begun || self.index.status().generations > 1 {
            return Ok(DeadVectors::AwaitLinking);
        }
        let (keeps_generation, applied) = {
            let applier = self.applier.lock();
            let state = &self.published.read().state;
            let is_large = applier.slots(state.next_vector) >= STAND_IN_SLOTS_MIN.get();
            (applier.has_stand_ins && is_large, state.sequence)
        };
        Ok(match keeps_generation {
            false => DeadVectors::AwaitRenewal,
            true if self.store_links(last, applied)? => DeadVectors::Deleted,
            true => DeadVectors::AwaitLinking,
        })
    }

    /// Those that were dead after the command `at`.
    fn stored_dead_vectors(&self, at: Sequence) -> Result<Vec<VectorId>, StorageError> {
        let (view, mut found) = (self.store.view(), Vec::new());
        let deleted_upto = vectors_deleted_upto(&*view, self.id)?;
        for death in read::deaths(&*view, self.id) {
            let (vector, death) = death?;
            found.extend((deleted_upto < death && death <= at).then_some(vector));
        }
        Ok(found)
    }

    /// Returns whether the vectors that were dead after `last` are deleted. The last write makes the new parts count.
    fn store_links(&self, last: Sequence, applied: Sequence) -> Result<bool, StorageError> {
        let _storing = self.storing_links.lock();
        let Some(links) = self.index.links_to_store(last, applied) else {
            return Ok(false);
        };
        self.health.check()?;
        let (id, upto, mut parts) = (self.id, links.upto, 0);
        if links_head(&*self.store, id)?.is_some_and(|head| head.upto >= upto) {
            return Ok(true);
        }
        for part in links.bytes.chunks(PART_BYTES.get()) {
            let mut batch = Batch::new();
            batch.put(Family::Metadata, keys::links_part(id, upto.0, parts), part);
            if !self.write_for_generation(links.generation, batch)? {
                return Ok(false);
            }
            parts += 1;
        }
        let (mut batch, all) = (Batch::new(), keys::stored_links(id));
        let [first, end] = [0, parts].map(|part| keys::links_part(id, upto.0, part));
        batch.delete_range(Family::Metadata, all.start.clone(), first);
        batch.delete_range(Family::Metadata, end, all.end);
        batch.put(
            Family::Metadata,
            all.start,
            keys::encode(&LinksHead { upto, parts }),
        );
        for vector in self.stored_dead_vectors(upto)? {
            batch.delete(Family::Vectors, keys::vector(id, vector.0));
        }
        self.write_for_generation(links.generation, batch)
    }

    /// Returns false, and writes nothing, unless the records are still this object's and begin with that generation.
    fn write_for_generation(&self, generation: u64, batch: Batch) -> Result<bool, StorageError> {
        let (oldest, _applier) = (self.oldest_generation.lock(), self.applier.lock());
        let is_current = *oldest == generation && !self.published.read().dropped;
        if is_current {
            self.storage.write(batch, Durability::Buffered)?;
        }
        Ok(is_current)
    }
}
