//! Hands each kind of command to the code that fills its [`Step`]. `apply` then keeps or discards the step.

use std::sync::atomic::Ordering;

use super::overlay::Received;
use super::records::RequestRecord;
use super::records::requests::{Admission, TableChange};
use super::transaction::{Uniquely, Uniqueness};
use super::writes::apply_op::apply_op;
use super::writes::step::Step;
use super::{Applier, ApplyError, Partition};
use crate::command::{
    InternalCommand, Op, OpOutcome, OverlayDelta, PartitionCommand, Rejection, Write,
};
use crate::keys;
use crate::migrate::Rule;
use crate::planted;
use crate::storage::StorageError;
use crate::transaction::{Piece, Prepare};
use crate::types::{Hlc, MarkId};

/// What evaluating a command yields besides its step.
#[derive(Default)]
pub(super) struct Effect {
    pub outcomes: Vec<(u32, OpOutcome)>,
    pub table: TableChange,
    pub mark: Option<MarkId>,
    pub writes: Writes,
}

/// Whose changes of memories and edges a step holds.
#[derive(Default)]
pub(super) enum Writes {
    /// The command's own, which must not meet a lock.
    #[default]
    Own,
    /// Those of this `Prepare`, which has held their lock.
    Prepared(Box<PartitionCommand>),
    Nothing,
    /// The step is discarded and nothing is recorded, so the command can be proposed again.
    Discarded,
}

impl Effect {
    fn of(outcome: OpOutcome, table: TableChange, writes: Writes) -> Self {
        Self {
            outcomes: vec![(0, outcome)],
            table,
            mark: None,
            writes,
        }
    }

    fn answer(outcome: OpOutcome) -> Self {
        Self::of(outcome, TableChange::default(), Writes::Own)
    }

    pub(crate) fn turned_back(outcome: OpOutcome) -> Self {
        Self::of(outcome, TableChange::default(), Writes::Discarded)
    }
}

