//! Gives all rows of an input to an operator that reads them before it yields one.

use super::{BATCH_ROWS, Batch, Demand, Pace, Partial, Task};
use crate::error::Result;
use crate::execute::{Executor, Flow, Input};
use crate::plan::expression::{Expr, Slot};
use crate::plan::operator::{Op, Operator, Scan};

/// An operator that reads all of its input before it yields a row.
pub(in crate::execute) trait Consumer<'a, 'v> {
    /// Takes the current row.
    fn take_row(&mut self, executor: &mut Executor<'a>) -> Result<()>;

    /// Whether [`Self::take_batch`] can save work.
    fn reads_columns(&self) -> bool {
        false
    }

    /// Removes from a batch the rows that it can deal with in columns. It gets the others one by one.
    fn take_batch(&mut self, _: &mut Executor<'a>, _: &mut Batch<'v>) -> Result<()> {
        Ok(())
    }

    /// Removes from a batch rows that it would not keep, before these items are projected. That must hide no error.
    fn thin(&self, _: &Executor<'a>, _: &'v [(Slot, Expr)], _: &mut Batch<'v>) {}

    /// What another thread can do for it with later rows, if anything.
    fn task(&self) -> Option<Task<'v>>;

    /// Hands over what it has made of the rows of a task.
    fn take_partial(&mut self) -> Partial;

    /// Has the same effect as taking the rows of the task.
    fn merge(&mut self, executor: &mut Executor<'a>, partial: Partial) -> Result<()>;
}

impl<'a: 'v, 'v> Executor<'a> {
    pub(in crate::execute) fn feed(
        &mut self,
        input: Input<'v>,
        consumer: &mut dyn Consumer<'a, 'v>,
    ) -> Result<()> {
        if let Some(pipeline) = self.scanned(input) {
            return self.consume(pipeline.before, |it| it.feed_scan(&pipeline, consumer));
        }
        let whole = input.with_demand(Demand::of(consumer));
        let projection = (whole.operators.last())
            .filter(|it| matches!(it.op, Op::Project(_)) && self.pushed(whole).is_none());
        let before = projection.map_or(whole, |it| whole.before(it));
        let pace = &mut self.pace(whole.demand);
        let _ = self.produce(before, &mut |it, batch| {
            it.feed_projected(projection, batch, pace, consumer)
        })?;
        self.vacate(input.consumer)
    }

    /// Gives a consumer the rows that the operators after a scan make of these nodes.
    pub(in crate::execute) fn feed_nodes(
        &mut self,
        operators: &'v [Operator],
        nodes: &[u32],
        consumer: &mut dyn Consumer<'a, 'v>,
    ) -> Result<()> {
        let Op::Scan(Scan { slot, .. }) = operators[0].op else {
            unreachable!("the pipeline starts from a scan")
        };
        let pace = self.pace(self.demand_of(consumer));
        for nodes in nodes.chunks(BATCH_ROWS.get()) {
            self.budget.work(nodes.len())?;
            self.count_rows(&operators[0], nodes.len());
            let batch = Batch::of_nodes(slot, nodes.to_vec());
            let _ = self.emit(batch, &pace, &mut |it, batch| {
                it.feed_steps(&operators[1..], batch, consumer)
            })?;
        }
        Ok(())
    }

    pub(super) fn demand_of(&self, consumer: &dyn Consumer<'a, 'v>) -> Demand {
        match self.worker {
            Some(_) => Demand::HOLDING,
            None => Demand::of(consumer),
        }
    }

    /// Gives a consumer the rows that the steps make of a batch.
    pub(super) fn feed_steps(
        &mut self,
        steps: &'v [Operator],
        first: Batch<'v>,
        consumer: &mut dyn Consumer<'a, 'v>,
    ) -> Result<Flow> {
        let demand = self.demand_of(consumer);
        let projection = steps.last().filter(|it| {
            matches!(it.op, Op::Project(_)) && !self.step_of(it).is_some_and(|it| it.1.is_nested)
        });
        let before = &steps[..steps.len() - usize::from(projection.is_some())];
        let pace = &mut self.pace(demand).at_least(first.len);
        let demand = projection.map_or(demand, |it| demand.through(&it.op));
        self.run_steps(before, first, demand, &mut |it, batch| {
            it.feed_projected(projection, batch, pace, consumer)
        })
    }

    /// The consumer drops the rows that it would not keep before they are projected.
    fn feed_projected(
        &mut self,
        projection: Option<&'v Operator>,
        mut batch: Batch<'v>,
        pace: &mut Pace,
        consumer: &mut dyn Consumer<'a, 'v>,
    ) -> Result<Flow> {
        if !batch.is_current_row() {
            match projection.map(|it| &it.op) {
                Some(Op::Project(items)) => consumer.thin(self, items, &mut batch),
                _ => consumer.thin(self, &[], &mut batch),
            }
        }
        let mut take = |it: &mut Self, batch| it.feed_batch(batch, consumer);
        match projection {
            _ if batch.len == 0 => Ok(Flow::Continue),
            Some(projection) => self.step(projection, batch, pace, &mut take),
            None => take(self, batch),
        }
    }

    pub(super) fn feed_batch(
        &mut self,
        mut batch: Batch<'v>,
        consumer: &mut dyn Consumer<'a, 'v>,
    ) -> Result<Flow> {
        if !batch.is_current_row() {
            consumer.take_batch(self, &mut batch)?;
        }
        self.each_row(&batch, &mut |it| {
            consumer.take_row(it).map(|()| Flow::Continue)
        })
    }
}
