//! Which lock a command has to wait for.
//!
//! What must hold: the answer is a function of the log. The memories that a command only reads depend on its run and on
//! the attribute index, so they do not count unless an operation names them.

use crate::command::{Op, Reembed, ReembedPhase, Write};
use crate::partition::records::locks::Footprint;
use crate::partition::writes::step::Step;
use crate::transaction::TransactionId;
use crate::types::EdgeKey;

impl Step<'_> {
    /// The footprint of the command so far. `write` has the operations that it has evaluated.
    pub(super) fn footprint(&self, write: Option<&Write>) -> Footprint {
        let (changes, mut footprint) = (&self.changes, Footprint::default());
        for hash in changes.changed_memories() {
            footprint.memories.insert(hash);
            if changes.removes(hash) {
                footprint.sources.of_all.insert(hash);
            }
        }
        for hash in changes.purged_memories.keys().chain(&changes.expired) {
            footprint.memories.insert(*hash);
            footprint.sources.of_all.insert(*hash);
        }
        for key in changes.edges.keys() {
            footprint.pairs.insert((key.from, key.to));
            footprint.sources.of_pairs.insert(key.from);
            footprint.targets.of_pairs.insert(key.to);
        }
        for (_, op) in write.into_iter().flat_map(|it| &it.ops) {
            footprint.add_named(op);
        }
        footprint
    }

    /// The transaction that holds a part of [`Self::footprint`].
    pub(in crate::partition) fn lock_holder(&self, write: Option<&Write>) -> Option<TransactionId> {
        if self.locks.is_empty() {
            return None;
        }
        self.locks.holder_of(&self.footprint(write), None)
    }

    /// The transaction whose writes this step of a change of model would refuse.
    pub(in crate::partition) fn model_holder(&self, command: &Reembed) -> Option<TransactionId> {
        let closes = matches!(
            command.phase,
            ReembedPhase::Sealed | ReembedPhase::Switching
        );
        let lock = self.locks.iter().find(|it| closes && it.needs_model)?;
        Some(lock.id)
    }

    /// The edges that no lock holds. Folding leaves the others for its next pass.
    pub(in crate::partition) fn unlocked(&self, edges: &[EdgeKey]) -> Vec<EdgeKey> {
        let is_free = |key: &&EdgeKey| {
            let mut held = self.locks.iter().map(|it| &it.footprint.pairs);
            !held.any(|it| it.contains(&(key.from, key.to)))
        };
        edges.iter().filter(is_free).cloned().collect()
    }
}

impl Footprint {
    /// Adds what an operation depends on even if it changes nothing: a lock may be about to create that.
    fn add_named(&mut self, op: &Op) {
        match op {
            Op::Forget(forget) => {
                let hash = forget.id.hash();
                self.memories.insert(hash);
                self.sources.of_all.insert(hash);
            }
            Op::ReplaceEdges(replace) => {
                self.sources.of_all.insert(replace.from.hash());
            }
            Op::Detach(detach) => self.targets.of_all.extend(&detach.targets),
            Op::Remember(_)
            | Op::RememberText(..)
            | Op::RestoreMemory(_)
            | Op::RestoreText(..)
            | Op::Update(_)
            | Op::Expire(_)
            | Op::IndexText(_) => self
                .memories
                .extend(op.memory_or_slot().ok().map(|id| id.hash())),
            // Each has read its edge.
            Op::Associate(_)
            | Op::Dissociate(_)
            | Op::PutEdge(_)
            | Op::RestoreEdge(_)
            | Op::RestoreEdgeWithProperties(..) => {}
        }
    }
}
