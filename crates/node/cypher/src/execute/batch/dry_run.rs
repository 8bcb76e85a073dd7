//! Finds out what a nested operator will read of other parts, so that its rounds follow hops and not rows (ADR 0078).
//!
//! The operator runs on its rows while the part guesses what it lacks. One round then fetches all that was guessed, and
//! the rows that met a guess run again, one hop further.
//!
//! What must hold: nothing of a dry run outlives it. It has an executor of its own, and its rows and errors are dropped.

use std::borrow::Cow;
use std::cell::Cell;

use engram_types::planted;

use super::{Batch, Demand};
use crate::budget::{Budget, WORK_PER_CHECK};
use crate::error::{Error, ErrorKind, Result};
use crate::execute::pushdown::Worker;
use crate::execute::{Executor, Flow};
use crate::options::Options;
use crate::plan::operator::Operator;
use crate::transaction::{Buffer, Graph};

/// Each run repeats the one before. Deeper searches fetch the rest themselves, a level of one row at a time.
const DRY_RUNS_MAX: planted::Limit = planted::limit(32, 6);
/// The work that dry runs may take for each guess. The round that it saves would cost several times as much.
const WORK_PER_GUESS: planted::Limit = planted::limit(1 << 10, 256);
/// They start with the work of so many guesses.
const FIRST_GUESSES: usize = 16;
/// A run ends early with so many guesses.
const GUESSES_MAX: planted::Limit = planted::limit(128 << 10, 64);
/// If a later operator may want only the first rows, all runs together end with so many guesses for each row.
const LIMITED_GUESSES_PER_ROW: usize = 16;
const LIMITED_ROWS_MIN: usize = 64;

impl<'a> Executor<'a> {
    /// It grows in a dry run, where a search that has guessed must not go on: its next level would not be the true one.
    pub(in crate::execute) fn guessed_reads(&self) -> usize {
        let worker = self.worker.filter(|_| self.is_dry);
        worker.map_or(0, |it| it.part.misses())
    }

    pub(super) fn fetch_by_dry_runs(
        &self,
        worker: &Worker<'_>,
        operator: &Operator,
        batches: Vec<&Batch<'_>>,
    ) -> Result<()> {
        let (part, rows) = (worker.part, batches.iter().map(|it| it.len).sum::<usize>());
        let guesses_max = match worker.fragment.may_stop {
            true => LIMITED_GUESSES_PER_ROW * rows.max(LIMITED_ROWS_MIN),
            false => usize::MAX,
        };
        let (fetched, work) = (Cell::new(0), Cell::new(0));
        let is_spent = || {
            let guesses = fetched.get() + part.guesses();
            guesses >= guesses_max || work.get() > (FIRST_GUESSES + guesses) * WORK_PER_GUESS.get()
        };
        let is_over = || is_spent() || part.guesses() >= GUESSES_MAX.get();
        let interrupt = || {
            work.set(work.get() + WORK_PER_CHECK);
            match is_over() {
                true => Err(Error::new(ErrorKind::Interrupted, "DryRunOver", "")),
                false => (self.options.interrupt)(),
            }
        };
        let mut pending = Vec::from_iter(batches.into_iter().map(Cow::Borrowed));
        let mut runs = 0;
        while runs < DRY_RUNS_MAX.get() {
            part.start_guessing();
            let left = self.dry_run(operator, pending, (&interrupt, &is_over));
            let guesses = part.guesses();
            fetched.update(|it| it + guesses);
            // A run that its guesses have ended has not finished its hop.
            runs += usize::from(guesses < GUESSES_MAX.get());
            part.fetch_guessed()?;
            self.budget.check_interrupt()?;
            pending = left?;
            if guesses == 0 || is_spent() {
                break;
            }
        }
        self.budget.work(work.get())
    }

    /// Returns the rows that have to run again.
    fn dry_run<'b, 'v>(
        &self,
        operator: &Operator,
        mut pending: Vec<Cow<'b, Batch<'v>>>,
        (interrupt, is_over): (&dyn Fn() -> Result<()>, &dyn Fn() -> bool),
    ) -> Result<Vec<Cow<'b, Batch<'v>>>> {
        let (mut limits, left) = (self.options.limits, self.budget.bytes_left());
        let used = std::mem::replace(&mut limits.memory_bytes_max, left) - left;
        let memory = |bytes| (self.options.memory)(used + bytes);
        let mut options = Options::new(self.options.now_unix_nanos, &|| 0);
        options.parameters = self.options.parameters.clone();
        (options.interrupt, options.memory, options.limits) = (interrupt, &memory, limits);
        let (budget, mut buffer) = (Budget::new(&options), Buffer::default());
        let graph = Graph::new(self.graph.store, &mut buffer, &budget, limits)?;
        let mut dry = Executor::new(self.program, graph, &options, &[]);
        (dry.columns, dry.worker, dry.is_dry) = (self.columns, self.worker, true);
        dry.constants.clone_from(&self.constants);
        let mut again = Vec::new();
        pending.reverse();
        while let Some(batch) = pending.pop_if(|_| !is_over()) {
            let guessed = dry.guessed_reads();
            dry.row.clone_from(&self.row);
            dry.running_operators = self.running_operators;
            let has_failed = dry.run_for_reads(operator, &batch).is_err();
            // A guess may make a row fail, which must not hide the rows after it.
            if has_failed && batch.len > 1 && !is_over() && dry.guessed_reads() > guessed {
                let rows = (0..batch.len as u32).rev();
                pending.extend(rows.map(|it| Cow::Owned(batch.pick(&[it]))));
            } else if dry.guessed_reads() > guessed || is_over() {
                again.push(batch);
            }
        }
        again.extend(pending.into_iter().rev());
        Ok(again)
    }

    fn run_for_reads<'v>(&mut self, operator: &'v Operator, batch: &Batch<'v>) -> Result<Flow>
    where
        'a: 'v,
    {
        let mut operands = operator.op.operands();
        self.budget.work(batch.len)?;
        if operands.is_empty() {
            let mut discard = |_: &mut Self, _| Ok(Flow::Continue);
            let pace = &mut self.pace(Demand::HOLDING).at_least(usize::MAX);
            return self.step(operator, batch.clone(), pace, &mut discard);
        }
        operands.retain(|it| self.cells(it, batch).is_none());
        self.each_row(batch, &mut |it| {
            (operands.iter()).try_for_each(|expr| it.evaluate(expr).map(drop))?;
            Ok(Flow::Continue)
        })
    }
}
