//! Runs the steps of a fragment on the batches of its seeds.
//!
//! A step that reads other partitions holds its batches back until it has many rows, so that they share one round.

use std::collections::VecDeque;

use engram_types::planted;

use super::gather::is_invariant;
use super::{BATCH_ROWS, Batch, BatchSink, Column, Consumer, Demand, positions};
use crate::error::Result;
use crate::execute::pushdown::{Step, Worker};
use crate::execute::{Executor, Flow, proceed};
use crate::plan::expression::Slot;
use crate::plan::fragments::Seeds;
use crate::plan::operator::{Hop, Op, Operator, Target};
use crate::store::pushdown::Reach;
use crate::store::{Expansion, NO_HANDLE};
use crate::transaction::widen;
use crate::value::{RelationshipId, Value};

/// The cells of the batches that one step holds back.
const HELD_CELLS_MAX: planted::Limit = planted::limit(if cfg!(test) { 64 } else { 512 << 10 }, 64);
/// What such a cell takes at most, without a value that it owns.
const CELL_BYTES: usize = 24;

impl<'v> Batch<'v> {
    /// The slots that differ between these rows, or hold entities. The current row has the others.
    pub fn of_rows(values: &[Value], len: usize, slots: &[Slot]) -> Self {
        let columns = slots.iter().enumerate().filter_map(|(at, slot)| {
            let column = Vec::from_iter(values.iter().skip(at).step_by(slots.len()).cloned());
            (!is_invariant(&column)).then(|| (*slot, Column::of(column)))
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
            let wants = worker.hints.wants(*slot, 0);
            (worker.part).fetch(batch.nodes(*slot).unwrap_or_default(), &wants, Reach::Nodes)?;
        }
        if batch.len == 0 {
            return Ok(());
        }
        let reduces = fragment.shared_consumer();
        let flow = match reduces.and_then(|it| Some((it, self.step_of(it)?))) {
            Some((last, step)) if step.1.is_nested => {
                self.run_fetched(step, (steps, last), batch, &mut |it, batch| {
                    it.feed_batch(batch, consumer)
                })
            }
            _ => self.feed_steps(steps, batch, consumer),
        };
        flow.map(drop)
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

    /// `None` unless the operator holds batches back for a round.
    pub(super) fn step_of(&self, operator: &Operator) -> Option<(&'a Worker<'a>, &'a Step)> {
        let worker = self.worker.filter(|_| !self.is_dry)?;
        Some((worker, worker.steps.get(&operator.number)?))
    }

    /// As [`Self::run_steps`] for `before` and `last`, in a worker. A sort or an aggregation only fetches.
    pub(super) fn run_fetched(
        &mut self,
        (worker, step): (&Worker<'a>, &Step),
        (before, last): (&'v [Operator], &'v Operator),
        first: Batch<'v>,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        let (part, pace) = (
            worker.part,
            &mut self.pace(Demand::HOLDING).at_least(first.len),
        );
        let mut run = |it: &mut Self, batch: Batch<'v>| match last.op.operands().is_empty() {
            true => it.step(last, batch, pace, sink),
            false => sink(it, batch),
        };
        let needs_dry_run = |batch: &Batch<'v>| match &last.op {
            Op::Expand(hop, _) => {
                batch.nodes(hop.from).is_none()
                    || matches!(hop.to, Target::Check(it) if batch.nodes(it).is_none())
            }
            Op::Optional(..) => last.joint_plan().is_none(),
            _ => step.is_nested,
        };
        let waits = |batch: &Batch<'v>| match (&last.op, &step.hint) {
            (Op::Optional(..), _) => true,
            (Op::Expand(hop, _), _) if matches!(hop.to, Target::Check(_)) => true,
            (_, Some(hint)) => hint.wants.iter().any(|(slot, wants)| {
                part.lacks(batch.nodes(*slot).unwrap_or_default(), wants, hint.reach)
            }),
            (_, None) => needs_dry_run(batch),
        };
        let mut release = |it: &mut Self, held: &mut VecDeque<Batch<'v>>, have_waited: bool| {
            let batches = &*held.make_contiguous();
            match (&last.op, &step.hint) {
                _ if !have_waited || batches.is_empty() => {}
                (Op::Expand(hop, _), _) => fetch_pairs(worker, hop, batches)?,
                (_, Some(hint)) => {
                    for (slot, wants) in &hint.wants {
                        part.fetch(&nodes_in(batches, *slot), wants, hint.reach)?;
                    }
                }
                (_, None) => {}
            }
            // A dry run may end early, and then a miss shows that another is due.
            let mut misses = None;
            while let Some(batch) = held.pop_front() {
                if misses != Some(part.misses()) && needs_dry_run(&batch) {
                    let batches = std::iter::once(&batch).chain(&*held);
                    it.fetch_by_dry_runs(worker, last, batches.collect())?;
                    misses = Some(part.misses());
                }
                proceed!(run(it, batch));
            }
            Ok(Flow::Continue)
        };
        let (mut held, mut cells, mut bytes) = (VecDeque::new(), 0, self.budget.reserve());
        proceed!(
            self.run_steps(before, first, Demand::HOLDING, &mut |it, batch| {
                if held.is_empty() && !waits(&batch) {
                    held.push_back(batch);
                    return release(it, &mut held, false);
                }
                let more = batch.bytes();
                bytes.grow(more)?;
                cells += more / size_of::<u32>();
                // The plan of an optional match gets all rows at once, and holds them back itself.
                let is_joined = matches!(last.op, Op::Optional(..))
                    && !needs_dry_run(&batch)
                    && (held.back_mut()).is_some_and(|it: &mut Batch<'v>| it.append(&batch));
                held.extend((!is_joined).then_some(batch));
                if cells >= HELD_CELLS_MAX.get() {
                    proceed!(release(it, &mut held, true));
                    cells = 0;
                    bytes.clear();
                }
                Ok(Flow::Continue)
            })
        );
        release(self, &mut held, true)
    }
}

fn fetch_pairs(worker: &Worker<'_>, hop: &Hop, batches: &[Batch<'_>]) -> Result<()> {
    let Target::Check(to) = hop.to else {
        return Ok(());
    };
    let [nodes, others] = [hop.from, to].map(|it| nodes_in(batches, it));
    (worker.part).fetch_between([&nodes, &others], &worker.hints.hop(hop, 0))
}
