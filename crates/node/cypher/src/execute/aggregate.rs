//! Groups rows and aggregates them.

use engram_types::value::Cell;
use rustc_hash::FxHashMap;

use super::batch::{Batch, Consumer, Partial, Task, Texts};
use super::entities::IdOrder;
use super::pushdown::{Merging, Sample};
use super::table::Groups;
use super::{Executor, Flow, Input, Sink, proceed};
use crate::budget::{Budget, Reservation};
use crate::error::Result;
use crate::functions::{Aggregation, Aggregator, GraphFunction, Kind};
use crate::plan::expression::{Expr, Slot};
use crate::plan::fragments::Fragment;
use crate::plan::operator::{Aggregate, AggregateCall};
use crate::store::Store;
use crate::store::pushdown::{Form, Part};
use crate::value::{NodeId, Value};

/// Enough for a type and the labels of both ends.
const NAMED_KEYS_MAX: usize = 3;

impl<'a> Executor<'a> {
    pub(super) fn aggregate(
        &mut self,
        aggregate: &Aggregate,
        input: Input<'_>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let Aggregate { keys, calls } = aggregate;
        let is_unordered =
            |it: &AggregateCall| Aggregator::can_be_unordered(it.aggregation, it.distinct);
        let (budget, reduced) = (
            self.budget,
            calls.iter().all(is_unordered).then_some(Form::Groups),
        );
        let state = self.feed_new(input, reduced, |form| match form {
            Some(Form::Groups) => Aggregating::new(budget, aggregate, Aggregator::unordered),
            _ => Aggregating::new(budget, aggregate, Aggregator::new),
        })?;
        let mut aggregators = state.aggregators.into_iter();
        for key in state.groups.keys() {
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

    /// The group of each row of a batch, if the keys can be computed on its columns.
    pub(super) fn group_batch(
        &self,
        keys: &[(Slot, Expr)],
        batch: &Batch<'_>,
        groups: &mut Groups<'_>,
    ) -> Result<Option<Vec<usize>>> {
        let numbers = self.number_batch(keys, batch, groups)?;
        if let Some((worker, numbers)) = self.worker.zip(numbers.as_ref())
            && !keys.is_empty()
        {
            groups.note_origins(numbers, batch.nodes(worker.origin).unwrap_or_default());
        }
        Ok(numbers)
    }

    /// The group of the current row, which has this key. Leaves `key` empty.
    #[inline]
    pub(super) fn group_row(&self, key: &mut Vec<Value>, groups: &mut Groups<'_>) -> Result<usize> {
        let number = groups.number(key)?;
        groups.note_origins(&[number], self.origin().as_slice());
        Ok(number)
    }

    fn number_batch(
        &self,
        keys: &[(Slot, Expr)],
        batch: &Batch<'_>,
        groups: &mut Groups<'_>,
    ) -> Result<Option<Vec<usize>>> {
        if keys.is_empty() {
            return Ok(Some(vec![0; batch.len]));
        }
        if keys.len() <= NAMED_KEYS_MAX
            && let Some(named) = keys
                .iter()
                .map(|it| self.named(&it.1, batch))
                .collect::<Option<Vec<_>>>()
        {
            return group_named(&named, batch.len, groups).map(Some);
        }
        let mut texts = Vec::from_iter(keys.iter().map(|_| Texts::default()));
        let columns: Option<Vec<_>> = (keys.iter().zip(&mut texts))
            .map(|(key, texts)| self.cells_with(&key.1, batch, texts))
            .collect();
        columns.map(|it| groups.numbers(&it)).transpose()
    }

    /// `None` unless the key is `type(r)`, `labels(n)` or `labels(n)[0]`.
    fn named<'s>(&'s self, key: &Expr, batch: &'s Batch<'_>) -> Option<Named<'s>> {
        let (call, is_first) = match key {
            Expr::Index(list, at) if matches!(**at, Expr::Constant(Value::Int(0))) => {
                (&**list, true)
            }
            _ => (key, false),
        };
        let Expr::Function(function, arguments) = call else {
            return None;
        };
        match (function.kind, &arguments[..]) {
            (Kind::Graph(GraphFunction::Type), [Expr::Slot(slot)]) if !is_first => {
                let types = self.columns?.types(batch.relationships(*slot)?)?;
                Some(Named {
                    classes: types.iter().map(|it| it.0 as usize).collect(),
                    value: Box::new(move |at: usize| self.graph.name(types[at]).map(Value::from)),
                })
            }
            (Kind::Graph(GraphFunction::Labels), [Expr::Slot(slot)]) => {
                let nodes = batch.nodes(*slot)?;
                Some(Named {
                    classes: self.columns()?.label_sets(nodes)?,
                    value: Box::new(move |at: usize| {
                        let mut names = self
                            .graph
                            .label_names(NodeId(nodes[at].into()))?
                            .into_iter();
                        Ok(match is_first {
                            true => Value::from(names.next()),
                            false => Value::List(names.collect()),
                        })
                    }),
                })
            }
            _ => None,
        }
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

/// A key made of names, for each row of a batch. Rows of one class have the same value.
struct Named<'s> {
    classes: Vec<usize>,
    value: Box<dyn Fn(usize) -> Result<Value> + 's>,
}

/// The group of each row. It looks up each combination of names once.
fn group_named(keys: &[Named<'_>], rows: usize, groups: &mut Groups<'_>) -> Result<Vec<usize>> {
    let mut known = FxHashMap::<[usize; NAMED_KEYS_MAX], usize>::default();
    let mut numbers = Vec::with_capacity(rows);
    for at in 0..rows {
        let classes: [usize; NAMED_KEYS_MAX] =
            std::array::from_fn(|key| keys.get(key).map_or(0, |it| it.classes[at]));
        numbers.push(match known.get(&classes).copied() {
            Some(number) => number,
            None => {
                let values = keys.iter().map(|it| (it.value)(at));
                let number = groups.number(&mut values.collect::<Result<Vec<_>>>()?)?;
                known.insert(classes, number);
                number
            }
        });
    }
    Ok(numbers)
}

pub(super) struct Aggregating<'a, 'v> {
    new_aggregator: fn(Aggregation, bool) -> Aggregator,
    aggregate: &'v Aggregate,
    groups: Groups<'a>,
    /// One for each call of each group.
    aggregators: Vec<Aggregator>,
    /// Empty between rows.
    values: Vec<Value>,
    held: Reservation<'a>,
    /// Only if its single group is the record of a page.
    pub sample: Option<Sample>,
}

impl<'a, 'v> Aggregating<'a, 'v> {
    pub fn new(
        budget: &'a Budget<'a>,
        aggregate: &'v Aggregate,
        new_aggregator: fn(Aggregation, bool) -> Aggregator,
    ) -> Result<Self> {
        let mut state = Self {
            new_aggregator,
            aggregate,
            groups: Groups::new(budget),
            aggregators: Vec::new(),
            values: Vec::new(),
            held: budget.reserve(),
            sample: None,
        };
        if aggregate.keys.is_empty() {
            // Without keys there is one group even if there are no rows.
            state.groups.number(&mut state.values)?;
            state.add_aggregators()?;
        }
        Ok(state)
    }

    /// Its aggregators must be unordered.
    pub fn emit(mut self, part: &dyn Part) -> Result<()> {
        let (calls, mut aggregators) = (self.aggregate.calls.len(), self.aggregators.drain(..));
        self.groups.emit(part, |_, record| {
            record.extend(aggregators.by_ref().take(calls).map(Aggregator::export));
        })
    }

    /// Gives new groups their aggregators.
    #[inline]
    fn add_aggregators(&mut self) -> Result<()> {
        let calls = &self.aggregate.calls;
        while self.aggregators.len() < self.groups.len() * calls.len() {
            self.held.grow(calls.len() * size_of::<Aggregator>())?;
            self.aggregators.extend(
                calls
                    .iter()
                    .map(|it| (self.new_aggregator)(it.aggregation, it.distinct)),
            );
        }
        Ok(())
    }
}

impl<'a: 'v, 'v> Consumer<'a, 'v> for Aggregating<'a, 'v> {
    fn take_row(&mut self, executor: &mut Executor<'a>) -> Result<()> {
        let (Aggregate { keys, calls }, mut first) = (self.aggregate, 0);
        if !keys.is_empty() {
            for (_, key) in keys {
                self.values.push(executor.evaluate(key)?);
            }
            first = executor.group_row(&mut self.values, &mut self.groups)? * calls.len();
            self.add_aggregators()?;
        }
        for (call, aggregator) in calls.iter().zip(&mut self.aggregators[first..]) {
            self.held
                .grow(executor.accumulate(call, aggregator, &mut self.values)?)?;
        }
        Ok(())
    }

    fn take_batch(&mut self, executor: &mut Executor<'a>, batch: &mut Batch<'v>) -> Result<()> {
        let Aggregate { keys, calls } = self.aggregate;
        let arguments = calls.iter().map(|call| match &call.arguments[..] {
            [] => Some(vec![Cell::Boolean(true); batch.len].into()),
            [argument] => executor.cells(argument, batch),
            _ => None,
        });
        let Some(arguments) = arguments.collect::<Option<Vec<_>>>() else {
            return Ok(());
        };
        let Some(groups) = executor.group_batch(keys, batch, &mut self.groups)? else {
            return Ok(());
        };
        self.add_aggregators()?;
        let (order, mut bytes) = (IdOrder::new(&executor.graph), 0);
        for (at, group) in groups.into_iter().enumerate() {
            for (cells, aggregator) in arguments
                .iter()
                .zip(&mut self.aggregators[group * calls.len()..])
            {
                bytes += aggregator.add_cell(&cells[at], &order)?;
            }
        }
        if let Some(least) = self.sample.as_mut().and_then(|it| it.add(batch.len)) {
            (self.aggregators.iter_mut()).for_each(|it| it.allow_repeats_from(least));
        }
        *batch = Batch::default();
        order.check().and_then(|()| self.held.grow(bytes))
    }

    fn reads_columns(&self) -> bool {
        true
    }

    fn task(&self) -> Option<Task<'v>> {
        let mut unused = self
            .aggregate
            .calls
            .iter()
            .map(|it| Aggregator::new(it.aggregation, it.distinct));
        (unused.all(|it| it.can_merge()) && self.aggregators.iter().all(Aggregator::can_merge))
            .then_some(Task::Aggregate(self.aggregate))
    }

