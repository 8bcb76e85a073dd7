//! The rows that pass between operators.
//!
//! A batch has a column for each slot that differs between its rows, and the current row has the other slots. If an
//! expression cannot be computed on the columns, the evaluator takes the rows one by one.
//!
//! What must hold: the rows, their order and the first error are those of batches of one row (`CYPHER batches=off`).

mod dry_run;
mod expand;
mod expressions;
mod feed;
mod gather;
mod matches;
mod operators;
mod optional;
mod pace;
mod parallel;
mod paths;
mod safety;
mod scan;
mod seeds;
mod similarity;
mod texts;

use std::borrow::Cow;
use std::rc::Rc;

use engram_types::planted;
use engram_types::value::Cell;

pub(super) use self::feed::Consumer;
pub(super) use self::pace::{Demand, Pace};
pub use self::parallel::share_small_scans;
pub(super) use self::parallel::{Partial, Task};
pub(super) use self::texts::Texts;
use super::{Executor, Flow, Sink, proceed};
use crate::error::Result;
use crate::plan::expression::Slot;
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
        } else if values.iter().all(|it| it.owned_cell().is_some()) {
            let cells = Vec::from_iter(
                values
                    .iter()
                    .map(|it| it.owned_cell().unwrap_or(Cell::Null)),
            );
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
    /// Just the current row.
    #[inline]
    pub fn current() -> Self {
        Self {
            len: 1,
            columns: Vec::new(),
        }
    }

    #[inline]
    pub fn is_current_row(&self) -> bool {
        self.len == 1 && self.columns.is_empty()
    }

    fn of_nodes(slot: Slot, nodes: Vec<u32>) -> Self {
        Self {
            len: nodes.len(),
            columns: vec![(slot, Column::Nodes(nodes))],
        }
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

    /// The slot's node in each row, however it is held. `None` if a row has something else than a node or null.
    pub fn handles(&self, slot: Slot, row: &[Value]) -> Option<Cow<'_, [u32]>> {
        let handle = |cell: Cell<'_>| match cell {
            Cell::Node(it) => Some(narrow(it)),
            Cell::Null => Some(NO_HANDLE),
            _ => None,
        };
        match self.column(slot) {
            Some(Column::Nodes(nodes)) => Some(nodes.into()),
            Some(column) => (0..self.len).map(|at| handle(column.cell(at))).collect(),
            None => Some(vec![handle(row[slot].cell()?)?; self.len].into()),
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

impl<'a> Executor<'a> {
    /// `None` if the store has only records.
    #[inline]
    pub(super) fn columns(&self) -> Option<GraphColumns<'_, 'a>> {
        self.columns.map(|stored| GraphColumns {
            graph: &self.graph,
            stored,
        })
    }

    #[inline]
    pub(super) fn each_row(&mut self, batch: &Batch<'_>, sink: Sink<'_, 'a>) -> Result<Flow> {
        for at in 0..batch.len {
            batch.load(at, &mut self.row);
            proceed!(sink(self));
        }
        Ok(Flow::Continue)
    }
}
