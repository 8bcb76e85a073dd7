//! Groups rows and aggregates them.

use super::entities::IdOrder;
use super::table::Groups;
use super::{Executor, Flow, Input, Sink, proceed};
use crate::error::Result;
use crate::functions::Aggregator;
use crate::plan::operator::{Aggregate, AggregateCall};
use crate::value::Value;

impl<'a> Executor<'a> {
    pub(super) fn aggregate(
        &mut self,
        aggregate: &Aggregate,
        input: Input<'_>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let Aggregate { keys, calls } = aggregate;
        let fresh = || {
            calls
                .iter()
                .map(|it| Aggregator::new(it.aggregation, it.distinct))
        };
        let (mut groups, mut held) = (Groups::new(self.budget), self.budget.reserve());
        // One for each call of each group.
        let mut aggregators: Vec<Aggregator> = Vec::new();
        let mut values = Vec::new();
        if keys.is_empty() {
            // Without keys there is one group even if there are no rows.
            groups.number(&mut values)?;
            aggregators.extend(fresh());
        }
        self.consume(input, |it| {
            let mut first = 0;
            if !keys.is_empty() {
                for (_, key) in keys {
                    values.push(it.evaluate(key)?);
                }
                first = groups.number(&mut values)? * calls.len();
            }
            if first == aggregators.len() {
                held.grow(calls.len() * size_of::<Aggregator>())?;
                aggregators.extend(fresh());
            }
            for (call, aggregator) in calls.iter().zip(&mut aggregators[first..]) {
                held.grow(it.accumulate(call, aggregator, &mut values)?)?;
            }
            Ok(())
        })?;
        let mut aggregators = aggregators.into_iter();
        for key in groups.keys() {
            self.budget.work(1)?;
            for ((slot, _), value) in keys.iter().zip(key) {
                self.row[*slot] = value.clone();
            }
            for (call, aggregator) in calls.iter().zip(&mut aggregators) {
                self.row[call.slot] = aggregator.finish()?;
            }
            proceed!(sink(self));
        }
        Ok(Flow::Continue)
    }

    /// Returns the bytes that the aggregator has gained. `arguments` is empty before and after.
    #[inline]
    fn accumulate(
        &mut self,
        call: &AggregateCall,
        aggregator: &mut Aggregator,
        arguments: &mut Vec<Value>,
    ) -> Result<usize> {
        for argument in &call.arguments {
            let value = self.evaluate(argument)?;
            if call.distinct {
                self.weigh(&value)?;
            }
            arguments.push(value);
        }
        let order = IdOrder::new(&self.graph);
        let bytes = aggregator.add(arguments, &order)?;
        arguments.clear();
        order.check().map(|()| bytes)
    }
}
