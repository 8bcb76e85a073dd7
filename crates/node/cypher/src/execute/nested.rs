//! Operators that run plans of their own, or hold rows back until the store has fetched for them.

use engram_types::planted;

use super::batch::{BatchSink, Demand, Pace};
use super::table::{Groups, Table};
use super::{Executor, Flow, Input, Sink, proceed};
use crate::error::Result;
use crate::plan::expression::{Expr, Slot, Subquery, SubqueryResult};
use crate::plan::operator::{HashJoin, Operator, Plan, Prefetch};
use crate::store::{Store, Way};
use crate::value::{NodeId, Value};

/// The rows of a batch for the store's prefetching. Batches start small, so that a `LIMIT` reads little.
pub(super) const PREFETCH_ROWS_MAX: planted::Limit = planted::limit(1024, 32);
pub(super) const PREFETCH_ROWS_MIN: planted::Limit = planted::limit(64, 8);
/// A fragment fetches single values instead of records, so it takes more rows.
const FRAGMENT_PREFETCH_ROWS_MAX: planted::Limit = planted::limit(16 << 10, 48);

/// The build side of a hash join.
struct JoinTable<'a> {
    rows: Table<'a>,
    keys: Groups<'a>,
    /// The rows of each key.
    members: Vec<Vec<usize>>,
    _held: crate::budget::Reservation<'a>,
}

impl<'a> Executor<'a> {
    pub(super) fn optional(
        &mut self,
        (plan, slots): (&[Operator], &[Slot]),
        demand: Demand,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let mut has_rows = false;
        let flow = self.run_once(plan, demand, &mut |it| {
            has_rows = true;
            sink(it)
        })?;
        if has_rows {
            return Ok(flow);
        }
        slots.iter().for_each(|&it| self.row[it] = Value::Null);
        sink(self)
    }

    pub(super) fn union(
        &mut self,
        plans: &[Plan],
        demand: Demand,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        for plan in plans {
            proceed!(self.run(plan, demand, sink));
        }
        Ok(Flow::Continue)
    }

    pub(super) fn subquery(&mut self, subquery: &Subquery) -> Result<Value> {
        let (mut count, mut values, mut held) = (0, Vec::new(), self.budget.reserve());
        let (demand, flow) = match subquery.result {
            SubqueryResult::Exists | SubqueryResult::First(_) => (Demand::FIRST, Flow::Stop),
            SubqueryResult::Count | SubqueryResult::Collect(_) => (Demand::ALL, Flow::Continue),
        };
        let _ = self.run(&subquery.plan, demand, &mut |it| {
            count += 1;
            if let SubqueryResult::Collect(expr) | SubqueryResult::First(expr) = &subquery.result {
                let value = it.evaluate(expr)?;
                held.grow(value.size_bytes())?;
                values.push(value);
            }
            Ok(flow)
        })?;
        match subquery.result {
            SubqueryResult::Exists => Ok(Value::Bool(count > 0)),
            SubqueryResult::Count => Ok(Value::Int(count)),
            SubqueryResult::Collect(_) => Value::list(values),
            SubqueryResult::First(_) => Ok(values.pop().unwrap_or_default()),
        }
    }

