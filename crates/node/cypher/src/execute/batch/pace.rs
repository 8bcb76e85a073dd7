//! How many rows an operator puts into its next batch. That follows from what the later operators do with them.

use engram_types::planted;

use super::{BATCH_ROWS, Batch, BatchSink, Consumer};
use crate::error::Result;
use crate::execute::{Executor, Flow};
use crate::plan::operator::Op;

/// The first batch if all rows are wanted. It is small, because its rows set the constants and the bound of a sort.
const FIRST_ROWS: planted::Limit = planted::limit(if cfg!(test) { 2 } else { 16 }, 2);
/// Fewer rows cost less one by one than in columns.
const COLUMN_ROWS_MIN: planted::Limit = planted::limit(if cfg!(test) { 2 } else { 4 }, 2);
/// These two bound the memory of all batches, which is not charged to the statement. Beyond them, no rows are gathered.
const COLUMNS_MAX: usize = 64;
const GATHERING_OPERATORS_MAX: usize = 128;

/// What the later operators of a stage do with the rows of an earlier one.
#[derive(Clone, Copy)]
pub(in crate::execute) struct Demand {
    /// They may want only the first rows.
    may_stop: bool,
    reads_columns: bool,
    /// They keep a batch while the current row changes, so it needs a column for every slot that differs.
    holds_batches: bool,
}

impl Demand {
    pub const ALL: Self = Self {
        may_stop: false,
        reads_columns: false,
        holds_batches: false,
    };
    pub const FIRST: Self = Self {
        may_stop: true,
        ..Self::ALL
    };
    pub(super) const HOLDING: Self = Self::ALL.holding();

    pub(super) fn of(consumer: &dyn Consumer<'_, '_>) -> Self {
        Self {
            reads_columns: consumer.reads_columns(),
            ..Self::ALL
        }
    }

    pub(super) const fn holding(self) -> Self {
        Self {
            holds_batches: true,
            ..self
        }
    }

    /// What an operator demands of its input, if this is demanded of it.
    #[inline]
    pub fn through(mut self, op: &Op) -> Self {
        match op {
            Op::Slice(window) => self.may_stop |= window.limit.is_some(),
            Op::Project(items) => self.reads_columns |= items[0].1.has_batch_form(),
            Op::Prefetch(_) | Op::LookAhead(_) => self.reads_columns = false,
            Op::Distinct(_) | Op::Optional(..) => self.reads_columns = true,
            _ => self.reads_columns |= op.is_pattern_step(),
        }
        self
    }
}

/// Batches double, so that a `LIMIT` takes at most twice the rows that it needs.
pub(in crate::execute) struct Pace {
    pub(super) demand: Demand,
    /// Of the next batch.
    pub(super) rows: usize,
    rows_max: usize,
    /// Whether rows that an operator yields one by one become columns.
    gathers: bool,
}

impl Pace {
    pub(super) fn at_least(mut self, rows: usize) -> Self {
        self.rows = self.rows.max(rows).min(self.rows_max);
        self
    }

    #[inline]
    pub(super) fn grow(&mut self) {
        self.rows = self.rows_max.min(2 * self.rows);
    }

    /// That of a plan whose rows an operator passes on.
    pub(super) fn nested(&self) -> Demand {
        Demand {
            may_stop: self.demand.may_stop,
            ..Demand::ALL
        }
    }

    pub(super) fn holds_batches(&self) -> bool {
        self.demand.holds_batches
    }

    /// Whether a batch may have so many columns.
    pub(super) fn admits(&self, columns: usize) -> bool {
        columns <= COLUMNS_MAX || self.holds_batches()
    }

    /// Whether so many rows are passed on one by one.
    #[inline]
    pub(super) fn is_few(&self, rows: usize) -> bool {
        rows < COLUMN_ROWS_MIN.get() && !self.holds_batches()
    }

    /// Whether the next row that an operator yields waits for later ones.
    #[inline]
    pub(super) fn gathers(&self) -> bool {
        self.gathers && !self.is_few(self.rows)
    }

    /// Returns whether the operator gathers at all.
    pub(super) fn adapt(&mut self, op: &Op) -> bool {
        self.gathers &= self.holds_batches()
            || match op {
                // These hold their rows in a table, for a store without columns.
                Op::Prefetch(_) | Op::LookAhead(_) | Op::Batches(_) => false,
                Op::Project(_) | Op::Unwind(..) | Op::Ends(_) | Op::Path(_) | Op::Lookup(_) => true,
                Op::Aggregate(_) | Op::Count(_) | Op::Sort(_) | Op::HashJoin(_) => true,
                // The search for a further row may not end, and the one before it may be the last that is wanted.
                _ => !self.demand.may_stop,
            };
        self.gathers
    }
}

impl<'a: 'v, 'v> Executor<'a> {
    #[inline]
    pub(in crate::execute) fn pace(&self, demand: Demand) -> Pace {
        let rows_max = if self.is_row_by_row {
            1
        } else {
            BATCH_ROWS.get()
        };
        // An error names the line of the current row, which an operator on columns does not set.
        let may_gather = self.program.csv_origins.is_empty()
            && self.running_operators <= GATHERING_OPERATORS_MAX;
        Pace {
            demand,
            rows: rows_max.min(if demand.may_stop { 1 } else { FIRST_ROWS.get() }),
            rows_max,
            gathers: demand.holds_batches || demand.reads_columns && may_gather,
        }
    }

    /// Passes on the rows that an operator has found, if there are any.
    #[inline]
    pub(super) fn emit(
        &mut self,
        batch: Batch<'v>,
        pace: &Pace,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        match batch.len == 0 || pace.is_few(batch.len) {
            true => self.each_row(&batch, &mut |it| sink(it, Batch::current())),
            false => sink(self, batch),
        }
    }
}
