//! Derives the indexes of a past state or a branch from its parent's. They share all that
//! has not changed, so the work follows the number of changes.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::tables;
use super::timeline::Timeline;
use super::vectors::VectorLayer;
use crate::history::{Fork, HistoryError, Position, Subject};
use crate::index::VectorId;
use crate::keys;
use crate::keys::history::{Table, parse_edge_name};
use crate::partition::Partition;
use crate::partition::checkpoint::records::RecordIndexes;
use crate::partition::records::{MemoryRecord, StateRecord, read};
use crate::storage::{Reader, StorageError};
use crate::types::{EdgeKey, MemoryHash, PartitionId, Sequence};

/// The vectors of a partition's ancestors, the root first.
pub type Inherited = Vec<Arc<VectorLayer>>;

/// A partition as it was after a command.
pub struct Inheritance {
    /// The parent's, with the sequence and the counts of that time.
    pub state: StateRecord,
    pub indexes: RecordIndexes,
    pub vectors: Inherited,
    /// Purges that the parent had applied.
    pub purges: u64,
    parent: Timeline,
}

impl Inheritance {
    /// `first_vector` is that of a branch that exists already. The parent has used the same ids since.
    pub fn of(
        parent: &Partition,
        at: Sequence,
        first_vector: Option<u64>,
    ) -> Result<Self, HistoryError> {
        let mut heir = {
            let published = parent.published.read();
            let timeline = parent.view_of(&published).timeline();
            timeline.check(at)?;
            let end = VectorId(first_vector.unwrap_or(published.state.next_vector));
            let own = parent.heirs.subscribe(&parent.index, end);
            Self {
                state: StateRecord {
                    sequence: at,
                    ..(*published.state).clone()
                },
                indexes: parent.record_indexes(&published),
                vectors: parent.inherited.iter().cloned().chain([own]).collect(),
                purges: published.purges.asked,
                parent: timeline,
            }
        };
        heir.indexes.graph.detach();
        let (timeline, mut seen) = (heir.parent.clone(), BTreeSet::new());
        for logged in timeline.log(Position::after(at), timeline.sequence) {
            match logged?.subject().filter(|it| seen.insert((*it).clone())) {
                Some(Subject::Memory(hash)) => heir.undo_memory(*hash)?,
                Some(Subject::Edge(key)) => heir.undo_edge(key)?,
                None => {}
            }
        }
        heir.state.memories = heir.indexes.attributes.len() as u64;
        Ok(heir)
    }

    fn undo_memory(&mut self, hash: MemoryHash) -> Result<(), StorageError> {
        let (parent, at) = (&self.parent, self.state.sequence);
        let now = read::memory(&*parent.reader, parent.partition, hash)?;
        let then = parent.record(hash, at)?;
        if let Some(id) = then.as_ref().and_then(|record| record.vector)
            && now.as_ref().and_then(|record| record.vector) != Some(id)
            && id.0 >= parent.settings.first_vector
            && let Some(layer) = self.vectors.last()
        {
            layer.keep(
                id,
                &Ok(read::vector(&parent.past(at), parent.partition, id)?),
            );
        }
        self.replace_memory(hash, now.as_ref(), then.as_ref());
        Ok(())
    }

    fn replace_memory(
        &mut self,
        hash: MemoryHash,
        before: Option<&MemoryRecord>,
        after: Option<&MemoryRecord>,
    ) {
        (self.indexes).replace_memory(hash, [before, after], self.state.sequence);
    }

    fn undo_edge(&mut self, key: &EdgeKey) -> Result<(), StorageError> {
        let exists = |at| Ok::<_, StorageError>(u64::from(self.parent.edge(key, at)?.is_some()));
        let (then, now) = (exists(self.state.sequence)?, exists(self.parent.sequence)?);
        self.state.edges = (self.state.edges + then).saturating_sub(now);
        self.note_edge(key);
        Ok(())
    }

    fn note_edge(&mut self, key: &EdgeKey) {
        self.indexes.columns.note([Subject::Edge(key.clone())]);
        self.indexes
            .declared
            .note([Subject::Edge(key.clone())], None);
        self.indexes.graph.note([key.from], self.state.sequence);
        self.indexes
            .graph
            .note_targets([key.to], self.state.sequence);
    }

    /// Adds what a branch has written since its fork.
    pub fn add_own(&mut self, store: &dyn Reader, branch: PartitionId) -> Result<(), StorageError> {
        for named in tables::stored(store, branch, Table::Memories, (&[], None)) {
            let (name, value) = named?;
            let hash = keys::parse_hash(&name).ok_or_else(|| read::bad_key("a memory"))?;
            let own = value.as_deref().map(MemoryRecord::decode).transpose()?;
            let inherited = self.parent.record(hash, self.state.sequence)?;
            self.replace_memory(hash, inherited.as_ref(), own.as_ref());
        }
        for named in tables::stored(store, branch, Table::Edges, (&[], None)) {
            let key = parse_edge_name(Table::Edges, &named?.0);
            self.note_edge(&key.ok_or_else(|| read::bad_key("an edge"))?);
        }
        Ok(())
    }
}

impl Partition {
    /// Whether a branch or a past state shares this partition's indexes.
    #[must_use]
    pub fn has_branches(&self) -> bool {
        !self.heirs.is_empty()
    }

    /// Blocks. Derives a branch's attribute index, keyword index and arrays again from those that its parent has now.
    /// That frees the memory and the removed files that it has shared with the parent's former ones.
    ///
    /// # Errors
    /// When storage cannot be read, or the fork is no longer kept. The branch stays as it is.
    pub fn derive_again(&self, parent: &Self) -> Result<(), HistoryError> {
        let applier = self.applier.lock();
        let settings = &applier.history.settings;
        let is_current =
            |fork: &Fork| fork.parent == parent.id && !self.is_retired() && !parent.is_retired();
        let Some(fork) = settings.fork.filter(is_current) else {
            return Ok(());
        };
        let mut heir = Inheritance::of(parent, fork.at, Some(settings.first_vector))?;
        heir.add_own(&*self.store.view(), self.id)?;
        parent.health.check()?;
        let indexes = &mut heir.indexes;
        let mut published = self.published.write();
        std::mem::swap(&mut published.attributes, &mut indexes.attributes);
        std::mem::swap(&mut *self.text.write(), &mut indexes.text);
        published.graph.swap(&mut indexes.graph);
        // Columns that the branch has built itself share nothing with the parent.
        if !published.columns.is_on() || published.columns.is_inherited() {
            std::mem::swap(&mut published.columns, &mut indexes.columns);
        }
        if indexes.declared.covers(&published.declared) {
            std::mem::swap(&mut published.declared, &mut indexes.declared);
        }
        published.note_overlay();
        Ok(())
    }

    /// Whether a purge in an ancestor has erased one of these memories under this branch's indexes.
    /// The branch has to be opened again then.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn has_lost_any(&self, memories: &[MemoryHash]) -> Result<bool, StorageError> {
        let (view, attributes) = {
            let published = self.published.read();
            (self.view_of(&published), Arc::clone(&published.attributes))
        };
        for hash in memories {
            if attributes.row_of(*hash).is_some() && view.record(*hash)?.is_none() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
