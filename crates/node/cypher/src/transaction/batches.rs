//! Ends the batches of a statement that commits as it goes, and remembers what they have deleted. Later rows may still
//! hold its handles, and must see it as they would within one transaction.

use std::sync::Arc;

use rustc_hash::{FxHashMap, FxHashSet};

use super::Changes;
use super::graph::{Entity, Graph};
use crate::error::{Error, ErrorKind, Result};
use crate::outcome::Counters;
use crate::store::Store;
use crate::value::{NodeId, RelationshipId, Value};

/// A handle in a set, with the set's spare room.
const HANDLE_BYTES: usize = 16;
/// An entry of [`Committed::element_ids`], apart from its text.
const ELEMENT_ID_BYTES: usize = 56;
/// The element ids of deleted nodes may take this share of the statement's memory. Few statements read them, so they
/// must not limit how much one can delete. Reading one that was not kept is an error.
const ELEMENT_IDS_SHARE: usize = 8;

/// [`Options::commit_batch`](crate::Options::commit_batch)
pub(crate) type Commit<'c> = &'c dyn Fn(Changes) -> Result<()>;

/// What became of a batch. Unless it was committed, its writes are gone.
pub(crate) enum BatchEnd {
    Committed,
    /// It must run again.
    Conflict,
    Failed(Error),
}

#[derive(Default)]
pub(super) struct Committed {
    pub has_batches: bool,
    deleted_nodes: FxHashSet<NodeId>,
    deleted_relationships: FxHashSet<RelationshipId>,
    /// A store need not know the element id of a node that it has deleted.
    element_ids: FxHashMap<NodeId, Arc<str>>,
    element_id_bytes: usize,
}

impl Committed {
    #[inline]
    pub fn has_deleted(&self, entity: Entity) -> bool {
        self.has_batches
            && match entity {
                Entity::Node(it) => self.deleted_nodes.contains(&it),
                Entity::Relationship(it) => self.deleted_relationships.contains(&it),
            }
    }

    #[inline]
    pub fn element_id(&self, node: NodeId) -> Option<&Arc<str>> {
        self.element_ids.get(&node)
    }
}

impl Graph<'_> {
    /// Commits a batch, or rolls it back. `ran` has the values that outlive it, and `counters` are those from before it.
    /// Without `may_fail`, an error of the batch is one of the statement.
    pub(crate) fn end_batch(
        &mut self,
        commit: Commit<'_>,
        ran: Result<&mut [Value]>,
        counters: Counters,
        may_fail: bool,
    ) -> Result<BatchEnd> {
        let Err(error) = ran.and_then(|values| self.commit_batch(commit, values)) else {
            return Ok(BatchEnd::Committed);
        };
        let end = match error {
            _ if error.kind() == ErrorKind::Conflict => BatchEnd::Conflict,
            _ if may_fail && error.is_due_to_values() => BatchEnd::Failed(error),
            _ => return Err(error),
        };
        self.budget.check_interrupt()?;
        self.discard_writes();
        self.counters = counters;
        if !matches!(end, BatchEnd::Failed(_)) {
            return Ok(end);
        }
        // The error may come from reads of a state that never existed, which only a commit finds out.
        match commit(Changes::default()) {
            Err(error) if error.kind() == ErrorKind::Conflict => Ok(BatchEnd::Conflict),
            checked => checked.map(|()| end),
        }
    }

    /// Between two batches. No handle from before may be used afterwards.
    pub fn forget_entities(&mut self) -> Result<()> {
        let old = std::mem::take(&mut self.batches);
        self.batches.has_batches = old.has_batches;
        let handles = old.deleted_nodes.len() + old.deleted_relationships.len();
        (self.budget).release(handles * HANDLE_BYTES + old.element_id_bytes);
        self.store.forget_handles()
    }

    /// The stored nodes that the buffer deletes, with their element ids.
    pub(super) fn deleted_nodes(&self) -> Result<Vec<(NodeId, Arc<str>)>> {
        let nodes = self.buffer.nodes.deleted_stored().map(NodeId);
        nodes.map(|it| Ok((it, self.element_id(it)?))).collect()
    }

    /// Notes that the buffer was committed. `nodes` is what [`Self::deleted_nodes`] returned before the commit.
    pub(super) fn note_commit(&mut self, nodes: Vec<(NodeId, Arc<str>)>) -> Result<()> {
        let committed = &mut self.batches;
        committed.has_batches = true;
        for handle in self.buffer.relationships.deleted_stored() {
            self.budget.charge(HANDLE_BYTES)?;
            (committed.deleted_relationships).insert(RelationshipId(handle));
        }
        for (node, element_id) in nodes {
            self.budget.charge(HANDLE_BYTES)?;
            committed.deleted_nodes.insert(node);
            if committed.element_id_bytes < self.limits.memory_bytes_max / ELEMENT_IDS_SHARE {
                let bytes = ELEMENT_ID_BYTES + element_id.len();
                self.budget.charge(bytes)?;
                committed.element_id_bytes += bytes;
                committed.element_ids.insert(node, element_id);
            }
        }
        Ok(())
    }

    /// Whether the store has lost a node, or an end of a relationship, since an earlier batch read it. Another writer
    /// may have deleted it, or the store along with another node, as it does with the chunks of a document.
    pub(super) fn has_vanished(&self, entity: Entity) -> Result<bool> {
        if !self.batches.has_batches || self.is_written(entity) {
            return Ok(false);
        }
        match entity {
            Entity::Node(node) => match self.store.element_id(node) {
                Err(error) if error.kind() == ErrorKind::EntityNotFound => Ok(true),
                found => found.map(|_| false),
            },
            Entity::Relationship(it) => {
                let ends = self.ends(it)?;
                Ok(self.has_vanished(Entity::Node(ends.start))?
                    || self.has_vanished(Entity::Node(ends.end))?)
            }
        }
    }
}
