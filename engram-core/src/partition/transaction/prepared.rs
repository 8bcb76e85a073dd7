//! Applies the commands of a transaction across partitions (ADR 0064). Each is alone in its run.
//!
//! What must hold: a transaction takes its lock at most once, and never after it has ended here. The first decision
//! stands. Ending a transaction cannot fail, even if the request table has forgotten it. Once one of its pieces is
//! applied, every command that ends it applies the next (ADR 0075).

use crate::command::{InternalCommand, OpOutcome, PartitionCommand, Rejection};
use crate::keys;
use crate::limits::{DECISIONS_PER_PARTITION_MAX, LOCK_BYTES_MAX, LOCKS_PER_PARTITION_MAX};
use crate::migrate::Rule;
use crate::partition::maintenance::reembed::may_need_staging;
use crate::partition::records::digest;
use crate::partition::records::locks::{Decision, Lock, Locks};
use crate::partition::records::requests::{Admission, KnownRequest, TableChange};
use crate::partition::writes::step::{Step, replace};
use crate::partition::{Applier, Partition};
use crate::planted;
use crate::storage::{Family, StorageError};
use crate::transaction::{Piece, Prepare, TransactionId};
use crate::types::Hlc;

/// The indexes under which the request table has the outcome of a transaction's `Prepare`, and how it ended.
const PREPARED: u32 = 0;
const ENDED: u32 = 1;

/// What a `Decide` or a `Resolve` has done.
pub struct Ended {
    pub outcome: OpOutcome,
    pub table: TableChange,
    /// The `Prepare` whose writes it has applied.
    pub applied: Option<PartitionCommand>,
    /// Further pieces have to be applied.
    pub has_more: bool,
}

impl Partition {
    #[must_use]
    pub fn locks(&self) -> Locks {
        self.published.read().locks.clone()
    }

    /// The oldest decisions.
    #[must_use]
    pub fn decisions(&self, limit: usize) -> Vec<Decision> {
        let published = self.published.read();
        let mut all = Vec::from_iter(published.decisions.values());
        all.sort_by_key(|it| it.sequence);
        all.into_iter().take(limit).cloned().collect()
    }

    #[must_use]
    pub fn decision_count(&self) -> usize {
        self.published.read().decisions.len()
    }

    /// Whether it has a lock or a decision.
    #[must_use]
    pub fn has_transactions(&self) -> bool {
        let published = self.published.read();
        !published.locks.is_empty() || !published.decisions.is_empty()
    }

    /// A transaction for which a split has to wait, because children inherit neither locks nor decisions.
    #[must_use]
    pub fn unfinished_transaction(&self) -> Option<TransactionId> {
        let published = self.published.read();
        let lock = published.locks.iter().next().map(|it| it.id);
        let decision = published.decisions.keys().next().copied();
        let lock = lock.filter(|_| !planted!("seal-ignores-locks"));
        lock.or(decision.filter(|_| !planted!("seal-ignores-decisions")))
    }

    /// `entries` gets the digests that the coordinator has to enter in the directory.
    pub(in crate::partition) fn apply_prepare(
        &self,
        step: &mut Step<'_>,
        applier: &Applier,
        (prepare, piece): (&Prepare, Option<Piece>),
        entries: &mut Vec<u128>,
    ) -> Result<(OpOutcome, TableChange), StorageError> {
        let (write, id) = (&prepare.write, TransactionId::of(&prepare.write));
        let unchanged = |outcome| Ok((outcome, TableChange::default()));
        let (number, held) = (
            piece.map_or(0, |it| it.number),
            step.locks.progress(id).prepared,
        );
        if number < held {
            let directory = self.directory();
            if directory.is_open() {
                let (trial, _) = self.trial(step, applier, (prepare, piece))?;
                // A lock that the directory would turn back is older than that, so the scan waits for it.
                *entries = directory.entries_of(&trial).unwrap_or_default();
            }
            return unchanged(OpOutcome::DONE);
        }
        if number > 0 {
            return unchanged(match number == held {
                true if step.awaits_model(write) => OpOutcome::ModelChanging,
                true => self.try_lock(step, applier, (prepare, piece), entries)?,
                false => OpOutcome::CONFLICT,
            });
        }
        let Admission::Known(known) = applier.requests.admit(step.reader, id.client, id.counter)?
        else {
            return unchanged(OpOutcome::Rejected(Rejection::RequestTooOld));
        };
        let recorded = known
            .record
            .outcome(ENDED)
            .or(known.record.outcome(PREPARED));
        if let Some(outcome) = recorded.filter(|_| !planted!("prepare-applied-twice")) {
            return unchanged(outcome.clone());
        }
        if step.awaits_model(write) {
            return unchanged(OpOutcome::ModelChanging);
        }
        let is_full = step.locks.len() >= LOCKS_PER_PARTITION_MAX
            || step.keeps_decision(prepare) && self.decision_count() >= DECISIONS_PER_PARTITION_MAX;
        let outcome = match is_full {
            true => OpOutcome::CONFLICT,
            false => self.try_lock(step, applier, (prepare, piece), entries)?,
        };
        if matches!(outcome, OpOutcome::Unlisted(_) | OpOutcome::Unannounced) {
            return unchanged(outcome);
        }
        let change =
            step.record_outcome(applier, (id, write.stamp), known, (PREPARED, &outcome))?;
        Ok((outcome, change))
    }

