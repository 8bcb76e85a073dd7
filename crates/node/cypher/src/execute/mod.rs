//! Runs a plan.
//!
//! An operator runs the operators before it with a callback, which takes a [`Batch`] and calls the callback of the
//! operator after it. So an operator's state is in local variables. [`Op::Eager`] ends a stage, which bounds the depth
//! of the stack.
//!
//! There is one current row, a vector of slots. A batch has columns only for the slots that differ between its rows.

mod aggregate;
mod batch;
mod branches;
mod cache;
mod call;
mod commands;
mod computed_join;
mod count;
mod entities;
mod evaluate;
mod expand;
mod inner;
mod lists;
mod load_csv;
mod look_ahead;
mod neighbor_join;
mod nested;
mod output;
mod parallel_edges;
mod paths;
mod pushdown;
mod reuse;
mod rows;
mod scan;
mod search;
mod select;
mod shortest;
mod sort;
mod table;
mod transactions;
mod value_join;
mod writes;

use std::cell::Cell;

use rustc_hash::FxHashMap;

pub use self::batch::share_small_scans;
use self::batch::{Batch, BatchSink, Consumer, Demand};
use self::cache::Cache;
pub(crate) use self::commands::run_command;
pub(crate) use self::evaluate::{calculate, compare};
pub(crate) use self::inner::Caller;
use self::lists::MemberSet;
use self::output::Results;
pub(crate) use self::pushdown::run_fragment;
use self::pushdown::{Pushdown, Worker};
use self::table::Table;
pub(crate) use self::table::is_same;
use self::value_join::ValueJoin;
use crate::budget::Budget;
use crate::error::{Error, ErrorKind, Result};
use crate::options::{Options, RowSink};
use crate::outcome::Outcome;
use crate::plan::expression::Slot;
use crate::plan::operator::{Op, Operator};
use crate::plan::{self, Program};
use crate::procedures::Signature;
use crate::store::{Columns, Expansion, Neighbor};
use crate::syntax::ast::{Mode, Statement};
use crate::transaction::Graph;
use crate::value::{NodeId, Regexes, Value};

/// Operators that are running at one time, over all levels of subqueries. It bounds the stack.
const RUNNING_OPERATORS_MAX: usize = 400;

/// Whether the consumer of rows wants more.
#[derive(Clone, Copy, PartialEq, Eq)]
#[must_use]
enum Flow {
    Continue,
    Stop,
}

/// Returns from the enclosing function unless the consumer wants more rows.
macro_rules! proceed {
    ($flow:expr) => {
        if $flow? == $crate::execute::Flow::Stop {
            return Ok($crate::execute::Flow::Stop);
        }
    };
}
use proceed;

/// Takes the current row.
type Sink<'s, 'a> = &'s mut dyn FnMut(&mut Executor<'a>) -> Result<Flow>;

/// The rows of a stage, and their slots.
type Held<'a, 'p> = Option<(Table<'a>, &'p [Slot])>;

/// What comes before an operator in its stage.
#[derive(Clone, Copy)]
struct Input<'p> {
    operators: &'p [Operator],
    /// The rows of the stage before, and their slots. Without it there is one row, the current one.
    source: Option<(&'p Table<'p>, &'p [Slot])>,
    /// The operator that takes the rows.
    consumer: Option<&'p Operator>,
    demand: Demand,
}

impl<'p> Input<'p> {
    /// Operators that run for the current row.
    fn of(operators: &'p [Operator]) -> Self {
        Self {
            operators,
            source: None,
            consumer: None,
            demand: Demand::ALL,
        }
    }

    /// The input of its last operator, which is given.
    fn before(&self, last: &'p Operator) -> Self {
        Self {
            operators: &self.operators[..self.operators.len() - 1],
            source: self.source,
            consumer: Some(last),
            demand: self.demand.through(&last.op),
        }
    }

    fn with_demand(self, demand: Demand) -> Self {
        Self { demand, ..self }
    }
}