    fn take_partial(&mut self) -> Partial {
        Partial {
            values: self.groups.take_keys(),
            aggregators: std::mem::take(&mut self.aggregators),
            ..Partial::default()
        }
    }

    fn merge(&mut self, executor: &mut Executor<'a>, partial: Partial) -> Result<()> {
        let Aggregate { keys, calls } = self.aggregate;
        let groups = self.groups.merge(&partial.values, keys.len())?;
        self.add_aggregators()?;
        let (order, mut parts) = (
            IdOrder::new(&executor.graph),
            partial.aggregators.into_iter(),
        );
        for group in groups {
            for (aggregator, part) in self.aggregators[group * calls.len()..][..calls.len()]
                .iter_mut()
                .zip(&mut parts)
            {
                self.held.grow(aggregator.merge(part, &order)?)?;
            }
        }
        order.check()
    }
}

impl<'a: 'v, 'v> Merging<'a, 'v> for Aggregating<'a, 'v> {
    fn take_record(
        &mut self,
        executor: &mut Executor<'a>,
        _: &Fragment<'_>,
        form: Form,
        record: &mut Vec<Value>,
    ) -> Result<()> {
        let (Aggregate { keys, calls }, mut first) = (self.aggregate, 0);
        if !keys.is_empty() {
            self.values.extend(record.drain(..keys.len()));
            first = self.groups.number(&mut self.values)? * calls.len();
            self.add_aggregators()?;
        }
        let (order, mut operands) = (IdOrder::new(&executor.graph), &record[..]);
        for (call, aggregator) in calls.iter().zip(&mut self.aggregators[first..]) {
            let count = if form == Form::Groups {
                1
            } else {
                call.arguments.len()
            };
            let own = operands.split_off(..count).unwrap_or_default();
            self.held.grow(match (form, own) {
                (Form::Groups, [exported]) => aggregator.absorb(exported, &order)?,
                _ => aggregator.add(own, &order)?,
            })?;
        }
        order.check()
    }

    fn is_certain(&self) -> bool {
        self.aggregators.iter().all(Aggregator::is_certain)
    }
}
