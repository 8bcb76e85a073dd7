//! Applying commands: the state machine's only way to change.
//!
//! Called by one applier at a time, in the order of the log. A command is worked out over what
//! storage holds and the commands before it have changed ([`Step`]). A run of them is written as one batch
//! together with the caller's own writes, and only then made visible. What must hold: everything here is a
//! function of the commands alone, however they fall into runs; an error means that nothing of the run
//! happened.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use parking_lot::Mutex;

use super::changes::ChangeSet;
use super::indexes::attributes::Attributes;
use super::overlay::Received;
use super::records::history::History;
use super::records::requests::{Admission, TableChange};
use super::records::{MarkRecord, PurgeRecord, ReembedRecord, RequestRecord, StateRecord, digest};
use super::transaction::Uniqueness;
use super::writes::apply_op::apply_op;
use super::writes::step::{MEMORIES_PER_PIECE, Step};
use super::{Applier, Logged, Newest, Partition, Published};
use crate::command::{
    Applied, InternalCommand, Op, OpOutcome, OverlayDelta, PartitionCommand, Rejection, Write,
};
use crate::index::{
    Alone, Crew, GENERATION_DEAD_PERCENT, GENERATION_SLOTS_MIN, Generation, IndexPosition,
    NewVector, VectorId, gather,
};
use crate::keys;
use crate::limits;
use crate::planted;
use crate::storage::{Batch, Draft, Durability, Family, Reader, StorageError};
use crate::types::{EdgeContext, MarkId, PartitionId, Release, Sequence};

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
    /// answer that it would have alone.
    ///
    /// # Errors
    /// See [`ApplyError`]; nothing was applied, and the partition has to be opened again before it
    /// applies anything.
    ///
    /// # Durability
    /// Buffered, as for [`Self::apply`].
    pub fn apply_run(&self, run: &[Logged<'_>], batch: Batch) -> Result<Vec<Applied>, ApplyError> {
        self.apply_run_with(run, batch, &Alone)
    }

    /// As [`Self::apply_run`]. Where commands change many memories, a crew shares what does not depend on their order:
    /// encoding and hashing the records, and updating the indexes.
    ///
    /// # Errors
    /// As [`Self::apply_run`].
    pub fn apply_run_with(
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
            let switched = self.switch(step, &applier, (command, bytes), (&mut batch, durability));
            if let Some(applied) = switched? {
                return Ok(vec![applied]);
            }
        }
        let mut draft = Draft::over(&*self.storage);
        let mut done: Vec<Done> = Vec::with_capacity(run.len());
        let mut unique = Uniqueness::new(self);
        for logged in run {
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
            let reader: &dyn Reader = match planted!("run-reads-the-store") {
                true => &*self.storage,
                false => &draft,
            };
            let step = Step::new(self.id, reader, state, covered, &applier);
            done.push(self.work_out(step, (&applier, &mut unique), *logged, crew)?);
        }
        // It may hold the attribute index, which the run would then copy.
        drop(unique);
        let batches = (batch, draft.into_batch());
        let applied = self.publish(done, batches, &mut applier, (durability, crew))?;
        applier.is_ahead = false;
        Ok(applied)
    }

    /// What one command does to the state that `step` begins with.
    fn work_out(
        &self,
        mut step: Step<'_>,
        (applier, unique): (&Applier, &mut Uniqueness<'_>),
        (command, command_bytes): Logged<'_>,
        crew: &dyn Crew,
    ) -> Result<Done, ApplyError> {
        step.purges = applier.purges;
        let (mut outcomes, mut table, mut mark) = (Vec::new(), TableChange::default(), None);
        match command {
            _ if let Some((stamp, command)) = command.internal() => match &*command {
                InternalCommand::SetCodes { codes, map_index } => {
                    step.note_time(stamp);
                    step.set_codes(*codes, *map_index);
                    outcomes.push((0, OpOutcome::DONE));
                }
                InternalCommand::Commit(commit) => {
                    let outcome;
                    (outcome, table) = self.apply_commit(&mut step, applier, commit)?;
                    outcomes.push((0, outcome));
                }
            },
            PartitionCommand::Create { .. } | PartitionCommand::CreateWithHistory { .. } => {
                return Err(ApplyError::CreatedTwice { partition: self.id });
            }
            PartitionCommand::Drop | PartitionCommand::Split(_) => {
                unreachable!("it is the whole run")
            }
            PartitionCommand::Write(write) => {
                (outcomes, table) = apply_write(&mut step, write, applier, unique)?;
            }
            PartitionCommand::Adopt { deltas } => {
                self.count_reused_dots(deltas);
                apply_adopt(&mut step, deltas)?;
            }
            PartitionCommand::Fold { frontier, edges } => step.fold(frontier, edges)?,
            PartitionCommand::Mark { mark: id } => mark = Some(*id),
            PartitionCommand::Load(load) => outcomes.push((0, self.take_load(&mut step, load)?)),
            PartitionCommand::Renew => applier.renew(&mut step),
            PartitionCommand::Reembed(command) => {
                if !step.follow_reembed(command)? {
                    outcomes.push((0, OpOutcome::ModelChanging));
                }
            }
            PartitionCommand::History { stamp, command } => {
                let outcome = self.apply_history(&mut step, *stamp, command)?;
                outcomes.push((0, OpOutcome::History(outcome)));
            }
            PartitionCommand::Sync { stamp, command } => {
                outcomes.push((0, step.apply_sync(*stamp, command)?));
            }
        }
        step.copy_inherited_vectors()?;
        step.changes.note_author(command);
        step.track_changes(command)?;
        step.record_changes(command)?;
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
            changes: step.changes,
        })
    }

    /// The log's change is the one that counts; that this replica held another is an alarm.
    fn count_reused_dots(&self, deltas: &[OverlayDelta]) {
        let published = self.published.read();
        let reused =
            |delta: &&OverlayDelta| published.overlay.classify(delta) == Received::Conflict;
        let count = deltas.iter().filter(reused).count();
        self.overlay_conflicts
            .fetch_add(count as u64, Ordering::Relaxed);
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
        let state = keys::encode(&*last.state);
        batch.put(Family::Metadata, keys::state(self.id), state);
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
        self.storage.write(batch, durability)?;
        applier.advance(last);
        if let Some(indexes) = loaded {
            self.show_load(indexes, &last.state, &mut published);
        }
        published.frozen = None;
        published.conflicts = applier.conflicts;
        published.requests = applier.requests.digest();
        published.clients = applier.requests.clients();
        published.purges = applier.purges;
        published.reembed = Arc::clone(&applier.reembed);
        published.history = last.history.clone();
        published.log = Arc::clone(&last.log);
        published.state = Arc::clone(&last.state);
        for done in &run {
            self.show(done, &mut published, crew);
        }
        let columns = last.changes.is_commit.then(|| published.columns.clone());
        // Readers need not wait while the records are freed.
        drop(published);
        if let (Some(columns), [only]) = (columns, &run[..])
            && let Some(records) = only.changes.new_records()
        {
            columns.follow(records, &only.state);
        }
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
        // Earlier releases would neither delete nor purge the entries.
        let batch = (applier.release >= Release::THIRD).then_some(batch);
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
        let mut edges = changes.edges.values().filter_map(|it| it.now());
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
        published.declared.note(changes.subjects());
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

type Outcomes = Vec<(u32, OpOutcome)>;

fn apply_write(
    step: &mut Step<'_>,
    write: &Write,
    applier: &Applier,
    unique: &mut Uniqueness<'_>,
) -> Result<(Outcomes, TableChange), StorageError> {
    let table = &applier.requests;
    let at = step.sequence();
    let admitted = table.admit(step.reader, write.client, write.counter)?;
    let refuse = |step: &mut Step<'_>, outcome: OpOutcome| {
        let outcomes = write.ops.iter().map(|(index, _)| (*index, outcome.clone()));
        Ok((
            outcomes.collect(),
            table.touch(&mut step.batch, write.client, at),
        ))
    };
    let Admission::Known(mut known) = admitted else {
        return refuse(step, OpOutcome::Rejected(Rejection::RequestTooOld));
    };
    let must_wait = |(index, op): &(u32, Op)| {
        step.reembed.refuses(op, &step.state.config.embedding_model)
            && known.record.outcome(*index).is_none()
    };
    // The outcome is not recorded, so that the same request can be applied later.
    if write.ops.iter().any(must_wait) {
        return refuse(step, OpOutcome::ModelChanging);
    }
    let mut outcomes = Vec::with_capacity(write.ops.len());
    let mut applied_any = false;
    for (position, (index, op)) in write.ops.iter().enumerate() {
        step.read_ahead(&write.ops, position);
        let again = write.retried && planted!("retry-applied-twice");
        let outcome = match known.record.outcome(*index) {
            Some(outcome) if !again => outcome.clone(),
            _ if known.stored.is_some() && planted!("rest-of-batch-skipped") => continue,
            _ => {
                let outcome = match unique.check(step, op, write.stamp.millis())? {
                    Some(rejection) => OpOutcome::Rejected(rejection),
                    None => apply_op(step, write, *index, op)?,
                };
                known.record.note(*index, outcome.clone());
                applied_any = true;
                outcome
            }
        };
        outcomes.push((*index, outcome));
    }
    let change = if applied_any {
        known.record.sequence = at;
        let id = (write.client, write.counter);
        table.record(step.reader, &mut step.batch, write.stamp, id, &known)?
    } else {
        table.touch(&mut step.batch, write.client, at)
    };
    Ok((outcomes, change))
}

impl RequestRecord {
    pub(super) fn outcome(&self, index: u32) -> Option<&OpOutcome> {
        let place = self
            .outcomes
            .binary_search_by_key(&index, |(noted, _)| *noted)
            .ok()?;
        self.outcomes.get(place).map(|(_, outcome)| outcome)
    }

    /// Keeps the outcomes in the order of their indexes.
    pub(super) fn note(&mut self, index: u32, outcome: OpOutcome) {
        let place = self.outcomes.partition_point(|(noted, _)| *noted < index);
        self.outcomes.insert(place, (index, outcome));
    }
}

fn apply_adopt(step: &mut Step<'_>, deltas: &[OverlayDelta]) -> Result<(), StorageError> {
    for delta in deltas {
        step.adopt(delta)?;
    }
    Ok(())
}
