//! Runs a plan.
//!
//! There is one row, a vector of slots. An operator runs the operators before it with a callback, which fills its own
//! slots and calls the callback of the operator after it. So a row is copied only where an operator must keep it, and
//! an operator's state is in local variables. [`Op::Eager`] ends a stage, which bounds the depth of the stack.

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

use self::batch::Consumer;
pub use self::batch::share_small_scans;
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
use crate::store::{Columns, Neighbor};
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

/// What comes before an operator in its stage.
#[derive(Clone, Copy)]
struct Input<'p> {
    operators: &'p [Operator],
    /// The rows of the stage before, and their slots. Without it there is one row, the current one.
    source: Option<(&'p Table<'p>, &'p [Slot])>,
    /// The operator that takes the rows.
    consumer: Option<&'p Operator>,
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
    executor.text = text;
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
            // The last two slots are for the origins of a fragment and for `optional_batch`.
            row: vec![Value::Null; program.is_read.len() + 2],
            constants: FxHashMap::default(),
            member_sets: FxHashMap::default(),
            hubs: FxHashMap::default(),
            joins: FxHashMap::default(),
            regexes: Regexes::default(),
            spare_neighbors: Vec::new(),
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
        let input = Input {
            operators: &program.plan,
            source: None,
            consumer: program.plan.last(),
        };
        if program.plan.iter().any(|it| matches!(it.op, Op::Eager(_))) {
            let mut take = |it: &mut Self| results.take_row(it).map(|()| Flow::Continue);
            return self.run(&program.plan, &mut take).map(drop);
        }
        self.enter_stage(input)?;
        self.feed(input, results)
    }

    /// Runs a plan for the current row.
    #[inline]
    fn run(&mut self, plan: &[Operator], sink: Sink<'_, 'a>) -> Result<Flow> {
        self.run_from(None, plan, sink)
    }

    /// As [`Self::run`], with a source as in [`Input`].
    fn run_from<'p>(
        &mut self,
        mut source: Option<(Table<'a>, &'p [Slot])>,
        mut plan: &'p [Operator],
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let last = plan.last();
        loop {
            let barrier = plan.iter().enumerate().find_map(|(at, it)| match &it.op {
                Op::Eager(slots) => Some((at, &slots[..])),
                _ => None,
            });
            let input = Input {
                operators: barrier.map_or(plan, |it| &plan[..it.0]),
                source: source.as_ref().map(|it| (&it.0, it.1)),
                consumer: None,
            };
            let Some((at, slots)) = barrier else {
                let flow = self.run_stage(input, sink)?;
                return self.vacate(last).map(|()| flow);
            };
            let mut table = Table::new(self.budget, slots.len());
            let _ = self.run_stage(input, &mut |it| table.save(&it.row, slots))?;
            self.count_rows(&plan[at], table.len());
            self.vacate(plan.get(at))?;
            source = Some((table, slots));
            plan = &plan[at + 1..];
        }
    }

    /// Runs a plan for its effects.
    fn run_through(&mut self, plan: &[Operator]) -> Result<()> {
        self.run(plan, &mut |_| Ok(Flow::Continue)).map(drop)
    }

    fn run_into_table(&mut self, plan: &[Operator], slots: &[Slot]) -> Result<Table<'a>> {
        let mut table = Table::new(self.budget, slots.len());
        let _ = self.run(plan, &mut |it| table.save(&it.row, slots))?;
        Ok(table)
    }

    fn enter_stage(&mut self, input: Input<'_>) -> Result<()> {
        self.running_operators += input.operators.len();
        if self.running_operators > RUNNING_OPERATORS_MAX {
            return Err(too_deep());
        }
        Ok(())
    }

    fn run_stage(&mut self, input: Input<'_>, sink: Sink<'_, 'a>) -> Result<Flow> {
        self.enter_stage(input)?;
        let flow = self.produce(input, sink);
        self.running_operators -= input.operators.len();
        flow
    }

    /// Gives each row of the input to `sink`.
    fn produce(&mut self, input: Input<'_>, sink: Sink<'_, 'a>) -> Result<Flow> {
        if let Some(fragment) = self.pushed(input) {
            return self.produce_pushed(fragment, input, sink);
        }
        if let Some(flow) = self.stream(input, &mut |it, batch| it.each_row(&batch, sink)) {
            return flow;
        }
        let Some((last, operators)) = input.operators.split_last() else {
            return match input.source {
                Some((table, slots)) => self.replay(table, slots, sink),
                None => sink(self),
            };
        };
        let next = input.consumer;
        let input = Input {
            operators,
            consumer: Some(last),
            ..input
        };
        if self.row_counts.is_none() {
            return self.operate((&last.op, next), input, sink);
        }
        self.operate((&last.op, next), input, &mut |it| {
            it.count_rows(last, 1);
            sink(it)
        })
    }

    /// Gives all rows of the input to `take`.
    fn consume(
        &mut self,
        input: Input<'_>,
        mut take: impl FnMut(&mut Self) -> Result<()>,
    ) -> Result<()> {
        let _ = self.produce(input, &mut |it| take(it).map(|()| Flow::Continue))?;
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

    fn operate(
        &mut self,
        (op, next): (&Op, Option<&Operator>),
        input: Input<'_>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        match op {
            Op::Expand(hop, seek) => self.expand(hop, seek.as_deref(), input, sink),
            Op::Count(count) => self.count(count, input, sink),
            Op::HashJoin(join) => self.hash_join(join, input, sink),
            Op::Prefetch(prefetch) => self.prefetch(prefetch, input, sink),
            Op::LookAhead(it) => self.look_ahead((it, next), input, sink),
            Op::Filter(conditions) => self.filter(conditions, input, sink),
            Op::Project(items) => self.project(items, input, sink),
            Op::Distinct(slots) => self.distinct(slots, input, sink),
            Op::Aggregate(aggregate) => self.aggregate(aggregate, input, sink),
            Op::Sort(sort) => self.sort(sort, input, sink),
            Op::Slice(window) => self.slice(window, input, sink),
            Op::Batches(batches) => self.batches(batches, input, sink),
            _ => self.produce(input, &mut |it| it.operate_on_row(op, sink)),
        }
    }

    /// Runs an operator that keeps nothing from one row to the next.
    fn operate_on_row(&mut self, op: &Op, sink: Sink<'_, 'a>) -> Result<Flow> {
        if !self.program.csv_origins.is_empty() {
            self.graph.line = self.current_line();
        }
        match op {
            Op::Select(select) => self.select(select, sink),
            Op::LoadCsv(load) => self.load_csv(load, sink),
            Op::Scan(scan) => self.scan(scan, sink),
            Op::Lookup(lookup) => self.lookup(lookup, sink),
            Op::Ends(ends) => self.ends(ends, sink),
            Op::NeighborJoin(join) => self.neighbor_join(join, sink),
            Op::CountNodes(label, slot) => self.count_nodes(*label, *slot, sink),
            Op::VariableExpand(expand) => self.variable_expand(expand, sink),
            Op::Shortest(shortest) => self.shortest(shortest, sink),
            Op::Repeat(repeat) => self.repeat(repeat, sink),
            Op::Path(parts) => self.build_path(parts).and_then(|()| sink(self)),
            Op::Unwind(list, slot) => self.unwind(list, *slot, sink),
            Op::Optional(plan, slots) => self.optional(plan, slots, sink),
            Op::Apply(plan) => self.run_once(plan, sink),
            Op::Run(plan) => self.run_through(plan).and_then(|()| sink(self)),
            Op::Union(plans) => self.union(plans, sink),
            Op::Call(call) => self.call(call, sink),
            Op::Show(listing, columns) => self.show(*listing, columns, sink),
            Op::Create(creations) => self.create(creations, false).and_then(|()| sink(self)),
            Op::Merge(merge) => self.merge(merge, sink),
            Op::Update(updates) => self.update(updates).and_then(|()| sink(self)),
            Op::Delete { detach, targets } => {
                self.delete(*detach, targets).and_then(|()| sink(self))
            }
            Op::Expand(..)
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
            | Op::Eager(_) => {
                unreachable!("`operate` and `run` handle the operators that span rows")
            }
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
