//! What commands have changed since the checkpoint, in the store of one replica.
//!
//! An entry is written with each run of commands that changes records. It names the edges, and the memories with what the
//! indexes held of them before; a start reads the rest from the records. Each entry says by how much it has changed the
//! records' digests, so a gap shows, whatever caused it. A checkpoint deletes the entries up to its own sequence.

use std::collections::BTreeMap;
use std::io;

use serde::{Deserialize, Serialize};

use super::records::RecordIndexes;
use super::{Digests, EDGES_PER_CHANGE, Head};
use crate::checkpoint::ensure;
use crate::history::Subject;
use crate::keys;
use crate::partition::Partition;
use crate::partition::changes::{ChangeSet, IndexChanges};
use crate::partition::indexes::attributes::{Indexed, MemoryChange};
use crate::partition::indexes::text_index::{IndexedText, TextChange};
use crate::partition::records::{StateRecord, read};
use crate::planted;
use crate::storage::{Batch, Durability, Family, Reader, Storage, StorageError};
use crate::types::{EdgeKey, MemoryHash, PartitionId, Sequence};

/// So many labels and properties, terms, components of vectors, or bytes of an entry count as one change.
const ENTRIES_PER_CHANGE: usize = 4;
const TERMS_PER_CHANGE: usize = 16;
const COMPONENTS_PER_CHANGE: usize = 384;
const BYTES_PER_CHANGE: usize = 512;

/// The applier's part in checkpoints.
#[derive(Default)]
pub struct Journal {
    pub is_on: bool,
    /// While a checkpoint is written: what its indexes lack.
    pub pending: Option<IndexChanges>,
}

/// `A` and `T` are what the attribute index and the keyword index held of a memory.
#[derive(Serialize, Deserialize)]
struct Entry<A, T, E> {
    /// What the run has added to [`Digests::sum`].
    growth: [u8; 8],
    /// Whether there were arrays, and whether there were columns or declared indexes.
    followers: (bool, bool),
    /// Each changed memory, without an image if its attributes stay.
    attributes: Vec<(MemoryHash, Option<Option<A>>)>,
    text: Vec<(MemoryHash, Option<T>)>,
    /// Empty without followers.
    edges: Vec<E>,
}

/// The version of an entry.
const VERSION: u8 = 2;

impl Digests {
    /// A short digest that is a sum over the records too.
    fn sum(self) -> u64 {
        self.0.wrapping_add(self.1) as u64
    }
}

/// Changes that so many vectors count as.
pub fn vector_changes(vectors: u64, dimension: u32) -> u64 {
    vectors * (dimension as usize).div_ceil(COMPONENTS_PER_CHANGE) as u64
}

fn memory_changes(IndexChanges { attributes, text }: &IndexChanges) -> u64 {
    let entries = attributes
        .iter()
        .filter_map(|it| it.after.as_ref())
        .map(Indexed::entries);
    let terms = text
        .iter()
        .filter_map(|it| it.after.as_ref())
        .map(|it| it.postings().count());
    let parts = entries
        .map(|it| it.div_ceil(ENTRIES_PER_CHANGE))
        .sum::<usize>()
        + terms.map(|it| it.div_ceil(TERMS_PER_CHANGE)).sum::<usize>();
    (attributes.len() + parts) as u64
}

/// The arrays note both ends of an edge.
fn edge_changes<A, T, E>(entry: &Entry<A, T, E>) -> u64 {
    u64::from(entry.followers.0) * 2 * entry.edges.len() as u64 / EDGES_PER_CHANGE
}

impl Journal {
    /// Notes a run of commands between two states, and returns how many changes it counts as. Without `batch` there is
    /// no entry.
    pub fn note(
        &mut self,
        run: &[&ChangeSet],
        (partition, [before, after]): (PartitionId, [&StateRecord; 2]),
        followers: (bool, bool),
        batch: &mut Batch,
    ) -> u64 {
        let mut changes = 0;
        for ChangeSet {
            indexed, inserted, ..
        } in run
        {
            changes += memory_changes(indexed)
                + vector_changes(inserted.len() as u64, after.config.dimension);
            if let Some(pending) = &mut self.pending {
                pending.attributes.extend_from_slice(&indexed.attributes);
                pending.text.extend_from_slice(&indexed.text);
            }
        }
        let (before, sequence, after) = (Digests::of(before), after.sequence, Digests::of(after));
        if !self.is_on || before == after && changes == 0 {
            return changes;
        }
        let attributes = run.iter().flat_map(|it| &it.indexed.attributes);
        let text = run.iter().flat_map(|it| &it.indexed.text);
        let followed = run.iter().filter(|_| followers != (false, false));
        let entry = Entry {
            growth: after.sum().wrapping_sub(before.sum()).to_le_bytes(),
            followers,
            attributes: attributes
                .map(|it| {
                    (
                        it.hash,
                        (it.before != it.after).then_some(it.before.as_ref()),
                    )
                })
                .collect(),
            text: text.map(|it| (it.hash, it.before.as_ref())).collect(),
            edges: followed.flat_map(|it| it.changed_edge_keys()).collect(),
        };
        let bytes = keys::encode_as(VERSION, &entry);
        changes += 1 + (bytes.len() / BYTES_PER_CHANGE) as u64 + edge_changes(&entry);
        batch.put(
            Family::Metadata,
            keys::journal_entry(partition, sequence.0),
            bytes,
        );
        changes
    }
}