    /// Applies the writes to a step that is discarded.
    fn trial<'a>(
        &self,
        step: &Step<'a>,
        applier: &Applier,
        (prepare, piece): (&Prepare, Option<Piece>),
    ) -> Result<(Step<'a>, OpOutcome), StorageError> {
        let mut trial = step.again(applier);
        trial.skips_out_edges = piece.is_some();
        let outcome = self.apply_prepared(&mut trial, prepare)?;
        Ok((trial, outcome))
    }

    /// Locks the writes if they apply.
    fn try_lock(
        &self,
        step: &mut Step<'_>,
        applier: &Applier,
        (prepare, piece): (&Prepare, Option<Piece>),
        entries: &mut Vec<u128>,
    ) -> Result<OpOutcome, StorageError> {
        let (write, id) = (&prepare.write, TransactionId::of(&prepare.write));
        let (trial, outcome) = self.trial(step, applier, (prepare, piece))?;
        let footprint = trial.footprint(Some(write));
        if step.locks.holder_of(&footprint, Some(id)).is_some() {
            return Ok(OpOutcome::CONFLICT);
        }
        if outcome != OpOutcome::DONE {
            return Ok(outcome);
        }
        if Rule::AnnouncedPrepares.holds_in(step.release) && trial.lacks_announcement()? {
            return Ok(OpOutcome::Unannounced);
        }
        match self.directory().entries_of(&trial) {
            Ok(digests) => *entries = digests,
            Err(unlisted) => return Ok(unlisted),
        }
        let mut lock = Lock {
            id,
            age: prepare.age,
            home: prepare.home,
            others: prepare.others.clone(),
            stamp: write.stamp,
            sequence: step.sequence(),
            keys: trial.changes.conflict_keys(),
            footprint,
            needs_model: write.ops.iter().any(|(_, op)| may_need_staging(op)),
            piece,
        };
        lock.keys.add(&prepare.reserved);
        let record = lock.encode();
        if record.len() > LOCK_BYTES_MAX {
            return Ok(OpOutcome::OverLimit);
        }
        step.put_digested(keys::lock(self.id, id, lock.number()), record);
        step.put_digested(
            keys::prepared(self.id, id, lock.number()),
            keys::encode(prepare),
        );
        step.locks.push(lock);
        Ok(OpOutcome::DONE)
    }

    /// The trial and the commit follow the same rules, even if a leader with an old map names an earlier release.
    fn apply_prepared(
        &self,
        step: &mut Step<'_>,
        prepare: &Prepare,
    ) -> Result<OpOutcome, StorageError> {
        step.release = step.release.max(Rule::ConstraintsEverywhere.since());
        step.apply_transaction(&prepare.edges, &prepare.write, &self.record_view())
    }

    /// Commits or aborts this partition's part. The outcome says how the transaction has ended here, now or before.
    pub(in crate::partition) fn end_transaction(
        &self,
        step: &mut Step<'_>,
        applier: &Applier,
        (id, stamp): (TransactionId, Hlc),
        commit: bool,
    ) -> Result<Ended, StorageError> {
        let known = match applier.requests.admit(step.reader, id.client, id.counter)? {
            Admission::Known(known) => Some(known),
            Admission::TooOld => None,
        };
        let mut ended = Ended {
            outcome: OpOutcome::CONFLICT,
            table: TableChange::default(),
            applied: None,
            has_more: false,
        };
        let progress = step.locks.progress(id);
        let is_committed = progress.applied > 0 && !planted!("piece-aborted-after-commit");
        match step.locks.get(id).map(|it| it.piece) {
            Some(piece) if commit || is_committed => {
                let record = step.take_writes(id, progress.applied)?;
                step.locks.note_applied(id);
                ended.has_more = progress.applied + 1 < progress.prepared;
                if !ended.has_more {
                    step.unlock(id)?;
                }
                let piece = piece.map(|it| Piece {
                    number: progress.applied,
                    ..it
                });
                ended.applied = Some(self.commit_prepared(step, (&record, piece), stamp)?);
                ended.outcome = OpOutcome::DONE;
                if progress.applied > 0 {
                    return Ok(ended);
                }
            }
            Some(_) => _ = step.unlock(id)?,
            None if commit && planted!("repeated-decide-aborts") => return Ok(ended),
            None => {
                if let Some(outcome) = self.earlier_end(id, known.as_ref()) {
                    return Ok(Ended { outcome, ..ended });
                }
            }
        }
        // The abort of an unknown transaction is recorded too, because its `Prepare` may still come.
        if let Some(known) = known.filter(|_| commit || !planted!("abort-not-recorded")) {
            ended.table =
                step.record_outcome(applier, (id, stamp), known, (ENDED, &ended.outcome))?;
        }
        Ok(ended)
    }

    /// How a transaction without a lock has ended; `None` if it has not.
    fn earlier_end(&self, id: TransactionId, known: Option<&KnownRequest>) -> Option<OpOutcome> {
        if self.published.read().decisions.contains_key(&id) {
            return Some(OpOutcome::DONE);
        }
        match known {
            Some(known) => known.record.outcome(ENDED).cloned(),
            None => Some(OpOutcome::CommitUnknown),
        }
    }

    fn commit_prepared(
        &self,
        step: &mut Step<'_>,
        (record, piece): (&[u8], Option<Piece>),
        stamp: Hlc,
    ) -> Result<PartitionCommand, StorageError> {
        let mut prepare: Box<Prepare> =
            keys::decode(record).map_err(|error| error.at("a prepared transaction"))?;
        if planted!("resolve-with-own-stamp") {
            prepare.write.stamp = stamp;
        }
        // The lock has kept the records as the trial found them, and expiry goes by the same stamp. Only a purge in a
        // branch's parent can have taken one away, and the change of that record goes with it.
        self.apply_prepared(step, &prepare)?;
        let id = TransactionId::of(&prepare.write);
        step.changes.stamp = stamp;
        let parts = piece.map_or(prepare.others.len() + 1, |it| it.total as usize);
        step.changes.transaction = (parts > 1).then(|| (id.as_writer(parts), prepare.age));
        step.changes.is_piece = piece.is_some();
        if step.keeps_decision(&prepare)
            && piece.is_none_or(|it| it.number == 0)
            && !planted!("decision-evicted")
        {
            let decision = Decision {
                id,
                others: prepare.others.clone(),
                stamp,
                sequence: step.sequence(),
            };
            step.put_digested(keys::decision(self.id, id), keys::encode(&decision));
            step.decisions.insert(id, Some(decision));
        }
        Ok(InternalCommand::Prepare(prepare).into())
    }
}

