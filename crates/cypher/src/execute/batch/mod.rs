//! Runs the operators at the start of a plan on batches of rows, where the store has columns.
//!
//! A batch holds a column for each slot that those operators have filled. Other slots are read from the current row. If
//! an expression cannot be computed on the columns of a batch, the ordinary evaluator takes that batch row by row.
//!
//! What must hold: the rows, their order and the first error are those of running row by row, as `PROFILE` does.

mod expressions;
mod operators;
mod similarity;

use engram_types::value::Cell;

use super::{Executor, Flow, Input, Sink, proceed};
use crate::error::Result;
use crate::plan::expression::{Expr, Labels, Name, Slot};
use crate::plan::operator::{Op, Operator, Relation, Seek, Target};
use crate::store::NO_HANDLE;
use crate::value::Value;
use crate::value::cell::plain;

/// The columns of a batch stay in the processor's cache.
const BATCH_ROWS: usize = if cfg!(test) { 5 } else { 512 };
/// These two bound the memory of all batches, which is not charged to the statement.
const OPERATORS_MAX: usize = 24;
const PROJECTED_ITEMS_MAX: usize = 16;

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
    #[inline(always)]
    fn cell(&self, at: usize) -> Cell<'v> {
        match self {
            Self::Nodes(it) | Self::Relationships(it) if it[at] == NO_HANDLE => Cell::Null,
            Self::Nodes(it) => Cell::Node(it[at].into()),
            Self::Relationships(it) => Cell::Relationship(it[at].into()),
            Self::Cells(it) => it[at],
        }
    }

    fn pick(&self, rows: &[u32]) -> Self {
        match self {
            Self::Nodes(it) => Self::Nodes(picked(it, rows, NO_HANDLE)),
            Self::Relationships(it) => Self::Relationships(picked(it, rows, NO_HANDLE)),
            Self::Cells(it) => Self::Cells(picked(it, rows, Cell::Null)),
        }
    }
}

impl<'v> Batch<'v> {
    fn column(&self, slot: Slot) -> Option<&Column<'v>> {
        self.columns.iter().rfind(|it| it.0 == slot).map(|it| &it.1)
    }

    pub fn nodes(&self, slot: Slot) -> Option<&[u32]> {
        match self.column(slot)? {
            Column::Nodes(nodes) => Some(nodes),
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
                // A text that repeats stays one value, which tables hold and count once.
                cell @ Cell::Text(_) if row[*slot].is_equivalent(&cell) => {}
                cell => row[*slot] = plain(&cell),
            }
        }
    }
}

/// The slots that hold columns of handles.
#[derive(Default)]
struct Bound {
    nodes: Vec<Slot>,
    relationships: Vec<Slot>,
}

impl Bound {
    /// Whether the operator takes batches. It adds the slots that the operator binds.
    ///
    /// An optional match passes on its rows without a match late, so nothing in it may fail for a row.
    fn admit(&mut self, op: &Op, is_optional: bool) -> bool {
        match op {
            Op::Expand(hop, seek) => {
                let fits = self.nodes.contains(&hop.from)
                    && hop
                        .distinct_from
                        .iter()
                        .all(|it| self.relationships.contains(it))
                    && seek.iter().all(|it| {
                        it.labels.iter().all(|it| matches!(it, Name::Static(_)))
                            && it.seeks.iter().all(|it| self.cannot_fail_seek(it))
                    });
                self.relationships.push(hop.slot);
                match hop.to {
                    Target::Bind(slot) => self.nodes.push(slot),
                    Target::Check(slot) => return fits && self.nodes.contains(&slot),
                }
                fits
            }
            Op::Filter(conditions) => {
                !is_optional || conditions.iter().all(|it| self.cannot_fail_test(it))
            }
            Op::Project(items) if !is_optional => {
                items.len() <= PROJECTED_ITEMS_MAX && items.iter().all(|it| it.1.has_batch_form())
            }
            Op::Optional(plan, _) if !is_optional => {
                plan.len() <= OPERATORS_MAX && plan.iter().all(|it| self.admit(&it.op, true))
            }
            _ => false,
        }
    }

    fn cannot_fail_seek(&self, seek: &Seek) -> bool {
        match seek.relation {
            Relation::In => matches!(seek.value, Expr::Constant(Value::List(_))),
            _ => self.cannot_fail(&seek.value),
        }
    }

    fn cannot_fail(&self, expr: &Expr) -> bool {
        match expr {
            Expr::Constant(_) | Expr::Slot(_) => true,
            Expr::Property(target, _) => self.is_entity(target),
            _ => false,
        }
    }

    fn cannot_fail_test(&self, expr: &Expr) -> bool {
        match expr {
            Expr::IsNode(slot) => self.nodes.contains(slot),
            Expr::HasLabels(target, labels) => {
                self.is_entity(target) && matches!(**labels, Labels::All(Name::Static(_)))
            }
            Expr::Comparison(first, rest) => {
                self.cannot_fail(first) && rest.iter().all(|it| self.cannot_fail(&it.1))
            }
            _ => false,
        }
    }

    fn is_entity(&self, expr: &Expr) -> bool {
        matches!(expr, Expr::Slot(it) if self.nodes.contains(it) || self.relationships.contains(it))
    }
}

impl<'a> Executor<'a> {
    /// Whether all operators of the input run on batches.
    #[inline]
    pub(super) fn has_batches(&self, input: Input<'_>) -> bool {
        match input.operators {
            [
                Operator {
                    op: Op::Scan(scan), ..
                },
                rest @ ..,
            ] if self.columns.is_some() && input.source.is_none() && rest.len() < OPERATORS_MAX => {
                let mut bound = Bound {
                    nodes: vec![scan.slot],
                    ..Bound::default()
                };
                rest.iter().all(|it| bound.admit(&it.op, false))
            }
            _ => false,
        }
    }

    /// Gives `sink` each row of an input that [has batches](Self::has_batches).
    pub(super) fn produce_from_batches(
        &mut self,
        input: Input<'_>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        self.produce_batches(input.operators, &Batch::default(), &mut |it, batch| {
            for at in 0..batch.len {
                batch.load(at, &mut it.row);
                proceed!(sink(it));
            }
            Ok(Flow::Continue)
        })
    }

    /// Gives all rows of the input to a consumer, in batches where it can.
    pub(super) fn feed<'v>(
        &mut self,
        input: Input<'v>,
        consumer: &mut dyn Consumer<'a, 'v>,
    ) -> Result<()>
    where
        'a: 'v,
    {
        if !self.has_batches(input) {
            return self.consume(input, |it| consumer.take_row(it));
        }
        let _ =
            self.produce_batches(input.operators, &Batch::default(), &mut |it, mut batch| {
                consumer.take_batch(it, &mut batch)?;
                for at in 0..batch.len {
                    batch.load(at, &mut it.row);
                    consumer.take_row(it)?;
                }
                Ok(Flow::Continue)
            })?;
        self.vacate(input.consumer)
    }
}

/// An operator that reads all of its input before it yields a row.
pub(super) trait Consumer<'a, 'v> {
    /// Takes the current row.
    fn take_row(&mut self, executor: &mut Executor<'a>) -> Result<()>;

    /// Removes from a batch the rows that it can deal with in columns. It gets the others one by one.
    fn take_batch(&mut self, executor: &mut Executor<'a>, batch: &mut Batch<'v>) -> Result<()>;
}
