//! Runs scans, and the operators after them, on batches of rows, where the store has columns.
//!
//! A batch holds a column for each slot that those operators have filled. Other slots are read from the current row. If
//! an expression cannot be computed on the columns of a batch, the ordinary evaluator takes that batch row by row.
//!
//! What must hold: the rows, their order and the first error are those of running row by row (`CYPHER batches=off`).

mod dry_run;
mod expressions;
mod gather;
mod matches;
mod operators;
mod optional;
mod parallel;
mod paths;
mod pipeline;
mod seeds;
mod similarity;
mod texts;

use std::rc::Rc;

use engram_types::planted;
use engram_types::value::Cell;

pub use self::parallel::share_small_scans;
pub(super) use self::parallel::{Partial, Task};
use self::pipeline::Pipeline;
pub(super) use self::texts::Texts;
use super::{Executor, Flow, Input, Sink, proceed};
use crate::error::Result;
use crate::plan::expression::{Expr, Slot};
use crate::plan::operator::{Op, Operator, Scan};
use crate::store::NO_HANDLE;
use crate::transaction::{GraphColumns, narrow, widen};
use crate::value::Value;
use crate::value::cell::{group_hash, plain};

/// The columns of a batch stay in the processor's cache.
pub(super) const BATCH_ROWS: planted::Limit = planted::limit(if cfg!(test) { 5 } else { 512 }, 5);
/// A batch ends early once the values that it owns take so many bytes.
const VALUE_BYTES_MAX: usize = 256 << 10;

pub(super) type BatchSink<'s, 'a, 'v> =
    &'s mut dyn FnMut(&mut Executor<'a>, Batch<'v>) -> Result<Flow>;

/// `'v` is the lifetime of the texts in its cells, which the store or the plan lends.
#[derive(Clone, Default)]
pub(super) struct Batch<'v> {
    pub len: usize,
    columns: Vec<(Slot, Column<'v>)>,
}

#[derive(Clone)]
enum Column<'v> {
    Nodes(Vec<u32>),
    Relationships(Vec<u32>),
    /// All are plain.
    Cells(Vec<Cell<'v>>),
    /// Values that only the evaluator reads, and the position of each row's among them.
    Values(Rc<[Value]>, Vec<u32>),
}

/// The items at these positions, and `null` for [`NO_HANDLE`].
fn picked<T: Copy>(items: &[T], rows: &[u32], null: T) -> Vec<T> {
    rows.iter()
        .map(|it| *items.get(*it as usize).unwrap_or(&null))
        .collect()
}

/// The positions of the items that are true.
pub(super) fn positions(truths: impl ExactSizeIterator<Item = bool>) -> Vec<u32> {
    let (mut rows, mut count) = (vec![0; truths.len()], 0);
    for (at, is_true) in truths.enumerate() {
        rows[count] = at as u32;
        count += usize::from(is_true);
    }
    rows.truncate(count);
    rows
}

impl<'v> Column<'v> {
    /// Nulls alone make a column of nodes.
    fn of(values: Vec<Value>) -> Self {
        let handles = |of_nodes: bool| -> Option<Vec<u32>> {
            let handles = values.iter().map(|value| match value {
                Value::Null => Some(NO_HANDLE),
                Value::Node(it) if of_nodes => Some(narrow(it.0)),
                Value::Relationship(it) if !of_nodes => Some(narrow(it.0)),
                _ => None,
            });
            handles.collect()
        };
        if let Some(nodes) = handles(true) {
            Self::Nodes(nodes)
        } else if let Some(relationships) = handles(false) {
            Self::Relationships(relationships)
        } else if let Some(cells) = values
            .iter()
            .map(Value::owned_cell)
            .collect::<Option<Vec<_>>>()
        {
            Self::Cells(cells)
        } else {
            let rows = (0..values.len() as u32).collect();
            Self::Values(values.into(), rows)
        }
    }

