//! The in-edges of a memory that one side forgets while the other may have changed it.
//!
//! A device defers operations on them as [`deferred`](super::deferred) does on out-edges. But the memory may be in
//! another partition, so the node asks for what waits, asks the memories' partitions for its fate, and sends a ruling.
//!
//! What must hold: a fate follows from the memory's records alone, so an interrupted sync loses no decision.

use std::collections::BTreeSet;

use super::deferred::fate_in;
use super::records::{EdgeRecord, Queued, Role, Settings, VersionRecord, decode, missing, stored};
use super::syncing::Syncing;
use crate::derivation::is_name_id;
use crate::device_sync::{EdgeOp, Fate, Fates, Ruling, Stream, Undecided};
use crate::keys::device_sync as keys;
use crate::limits::sync_page_items_max;
use crate::migrate::Rule;
use crate::partition::Partition;
use crate::partition::records::read;
use crate::storage::{Family, StorageError};
use crate::types::{EdgeKey, MemoryHash, MemoryId};

const FORGET_HOLDS: Fates = Fates {
    removals: Fate::Released,
    copies: Fate::Dropped,
};

/// The links to a name follow from the documents, and a loop is among its memory's out-edges.
fn depends_on_target(key: &EdgeKey, to: &MemoryId) -> bool {
    key.from != key.to && !is_name_id(to.as_str())
}

/// Whether it gives back what another side may have removed. It need not be deferred any more.
fn is_copy(op: &EdgeOp) -> bool {
    op.removal.is_some() && op.addition.as_ref().is_some_and(|it| it.is_initial)
}

impl Syncing<'_, '_> {
    /// Whether the command removes the edge because its target is forgotten, and neither end is purged.
    pub fn is_detached(&self, key: &EdgeKey, to: &MemoryId) -> bool {
        let changes = &self.step.changes;
        Rule::IncomingEdges.holds_in(self.step.release)
            && (changes.removes(key.to) || self.detached.contains(&key.to))
            && !changes.purges(key.from)
            && !changes.purges(key.to)
            && depends_on_target(key, to)
    }

    /// For the operation that was queued last.
    pub fn index_by_target(&mut self, to: &MemoryId, is_removal: bool) {
        let entry = Undecided {
            target: to.hash(),
            slot: to.hash_slot(),
            has_removals: is_removal,
            has_copies: !is_removal,
        };
        let key = keys::incoming_op(self.partition, entry.target, self.settings.tick);
        self.insert(key, &entry);
    }

    /// Returns the number of edges that it has settled.
    pub fn follow_rulings(
        &mut self,
        rulings: &[(MemoryHash, Ruling)],
    ) -> Result<u64, StorageError> {
        let mut settled = 0;
        for (target, ruling) in rulings {
            match ruling {
                Ruling::Contested => self.copy_in_edges(*target)?,
                Ruling::Settled(fates) => settled += self.settle_in_edges(*target, *fates)?,
            }
        }
        Ok(settled)
    }

    fn copy_in_edges(&mut self, target: MemoryHash) -> Result<(), StorageError> {
        for key in read::in_edges(self.step.reader, self.partition, target) {
            let key = key?;
            let record: Option<EdgeRecord> = self.get(keys::edge(self.partition, &key))?;
            if let Some(record) = record
                && self
                    .step
                    .edge(&key)?
                    .is_some_and(|it| depends_on_target(&key, &it.to))
            {
                self.defer_copies(record, Stream::INCOMING)?;
            }
        }
        Ok(())
    }