impl Partition {
    pub(super) fn evaluate(
        &self,
        step: &mut Step<'_>,
        (applier, unique): (&Applier, &mut Uniqueness<'_>),
        command: &PartitionCommand,
    ) -> Result<Effect, ApplyError> {
        let mut effect = Effect::default();
        match command {
            PartitionCommand::Internal { stamp, command } => {
                effect = self.evaluate_internal(step, (applier, unique), *stamp, command)?;
            }
            PartitionCommand::Commit(commit) => {
                let (outcome, table) = self.apply_commit(step, applier, commit)?;
                effect = Effect::of(outcome, table, Writes::Own);
            }
            PartitionCommand::Create { .. } | PartitionCommand::CreateWithHistory { .. } => {
                return Err(ApplyError::CreatedTwice { partition: self.id });
            }
            PartitionCommand::Drop | PartitionCommand::Split(_) => {
                unreachable!("it is the whole run")
            }
            PartitionCommand::Write(write) => {
                effect = apply_write(step, (write, false), applier, unique)?
            }
            PartitionCommand::Adopt { deltas } => {
                self.count_reused_dots(deltas);
                apply_adopt(step, deltas)?;
            }
            PartitionCommand::Fold { frontier, edges } => {
                let edges = step.unlocked(edges);
                step.fold(frontier, &edges)?;
            }
            PartitionCommand::Mark { mark } => effect.mark = Some(*mark),
            PartitionCommand::Load(load) => effect = Effect::answer(self.take_load(step, load)?),
            PartitionCommand::Renew => applier.renew(step),
            PartitionCommand::Reembed(command) => {
                if let Some(holder) = step.model_holder(command) {
                    effect = Effect::turned_back(OpOutcome::Locked(holder));
                } else if !step.follow_reembed(command)? {
                    effect = Effect::answer(OpOutcome::ModelChanging);
                }
            }
            PartitionCommand::History { stamp, command } => {
                let outcome = self.apply_history(step, *stamp, command)?;
                effect = Effect::answer(OpOutcome::History(outcome));
            }
            PartitionCommand::Sync { stamp, command } => {
                effect = Effect::answer(step.apply_sync(*stamp, command)?);
            }
        }
        Ok(effect)
    }

    fn evaluate_internal(
        &self,
        step: &mut Step<'_>,
        (applier, unique): (&Applier, &mut Uniqueness<'_>),
        stamp: Hlc,
        command: &InternalCommand,
    ) -> Result<Effect, StorageError> {
        Ok(match command {
            InternalCommand::SetCodes { codes, map_index } => {
                step.note_time(stamp);
                step.set_codes(*codes, *map_index);
                Effect::answer(OpOutcome::DONE)
            }
            InternalCommand::Prepare(it) => self.evaluate_prepare(step, applier, (it, None))?,
            InternalCommand::PreparePiece(it, piece) => {
                self.evaluate_prepare(step, applier, (it, Some(*piece)))?
            }
            InternalCommand::Decide { id, commit } | InternalCommand::Resolve { id, commit } => {
                let ended = self.end_transaction(step, applier, (*id, stamp), *commit)?;
                let outcome = match command {
                    InternalCommand::Decide { .. } => ended.outcome,
                    _ => OpOutcome::DONE,
                };
                let writes = ended
                    .applied
                    .map(Box::new)
                    .map_or(Writes::Nothing, Writes::Prepared);
                let mut effect = Effect::of(outcome, ended.table, writes);
                let more = ended.has_more.then_some((1, OpOutcome::Locked(*id)));
                effect.outcomes.extend(more);
                effect
            }
            InternalCommand::DeleteDecisions(ids) => {
                step.delete_decisions(ids)?;
                Effect::of(OpOutcome::DONE, TableChange::default(), Writes::Nothing)
            }
            InternalCommand::AnnounceIdProperties { is_complete } => {
                step.announce_id_properties(*is_complete)?;
                Effect::of(OpOutcome::DONE, TableChange::default(), Writes::Nothing)
            }
            InternalCommand::EraseVersions(versions) => {
                step.erase_versions(stamp, versions)?;
                Effect::of(OpOutcome::DONE, TableChange::default(), Writes::Nothing)
            }
            InternalCommand::Directory(command) => {
                let outcome = self.apply_directory(step, stamp, command)?;
                Effect::of(outcome, TableChange::default(), Writes::Nothing)
            }
            InternalCommand::Claimed(claimed) => {
                if step.unlock(claimed.reservation)? {
                    unique.clear(&claimed.verdicts);
                }
                apply_write(step, (&claimed.write, true), applier, unique)?
            }
        })
    }

    fn evaluate_prepare(
        &self,
        step: &mut Step<'_>,
        applier: &Applier,
        prepare: (&Prepare, Option<Piece>),
    ) -> Result<Effect, StorageError> {
        let mut entries = Vec::new();
        let (outcome, table) = self.apply_prepare(step, applier, prepare, &mut entries)?;
        let must_enter = outcome == OpOutcome::DONE && self.directory().is_open();
        let mut effect = Effect::of(outcome, table, Writes::Nothing);
        let entries = must_enter.then(|| OpOutcome::Unclaimed(keys::encode(&entries)));
        effect.outcomes.extend(entries.map(|it| (1, it)));
        Ok(effect)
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
}

fn apply_write(
    step: &mut Step<'_>,
    (write, checks_restores): (&Write, bool),
    applier: &Applier,
    unique: &mut Uniqueness<'_>,
) -> Result<Effect, StorageError> {
    let table = &applier.requests;
    let at = step.sequence();
    let admitted = table.admit(step.reader, write.client, write.counter)?;
    let refuse = |step: &mut Step<'_>, outcome: OpOutcome| {
        let outcomes = write.ops.iter().map(|(index, _)| (*index, outcome.clone()));
        Ok(Effect {
            outcomes: outcomes.collect(),
            table: table.touch(&mut step.batch, write.client, at),
            ..Effect::default()
        })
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
                let outcome =
                    match unique.check(step, op, (write.stamp.millis(), checks_restores))? {
                        Uniquely::Fine => apply_op(step, write, *index, op)?,
                        // The outcome is stored, so an entry of 0.4 must get the one of 0.4.
                        Uniquely::Rejected(Rejection::Constraint { expected, found })
                            if !Rule::ConstraintRejections.holds_in(step.release) =>
                        {
                            OpOutcome::Rejected(Rejection::VersionMismatch { expected, found })
                        }
                        Uniquely::Rejected(rejection) => OpOutcome::Rejected(rejection),
                        Uniquely::Locked(holder) => {
                            return Ok(Effect::turned_back(OpOutcome::Locked(holder)));
                        }
                    };
                known.record.note(*index, outcome.clone());
                applied_any = true;
                outcome
            }
        };
        outcomes.push((*index, outcome));
    }
    if let Some(unclaimed) = unique.take_unclaimed() {
        return Ok(Effect::turned_back(unclaimed));
    }
    let change = if applied_any {
        known.record.sequence = at;
        let id = (write.client, write.counter);
        table.record(step.reader, &mut step.batch, write.stamp, id, &known)?
    } else {
        table.touch(&mut step.batch, write.client, at)
    };
    Ok(Effect {
        outcomes,
        table: change,
        ..Effect::default()
    })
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
