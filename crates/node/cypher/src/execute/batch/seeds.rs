//! Runs the steps of a fragment on the batches of its seeds.
//!
//! A step that reads other partitions holds its batches back until it has many rows, so that they share one round.

use engram_types::planted;

use super::{BATCH_ROWS, Batch, BatchSink, Column, Consumer, positions};
use crate::error::Result;
use crate::execute::pushdown::Worker;
use crate::execute::table::{Table, is_same};
use crate::execute::{Executor, Flow, Input, proceed};
use crate::plan::expression::Slot;
use crate::plan::fragments::{Seeds, written_slots};
use crate::plan::hints::Pace;
use crate::plan::operator::{Hop, Op, Operator, Target};
use crate::store::pushdown::Reach;
use crate::store::{Expansion, NO_HANDLE};
use crate::transaction::widen;
use crate::value::{RelationshipId, Value};

/// The cells of the batches that one step holds back.
const HELD_CELLS_MAX: planted::Limit = planted::limit(if cfg!(test) { 64 } else { 512 << 10 }, 64);
/// What such a cell takes at most, without a value that it owns.
const CELL_BYTES: usize = 24;
/// The rows that wait for the steps that run row by row.
const WAITING_ROWS_MAX: planted::Limit = planted::limit(16 << 10, 16);

impl<'v> Batch<'v> {
    /// The slots that differ between these rows, or hold entities. The current row has the others.
    pub fn of_rows(values: &[Value], len: usize, slots: &[Slot]) -> Self {
        let columns = slots.iter().enumerate().filter_map(|(at, slot)| {
            let column = Vec::from_iter(values.iter().skip(at).step_by(slots.len()).cloned());
            let is_entity = matches!(
                column.first(),
                Some(Value::Node(_) | Value::Relationship(_))
            );
            let varies = column.iter().skip(1).any(|it| !is_same(it, &column[0]));
            (is_entity || varies).then(|| (*slot, Column::of(column)))
        });
        Self {
            len,
            columns: columns.collect(),
        }
    }

    /// Its rows in batches of the usual size.
    pub(super) fn slices(&self) -> impl Iterator<Item = Self> {
        (0..self.len).step_by(BATCH_ROWS.get()).map(|start| {
            let rows = start..self.len.min(start + BATCH_ROWS.get());
            let columns = self.columns.iter().map(|(slot, column)| {
                let rows = rows.clone();
                let slice = match column {
                    Column::Nodes(it) => Column::Nodes(it[rows].to_vec()),
                    Column::Relationships(it) => Column::Relationships(it[rows].to_vec()),
                    Column::Cells(it) => Column::Cells(it[rows].to_vec()),
                    Column::Values(values, it) => Column::Values(values.clone(), it[rows].to_vec()),
                };
                (*slot, slice)
            });
            Self {
                len: rows.len(),
                columns: columns.collect(),
            }
        })
    }

    /// Appends the rows of a batch with columns of the same kinds. Returns whether it did.
    fn append(&mut self, other: &Self) -> bool {
        let is_alike =
            |(own, other): (&(Slot, Column<'v>), &(Slot, Column<'v>))| match (&own.1, &other.1) {
                _ if own.0 != other.0 => false,
                (Column::Values(own, _), Column::Values(other, _)) => {
                    std::rc::Rc::ptr_eq(own, other)
                }
                (own, other) => std::mem::discriminant(own) == std::mem::discriminant(other),
            };
        if self.columns.len() != other.columns.len()
            || !self.columns.iter().zip(&other.columns).all(is_alike)
        {
            return false;
        }
        for (own, other) in self.columns.iter_mut().zip(&other.columns) {
            match (&mut own.1, &other.1) {
                (Column::Cells(own), Column::Cells(other)) => own.extend_from_slice(other),
                (
                    Column::Nodes(own) | Column::Relationships(own) | Column::Values(_, own),
                    Column::Nodes(other) | Column::Relationships(other) | Column::Values(_, other),
                ) => own.extend_from_slice(other),
                _ => unreachable!("the columns are alike"),
            }
        }
        self.len += other.len;
        true
    }

    /// What it holds, with the values that it owns.
    fn bytes(&self) -> usize {
        let columns = self.columns.iter().map(|it| match &it.1 {
            Column::Values(values, rows) => {
                let owned = rows.iter().filter_map(|it| values.get(*it as usize));
                owned.map(Value::size_bytes).sum()
            }
            Column::Cells(_) => self.len * CELL_BYTES,
            Column::Nodes(_) | Column::Relationships(_) => self.len * size_of::<u32>(),
        });
        columns.sum()
    }
}

