//! Applying commands: the state machine's only way to change.
//!
//! Called by one applier at a time, in the order of the log. A command is worked out over what
//! storage holds and the commands before it have changed ([`Step`]). A run of them is written as one batch
//! together with the caller's own writes, and only then made visible. What must hold: everything here is a
//! function of the commands alone, however they fall into runs; an error means that nothing of the run
//! happened.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::changes::{ChangeSet, Run};
use super::evaluate::{Effect, Writes};
use super::indexes::attributes::Attributes;
use super::records::history::History;
use super::records::locks::{Decision, Locks};
use super::records::requests::TableChange;
use super::records::{MarkRecord, PurgeRecord, ReembedRecord, StateRecord, digest};
use super::transaction::Uniqueness;
use super::writes::step::{MEMORIES_PER_PIECE, Step};
use super::{Applier, Logged, Newest, Partition, Published};
use crate::command::{Applied, OpOutcome, PartitionCommand};
use crate::index::{
    Alone, Crew, GENERATION_DEAD_PERCENT, GENERATION_SLOTS_MIN, Generation, IndexPosition,
    NewVector, VectorId, gather,
};
use crate::keys;
use crate::limits;
use crate::planted;
use crate::storage::{Batch, Draft, Durability, Family, Reader, StorageError};
use crate::transaction::TransactionId;
use crate::types::{EdgeContext, MarkId, PartitionId, Sequence};

/// The room that a batch takes at once, so that it is not copied while it grows.
const OPS_PER_COMMAND: usize = 8;
const OPS_PER_MEMORY: usize = 3;
const OPS_PER_EDGE: usize = 4;

/// Why a command was not applied. All of these stop the replica: the log holds what this program
/// or this disk cannot follow.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ApplyError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("the log creates partition {partition} a second time")]
    CreatedTwice { partition: PartitionId },
    #[error("the log has entries for partition {partition} after it was dropped")]
    Dropped { partition: PartitionId },
}

/// What a command has done. It becomes true when its batch is written.
struct Done {
    applied: Applied,
    batch: Batch,
    state: Arc<StateRecord>,
    log: Arc<EdgeContext>,
    table: TableChange,
    mark: Option<MarkId>,
    generation: Option<Generation>,
    purges: PurgeRecord,
    reembed: Arc<ReembedRecord>,
    history: History,
    conflicts: u64,
    locks: Locks,
    decisions: BTreeMap<TransactionId, Option<Decision>>,
    changes: ChangeSet,
}

impl Partition {
    /// Applies one command, whose bytes in the log are `command_bytes`, and writes `batch` with it.
    /// One that switches the model, or empties or opens the child of a split, retires this object: open the partition again.
    ///
    /// # Errors
    /// See [`ApplyError`]; nothing was applied.
    ///
    /// # Durability
    /// Buffered: after a crash the caller applies again from the log.
    pub fn apply(
        &self,
        command: &PartitionCommand,
        command_bytes: &[u8],
        batch: Batch,
    ) -> Result<Applied, ApplyError> {
        self.apply_one((command, command_bytes), batch, Durability::Buffered)
    }

    /// As [`Self::apply`], on disk when it returns: for a caller that keeps no log.
    ///
    /// # Errors
    /// See [`ApplyError`]; nothing was applied.
    pub fn apply_durably(
        &self,
        command: &PartitionCommand,
        command_bytes: &[u8],
        batch: Batch,
    ) -> Result<Applied, ApplyError> {
        self.apply_one((command, command_bytes), batch, Durability::Sync)
    }

    fn apply_one(
        &self,
        logged: Logged<'_>,
        batch: Batch,
        durability: Durability,
    ) -> Result<Applied, ApplyError> {
        let applied = self.apply_as(&[logged], (batch, durability), &Alone)?;
        let [applied] = <[Applied; 1]>::try_from(applied)
            .unwrap_or_else(|answers| unreachable!("{} answers to one command", answers.len()));
        Ok(applied)
    }