    fn settle_in_edges(&mut self, target: MemoryHash, fates: Fates) -> Result<u64, StorageError> {
        let (mut edges, mut settled) = (BTreeSet::new(), 0);
        for tick in self.ticks(&keys::incoming_ops(self.partition, target), usize::MAX)? {
            match self.get(keys::queued(self.partition, tick))? {
                Some(Queued::Op(op)) => edges.insert(op.key),
                _ => return Err(missing("a deferred operation")),
            };
        }
        for key in edges {
            let mut fates = fates;
            // An edge comes back only with its source, whose own forget may still lose.
            if fates.removals == Fate::Dropped && self.step.memory(key.from)?.is_none() {
                let source: Option<VersionRecord> =
                    self.get(keys::memory(self.partition, key.from))?;
                fates.removals = match source.is_some_and(|it| it.unsynced.is_some()) {
                    true => Fate::Waits,
                    false => Fate::Released,
                };
            }
            let record = self.get(keys::edge(self.partition, &key))?;
            let record = record.ok_or_else(|| missing("the edge of an operation"))?;
            let fate = |op: &EdgeOp| fate_in(Stream::INCOMING, fates, op);
            settled += u64::from(self.settle_ops(record, fate)?);
        }
        Ok(settled)
    }

    /// The source of some edges is gone for good, so no decision on their targets brings them back.
    pub fn follow_lost_source(&mut self, source: MemoryHash) -> Result<(), StorageError> {
        if !Rule::IncomingEdges.holds_in(self.step.release) || self.settings.pending_edges == 0 {
            return Ok(());
        }
        for record in self.out_edge_records(source)? {
            self.settle_ops(record, |op| match is_copy(op) {
                true => Fate::Dropped,
                false => fate_in(Stream::INCOMING, FORGET_HOLDS, op),
            })?;
        }
        Ok(())
    }

    /// The edge of a deferred removal still holds the target's id.
    pub fn follow_purged_target(&mut self, target: MemoryHash) -> Result<(), StorageError> {
        if self.settings.pending_edges > 0 && self.settle_in_edges(target, FORGET_HOLDS)? > 0 {
            self.step.purge();
        }
        Ok(())
    }
}

impl Partition {
    /// A page of the memories behind `after` on which operations of this partition wait.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn undecided(&self, after: Option<MemoryHash>) -> Result<Vec<Undecided>, StorageError> {
        let (view, mut page) = (self.view(), Vec::<Undecided>::new());
        let range = keys::incoming_ops_after(self.id, after);
        for entry in read::range(&*view.reader, Family::Edges, &range) {
            let entry: Undecided = decode(&entry?.1)?;
            if let Some(last) = page.last_mut().filter(|it| it.target == entry.target) {
                last.has_removals |= entry.has_removals;
                last.has_copies |= entry.has_copies;
            } else if page.len() < sync_page_items_max() {
                page.push(entry);
            } else {
                break;
            }
        }
        Ok(page)
    }

    /// What becomes of the operations that wait on each of these memories of a device.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn fates(&self, memories: &[MemoryHash]) -> Result<Vec<Fates>, StorageError> {
        let reader = &*self.view().reader;
        let settings: Settings = stored(reader, &keys::settings(self.id))?.unwrap_or_default();
        let is_own = |record: &VersionRecord| matches!(settings.role, Role::Device { id, .. } if id == record.version.device);
        let fates = |hash: &MemoryHash| {
            let record: Option<VersionRecord> = stored(reader, &keys::memory(self.id, *hash))?;
            let is_pending = record.as_ref().is_some_and(|it| it.unsynced.is_some());
            let exists = read::memory(reader, self.id, *hash)?.is_some();
            let (removals, copies) = match (exists, is_pending) {
                (false, true) => (Fate::Waits, Fate::Waits),
                (false, false) => return Ok(FORGET_HOLDS),
                // If it has removals, the device has created the memory again.
                (true, true) => (Fate::Released, Fate::Waits),
                (true, false) if record.as_ref().is_none_or(is_own) => {
                    (Fate::Released, Fate::Released)
                }
                (true, false) => (Fate::Dropped, Fate::Released),
            };
            Ok(Fates { removals, copies })
        };
        memories.iter().map(fates).collect()
    }
}