    #[inline(always)]
    fn cell(&self, at: usize) -> Cell<'v> {
        match self {
            Self::Nodes(it) | Self::Relationships(it) if it[at] == NO_HANDLE => Cell::Null,
            Self::Nodes(it) => Cell::Node(widen(it[at])),
            Self::Relationships(it) => Cell::Relationship(widen(it[at])),
            Self::Cells(it) => it[at],
            Self::Values(..) => Cell::Omitted,
        }
    }

    /// Rows that hold one value have the same hash. Only scalars count as one value if they are equal.
    fn hash(&self, at: usize) -> u64 {
        match self {
            Self::Values(values, rows) => match values.get(rows[at] as usize) {
                Some(Value::List(it)) => it.as_ptr().addr() as u64,
                Some(Value::Map(it)) => it.entries().as_ptr().addr() as u64,
                other => other.map_or(0, Value::group_hash),
            },
            _ => group_hash(&self.cell(at)),
        }
    }

    fn pick(&self, rows: &[u32]) -> Self {
        match self {
            Self::Nodes(it) => Self::Nodes(picked(it, rows, NO_HANDLE)),
            Self::Relationships(it) => Self::Relationships(picked(it, rows, NO_HANDLE)),
            Self::Cells(it) => Self::Cells(picked(it, rows, Cell::Null)),
            Self::Values(values, it) => {
                Self::Values(Rc::clone(values), picked(it, rows, NO_HANDLE))
            }
        }
    }
}

impl<'v> Batch<'v> {
    fn of_nodes(slot: Slot, nodes: &[u32]) -> impl Iterator<Item = Self> {
        nodes.chunks(BATCH_ROWS.get()).map(move |nodes| Self {
            len: nodes.len(),
            columns: vec![(slot, Column::Nodes(nodes.to_vec()))],
        })
    }

    fn column(&self, slot: Slot) -> Option<&Column<'v>> {
        self.columns.iter().rfind(|it| it.0 == slot).map(|it| &it.1)
    }

    pub fn nodes(&self, slot: Slot) -> Option<&[u32]> {
        match self.column(slot)? {
            Column::Nodes(nodes) => Some(nodes),
            _ => None,
        }
    }

    pub fn relationships(&self, slot: Slot) -> Option<&[u32]> {
        match self.column(slot)? {
            Column::Relationships(it) => Some(it),
            _ => None,
        }
    }

    /// A batch of these rows.
    fn pick(&self, rows: &[u32]) -> Self {
        let columns = self.columns.iter().map(|(slot, it)| (*slot, it.pick(rows)));
        Self {
            len: rows.len(),
            columns: columns.collect(),
        }
    }

    /// Keeps these rows, which ascend.
    pub fn retain(&mut self, rows: &[u32]) {
        if rows.len() < self.len {
            *self = self.pick(rows);
        }
    }

    /// Makes one of its rows the current one.
    #[inline]
    pub fn load(&self, at: usize, row: &mut [Value]) {
        for (slot, column) in &self.columns {
            match column.cell(at) {
                _ if let Column::Values(values, rows) = column => {
                    row[*slot] = values.get(rows[at] as usize).cloned().unwrap_or_default()
                }
                // A text that repeats stays one value, which tables hold and count once.
                cell @ Cell::Text(_) if row[*slot].is_equivalent(&cell) => {}
                cell => row[*slot] = plain(&cell),
            }
        }
    }
}

impl<'a: 'v, 'v> Executor<'a> {
    /// `None` unless the statement runs on batches.
    #[inline]
    pub(super) fn columns(&self) -> Option<GraphColumns<'_, 'a>> {
        self.columns.map(|stored| GraphColumns {
            graph: &self.graph,
            stored,
        })
    }

    /// Gives `sink` the rows of the input in batches. `None` if its last operator does not run on batches.
    ///
    /// Batches start small, so that a `LIMIT` reads at most twice the rows that it needs.
    #[inline]
    pub(super) fn stream(
        &mut self,
        input: Input<'v>,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Option<Result<Flow>> {
        if let Some(pipeline) = self.scanned(input) {
            return Some(self.stream_scan(&pipeline, sink));
        }
        // A later write must not run while earlier rows wait, and a fragment holds its rows back itself.
        let may_gather = !self.program.writes && self.worker.is_none();
        let pipeline = may_gather.then(|| self.gathered(input))??;
        Some(self.gather(&pipeline, 1, &mut |it, steps, batch| {
            it.produce_batches(steps, batch, sink)
        }))
    }

    fn stream_scan(
        &mut self,
        pipeline: &Pipeline<'v, &'v Scan>,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        self.produce(pipeline.before, &mut |it| {
            let (mut candidates, mut size) = (it.candidates(pipeline.start)?, 1);
            loop {
                let nodes = it.next_nodes(&mut candidates, size)?;
                for batch in Batch::of_nodes(pipeline.start.slot, &nodes) {
                    it.budget.work(batch.len)?;
                    it.count_rows(&pipeline.operators[0], batch.len);
                    proceed!(it.produce_batches(pipeline.steps, &batch, sink));
                }
                if nodes.len() < size {
                    return Ok(Flow::Continue);
                }
                size = BATCH_ROWS.get().min(2 * size);
            }
        })
    }