    /// Applies consecutive writes, with `batch`, in one write to the storage. Each has the effect and the
    /// answer that it would have alone. Where commands change many memories, a crew shares what does not depend on their
    /// order: encoding and hashing the records, and updating the indexes.
    ///
    /// # Errors
    /// See [`ApplyError`]; nothing was applied, and the partition has to be opened again before it
    /// applies anything.
    ///
    /// # Durability
    /// Buffered, as for [`Self::apply`].
    pub fn apply_run(
        &self,
        run: &[Logged<'_>],
        batch: Batch,
        crew: &dyn Crew,
    ) -> Result<Vec<Applied>, ApplyError> {
        let is_write = |(command, _): &Logged<'_>| matches!(command, PartitionCommand::Write(_));
        assert!(run.iter().all(is_write), "only writes are applied in runs");
        self.apply_as(run, (batch, Durability::Buffered), crew)
    }

    fn apply_as(
        &self,
        run: &[Logged<'_>],
        (mut batch, durability): (Batch, Durability),
        crew: &dyn Crew,
    ) -> Result<Vec<Applied>, ApplyError> {
        let mut applier = self.applier.lock();
        assert!(
            !applier.is_ahead,
            "partition {}: a run failed, and it was not opened again",
            self.id
        );
        let (state, covered) = {
            let published = self.published.read();
            if published.dropped {
                return Err(ApplyError::Dropped { partition: self.id });
            }
            (Arc::clone(&published.state), Arc::clone(&published.log))
        };
        if let [(PartitionCommand::Drop, _)] = run {
            return self.apply_drop(state.sequence.next(), batch, durability);
        }
        if let Some(applied) = self.apply_split(run, &mut batch, durability)? {
            return Ok(applied);
        }
        if let [(PartitionCommand::Reembed(command), bytes)] = run {
            let view = self.storage.view();
            let step = Step::new(self.id, &*view, &state, &covered, &applier);
            if step.model_holder(command).is_none()
                && let Some(applied) =
                    self.switch(step, &applier, (command, bytes), (&mut batch, durability))?
            {
                return Ok(vec![applied]);
            }
        }
        let mut draft = Draft::over(&*self.storage);
        let mut done: Vec<Done> = Vec::with_capacity(run.len());
        let mut unique = Uniqueness::new(self);
        for logged in run {
            let is_first = done.is_empty();
            let (state, covered) = match done.last_mut() {
                None => (&*state, &*covered),
                Some(before) => {
                    draft.add(std::mem::take(&mut before.batch));
                    // Until the run is written.
                    applier.is_ahead = true;
                    applier.advance(before);
                    (&*before.state, &*before.log)
                }
            };
            let reader: &dyn Reader = match is_first || planted!("run-reads-the-store") {
                true => &*self.storage,
                false => &draft,
            };
            let begin = || {
                let mut step = Step::new(self.id, reader, state, covered, &applier);
                step.purges = applier.purges;
                step
            };
            let next = self.work_out(begin, (&applier, &mut unique), *logged, crew)?;
            done.push(next);
        }
        // It may hold the attribute index, which the run would then copy.
        drop(unique);
        let batches = (batch, draft.into_batch());
        let applied = self.publish(done, batches, &mut applier, (durability, crew))?;
        applier.is_ahead = false;
        Ok(applied)
    }

    /// What one command does to the state that the steps of `begin` start from.
    fn work_out<'a>(
        &self,
        begin: impl Fn() -> Step<'a>,
        (applier, unique): (&Applier, &mut Uniqueness<'_>),
        (command, command_bytes): Logged<'_>,
        crew: &dyn Crew,
    ) -> Result<Done, ApplyError> {
        let mut step = begin();
        let mut effect = self.evaluate(&mut step, (applier, &mut *unique), command)?;
        // A repeated request only gets its recorded outcomes, whatever is locked by now.
        let evaluated = command.write().filter(|_| effect.table.has_new_outcome());
        if matches!(effect.writes, Writes::Own)
            && let Some(holder) = step.lock_holder(evaluated)
            && !planted!("write-ignores-locks")
        {
            effect = Effect::turned_back(OpOutcome::Locked(holder));
        }
        if matches!(effect.writes, Writes::Own) && step.lacks_announcement()? {
            effect = Effect::turned_back(OpOutcome::Unannounced);
        }
        if matches!(effect.writes, Writes::Own)
            && let Some(unlisted) = self.unlisted_gain(&step, applier, command)
        {
            effect = Effect::turned_back(unlisted);
        }
        let Effect {
            outcomes,
            table,
            mark,
            writes,
        } = effect;
        match writes {
            Writes::Own => step.follow_writes(command)?,
            Writes::Prepared(prepare) => step.follow_writes(&prepare)?,
            Writes::Nothing => {}
            Writes::Discarded => {
                unique.discard();
                step = begin();
            }
        }
        let sequence = step.sequence();
        step.state.log_hash = digest::log_link(&step.state.log_hash, sequence.0, command_bytes);
        step.finish(applier.conflicts, crew)?;
        let generation = applier.generation_due(&step);
        if let Some(generation) = &generation {
            let key = keys::generation(self.id, generation.number);
            step.batch.put(Family::Metadata, key, generation.encode());
        }
        step.state.dropped_client = applier.requests.dropped_after(&table);
        Ok(Done {
            applied: Applied { sequence, outcomes },
            table,
            mark,
            generation,
            batch: step.batch,
            state: Arc::new(step.state),
            log: Arc::new(step.log),
            purges: step.purges,
            reembed: step.reembed,
            history: step.history,
            conflicts: step.conflicts.len() as u64,
            locks: step.locks,
            decisions: step.decisions,
            changes: step.changes,
        })
    }

    /// Writes the run and shows it, as one step to every reader. The batches are the caller's and that
    /// of all commands but the last.
    fn publish(
        &self,
        mut run: Vec<Done>,
        (mut batch, before): (Batch, Batch),
        applier: &mut Applier,
        (mut durability, crew): (Durability, &dyn Crew),
    ) -> Result<Vec<Applied>, ApplyError> {
        let Some(last) = run.last_mut() else {
            self.storage.write(batch, durability)?;
            return Ok(Vec::new());
        };
        batch.append(before);
        batch.append(std::mem::take(&mut last.batch));
        let stored = Arc::clone(&self.published.read().state);
        last.state.write(Some(&stored), self.id, &mut batch);
        let mut loaded = None;
        if last.changes.load.is_some() {
            loaded = Some(self.index_load(applier)?);
            durability = Durability::Sync;
        }
        self.note_usage(applier, &batch, last.changes.load.is_some());
        let mut published = self.published.write();
        last.history.write(&published.history, self.id, &mut batch);
        if let Some(mark) = last.mark {
            applier.note_mark(
                &mut batch,
                (self.id, &last.state),
                mark,
                self.index.sealed(),
            );
        }
        let last = &run[run.len() - 1];
        self.note_changes(&run, (applier, &published), &mut batch);
        let batch_bytes = batch.bytes();
        self.storage.write(batch, durability)?;
        applier.advance(last);
        if let Some(indexes) = loaded {
            self.show_load(indexes, &last.state, &mut published);
        }
        published.frozen = None;
        published.conflicts = applier.conflicts;
        published.requests = applier.requests.digest();
        published.clients = applier.requests.clients();
        published.locks = applier.locks.clone();
        for (id, decision) in &last.decisions {
            match decision {
                Some(decision) => published.decisions.insert(*id, decision.clone()),
                None => published.decisions.remove(id),
            };
        }
        published.has_id_properties |= last.changes.announces_id_properties;
        if let Some(directory) = &last.changes.directory {
            published.directory = Arc::clone(directory);
        }
        published.purges = applier.purges;
        published.reembed = Arc::clone(&applier.reembed);
        published.history = last.history.clone();
        published.log = Arc::clone(&last.log);
        published.state = Arc::clone(&last.state);
        for done in &run {
            self.show(done, &mut published, crew);
        }
        let columns = last.changes.is_commit.then(|| published.columns.clone());
        let changes = run.iter_mut().map(|done| std::mem::take(&mut done.changes));
        let changed = Run::new(changes.collect(), batch_bytes);
        self.change_tracker.conflicts.push(&changed);
        // Readers need not wait while the records are freed.
        drop(published);
        if let (Some(columns), [only]) = (columns, &run[..]) {
            columns.follow(changed.changes[0].new_records(), &only.state);
        }
        self.change_tracker.conflicts.compact();
        Ok(run.into_iter().map(|done| done.applied).collect())
    }

    /// Tells the tracker, the next checkpoint and the journal about a run, which `published` does not show yet.
    fn note_changes(
        &self,
        run: &[Done],
        (applier, published): (&mut Applier, &Published),
        batch: &mut Batch,
    ) {
        let Some(last) = run.last() else { return };
        let run = Vec::from_iter(run.iter().map(|done| &done.changes));
        let sequences = [published.state.sequence, last.state.sequence];
        self.change_tracker.note(&run, sequences, batch);
        if last.changes.load.is_some() {
            // It names no memory, so it leaves a gap.
            applier.journal.pending = None;
            return self.checkpoints.count(last.state.memories);
        }
        let states = (self.id, [&*published.state, &*last.state]);
        let takes_notes = (
            published.graph.takes_notes(),
            published.columns.is_on() || published.declared.is_on(),
        );
        (self.checkpoints).count(applier.journal.note(&run, states, takes_notes, batch));
    }

    /// Shows what a written command did, but for what the last one of its run has the final word on.
    fn show(&self, done: &Done, published: &mut Published, crew: &dyn Crew) {
        let (changes, sequence) = (&done.changes, done.state.sequence);
        (self.heirs).hand_over((&*self.storage, self.id), changes);
        self.update_indexes(done, &mut published.attributes, crew);
        if !changes.killed.is_empty() || changes.hides_inherited {
            published.last_kill = sequence;
        }
        if changes.load.is_some() || changes.subjects().next().is_some() {
            published.last_change = sequence;
        }
        let mut edges = changes.edges.values().filter_map(|it| it.record.now());
        if edges.any(|it| it.state.contributions().nth(1).is_some()) {
            published.last_foldable = sequence;
        }
        if !changes.adopting.is_empty() {
            published.overlay.adopt(&changes.adopting);
        }
        published.graph.note(changes.graph_sources(), sequence);
        published
            .graph
            .note_targets(changes.graph_targets(), sequence);
        published.columns.note(changes.subjects());
        (published.declared).note(changes.subjects(), Some(&changes.indexed.attributes));
        if let Some(loading) = &changes.load {
            published.loaded = Some(loading.record);
            published.graph.let_go();
            published.columns.discard();
            published.declared.discard();
        }
    }

    fn update_indexes(&self, done: &Done, attributes: &mut Arc<Attributes>, crew: &dyn Crew) {
        let (attributes, indexed) = (Mutex::new(attributes), &done.changes.indexed);
        let updates: [&(dyn Fn() + Sync); 3] = [
            &|| {
                let mut attributes = attributes.lock();
                for change in &indexed.attributes {
                    Arc::make_mut(&mut attributes).apply(change);
                }
            },
            &|| self.index_step(done),
            &|| {
                indexed
                    .text
                    .iter()
                    .for_each(|change| self.text.write().apply(change))
            },
        ];
        let size = if indexed.attributes.len() > MEMORIES_PER_PIECE.get() {
            1
        } else {
            updates.len()
        };
        gather(crew, updates.len(), size, &|index| updates[index]());
    }

    /// Feeds the index with what a command did to vectors.
    fn index_step(&self, done: &Done) {
        let (changes, sequence) = (&done.changes, done.state.sequence);
        if changes.begins_stand_ins {
            self.index.use_stand_ins(sequence);
        }
        for (id, record) in &changes.inserted {
            self.index.insert(NewVector {
                id: *id,
                owner: record.owner,
                sequence: record.inserted,
                components: &record.components,
            });
        }
        if !planted!("forgotten-memory-recalled") {
            changes
                .killed
                .iter()
                .for_each(|id| self.index.kill(*id, sequence));
        }
        if changes.inserted.is_empty() && changes.killed.is_empty() && !changes.renews {
            return;
        }
        let due = match changes.renews {
            true => Some(self.index.renewed(sequence)),
            false => self.index.applied(sequence),
        };
        assert!(
            due == done.generation,
            "index and state machine disagree on the next generation"
        );
        if let Some(generation) = due {
            let parameters = done.state.config.index;
            match planted!("switch-keeps-old-codes") {
                true => self.index.begin_generation(generation),
                false => self.index.begin_generation_with(generation, parameters),
            }
        }
    }

    /// Drops the partition without a log, and writes `batch` with it.
    ///
    /// # Errors
    /// When storage fails.
    pub(crate) fn drop_durably(&self, mut batch: Batch) -> Result<(), StorageError> {
        let _applier = self.applier.lock();
        let _overlay_writer = self.overlay_writer.lock();
        let mut published = self.published.write();
        Self::drop_state(self.id, &mut batch);
        self.storage.write(batch, Durability::Sync)?;
        published.dropped = true;
        Ok(())
    }

    fn apply_drop(
        &self,
        sequence: Sequence,
        mut batch: Batch,
        durability: Durability,
    ) -> Result<Vec<Applied>, ApplyError> {
        if !planted!("dropped-records-stay") {
            Self::drop_state(self.id, &mut batch);
        }
        // Nothing may be written behind the deletion.
        let _overlay_writer = self.overlay_writer.lock();
        let mut published = self.published.write();
        self.storage.write(batch, durability)?;
        published.dropped = true;
        Ok(vec![Applied {
            sequence,
            outcomes: Vec::new(),
        }])
    }
}

impl Applier {
    /// Goes on to the state that a command leaves.
    fn advance(&mut self, done: &Done) {
        self.requests.commit(&done.table);
        self.locks = done.locks.clone();
        self.conflicts += done.conflicts;
        self.purges = done.purges;
        self.has_stand_ins |= done.changes.begins_stand_ins;
        self.reembed = Arc::clone(&done.reembed);
        self.history = done.history.clone();
        self.alive
            .extend(done.changes.inserted.iter().map(|(id, _)| id.0));
        for id in &done.changes.killed {
            self.alive.remove(id.0);
        }
        if let Some(generation) = &done.generation {
            self.newest = Newest::from(generation);
        }
    }

    /// The generation that the command makes due (ADR 0004): a function of the log alone.
    fn generation_due(&self, step: &Step<'_>) -> Option<Generation> {
        let changes = &step.changes;
        let slots = self.slots(step.state.next_vector);
        let alive = self.alive.len() + changes.inserted.len() as u64 - changes.killed.len() as u64;
        let dead = slots - alive;
        let is_worn = slots >= u64::from(GENERATION_SLOTS_MIN)
            && dead * 100 >= slots * u64::from(GENERATION_DEAD_PERCENT);
        // The vectors of a load are not in `alive` yet.
        if changes.load.is_some() || !is_worn && !changes.renews {
            return None;
        }
        let mut base = self.alive.clone();
        base.extend(changes.inserted.iter().map(|(id, _)| id.0));
        changes.killed.iter().for_each(|id| {
            base.remove(id.0);
        });
        Some(Generation {
            number: self.newest.number + 1,
            start: step.sequence(),
            base,
            first: VectorId(step.state.next_vector),
        })
    }

    /// Puts the digests of this point under a mark, and lets go of the oldest mark.
    fn note_mark(
        &mut self,
        batch: &mut Batch,
        (partition, state): (PartitionId, &StateRecord),
        mark: MarkId,
        position: IndexPosition,
    ) {
        let record = MarkRecord {
            sequence: state.sequence,
            log_hash: state.log_hash,
            memory_digest: state.memory_digest,
            edge_digest: state.edge_digest,
            position,
        };
        batch.put(
            Family::Metadata,
            keys::mark(partition, mark),
            keys::encode(&record),
        );
        self.marks.retain(|noted| *noted != mark);
        self.marks.push_back(mark);
        if self.marks.len() > limits::MARKS_KEPT
            && let Some(oldest) = self.marks.pop_front()
        {
            batch.delete(Family::Metadata, keys::mark(partition, oldest));
        }
    }
}

impl Step<'_> {
    /// Adds what branches, sync and history derive from the writes of this command.
    fn follow_writes(&mut self, command: &PartitionCommand) -> Result<(), StorageError> {
        let (memories, edges) = (self.changes.memories.len(), self.changes.edges.len());
        self.batch
            .reserve(OPS_PER_COMMAND + OPS_PER_MEMORY * memories + OPS_PER_EDGE * edges);
        self.copy_inherited_vectors()?;
        self.changes.note_author(command);
        self.track_changes(command)?;
        self.record_changes(command)
    }
}