struct Executor<'a> {
    graph: Graph<'a>,
    /// The store's columns, without the transaction's writes.
    columns: Option<&'a dyn Columns>,
    budget: &'a Budget<'a>,
    options: &'a Options<'a>,
    procedures: &'a [Signature],
    program: &'a Program,
    is_read: &'a [bool],
    /// Whether it runs a piece of another executor's scan.
    is_piece: bool,
    /// Set if other nodes run fragments for it.
    pushdown: Option<Box<Pushdown<'a>>>,
    /// Set if it runs a fragment for another node.
    worker: Option<&'a Worker<'a>>,
    /// Whether it only finds out what the fragment will read. Some of its reads then get guesses.
    is_dry: bool,
    /// Whether every batch is to have one row.
    is_row_by_row: bool,
    row: Vec<Value>,
    /// The values of [`Expr::Once`](plan::expression::Expr::Once).
    constants: FxHashMap<Slot, Value>,
    member_sets: FxHashMap<Slot, MemberSet<'a>>,
    /// The number of relationships that an expansion, known by its slot, found at a hub.
    hubs: FxHashMap<(Slot, NodeId), usize>,
    /// By the address of their scan, since the branches of an `OR` share a slot.
    joins: FxHashMap<usize, ValueJoin>,
    /// By the address of their scan.
    computed_joins: Cache<'a, usize, computed_join::ComputedJoin>,
    edge_tables: Cache<'a, parallel_edges::Pair, parallel_edges::EdgeTable>,
    results: Cache<'a, reuse::Run, reuse::Outcome>,
    matches: Cache<'a, reuse::Run, neighbor_join::Matches>,
    /// The row of an optional match's batch at which its plan has failed.
    failed_row: Option<u32>,
    regexes: Regexes,
    /// Empty vectors for reuse, since a subquery starts its operators anew for each row.
    spare_neighbors: Vec<Vec<Neighbor>>,
    spare_expansions: Vec<Expansion>,
    running_operators: usize,
    /// Of the statement. Empty in a fragment or an inner statement.
    text: &'a str,
    /// The rows of each operator, under `PROFILE`.
    row_counts: Option<Vec<Cell<u64>>>,
}

pub(crate) fn run_program<'a>(
    program: &'a Program,
    graph: Graph<'a>,
    options: &'a Options<'a>,
    procedures: &'a [Signature],
    (text, statement): (&'a str, &Statement),
    sink: Option<&dyn RowSink>,
) -> Result<Outcome> {
    let mut outcome = Outcome {
        columns: program.columns.iter().map(|it| it.0.clone()).collect(),
        ..Outcome::default()
    };
    let (mut executor, mode) = (
        Executor::new(program, graph, options, procedures),
        statement.mode,
    );
    (executor.text, executor.is_row_by_row) = (text, statement.is_row_by_row);
    executor.columns.take_if(|_| statement.is_row_by_row);
    if mode == Mode::Profile {
        executor.start_counting();
    }
    if mode != Mode::Explain {
        let partitions = executor.graph.store.partitions();
        executor.pushdown = partitions.map(|it| Box::new(Pushdown::new(it, program, text)));
        let slots: Vec<Slot> = program.columns.iter().map(|it| it.1).collect();
        let mut results = Results::new(executor.budget, &slots, sink);
        let ran = executor.result(program, &mut results);
        let ran = ran.map_err(|it| executor.in_current_line(it));
        let ran = ran.and_then(|()| executor.graph.check_writes());
        outcome.rows = results.finish(&executor, ran)?;
        outcome.counters = executor.graph.counters;
    }
    if mode != Mode::Run {
        let rows = (mode == Mode::Profile).then(|| executor.counted_rows());
        let traffic = executor.pushdown.map(|it| it.describe());
        let added = traffic.unwrap_or_default();
        outcome.plan = Some(plan::explain(program, rows.as_deref(), &added));
    }
    Ok(outcome)
}

impl<'a> Executor<'a> {
    fn new(
        program: &'a Program,
        graph: Graph<'a>,
        options: &'a Options<'a>,
        procedures: &'a [Signature],
    ) -> Self {
        Self {
            columns: graph.store.columns(),
            budget: graph.budget,
            computed_joins: Cache::new(graph.budget),
            edge_tables: Cache::new(graph.budget),
            results: Cache::new(graph.budget),
            matches: Cache::new(graph.budget),
            failed_row: None,
            graph,
            options,
            procedures,
            program,
            is_read: &program.is_read,
            is_piece: false,
            pushdown: None,
            worker: None,
            is_dry: false,
            is_row_by_row: false,
            // The last two slots are for the origins of a fragment and for `optional_batch`.
            row: vec![Value::Null; program.is_read.len() + 2],
            constants: FxHashMap::default(),
            member_sets: FxHashMap::default(),
            hubs: FxHashMap::default(),
            joins: FxHashMap::default(),
            regexes: Regexes::default(),
            spare_neighbors: Vec::new(),
            spare_expansions: Vec::new(),
            running_operators: 0,
            text: "",
            row_counts: None,
        }
    }

