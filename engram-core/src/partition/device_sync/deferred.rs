//! The out-edges of a memory that one side forgets while the other may have changed it.
//!
//! A device defers operations that depend on who wins: the removals of its own forget, and the additions
//! that bring its edges back if its edit wins against a forget. It shows their effect, but does not push
//! them. The decision releases them, under new ticks, or drops them.

use super::records::{EdgeRecord, VersionRecord, decode};
use super::syncing::Syncing;
use super::tracking::derivation;
use crate::derivation::Derivation;
use crate::device_sync::{EdgeOp, Fate, Fates, Reconciled, Seen, Stream, VersionVector};
use crate::keys::device_sync as keys;
use crate::migrate::Rule;
use crate::partition::records::read;
use crate::storage::{Family, StorageError};
use crate::types::MemoryHash;

pub fn is_deferred(op: &EdgeOp) -> bool {
    defers(op.id.stream)
}

pub fn defers(stream: Stream) -> bool {
    stream == Stream::DEFERRED || stream == Stream::INCOMING
}

/// The operations of other streams wait.
pub fn fate_in(stream: Stream, fates: Fates, op: &EdgeOp) -> Fate {
    match (op.id.stream == stream, &op.addition) {
        (false, _) => Fate::Waits,
        (true, None) => fates.removals,
        (true, Some(_)) => fates.copies,
    }
}

impl Syncing<'_, '_> {
    /// Whether the command forgets a memory that the hub has, without purging it.
    pub fn defers_removals(&mut self, hash: MemoryHash) -> Result<bool, StorageError> {
        let changes = &self.step.changes;
        if !Rule::DeferredRemovals.holds_in(self.step.release)
            || !changes.removes(hash)
            || changes.purges(hash)
        {
            return Ok(false);
        }
        // The links of a later chunk follow from its text, and would keep its names from a purge.
        let before = changes.memory_before(hash);
        if let Some(Derivation::Chunk(_)) = before.and_then(|it| derivation(&it.memory)) {
            return Ok(false);
        }
        let record: Option<VersionRecord> = self.get(keys::memory(self.partition, hash))?;
        let unsynced = record.and_then(|it| it.unsynced);
        Ok(unsynced.is_some_and(|it| it.base != VersionVector::default()))
    }

    /// The device's changes of the memory hold as they were made.
    pub fn release_deferred(&mut self, hash: MemoryHash) -> Result<(), StorageError> {
        self.settle_deferred(hash, Fate::Released, Fate::Dropped)
    }

    /// Follows the reconciliation of two concurrent versions. `exists` is that of ours and theirs.
    /// `is_contested` if a forget can lose although no policy decides.
    pub fn decide_deferred(
        &mut self,
        hash: MemoryHash,
        (exists, is_contested): ((bool, bool), bool),
        reconciled: &Reconciled,
    ) -> Result<(), StorageError> {
        let edit_wins = match reconciled {
            _ if exists.0 == exists.1 || !Rule::DeferredRemovals.holds_in(self.step.release) => {
                Some(false)
            }
            Reconciled::Open(_) => None,
            Reconciled::Merged {
                image,
                was_conflict,
            } => Some(image.is_some() && (*was_conflict || is_contested)),
        };
        match (edit_wins, exists.0) {
            (Some(false), _) => self.release_deferred(hash),
            (None, false) => Ok(()),
            (Some(true), false) => self.settle_deferred(hash, Fate::Dropped, Fate::Dropped),
            (_, true) => {
                self.settle_deferred(hash, Fate::Released, Fate::Waits)?;
                for record in self.out_edge_records(hash)? {
                    self.defer_copies(record, Stream::DEFERRED)?;
                }
                let copies = edit_wins.map_or(Fate::Waits, |_| Fate::Released);
                self.settle_deferred(hash, Fate::Released, copies)
            }
        }
    }

    pub fn out_edge_records(&mut self, hash: MemoryHash) -> Result<Vec<EdgeRecord>, StorageError> {
        let (reader, range) = (self.step.reader, keys::out_edges(self.partition, hash));
        let mut records = Vec::new();
        for entry in read::range(reader, Family::Edges, &range) {
            // The command may have changed it.
            let key = decode::<EdgeRecord>(&entry?.1)?.shared.key;
            records.extend(self.get::<EdgeRecord>(keys::edge(self.partition, &key))?);
        }
        Ok(records)
    }

    /// Replaces what the device has pulled of an edge with a copy. That has the same result whether the
    /// forget's removal reaches the hub before or after it.
    pub fn defer_copies(
        &mut self,
        mut record: EdgeRecord,
        stream: Stream,
    ) -> Result<(), StorageError> {
        let mut copies = record.shared.copies();
        let (Some(last), Some(shown)) = (copies.last_mut(), self.step.edge(&record.shared.key)?)
        else {
            return Ok(());
        };
        // Each end defers copies of its own, but none may follow a deferred removal.
        let is_covered =
            |op: &EdgeOp| op.id.stream == stream || is_deferred(op) && op.addition.is_none();
        if self.pending_ops(&record)?.iter().any(is_covered) {
            return Ok(());
        }
        (last.0, last.1.properties) = (record.shared.tick, shown.properties);
        // Each removes only the part that it gives back, since a push can end after any of them.
        for (pulled, copy) in copies {
            let removal = Seen {
                pulled,
                ..Seen::default()
            };
            self.append_op(&mut record, stream, (Some(removal), Some(copy)), None)?;
            if stream == Stream::INCOMING {
                self.index_by_target(&shown.to, false);
            }
        }
        Ok(())
    }

    fn settle_deferred(
        &mut self,
        hash: MemoryHash,
        removals: Fate,
        copies: Fate,
    ) -> Result<(), StorageError> {
        if self.settings.pending_edges == 0 {
            return Ok(());
        }
        let fates = Fates { removals, copies };
        for record in self.out_edge_records(hash)? {
            self.settle_ops(record, |op| fate_in(Stream::DEFERRED, fates, op))?;
        }
        Ok(())
    }

    /// Says whether any of the edge's pending operations has stopped waiting.
    pub fn settle_ops(
        &mut self,
        mut record: EdgeRecord,
        fate: impl Fn(&EdgeOp) -> Fate,
    ) -> Result<bool, StorageError> {
        let mut ops = self.pending_ops(&record)?;
        let settled = Vec::from_iter(ops.extract_if(.., |op| fate(op) != Fate::Waits));
        if settled.is_empty() {
            return Ok(false);
        }
        for op in settled {
            self.dequeue_op(&mut record, op.id.tick)?;
            if fate(&op) == Fate::Released {
                self.release(&mut record, op, &mut ops)?;
            }
        }
        self.put(keys::edge(self.partition, &record.shared.key), &record)?;
        self.receive_edge(&record.shared, 0).map(|_| true)
    }

    /// Like any removal, a released one takes the place of the operations that it has seen.
    fn release(
        &mut self,
        record: &mut EdgeRecord,
        op: EdgeOp,
        others: &mut Vec<EdgeOp>,
    ) -> Result<(), StorageError> {
        let is_seen = |other: &mut EdgeOp| {
            let seen = op.removal.as_ref();
            let ticks = seen.and_then(|seen| seen.own.get(&other.id.stream));
            ticks.is_some_and(|(first, last)| (*first..=*last).contains(&other.id.tick))
        };
        for replaced in others.extract_if(.., is_seen) {
            self.dequeue_op(record, replaced.id.tick)?;
        }
        let stream = self.own_stream();
        self.append_op(record, stream, (op.removal, op.addition), op.base)
    }
}
