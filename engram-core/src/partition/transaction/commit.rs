//! Applies the commit of a transaction: all of its changes, or none.

use super::GraphView;
use crate::command::{Op, OpOutcome, Rejection, Write};
use crate::edges::Properties;
use crate::partition::changes::Touched;
use crate::partition::records::requests::{Admission, KnownRequest, TableChange};
use crate::partition::writes::apply_op::apply_op;
use crate::partition::writes::read_ahead::OPS_AHEAD;
use crate::partition::writes::step::Step;
use crate::partition::{Applier, Partition};
use crate::planted;
use crate::storage::StorageError;
use crate::transaction::{Commit, EdgeEdit, TransactionId};
use crate::types::{Dot, EdgeKey, Hlc, Sequence, Value};

impl Partition {
    /// The command must be alone in its run, so that the published indexes show the state before it.
    pub(in crate::partition) fn apply_commit(
        &self,
        step: &mut Step<'_>,
        applier: &Applier,
        commit: &Commit,
    ) -> Result<(OpOutcome, TableChange), StorageError> {
        let (table, write, at) = (&applier.requests, &commit.write, step.sequence());
        let unchanged = |step: &mut Step<'_>, outcome| {
            Ok((outcome, table.touch(&mut step.batch, write.client, at)))
        };
        let Admission::Known(known) = table.admit(step.reader, write.client, write.counter)? else {
            return unchanged(step, OpOutcome::Rejected(Rejection::RequestTooOld));
        };
        if let Some(outcome) = known.record.outcome(0) {
            return unchanged(step, outcome.clone());
        }
        if step.awaits_model(write) {
            return unchanged(step, OpOutcome::ModelChanging);
        }
        let mut outcome = OpOutcome::CONFLICT;
        let before = self.record_view();
        if before.satisfies(&commit.premises)? {
            // The holder may be committed already, although the records do not show it yet.
            if let Some(holder) = before.blocking_lock(&commit.premises)?
                && !planted!("commit-ignores-locks")
            {
                return unchanged(step, OpOutcome::Locked(holder));
            }
            let mut trial = step.again(applier);
            outcome = trial.apply_transaction(&commit.edges, write, &before)?;
            if outcome == OpOutcome::DONE {
                *step = trial;
            }
        }
        // A conflict is recorded too: a late copy of the command must not apply after its transaction was repeated.
        let request = (TransactionId::of(write), write.stamp);
        let change = step.record_outcome(applier, request, known, (0, &outcome))?;
        Ok((outcome, change))
    }
}

impl Step<'_> {
    /// Whether a change of model refuses any of the operations.
    pub(super) fn awaits_model(&self, write: &Write) -> bool {
        let model = &self.state.config.embedding_model;
        (write.ops.iter()).any(|(_, op)| self.reembed.refuses(op, model))
    }

    /// Adds an outcome to what the request table knows of a transaction.
    pub(super) fn record_outcome(
        &mut self,
        applier: &Applier,
        (id, stamp): (TransactionId, Hlc),
        mut known: KnownRequest,
        (index, outcome): (u32, &OpOutcome),
    ) -> Result<TableChange, StorageError> {
        known.record.note(index, outcome.clone());
        known.record.sequence = self.sequence();
        let (table, id) = (&applier.requests, (id.client, id.counter));
        table.record(self.reader, &mut self.batch, stamp, id, &known)
    }

    /// Applies each change that can apply, and returns [`OpOutcome::DONE`] or the first failure. The step has changed no
    /// memory or edge yet.
    pub(super) fn apply_transaction(
        &mut self,
        edges: &[(EdgeKey, EdgeEdit)],
        write: &Write,
        before: &GraphView,
    ) -> Result<OpOutcome, StorageError> {
        self.note_new_memories(write, before);
        let puts = write.ops.iter().filter(|it| matches!(it.1, Op::PutEdge(_)));
        self.changes.edges.reserve(edges.len() + puts.count());
        let mut failure = None;
        for edits in edges.chunks(OPS_AHEAD.get()) {
            self.read_edges_ahead(edits.iter().map(|it| &it.0));
            for (key, edit) in edits {
                match edit {
                    EdgeEdit::Remove => self.clear_edge(key)?,
                    EdgeEdit::Properties(values) if self.replace_properties(key, values)? => {}
                    EdgeEdit::Properties(_) => failure = Some(OpOutcome::CONFLICT),
                }
            }
        }
        for (position, (index, op)) in write.ops.iter().enumerate() {
            self.read_ahead(&write.ops, position);
            let failed = match apply_op(self, write, *index, op)? {
                // It has expired since it was read.
                OpOutcome::NoSuchMemory => OpOutcome::CONFLICT,
                failed @ (OpOutcome::Rejected(_) | OpOutcome::OverLimit) => failed,
                _ => continue,
            };
            failure.get_or_insert(failed);
        }
        self.name_sources(edges, before);
        self.changes.is_commit = true;
        Ok(failure.unwrap_or(OpOutcome::DONE))
    }

    /// Takes from the attribute index which memories are new, which saves a lookup in the store for each.
    fn note_new_memories(&mut self, write: &Write, before: &GraphView) {
        let written = write.ops.iter().filter_map(|(_, op)| op.memory());
        let mut hashes = Vec::from_iter(written.map(|it| it.id.hash()));
        hashes.sort_unstable();
        hashes.retain(|it| before.attributes.row_of(*it).is_none());
        if before.check().is_ok() {
            self.changes.memories = hashes
                .into_iter()
                .map(|it| (it, Box::new(Touched::absent())))
                .collect();
        }
    }

    /// Takes the ids that history needs from the attribute index, which saves reading each source's record. That is not
    /// safe where sync or a purge in an ancestor may have removed a source.
    fn name_sources(&mut self, edges: &[(EdgeKey, EdgeEdit)], before: &GraphView) {
        let history = &self.history;
        if edges.is_empty()
            || !history.settings.is_on
            || history.has_sync_role
            || history
                .settings
                .has_purged_ancestor(self.reader)
                .unwrap_or(true)
        {
            return;
        }
        let sources = edges
            .chunk_by(|a, b| a.0.from == b.0.from)
            .map(|it| it[0].0.from);
        let unread = sources.filter(|it| !self.changes.memories.contains_key(it));
        let named = Vec::from_iter(unread.filter_map(|it| Some((it, before.id(it)?))));
        if before.check().is_ok() {
            self.changes.sources.extend(named);
        }
    }

    /// False if the log has no such edge. New values count as written with the newest evidence, so that a removal of all
    /// evidence removes them.
    pub(in crate::partition) fn replace_properties(
        &mut self,
        key: &EdgeKey,
        values: &[(String, Value)],
    ) -> Result<bool, StorageError> {
        let record = self.load_edge(key)?.now();
        let Some(state) = record.map(|it| &it.state).filter(|it| it.value().is_live()) else {
            return Ok(false);
        };
        let logged = state.contributions().filter_map(|(dot, _)| match dot {
            Dot::Log { sequence, .. } => Some(*sequence),
            Dot::Overlay(_) => None,
        });
        // Every removal has seen the first command.
        let written = logged.max().unwrap_or(Sequence(1));
        let (release, none) = (self.release, Properties::default());
        let touched = self.touch_properties(key)?;
        let after = touched
            .now()
            .unwrap_or(&none)
            .replaced(written, values, release);
        touched.set((!after.is_empty()).then_some(after));
        Ok(true)
    }
}
