//! What one command has changed. Its operations fill one [`ChangeSet`], and all else follows from that:
//!
//! | Reader | When | What it takes |
//! | --- | --- | --- |
//! | `device_sync/tracking.rs` | After the operations | Records before and after, their writers, purges and expiries |
//! | `history/recording.rs` | After sync, which may change further edges | The same, for undo records and the change log |
//! | `writes/step.rs` | Last in the command | The records, for the batch and the digests |
//! | `checkpoint/journal.rs` | Before a run is written | What the indexes held before |
//! | [`ChangeTracker`] | Before a run is written | Keys, for splits and declared indexes |
//! | `apply.rs` | After a run is written | Vectors, attributes, terms and ends of edges, for the indexes |
//! | `ring.rs` | When a transaction is checked | Conflict keys |

mod conflicts;
mod edge_map;
mod ring;
#[cfg(test)]
mod tests;
mod touched;
mod tracker;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) use edge_map::EdgeMap;
pub use ring::ChangePin;
pub(super) use ring::{Run, Runs};
pub(super) use touched::{Touched, TouchedEdge};
pub(super) use tracker::{Change, ChangeTracker, ChangedKeys};

use super::indexes::attributes::MemoryChange;
use super::indexes::columns::NewRecords;
use super::indexes::text_index::TextChange;
use super::overlay::edge_of;
use super::records::directory::Directory;
use super::records::history::Entry;
use super::records::{LoadRecord, MemoryRecord, VectorRecord};
use crate::by_hash::ByHash;
use crate::command::PartitionCommand;
use crate::history::{EdgeImage, Origin, Subject};
use crate::index::VectorId;
use crate::types::{ClientId, EdgeKey, HashSlot, Hlc, MemoryHash, MemoryId, OverlayDot};

#[derive(Default)]
pub struct ChangeSet {
    pub stamp: Hlc,
    pub writer: ClientId,
    pub origin: Origin,
    /// The command commits a transaction.
    pub is_commit: bool,
    /// The writer that the change feed shows for a transaction across partitions, and when the transaction began.
    pub transaction: Option<(ClientId, u64)>,
    /// The command applies a piece of a large transaction.
    pub is_piece: bool,
    pub announces_id_properties: bool,
    /// The directory of unique values, if the command has changed it.
    pub directory: Option<Arc<Directory>>,

    /// Boxed: most commands have one, and the map takes room for eleven.
    pub memories: BTreeMap<MemoryHash, Box<Touched<MemoryRecord>>>,
    pub indexed: IndexChanges,
    /// Memories that were removed because they had expired.
    pub expired: BTreeSet<MemoryHash>,
    /// Memories whose history and whose out-edges' history is to be erased.
    pub purged_memories: BTreeMap<MemoryHash, HashSlot>,
    /// The memories of which history must not keep the version that the command replaces.
    pub unrecorded: BTreeMap<MemoryHash, HashSlot>,
    /// Subjects whose history is erased: what they were before the command is not kept.
    pub purged: BTreeSet<Subject>,
    pub merge_conflicts: Vec<Entry>,

    pub edges: EdgeMap<TouchedEdge>,
    /// The ids of the sources of edges.
    pub sources: ByHash<MemoryId>,
    /// Edges whose evidence a merge or a sync has replaced.
    pub resets: BTreeSet<EdgeKey>,
    /// Overlay dots that the command brings into the log.
    pub adopting: Vec<OverlayDot>,

    pub inserted: Vec<(VectorId, VectorRecord)>,
    pub killed: Vec<VectorId>,
    /// A branch has replaced or removed a vector of its parent.
    pub hides_inherited: bool,
    /// The index has stand-ins from this command on.
    pub begins_stand_ins: bool,
    /// A generation begins, worn out or not.
    pub renews: bool,

    /// A load, which storage takes in before the batch. The other fields do not name its records.
    pub load: Option<Loading>,
}

/// Every write of a memory, in order, as the attribute and keyword indexes take it.
#[derive(Default)]
pub struct IndexChanges {
    pub attributes: Vec<MemoryChange>,
    pub text: Vec<TextChange>,
}

/// An edge as readers see it before and after a command.
pub struct ChangedEdge<I = EdgeImage> {
    pub before: Option<I>,
    pub after: Option<I>,
    pub has_lost_evidence: bool,
}

/// A load whose records are in the store, but not visible yet.
pub struct Loading {
    pub record: LoadRecord,
}

impl ChangeSet {
    /// Notes who writes and when. The commands of history and of sync do so themselves.
    pub(crate) fn note_author(&mut self, command: &PartitionCommand) {
        if let Some(write) = command.write() {
            // A prepared write is dated by the command that commits it.
            (self.stamp, self.writer) = (self.stamp.max(write.stamp), write.client);
        } else if let PartitionCommand::Adopt { deltas } = command {
            self.stamp = deltas.iter().map(|it| it.stamp).max().unwrap_or_default();
        }
    }

    /// Frees the old memories, and the records that were only read, which would otherwise stay until the command's run
    /// ends. Conflict keys need the old edges.
    pub fn shrink(&mut self) {
        self.memories.retain(|_, it| it.shrink());
        self.edges.retain(|_, it| it.is_changed());
    }