/// The nodes in one slot of all batches.
fn nodes_in(batches: &[Batch<'_>], slot: Slot) -> Vec<u32> {
    let mut nodes = Vec::with_capacity(batches.iter().map(|it| it.len).sum());
    for batch in batches {
        match batch.nodes(slot) {
            Some(column) => nodes.extend_from_slice(column),
            None => nodes.resize(nodes.len() + batch.len, NO_HANDLE),
        }
    }
    nodes
}

impl<'a: 'v, 'v> Executor<'a> {
    /// Gives a consumer the rows of some seeds. `first` counts the earlier seeds of the page.
    pub(in crate::execute) fn feed_seed_batch(
        &mut self,
        worker: &Worker<'a>,
        (inputs, seeds, first): (&Batch<'v>, &Expansion, u32),
        consumer: &mut dyn Consumer<'a, 'v>,
    ) -> Result<()> {
        let (fragment, batch) = (
            worker.fragment,
            self.seed_batch(worker, (inputs, seeds, first)),
        );
        let (yielders, steps) = (
            fragment.operators.len() - fragment.steps().len(),
            fragment.steps(),
        );
        self.budget.work(seeds.origins.len())?;
        for operator in &fragment.operators[..yielders] {
            self.count_rows(operator, batch.len);
        }
        for slot in &fragment.inputs {
            let wants = worker.hints.wants(*slot, Pace::Batches, 0);
            (worker.part).fetch(batch.nodes(*slot).unwrap_or_default(), &wants, Reach::Nodes)?;
        }
        if batch.len == 0 {
            return Ok(());
        }
        let (head, tail) = steps.split_at(batch.admitted(steps));
        if tail.is_empty() {
            return self.feed_steps(head, &batch, consumer).map(drop);
        }
        let mut slots = written_slots(&fragment.operators[..yielders + head.len()]);
        slots.extend(fragment.inputs.iter().chain([&worker.origin]));
        let mut waiting = Table::new(self.budget, slots.len());
        let mut flush = |it: &mut Self, waiting: &mut Table<'a>| {
            let input = Input {
                operators: tail,
                source: Some((&*waiting, &slots[..])),
                consumer: None,
            };
            let flow = it.produce(input, &mut |it| {
                consumer.take_row(it).map(|()| Flow::Continue)
            });
            waiting.clear();
            flow
        };
        let _ = self.produce_batches(head, &batch, &mut |it, batch| {
            let _ = it.each_row(&batch, &mut |it| waiting.save(&it.row, &slots))?;
            match waiting.len() >= WAITING_ROWS_MAX.get() {
                true => flush(it, &mut waiting),
                false => Ok(Flow::Continue),
            }
        })?;
        flush(self, &mut waiting).map(drop)
    }

    fn seed_batch(
        &mut self,
        worker: &Worker<'a>,
        (inputs, seeds, first): (&Batch<'v>, &Expansion, u32),
    ) -> Batch<'v> {
        let mut batch = inputs.pick(&seeds.origins);
        let origins = match worker.fragment.seeds {
            Seeds::Scan(_) => seeds.nodes.clone(),
            Seeds::Node(_) | Seeds::Edges(_) => (first..first + batch.len as u32).collect(),
        };
        batch.columns.push((worker.origin, Column::Nodes(origins)));
        if let Seeds::Edges(hop) = worker.fragment.seeds {
            batch.bind((hop, self.is_read), &seeds.relationships, &seeds.nodes);
            if !hop.distinct_from.is_empty() {
                let unused = positions(seeds.relationships.iter().enumerate().map(|(at, it)| {
                    batch.load(at, &mut self.row);
                    !self.is_taken(&hop.distinct_from, RelationshipId(widen(*it)))
                }));
                batch.retain(&unused);
            }
        }
        batch
    }

    fn count_rows(&mut self, operator: &Operator, rows: usize) {
        if let Some(counts) = &mut self.row_counts {
            counts[operator.number] += rows as u64;
        }
    }

    /// As [`Self::produce_batches`] for `before` and `last`, in a worker.
    pub(super) fn produce_fetched(
        &mut self,
        worker: &Worker<'a>,
        (before, last): (&'v [Operator], &'v Operator),
        first: &Batch<'v>,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        let (hint, mut size) = (
            worker.hint(last, Pace::Batches),
            first.len.clamp(1, BATCH_ROWS.get()),
        );
        let mut step = |it: &mut Self, batch: Batch<'v>| {
            it.step(last, batch, &mut size, &mut |it, batch| {
                it.count_rows(last, batch.len);
                sink(it, batch)
            })
        };
        let waits = |batch: &Batch<'v>| match (&last.op, &hint) {
            (Op::Optional(..), _) => true,
            (Op::Expand(hop, _), _) => matches!(hop.to, Target::Check(_)),
            (_, Some(hint)) => hint.wants.iter().any(|(slot, wants)| {
                (worker.part).lacks(batch.nodes(*slot).unwrap_or_default(), wants, hint.reach)
            }),
            (_, None) => false,
        };
        let (mut held, mut cells, mut bytes) = (Vec::<Batch<'v>>::new(), 0, self.budget.reserve());
        let fetch = |held: &[Batch<'v>]| match (&last.op, &hint) {
            (Op::Expand(hop, _), _) => fetch_pairs(worker, hop, held),
            (_, Some(hint)) => hint.wants.iter().try_for_each(|(slot, wants)| {
                (worker.part).fetch(&nodes_in(held, *slot), wants, hint.reach)
            }),
            (_, None) => Ok(()),
        };
        proceed!(self.produce_batches(before, first, &mut |it, batch| {
            if held.is_empty() && !waits(&batch) {
                return step(it, batch);
            }
            let more = batch.bytes();
            bytes.grow(more)?;
            cells += more / size_of::<u32>();
            // The plan of an optional match gets all rows at once, and holds them back itself.
            let is_optional = matches!(last.op, Op::Optional(..));
            if !(is_optional && held.last_mut().is_some_and(|it| it.append(&batch))) {
                held.push(batch);
            }
            if cells >= HELD_CELLS_MAX.get() {
                fetch(&held)?;
                for batch in held.drain(..) {
                    proceed!(step(it, batch));
                }
                cells = 0;
                bytes.clear();
            }
            Ok(Flow::Continue)
        }));
        if !held.is_empty() {
            fetch(&held)?;
        }
        for batch in held {
            proceed!(step(self, batch));
        }
        Ok(Flow::Continue)
    }
}

fn fetch_pairs(worker: &Worker<'_>, hop: &Hop, batches: &[Batch<'_>]) -> Result<()> {
    let Target::Check(to) = hop.to else {
        return Ok(());
    };
    let [nodes, others] = [hop.from, to].map(|it| nodes_in(batches, it));
    (worker.part).fetch_between([&nodes, &others], &worker.hints.hop(hop, Pace::Batches, 0))
}
