//! The operators that keep nothing from one batch to the next.

use super::{Batch, BatchSink, Column, Demand, Pace};
use crate::error::Result;
use crate::execute::{Executor, Flow, Sink, proceed};
use crate::plan::expression::{Expr, Slot};
use crate::plan::operator::{Op, Operator};

impl<'a: 'v, 'v> Executor<'a> {
    /// Gives `sink` the batches that such operators make of `first`.
    pub(super) fn run_steps(
        &mut self,
        operators: &'v [Operator],
        first: Batch<'v>,
        demand: Demand,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        let Some((last, before)) = operators.split_last() else {
            if self.worker.is_none() {
                return sink(self, first);
            }
            for slice in first.slices() {
                proceed!(sink(self, slice));
            }
            return Ok(Flow::Continue);
        };
        if let Some(step) = self.step_of(last) {
            return self.run_fetched(step, (before, last), first, sink);
        }
        let pace = &mut self.pace(demand).at_least(first.len);
        self.run_steps(before, first, demand.through(&last.op), &mut |it, batch| {
            it.step(last, batch, pace, sink)
        })
    }

    /// As [`Self::operate_on_batch`], and counts the rows.
    pub(super) fn step(
        &mut self,
        operator: &'v Operator,
        batch: Batch<'v>,
        pace: &mut Pace,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        if self.row_counts.is_none() {
            return self.operate_on_batch(operator, batch, pace, sink);
        }
        self.operate_on_batch(operator, batch, pace, &mut |it, batch| {
            it.count_rows(operator, batch.len);
            sink(it, batch)
        })
    }

    /// Gives `sink` the batches that an operator makes of one.
    pub(in crate::execute) fn operate_on_batch(
        &mut self,
        operator: &'v Operator,
        batch: Batch<'v>,
        pace: &mut Pace,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        match &operator.op {
            Op::Prefetch(_) => sink(self, batch),
            Op::Filter(conditions) => self.filter(conditions, batch, sink),
            Op::Project(items) => self.project(items, batch, pace, sink),
            Op::Scan(scan) => self.scan(scan, &batch, pace, sink),
            Op::Expand(hop, seek) => self.expand((hop, seek.as_deref()), &batch, pace, sink),
            Op::VariableExpand(it) if let Some(flow) = self.expand_levels(it, &batch, sink) => flow,
            _ if let Some(plan) = self.joined_plan(operator, &batch, pace) => {
                self.optional_batch(plan, &batch, pace.demand, sink)
            }
            op => {
                let (slots, nested) = (self.gathered_slots(operator, pace), pace.nested());
                self.by_rows((&batch, slots), pace, sink, &mut |it, sink| {
                    it.operate_on_row(op, nested, sink)
                })
            }
        }
    }

    /// The operators whose rows share no work. `nested` is what is demanded of their plans.
    fn operate_on_row(&mut self, op: &Op, nested: Demand, sink: Sink<'_, 'a>) -> Result<Flow> {
        if !self.program.csv_origins.is_empty() {
            self.graph.line = self.current_line();
        }
        match op {
            Op::Select(select) => self.select(select, sink),
            Op::LoadCsv(load) => self.load_csv(load, sink),
            Op::Lookup(lookup) => self.lookup(lookup, sink),
            Op::Ends(ends) => self.ends(ends, sink),
            Op::NeighborJoin(join) => self.neighbor_join(join, sink),
            Op::CountNodes(label, slot) => self.count_nodes(*label, *slot, sink),
            Op::VariableExpand(expand) => self.variable_expand(expand, sink),
            Op::Shortest(shortest) => self.shortest(shortest, sink),
            Op::Repeat(repeat) => self.repeat(repeat, sink),
            Op::Path(parts) => self.build_path(parts).and_then(|()| sink(self)),
            Op::Unwind(list, slot) => self.unwind(list, *slot, sink),
            Op::Optional(plan, slots) => self.optional((plan, slots), nested, sink),
            Op::Apply(plan) => self.run_once(plan, nested, sink),
            Op::Run(plan) => self.run_through(plan).and_then(|()| sink(self)),
            Op::Union(plans) => self.union(plans, nested, sink),
            Op::Call(call) => self.call(call, sink),
            Op::Show(listing, columns) => self.show(*listing, columns, sink),
            Op::Create(creations) => self.create(creations, false).and_then(|()| sink(self)),
            Op::Merge(merge) => self.merge(merge, sink),
            Op::Update(updates) => self.update(updates).and_then(|()| sink(self)),
            Op::Delete { detach, targets } => {
                self.delete(*detach, targets).and_then(|()| sink(self))
            }
            Op::Scan(_)
            | Op::Expand(..)
            | Op::Count(_)
            | Op::HashJoin(_)
            | Op::Prefetch(_)
            | Op::LookAhead(_)
            | Op::Filter(_)
            | Op::Project(_)
            | Op::Distinct(_)
            | Op::Aggregate(_)
            | Op::Sort(_)
            | Op::Slice(_)
            | Op::Batches(_)
            | Op::Eager(_) => unreachable!("the operator takes its rows together"),
        }
    }

    fn filter(
        &mut self,
        conditions: &'v [Expr],
        mut batch: Batch<'v>,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        if batch.is_current_row() {
            return match self.all_hold(conditions)? {
                true => sink(self, batch),
                false => Ok(Flow::Continue),
            };
        }
        // An error counts only if the consumer wants more than the rows before it.
        let mut failure = None;
        for condition in conditions {
            self.budget.work(batch.len / 8)?;
            let rows = self.true_rows(condition, &batch).unwrap_or_else(|| {
                let mut rows = Vec::new();
                for at in 0..batch.len {
                    batch.load(at, &mut self.row);
                    match self.test(condition) {
                        Ok(truth) => rows.extend((truth == Some(true)).then_some(at as u32)),
                        Err(error) => {
                            failure = Some((error, batch.pick(&[at as u32])));
                            break;
                        }
                    }
                }
                rows
            });
            if rows.is_empty() {
                batch.len = 0;
                break;
            }
            batch.retain(&rows);
        }
        if batch.len > 0 {
            proceed!(sink(self, batch));
        }
        failure.map_or(Ok(Flow::Continue), |(error, row)| {
            self.note_failure(&row, 0);
            Err(error)
        })
    }

    fn project(
        &mut self,
        mut items: &'v [(Slot, Expr)],
        mut batch: Batch<'v>,
        pace: &mut Pace,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        while let [(slot, expr), others @ ..] = items
            && !batch.is_current_row()
            && pace.admits(batch.columns.len() + 1)
        {
            let column = match expr {
                Expr::Slot(source) if let Some(column) = batch.column(*source) => column.clone(),
                _ if let Some(cells) = self.cells(expr, &batch) => {
                    Column::Cells(cells.into_owned())
                }
                _ => break,
            };
            batch.columns.push((*slot, column));
            items = others;
        }
        if items.is_empty() {
            return sink(self, batch);
        }
        let mut held = self.budget.reserve();
        let mut step = |it: &mut Self, sink: Sink<'_, 'a>| {
            held.clear();
            for (slot, expr) in items {
                let value = it.evaluate(expr)?;
                held.grow(expr.new_bytes(&value))?;
                it.row[*slot] = value;
            }
            sink(it)
        };
        if batch.is_current_row() {
            return step(self, &mut |it| sink(it, Batch::current()));
        }
        let slots = Vec::from_iter(items.iter().map(|it| it.0));
        self.by_rows((&batch, &slots), pace, sink, &mut step)
    }
}