/// Brings the indexes of a checkpoint to the state of the store. Returns how many changes that took.
pub(super) fn replay(
    indexes: &mut RecordIndexes,
    head: &Head,
    (reader, state): (&dyn Reader, &StateRecord),
) -> io::Result<u64> {
    let (id, mut sum, mut count) = (head.owner.0, head.digests.sum(), 0);
    let range = keys::journal(id).after(&keys::journal_entry(id, head.sequence.0));
    let mut images: BTreeMap<MemoryHash, Images> = BTreeMap::new();
    for record in read::range(reader, Family::Metadata, &range) {
        let entry = keys::decode_as(VERSION, &record.map_err(io::Error::other)?.1);
        let entry: Entry<Indexed, IndexedText, EdgeKey> = entry.map_err(io::Error::other)?;
        sum = sum.wrapping_add(u64::from_le_bytes(entry.growth));
        count += 1 + edge_changes(&entry);
        follow(indexes, &entry, state.sequence);
        let changed = entry.attributes.into_iter();
        for (hash, before) in changed.filter_map(|it| Some((it.0, it.1?))) {
            let image = &mut images.entry(hash).or_default().attributes;
            if image.is_none() || planted!("journal-replays-last-image") {
                *image = Some(before);
            }
        }
        for (hash, before) in entry.text {
            images.entry(hash).or_default().text.get_or_insert(before);
        }
    }
    ensure(sum == Digests::of(state).sum(), "the journal has a gap")?;
    let mut changes = IndexChanges::default();
    for (hash, images) in images {
        let record = read::memory(reader, id, hash).map_err(io::Error::other)?;
        if (images.attributes.as_ref()).is_some_and(|it| it.is_some() != record.is_some()) {
            indexes.graph.note([hash], state.sequence);
        }
        changes
            .attributes
            .extend(images.attributes.map(|before| MemoryChange {
                hash,
                before,
                after: record.as_ref().map(Indexed::of),
            }));
        changes.text.extend(images.text.map(|before| TextChange {
            hash,
            before,
            after: record.as_ref().and_then(IndexedText::of),
        }));
        indexes.apply(&changes);
        count += memory_changes(&changes);
        changes.attributes.clear();
        changes.text.clear();
    }
    Ok(count)
}

/// Tells the indexes that read the changed records by themselves which those are.
fn follow<A, T>(indexes: &mut RecordIndexes, entry: &Entry<A, T, EdgeKey>, sequence: Sequence) {
    let (edges, (has_arrays, has_columns)) = (entry.edges.iter(), entry.followers);
    let memories = entry.attributes.iter().map(|it| Subject::Memory(it.0));
    let subjects = memories.chain(edges.clone().cloned().map(Subject::Edge));
    if has_columns {
        indexes.declared.note(subjects.clone(), None);
        indexes.columns.note(subjects);
    } else {
        indexes.declared.discard();
        indexes.columns.discard();
    }
    if has_arrays {
        indexes
            .graph
            .note(edges.clone().map(|it| it.from), sequence);
        indexes.graph.note_targets(edges.map(|it| it.to), sequence);
    } else {
        indexes.graph.let_go();
    }
}

/// What each index of the checkpoint holds of a memory; `None` where that has not changed.
#[derive(Default)]
struct Images {
    attributes: Option<Option<Indexed>>,
    text: Option<Option<IndexedText>>,
}

/// Deletes the entries up to a command.
fn trim(store: &dyn Storage, id: PartitionId, upto: Sequence) -> Result<(), StorageError> {
    let mut range = keys::journal(id);
    range.end = range.clone().after(&keys::journal_entry(id, upto.0)).start;
    if read::range(store, Family::Metadata, &range)
        .next()
        .is_none()
    {
        return Ok(());
    }
    let mut batch = Batch::new();
    batch.delete_range(Family::Metadata, range.start, range.end);
    store.write(batch, Durability::Buffered)
}

impl Partition {
    /// Blocks. Deletes the journal, and writes none until the next checkpoint. A start before that derives the
    /// attribute and keyword indexes from the records.
    ///
    /// # Errors
    /// When storage cannot be written.
    pub fn stop_journal(&self) -> Result<(), StorageError> {
        self.applier.lock().journal.is_on = false;
        self.trim_journal(Sequence(u64::MAX))
    }

    /// For a partition that has just been opened: deletes the entries that no start needs, which a crash may have left.
    pub(in crate::partition) fn sweep_journal(&self) -> Result<(), StorageError> {
        let (is_on, saved) = (
            self.applier.lock().journal.is_on,
            self.checkpoints.saved.lock().sequence,
        );
        self.trim_journal(if is_on { saved } else { Sequence(u64::MAX) })
    }

    /// The journal of a retired partition belongs to its successor.
    pub(super) fn trim_journal(&self, upto: Sequence) -> Result<(), StorageError> {
        let _applier = self.applier.lock();
        let is_dropped = self.published.read().dropped;
        match is_dropped {
            true => Ok(()),
            false => trim(&*self.store, self.id, upto),
        }
    }
}