    pub(super) fn hash_join<'v>(
        &mut self,
        (operator, join): (&'v Operator, &HashJoin),
        input: Input<'v>,
        pace: &mut Pace,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow>
    where
        'a: 'v,
    {
        let (mut built, mut key) = (None, Vec::new());
        let mut probe = |it: &mut Self, sink: Sink<'_, 'a>| {
            let table = match &mut built {
                Some(table) => table,
                None => built.insert(it.build(join)?),
            };
            if table.members.is_empty() || !it.join_key(&join.probe_keys, &mut key)? {
                return Ok(Flow::Continue);
            }
            let members = table.keys.find(&key)?.map(|it| &table.members[it]);
            for &at in members.into_iter().flatten() {
                it.budget.work(1)?;
                it.load(table.rows.row(at), &join.saved);
                proceed!(sink(it));
            }
            Ok(Flow::Continue)
        };
        let slots = self.gathered_slots(operator, pace);
        self.produce(input, &mut |it, batch| {
            it.by_rows((&batch, slots), pace, sink, &mut probe)
        })
    }

    /// Returns false if a part of the key is null, which equals nothing.
    fn join_key(&mut self, parts: &[Expr], key: &mut Vec<Value>) -> Result<bool> {
        key.clear();
        for part in parts {
            key.push(self.evaluate(part)?);
        }
        Ok(!key.iter().any(Value::is_null))
    }

    fn build(&mut self, join: &HashJoin) -> Result<JoinTable<'a>> {
        let mut rows = Table::new(self.budget, join.saved.len());
        let (mut keys, mut held) = (Groups::new(self.budget), self.budget.reserve());
        let (mut members, mut key) = (Vec::<Vec<usize>>::new(), Vec::new());
        let _ = self.run(&join.build, Demand::ALL, &mut |it| {
            if !it.join_key(&join.build_keys, &mut key)? {
                return Ok(Flow::Continue);
            }
            let number = keys.number(&mut key)?;
            held.grow(size_of::<Vec<usize>>())?;
            members.resize_with(keys.len(), Vec::new);
            members[number].push(rows.len());
            rows.save(&it.row, &join.saved)
        })?;
        Ok(JoinTable {
            rows,
            keys,
            members,
            _held: held,
        })
    }

    pub(super) fn prefetch_rows_max(&self) -> usize {
        match self.worker {
            Some(_) => FRAGMENT_PREFETCH_ROWS_MAX.get(),
            None => PREFETCH_ROWS_MAX.get(),
        }
    }

    /// The last row of a batch is the current one, so replaying a batch leaves the slots as earlier operators set them.
    pub(super) fn prefetch(
        &mut self,
        prefetch: &Prefetch,
        input: Input<'_>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let saved = &prefetch.saved[..];
        let mut table = Table::new(self.budget, saved.len());
        let (mut nodes, mut rows_max) = (Vec::new(), PREFETCH_ROWS_MIN.get());
        let mut flush = |it: &mut Self, table: &mut Table<'a>, nodes: &mut Vec<NodeId>| {
            nodes.sort_unstable();
            nodes.dedup();
            match &prefetch.relationships {
                _ if nodes.is_empty() => {}
                Some((direction, types)) => match prefetch.other {
                    Some(other) => {
                        let (direction, ends) = (*direction, [prefetch.node, other]);
                        let pairs = it.pairs_in((table, saved), ends);
                        it.graph
                            .prefetch_between(&pairs, Way { direction, types })?
                    }
                    None => it.graph.prefetch_relationships(nodes, *direction, types)?,
                },
                None => it.graph.prefetch_nodes(nodes)?,
            }
            let flow = it.replay(table, saved, sink);
            table.clear();
            nodes.clear();
            flow
        };
        let outcome = self.produce_rows(input, &mut |it| {
            if let Value::Node(node) = it.row[prefetch.node] {
                nodes.push(node);
            }
            let _ = table.save(&it.row, saved)?;
            if table.len() < rows_max {
                return Ok(Flow::Continue);
            }
            rows_max = (rows_max * 4).min(PREFETCH_ROWS_MAX.get());
            flush(it, &mut table, &mut nodes)
        });
        // The rows before an error may be all that the statement needs.
        if table.len() > 0 {
            proceed!(flush(self, &mut table, &mut nodes));
        }
        outcome
    }

    /// The nodes in two slots of each row. It leaves the last row as the current one.
    fn pairs_in(
        &mut self,
        (table, saved): (&Table<'_>, &[Slot]),
        ends: [Slot; 2],
    ) -> Vec<[NodeId; 2]> {
        let mut pairs = Vec::with_capacity(table.len());
        for at in 0..table.len() {
            self.load(table.row(at), saved);
            if let [Value::Node(node), Value::Node(other)] = ends.map(|it| &self.row[it]) {
                pairs.push([*node, *other]);
            }
        }
        pairs
    }
}
