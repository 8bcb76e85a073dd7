//! A partition's indexes in files: a checkpoint of one state, and in memory what followed it (ADR 0041).
//!
//! [`write`] makes a checkpoint beside the commands, [`restore`] opens one, and the [`journal`] in the store tells a
//! start what has changed since. [`records`] has the indexes that are derived from memories and edges.
//!
//! What must hold: when a replica checkpoints changes no digest and no answer. The store is durable up to the
//! checkpoint before its manifest is written. A checkpoint holds nothing that was purged up to its `clean_upto`.

mod index;
pub(super) mod journal;
pub(super) mod records;
pub(super) mod restore;
mod write;

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::Partition;
use super::records::StateRecord;
use crate::checkpoint::{Files, MANIFEST, Segment};
use crate::keys;
use crate::spread::Projection;
use crate::storage::{Family, Reader, StorageError};
use crate::types::{PartitionId, Sequence, SlotRange, SpaceId};

/// Another release may index records differently, so only its vector index is used.
const RELEASE: &str = env!("CARGO_PKG_VERSION");
/// Positions in the manifest. Each generation of the vector index is a part of its own.
const RECORDS_PART: usize = 0;
const ARRAYS_PART: usize = 1;
const FIRST_GENERATION_PART: usize = 2;
/// So many edges or notes of the arrays count as one change.
const EDGES_PER_CHANGE: u64 = 8;

/// Why a checkpoint was not written. The partition goes on without it.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
    #[error("writing a checkpoint file: {0}")]
    Io(#[from] io::Error),
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// Identifies the records from which indexes are derived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Digests(u128, u128);

impl Digests {
    fn of(state: &StateRecord) -> Self {
        Self(state.memory_digest, state.edge_digest)
    }
}

/// Of which state a checkpoint is.
#[derive(Serialize, Deserialize)]
struct Head {
    release: String,
    owner: (PartitionId, SpaceId, SlotRange),
    sequence: Sequence,
    digests: Digests,
    /// The newest vector, and the hash of its record. A store with another history has another one there.
    last_vector: Option<(u64, [u8; blake3::OUT_LEN])>,
    /// The files hold nothing that a purge up to this command removed.
    clean_upto: Sequence,
}

/// `None` if the record is not there.
fn hash_of_vector(
    reader: &dyn Reader,
    id: PartitionId,
    vector: u64,
) -> Result<Option<[u8; blake3::OUT_LEN]>, StorageError> {
    let record = reader.get(Family::Vectors, &keys::vector(id, vector))?;
    Ok(record.map(|bytes| blake3::hash(&bytes).into()))
}

/// The checkpoint that is on disk.
#[derive(Clone, Default)]
struct Saved {
    names: BTreeSet<String>,
    /// Those that the indexes in memory use.
    segments: Vec<Arc<Segment>>,
    /// Those that the vector index uses.
    vector_segments: Vec<Arc<Segment>>,
    /// What the vector index and the other indexes went on with in a checkpoint that failed later.
    adopted: [Vec<Arc<Segment>>; 2],
    sequence: Sequence,
    clean_upto: Sequence,
}

impl Saved {
    fn in_use(&self) -> Vec<Arc<Segment>> {
        let adopted = self.adopted.iter().flatten();
        self.segments.iter().chain(adopted).cloned().collect()
    }

    /// Removes all other files. The manifest goes first, so that a crash leaves none that lacks its segments.
    fn remove_others(&self, files: &dyn Files) -> io::Result<()> {
        let mut others = files.names();
        let adopted = BTreeSet::from_iter(self.adopted.iter().flatten().map(|it| it.name()));
        others.retain(|name| !self.names.contains(name) && !adopted.contains(name));
        others.sort_by_key(|name| name != MANIFEST);
        others.iter().try_for_each(|name| files.remove(name))
    }
}

#[derive(Default)]
pub(super) struct Checkpoints {
    /// Held while files are written or removed.
    writing: Mutex<()>,
    saved: Mutex<Saved>,
    /// See [`Partition::unsaved_changes`].
    unsaved: Arc<AtomicU64>,
}

impl Checkpoints {
    pub fn count(&self, changes: u64) {
        self.unsaved.fetch_add(changes, Ordering::Relaxed);
    }

    /// For snapshots, whose readers add to the declared indexes.
    pub fn counter(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.unsaved)
    }

    pub fn count_arrays(&self, arrays: &Projection) {
        self.count((u64::from(arrays.vertices()) + u64::from(arrays.edges())) / EDGES_PER_CHANGE);
    }

    pub fn segments(&self) -> Vec<Arc<Segment>> {
        self.saved.lock().in_use()
    }
}

impl Partition {
    /// How much the indexes have changed since the last checkpoint. One change costs a start a few microseconds, and
    /// about a kilobyte of memory until it is saved. A new memory with text and an embedding is about five.
    #[must_use]
    pub fn unsaved_changes(&self) -> u64 {
        self.checkpoints.unsaved.load(Ordering::Relaxed)
    }

    /// Memory of the indexes that is not backed by a checkpoint file. What a branch derives from its parent's indexes
    /// is mostly shared, and does not count.
    #[must_use]
    pub fn resident_bytes(&self) -> u64 {
        if !self.inherited.is_empty() {
            return self.index.resident_bytes() as u64;
        }
        let published = self.published.read();
        let derived = published.attributes.resident_bytes()
            + published.graph.resident_bytes()
            + published.declared.resident_bytes()
            + published.columns.resident_bytes();
        (derived + self.text.read().resident_bytes() + self.index.resident_bytes()) as u64
    }

    /// The size of the vector index's files.
    #[must_use]
    pub fn vector_file_bytes(&self) -> u64 {
        let saved = self.checkpoints.saved.lock();
        (saved.vector_segments.iter().map(|it| it.len() as u64)).sum()
    }

    /// Says whether those files fit into memory. If so, the system keeps them there while other files pass through.
    pub fn keep_vector_files(&self, do_fit: bool) {
        let saved = self.checkpoints.saved.lock();
        (saved.vector_segments.iter()).for_each(|segment| segment.set_kept(do_fit));
    }

    /// Whether a read has met a damaged checkpoint file of this partition or of a relative. Reads fail from then on,
    /// and commands are still applied. Open the partition and its branches again, with [`Verify::AtOnce`].
    ///
    /// [`Verify::AtOnce`]: restore::Verify::AtOnce
    #[must_use]
    pub fn has_damaged_index(&self) -> bool {
        self.health.is_damaged()
    }

    /// Whether the files may hold something that a purge up to the command `last` removed. A checkpoint ends that once
    /// [`Self::delete_dead_vectors`] has deleted the vectors.
    #[must_use]
    pub fn files_may_hold_purged(&self, files: &dyn Files, last: Sequence) -> bool {
        let Some(_idle) = self.checkpoints.writing.try_lock() else {
            return true;
        };
        let saved = self.checkpoints.saved.lock();
        let is_clean = |name: &String| saved.clean_upto >= last && saved.names.contains(name);
        !files.names().iter().all(is_clean)
    }

    /// Blocks. Removes the checkpoint and its journal. The indexes keep what they have mapped.
    ///
    /// # Errors
    /// When a file cannot be removed, or storage cannot be written.
    pub fn discard_checkpoint(&self, files: &dyn Files) -> Result<(), CheckpointError> {
        let _writing = self.checkpoints.writing.lock();
        self.stop_journal()?;
        *self.checkpoints.saved.lock() = Saved::default();
        self.checkpoints.count(self.summary().memories);
        Ok(Saved::default().remove_others(files)?)
    }
}
