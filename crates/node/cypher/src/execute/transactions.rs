//! `CALL { .. } IN TRANSACTIONS`.

use super::batch::Demand;
use super::table::Table;
use super::{Executor, Flow, Input, Sink};
use crate::error::{Error, ErrorKind, Result};
use crate::plan::operator::Batches;
use crate::syntax::ast::OnError;
use crate::transaction::{BatchEnd, Commit};
use crate::value::{Map, Value};

/// The rows of a transaction without `OF n ROWS`.
const DEFAULT_BATCH_ROWS: usize = 1000;

struct Run<'r, 'a> {
    op: &'r Batches,
    commit: Commit<'r>,
    transactions: u64,
    /// Set by `ON ERROR BREAK`.
    has_stopped: bool,
    waiting: Table<'a>,
    done: Table<'a>,
}

impl Run<'_, '_> {
    /// The value of `REPORT STATUS` for the latest batch.
    fn status(&self, error: Option<&Error>) -> Value {
        let has_started = !self.has_stopped;
        let id = has_started.then(|| format!("batch-{}", self.transactions));
        Value::Map(Map::from_iter([
            ("committed", (has_started && error.is_none()).into()),
            ("errorMessage", error.map(Error::message).into()),
            ("started", has_started.into()),
            ("transactionId", id.into()),
        ]))
    }
}

impl<'a> Executor<'a> {
    pub(super) fn batches(
        &mut self,
        op: &Batches,
        input: Input<'_>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let refused = |code, message| Err(Error::new(ErrorKind::Semantic, code, message));
        let Some(commit) = self.options.commit_batch else {
            return refused(
                "BatchesInExplicitTransaction",
                "CALL { ... } IN TRANSACTIONS can only run in an implicit transaction; send it as a statement of its own",
            );
        };
        if self.graph.buffer.has_entities() {
            return refused(
                "BatchesAfterWrite",
                "CALL { ... } IN TRANSACTIONS cannot follow a write; move the write into the braces",
            );
        }
        let batch_rows = match self.row_count(op.rows.as_ref(), "IN TRANSACTIONS OF")? {
            Some(0) => return refused("InvalidArgumentValue", "a batch needs at least one row"),
            rows => rows.unwrap_or(DEFAULT_BATCH_ROWS),
        };
        let mut run = Run {
            op,
            commit,
            transactions: 0,
            has_stopped: false,
            waiting: Table::new(self.budget, op.inputs.len()),
            done: Table::new(self.budget, op.saved.len()),
        };
        self.consume(input, |it| {
            let _ = run.waiting.save(&it.row, &op.inputs)?;
            if run.waiting.len() < batch_rows {
                return Ok(());
            }
            let current = run.waiting.row(batch_rows - 1).to_vec();
            it.run_waiting(&mut run)?;
            if op.streams {
                // The planner allows no limit after it.
                let _ = it.replay(&run.done, &op.saved, sink)?;
                run.done.clear();
                it.forget_entities()?;
            }
            // Earlier operators may still be running, and expect their slots as they left them.
            it.load(&current, &op.inputs);
            Ok(())
        })?;
        self.run_waiting(&mut run)?;
        if !self.program.columns.is_empty() {
            self.graph.store.end_batches()?;
        }
        self.replay(&run.done, &op.saved, sink)
    }

    /// No row holds a node or a relationship any more, so a load need not remember all that it has met.
    fn forget_entities(&mut self) -> Result<()> {
        // The rows of an outer statement may hold some.
        if self.text.is_empty() {
            return Ok(());
        }
        self.hubs.clear();
        self.joins.clear();
        self.graph.forget_entities()
    }

    fn run_waiting(&mut self, run: &mut Run<'_, 'a>) -> Result<()> {
        let op = run.op;
        while run.waiting.len() > 0 {
            let (mut rows, mut failure) = (Table::new(self.budget, op.saved.len()), None);
            if !run.has_stopped {
                let counters = self.graph.counters;
                let ran = self.run_batch(run, &mut rows);
                let ran = ran
                    .map_err(|it| self.in_current_line(it))
                    .map(|()| rows.values_mut());
                match self.graph.end_batch(
                    run.commit,
                    ran,
                    counters,
                    op.on_error != OnError::Fail,
                )? {
                    BatchEnd::Committed => {}
                    BatchEnd::Conflict => continue,
                    BatchEnd::Failed(error) => failure = Some(error),
                }
                run.transactions += 1;
            }
            let status = op.status.map(|slot| (slot, run.status(failure.as_ref())));
            let has_rows = failure.is_none() && !run.has_stopped;
            for at in 0..if has_rows { &rows } else { &run.waiting }.len() {
                if has_rows {
                    self.load(rows.row(at), &op.saved);
                } else {
                    op.saved.iter().for_each(|it| self.row[*it] = Value::Null);
                    self.load(run.waiting.row(at), &op.inputs);
                }
                status
                    .iter()
                    .for_each(|(slot, it)| self.row[*slot] = it.clone());
                let _ = run.done.save(&self.row, &op.saved)?;
            }
            run.has_stopped |= failure.is_some() && op.on_error == OnError::Break;
            run.waiting.clear();
        }
        Ok(())
    }

    fn run_batch(&mut self, run: &Run<'_, 'a>, rows: &mut Table<'a>) -> Result<()> {
        let (op, part) = (run.op, 0..run.waiting.len());
        self.look_ahead_of_plan(&op.body, (&run.waiting, part.clone(), &op.inputs))?;
        for at in part {
            self.budget.work(1)?;
            self.load(run.waiting.row(at), &op.inputs);
            let _ = self.run(&op.body, Demand::ALL, &mut |it| {
                rows.save(&it.row, &op.saved)
            })?;
        }
        // An error of the commit belongs to no single row.
        self.forget_line();
        Ok(())
    }
}