impl Step<'_> {
    /// Whether this partition is the home, and others may ask it.
    fn keeps_decision(&self, prepare: &Prepare) -> bool {
        self.state.slots.contains(prepare.home) && !prepare.others.is_empty()
    }

    /// Releases the locks of a transaction, and deletes the writes that are not applied. False if it has none.
    pub(in crate::partition) fn unlock(&mut self, id: TransactionId) -> Result<bool, StorageError> {
        let progress = self.locks.progress(id);
        for piece in 0..progress.prepared {
            self.take_digested(keys::lock(self.partition, id, piece))?;
            if piece >= progress.applied {
                self.take_writes(id, piece)?;
            }
        }
        self.locks.remove(id);
        Ok(progress.prepared > 0)
    }

    fn take_writes(&mut self, id: TransactionId, piece: u32) -> Result<Vec<u8>, StorageError> {
        let record = self.take_digested(keys::prepared(self.partition, id, piece))?;
        record.ok_or_else(|| StorageError::Corrupt {
            what: format!("transaction {id}"),
            reason: "it holds a lock, but its writes are missing".into(),
        })
    }

    pub(in crate::partition) fn delete_decisions(
        &mut self,
        ids: &[TransactionId],
    ) -> Result<(), StorageError> {
        for id in ids {
            // The reader still shows what this command has deleted.
            if self.decisions.insert(*id, None).is_none() {
                self.take_digested(keys::decision(self.partition, *id))?;
            }
        }
        Ok(())
    }

    /// Stores a new record that counts towards the digest of the memories.
    pub(super) fn put_digested(&mut self, key: Vec<u8>, value: Vec<u8>) {
        let share = digest::of_record(&key, &value, &[]);
        replace(&mut self.state.memory_digest, 0, share);
        self.batch.put(Family::Metadata, key, value);
    }

    pub(super) fn take_digested(&mut self, key: Vec<u8>) -> Result<Option<Vec<u8>>, StorageError> {
        let value = self.reader.get(Family::Metadata, &key)?;
        if let Some(value) = &value {
            let share = digest::of_record(&key, value, &[]);
            replace(&mut self.state.memory_digest, share, 0);
            self.batch.delete(Family::Metadata, key);
        }
        Ok(value)
    }
}