    fn start_counting(&mut self) {
        self.row_counts = Some(vec![Cell::new(0); self.program.operator_count]);
    }

    #[inline]
    fn count_rows(&self, operator: &Operator, rows: usize) {
        if let Some(counts) = &self.row_counts {
            counts[operator.number].update(|it| it + rows as u64);
        }
    }

    /// By the number of the operator. Empty unless it counts.
    fn counted_rows(&self) -> Vec<u64> {
        self.row_counts.iter().flatten().map(Cell::get).collect()
    }

    /// Adds what another executor has counted.
    fn add_counted_rows(&self, rows: &[u64]) {
        for (count, rows) in self.row_counts.iter().flatten().zip(rows) {
            count.update(|it| it + rows);
        }
    }

    fn result<'v>(&mut self, program: &'v Program, results: &mut dyn Consumer<'a, 'v>) -> Result<()>
    where
        'a: 'v,
    {
        if program.columns.is_empty() {
            return self.run_through(&program.plan);
        }
        if program.plan.iter().any(|it| matches!(it.op, Op::Eager(_))) {
            let mut take = |it: &mut Self| results.take_row(it).map(|()| Flow::Continue);
            return self.run(&program.plan, Demand::ALL, &mut take).map(drop);
        }
        let mut input = Input::of(&program.plan);
        input.consumer = program.plan.last();
        self.enter_stage(&input)?;
        self.feed(input, results)
    }

    /// Runs a plan for the current row.
    fn run(&mut self, plan: &[Operator], demand: Demand, sink: Sink<'_, 'a>) -> Result<Flow> {
        let (source, stage) = self.run_to_last_stage(plan)?;
        let mut input = Input::of(stage);
        input.source = source.as_ref().map(|it| (&it.0, it.1));
        input.demand = demand;
        let flow = self.run_stage(&input, sink)?;
        self.vacate(plan.last()).map(|()| flow)
    }

    /// Returns the rows at the last [`Op::Eager`], and the operators after it.
    fn run_to_last_stage<'p>(
        &mut self,
        plan: &'p [Operator],
    ) -> Result<(Held<'a, 'p>, &'p [Operator])> {
        let (mut source, mut start): (Held<'a, 'p>, _) = (None, 0);
        for (at, operator) in plan.iter().enumerate() {
            let Op::Eager(slots) = &operator.op else {
                continue;
            };
            let mut input = Input::of(&plan[start..at]);
            input.source = source.as_ref().map(|it| (&it.0, it.1));
            let mut table = Table::new(self.budget, slots.len());
            let _ = self.run_stage(&input, &mut |it| table.save(&it.row, slots))?;
            self.count_rows(operator, table.len());
            self.vacate(Some(operator))?;
            (source, start) = (Some((table, &slots[..])), at + 1);
        }
        Ok((source, &plan[start..]))
    }

    /// Runs a plan for its effects.
    fn run_through(&mut self, plan: &[Operator]) -> Result<()> {
        (self.run(plan, Demand::ALL, &mut |_| Ok(Flow::Continue))).map(drop)
    }

    fn run_into_table(&mut self, plan: &[Operator], slots: &[Slot]) -> Result<Table<'a>> {
        let mut table = Table::new(self.budget, slots.len());
        let _ = self.run(plan, Demand::ALL, &mut |it| table.save(&it.row, slots))?;
        Ok(table)
    }

    fn enter_stage(&mut self, input: &Input<'_>) -> Result<()> {
        self.running_operators += input.operators.len();
        if self.running_operators > RUNNING_OPERATORS_MAX {
            return Err(too_deep());
        }
        Ok(())
    }

    fn run_stage(&mut self, input: &Input<'_>, sink: Sink<'_, 'a>) -> Result<Flow> {
        self.enter_stage(input)?;
        let flow = self.produce_rows(*input, sink);
        self.running_operators -= input.operators.len();
        flow
    }

    /// Gives `sink` the rows of the input. No batch is empty.
    fn produce<'v>(&mut self, input: Input<'v>, sink: BatchSink<'_, 'a, 'v>) -> Result<Flow>
    where
        'a: 'v,
    {
        if let Some(fragment) = self.pushed(input) {
            return self.produce_pushed(fragment, input, &mut |it| sink(it, Batch::current()));
        }
        match input.operators.last() {
            Some(last) if self.row_counts.is_some() => {
                self.operate(last, &input, &mut |it, batch| {
                    it.count_rows(last, batch.len);
                    sink(it, batch)
                })
            }
            Some(last) => self.operate(last, &input, sink),
            None => self.produce_source(&input, sink),
        }
    }

    fn produce_source<'v>(&mut self, input: &Input<'v>, sink: BatchSink<'_, 'a, 'v>) -> Result<Flow>
    where
        'a: 'v,
    {
        let Some((table, slots)) = input.source else {
            return sink(self, Batch::current());
        };
        let (rows, pace) = (&Batch::current(), &mut self.pace(input.demand));
        self.by_rows((rows, slots), pace, sink, &mut |it, sink| {
            it.replay(table, slots, sink)
        })
    }

    /// Makes each row of the input the current one.
    fn produce_rows(&mut self, input: Input<'_>, sink: Sink<'_, 'a>) -> Result<Flow> {
        self.produce(input, &mut |it, batch| it.each_row(&batch, sink))
    }

    /// Gives all rows of the input to `take`.
    fn consume(
        &mut self,
        input: Input<'_>,
        mut take: impl FnMut(&mut Self) -> Result<()>,
    ) -> Result<()> {
        let input = input.with_demand(Demand::ALL);
        let _ = self.produce_rows(input, &mut |it| take(it).map(|()| Flow::Continue))?;
        self.vacate(input.consumer)
    }

    /// Empties the slots of operators that have finished. Their values no longer count against the memory limit.
    #[inline]
    fn vacate(&mut self, up_to: Option<&Operator>) -> Result<()> {
        let slots = up_to.map(|it| it.slots.clone()).unwrap_or_default();
        self.budget.work(slots.len() / 16)?;
        self.row[slots].fill(Value::Null);
        Ok(())
    }

    /// Runs the last operator of `whole` on its input.
    fn operate<'v>(
        &mut self,
        operator: &'v Operator,
        whole: &Input<'v>,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow>
    where
        'a: 'v,
    {
        let (input, pace) = (whole.before(operator), &mut self.pace(whole.demand));
        match &operator.op {
            Op::Distinct(slots) => self.distinct(slots, input, sink),
            Op::Slice(window) => self.slice(window, input, sink),
            Op::HashJoin(join) => self.hash_join((operator, join), input, pace, sink),
            // In a fragment, dry runs have fetched for the rows of nested plans.
            Op::Prefetch(_) if self.worker.is_some() => self.produce(input, sink),
            Op::Aggregate(_)
            | Op::Count(_)
            | Op::Sort(_)
            | Op::Prefetch(_)
            | Op::LookAhead(_)
            | Op::Batches(_) => {
                let rows = (&Batch::current(), self.gathered_slots(operator, pace));
                self.by_rows(rows, pace, sink, &mut |it, sink| {
                    it.hold_rows((&operator.op, whole.consumer), input, sink)
                })
            }
            _ => self.produce(input, &mut |it, batch| {
                it.operate_on_batch(operator, batch, pace, sink)
            }),
        }
    }

    /// Runs an operator that takes many rows before it yields one.
    fn hold_rows(
        &mut self,
        (op, next): (&Op, Option<&Operator>),
        input: Input<'_>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        match op {
            Op::Aggregate(aggregate) => self.aggregate(aggregate, input, sink),
            Op::Count(count) => self.count(count, input, sink),
            Op::Sort(sort) => self.sort(sort, input, sink),
            Op::Prefetch(prefetch) => self.prefetch(prefetch, input, sink),
            Op::LookAhead(it) => self.look_ahead((it, next), input, sink),
            Op::Batches(batches) => self.batches(batches, input, sink),
            _ => unreachable!("no other operator holds rows"),
        }
    }

    fn load(&mut self, values: &[Value], slots: &[Slot]) {
        for (value, &slot) in values.iter().zip(slots) {
            self.row[slot] = value.clone();
        }
    }

    fn replay(&mut self, table: &Table<'_>, slots: &[Slot], sink: Sink<'_, 'a>) -> Result<Flow> {
        for at in 0..table.len() {
            self.budget.work(1)?;
            self.load(table.row(at), slots);
            proceed!(sink(self));
        }
        Ok(Flow::Continue)
    }
}

#[cold]
fn too_deep() -> Error {
    let message = format!(
        "the statement nests subqueries with more than {RUNNING_OPERATORS_MAX} operators in all; flatten them"
    );
    Error::new(ErrorKind::Limit, "PlanTooDeep", message)
}

#[cold]
fn type_error(expected: &str, found: &Value) -> Error {
    let message = format!("expected {expected}, but found {}", found.type_name());
    Error::new(ErrorKind::Type, "InvalidArgumentType", message)
}