    pub(super) fn each_row(&mut self, batch: &Batch<'_>, sink: Sink<'_, 'a>) -> Result<Flow> {
        for at in 0..batch.len {
            batch.load(at, &mut self.row);
            proceed!(sink(self));
        }
        Ok(Flow::Continue)
    }

    /// Gives all rows of the input to a consumer, in batches where it can.
    pub(super) fn feed(
        &mut self,
        input: Input<'v>,
        consumer: &mut dyn Consumer<'a, 'v>,
    ) -> Result<()> {
        if let Some(pipeline) = self.scanned(input) {
            self.consume(pipeline.before, |it| it.feed_scan(&pipeline, consumer))
        } else if let Some(pipeline) = self.gathered(input) {
            let _ = self.gather(&pipeline, BATCH_ROWS.get(), &mut |it, steps, batch| {
                it.feed_steps(steps, batch, consumer)
            })?;
            self.vacate(input.consumer)
        } else {
            self.consume(input, |it| consumer.take_row(it))
        }
    }

    /// Gives a consumer the rows that a pipeline's operators make of these nodes of its scan.
    pub(super) fn feed_nodes(
        &mut self,
        operators: &'v [Operator],
        nodes: &[u32],
        consumer: &mut dyn Consumer<'a, 'v>,
    ) -> Result<()> {
        let Some((
            first @ Operator {
                op: Op::Scan(scan), ..
            },
            steps,
        )) = operators.split_first()
        else {
            unreachable!("the pipeline starts from a scan")
        };
        for batch in Batch::of_nodes(scan.slot, nodes) {
            self.budget.work(batch.len)?;
            self.count_rows(first, batch.len);
            let _ = self.feed_steps(steps, &batch, consumer)?;
        }
        Ok(())
    }

    /// Gives a consumer the rows that the steps make of a batch.
    fn feed_steps(
        &mut self,
        steps: &'v [Operator],
        first: &Batch<'v>,
        consumer: &mut dyn Consumer<'a, 'v>,
    ) -> Result<Flow> {
        let Some((
            last @ Operator {
                op: Op::Project(items),
                ..
            },
            before,
        )) = (steps.split_last()).filter(|it| !self.step_of(it.0).is_some_and(|it| it.1.is_nested))
        else {
            return self.produce_batches(steps, first, &mut |it, mut batch| {
                consumer.thin(it, &[], &mut batch);
                it.feed_batch(batch, consumer)
            });
        };
        self.produce_batches(before, first, &mut |it, mut batch| {
            consumer.thin(it, items, &mut batch);
            match batch.len {
                0 => Ok(Flow::Continue),
                _ => it.project_batch(items, batch, &mut |it, batch| {
                    it.count_rows(last, batch.len);
                    it.feed_batch(batch, consumer)
                }),
            }
        })
    }

    fn feed_batch(
        &mut self,
        mut batch: Batch<'v>,
        consumer: &mut dyn Consumer<'a, 'v>,
    ) -> Result<Flow> {
        if batch.len > 0 {
            consumer.take_batch(self, &mut batch)?;
        }
        self.each_row(&batch, &mut |it| {
            consumer.take_row(it).map(|()| Flow::Continue)
        })
    }
}

/// An operator that reads all of its input before it yields a row.
pub(super) trait Consumer<'a, 'v> {
    /// Takes the current row.
    fn take_row(&mut self, executor: &mut Executor<'a>) -> Result<()>;

    /// Removes from a batch the rows that it can deal with in columns. It gets the others one by one.
    fn take_batch(&mut self, executor: &mut Executor<'a>, batch: &mut Batch<'v>) -> Result<()>;

    /// Removes from a batch rows that it would not keep, before these items are projected. That must hide no error.
    fn thin(&self, _: &Executor<'a>, _: &'v [(Slot, Expr)], _: &mut Batch<'v>) {}

    /// What another thread can do for it with later rows, if anything.
    fn task(&self) -> Option<Task<'v>>;

    /// Hands over what it has made of the rows of a task.
    fn take_partial(&mut self) -> Partial;

    /// Has the same effect as taking the rows of the task.
    fn merge(&mut self, executor: &mut Executor<'a>, partial: Partial) -> Result<()>;
}