    /// The memories that are changed, or whose history is erased.
    pub(crate) fn changed_memories(&self) -> BTreeSet<MemoryHash> {
        let changed = self.memories.iter().filter(|(_, it)| it.is_changed());
        let purged = self.purged.iter().filter_map(|subject| match subject {
            Subject::Memory(hash) => Some(*hash),
            Subject::Edge(_) => None,
        });
        changed.map(|(hash, _)| *hash).chain(purged).collect()
    }

    /// The same for edges, ascending; an adopted one comes with its own writer. Adds the ids in the command to `sources`, which
    /// costs a hash for each operation and so waits until a reader asks.
    pub fn changed_edges(
        &mut self,
        command: &PartitionCommand,
    ) -> Vec<(EdgeKey, Option<ClientId>)> {
        let purged = self.purged.iter().filter_map(|subject| match subject {
            Subject::Edge(key) => Some(key),
            Subject::Memory(_) => None,
        });
        let keys = self.changed_edge_keys();
        let mut edges = Vec::from_iter(keys.chain(purged).map(|key| (key.clone(), None)));
        if !self.purged.is_empty() {
            edges.sort_by(|a, b| a.0.cmp(&b.0));
            edges.dedup_by(|a, b| a.0 == b.0);
        }
        if let Some(write) = command.write().filter(|_| !edges.is_empty()) {
            let ids = write
                .ops
                .iter()
                .filter_map(|(_, op)| op.memory_or_slot().ok());
            let mut last = None;
            let ids = ids.filter(|id| last.replace(*id) != Some(*id));
            self.sources.extend(ids.map(|id| (id.hash(), id.clone())));
        } else if let PartitionCommand::Adopt { deltas } = command {
            for delta in deltas {
                let key = edge_of(delta);
                self.sources.insert(key.from, delta.from.clone());
                if let Ok(at) = edges.binary_search_by(|it| it.0.cmp(&key)) {
                    edges[at].1 = Some(delta.request.client);
                }
            }
        }
        edges
    }

    /// A memory that the command has read, as it was stored.
    pub(crate) fn memory_before(&self, hash: MemoryHash) -> Option<&MemoryRecord> {
        self.memories.get(&hash)?.before()
    }

    /// The same as the command has left it so far.
    pub(crate) fn memory_now(&self, hash: MemoryHash) -> Option<&MemoryRecord> {
        self.memories.get(&hash)?.now()
    }

    pub fn creates(&self, hash: MemoryHash) -> bool {
        (self.memories.get(&hash)).is_some_and(|it| !it.existed() && it.now().is_some())
    }

    pub fn removes(&self, hash: MemoryHash) -> bool {
        (self.memories.get(&hash)).is_some_and(|it| it.existed() && it.now().is_none())
    }

    pub fn purges(&self, hash: MemoryHash) -> bool {
        self.purged_memories.contains_key(&hash)
    }

    /// Ascending: the edges whose evidence or properties change.
    pub(crate) fn changed_edge_keys(&self) -> impl Iterator<Item = &EdgeKey> {
        self.edge_keys(TouchedEdge::is_changed)
    }

    fn edge_keys(&self, is_chosen: fn(&TouchedEdge) -> bool) -> impl Iterator<Item = &EdgeKey> {
        (self.edges.iter()).filter_map(move |(key, it)| is_chosen(it).then_some(key))
    }

    /// The memories and edges whose records change.
    pub fn subjects(&self) -> impl Iterator<Item = Subject> {
        let memories = self.memories.iter().filter(|(_, it)| it.is_changed());
        let edges = self.changed_edge_keys().cloned();
        (memories.map(|(hash, _)| Subject::Memory(*hash))).chain(edges.map(Subject::Edge))
    }

    /// The records of [`Self::subjects`].
    pub(crate) fn new_records(&self) -> NewRecords<'_> {
        let memories = self.memories.iter().filter(|it| it.1.is_changed());
        let edges = self.edges.iter().filter(|it| it.1.is_changed());
        NewRecords {
            memories: memories.map(|(hash, it)| (*hash, it.now())).collect(),
            edges: edges
                .map(|(key, it)| (key, it.record.now(), it.properties.now()))
                .collect(),
        }
    }

    /// Memories that come, go, or whose out-edges change.
    pub(crate) fn graph_sources(&self) -> impl Iterator<Item = MemoryHash> {
        let memories = self.memories.iter();
        let memories = memories.filter(|(_, it)| it.existed() != it.now().is_some());
        let sources = self
            .edge_keys(|it| it.record.is_changed())
            .map(|key| key.from);
        let mut last = None;
        let hashes = memories.map(|(hash, _)| *hash).chain(sources);
        hashes.filter(move |hash| last.replace(*hash) != Some(*hash))
    }

    /// Memories to which an edge changes.
    pub(crate) fn graph_targets(&self) -> impl Iterator<Item = MemoryHash> {
        self.edge_keys(|it| it.record.is_changed())
            .map(|key| key.to)
    }
}
