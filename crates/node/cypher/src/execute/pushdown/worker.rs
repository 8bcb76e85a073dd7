//! Runs one fragment in one partition, and hands a page of records to its [`Part`].

use rustc_hash::FxHashMap;

use super::Sample;
use crate::error::{Error, ErrorKind, Result};
use crate::execute::aggregate::Aggregating;
use crate::execute::batch::{Batch, Consumer, Partial, Task as Shared};
use crate::execute::count::Counting;
use crate::execute::sort::Sorting;
use crate::execute::{Executor, Input};
use crate::functions::Aggregator;
use crate::options::Options;
use crate::plan::Program;
use crate::plan::expression::{Expr, Slot};
use crate::plan::fragments::{Fragment, Seeds, fingerprint, fragments};
use crate::plan::hints::{Hint, Hints};
use crate::plan::operator::{Count, Op, Operator, Sort, Window};
use crate::plan::walk::{Use, walk};
use crate::store::pushdown::{Form, Part, Task};
use crate::store::{Direction, Expansion};
use crate::syntax::ast::Mode;
use crate::transaction::{Graph, narrow};
use crate::value::Value;

/// What an executor has while it runs a fragment.
pub(in crate::execute) struct Worker<'a> {
    pub part: &'a dyn Part,
    pub fragment: &'a Fragment<'a>,
    /// Holds the origin of each row, as a node.
    pub origin: Slot,
    pub hints: Hints<'a>,
    /// By their numbers, the operators that take the batches of many seeds. Those of other nested plans see one row.
    pub steps: FxHashMap<usize, Step>,
}

/// How an operator learns what it will read of other parts.
pub(in crate::execute) struct Step {
    /// Only of a prefetch.
    pub hint: Option<Hint>,
    /// Whether its later reads depend on its earlier ones, so that only a dry run finds them.
    pub is_nested: bool,
}

impl Worker<'_> {
    fn add_steps(&mut self, operators: &[Operator]) {
        for operator in operators {
            let (hint, is_nested) = (self.hints.hint(operator), is_nested(operator));
            self.steps.insert(operator.number, Step { hint, is_nested });
            self.add_steps(operator.joint_plan().unwrap_or_default());
        }
    }
}

fn is_nested(operator: &Operator) -> bool {
    let (mut plans, mut loops) = (0, matches!(operator.op, Op::VariableExpand(_)));
    walk(std::slice::from_ref(operator), &mut |it| match it {
        Use::Plan(_) => plans += 1,
        Use::Expr(Expr::Comprehension(..) | Expr::Quantified(..) | Expr::Reduce(_)) => loops = true,
        _ => {}
    });
    plans > 1 || loops
}

/// The input rows of a job, one after another.
#[derive(Clone, Copy)]
struct Rows<'r> {
    values: &'r [Value],
    count: usize,
}

fn refusal(why: &str) -> Error {
    Error::new(ErrorKind::Store, "FragmentRefused", why)
}

/// Returns the rows of each operator, under `PROFILE`.
pub(crate) fn run_fragment(
    program: &Program,
    (graph, part): (Graph<'_>, &dyn Part),
    options: &Options<'_>,
    (task, inputs, rows): (Task, &[Value], usize),
    mode: Mode,
) -> Result<Vec<u64>> {
    let all = fragments(program);
    let fragment = (all.get(task.fragment))
        .filter(|it| {
            fingerprint(program) == task.fingerprint && inputs.len() == rows * it.inputs.len()
        })
        .ok_or_else(|| refusal("this node has planned the statement differently"))?;
    let mut worker = Worker {
        part,
        fragment,
        origin: match fragment.seeds {
            Seeds::Scan(slot) => slot,
            Seeds::Node(_) | Seeds::Edges(_) => program.is_read.len(),
        },
        hints: Hints::new(fragment),
        steps: FxHashMap::default(),
    };
    worker.add_steps(fragment.steps());
    worker.add_steps(fragment.shared_consumer().map_or(&[], std::slice::from_ref));
    let mut executor = Executor::new(program, graph, options, &[]);
    executor.worker = Some(&worker);
    if mode == Mode::Profile {
        executor.start_counting();
    }
    let rows = Rows {
        values: inputs,
        count: rows,
    };
    executor.fill_page(&worker, task.form, rows)?;
    Ok(executor.counted_rows())
}

fn slots_as_exprs(slots: &[Slot]) -> impl Iterator<Item = Expr> {
    slots.iter().map(|it| Expr::Slot(*it))
}

impl<'a> Executor<'a> {
    fn fill_page(&mut self, worker: &Worker<'a>, form: Form, rows: Rows<'_>) -> Result<()> {
        let fragment = worker.fragment;
        if rows.count > 0 {
            self.load(&rows.values[..fragment.inputs.len()], &fragment.inputs);
        }
        let operands: Vec<Expr> = match (form, fragment.shared_consumer().map(|it| &it.op)) {
            (Form::Rows, _) => slots_as_exprs(&fragment.outputs).collect(),
            (Form::Operands, Some(op @ Op::Sort(_))) => {
                let keys = op.operands().into_iter().cloned();
                keys.chain(slots_as_exprs(&fragment.passed_on)).collect()
            }
            (Form::Operands, Some(op @ Op::Aggregate(_))) => {
                op.operands().into_iter().cloned().collect()
            }
            (Form::First(end), Some(Op::Sort(sort))) => {
                return self.emit_first(worker, (sort, end), rows);
            }
            (Form::Groups, Some(Op::Aggregate(aggregate))) => {
                let mut state = Aggregating::new(self.budget, aggregate, Aggregator::unordered)?;
                state.sample = aggregate.keys.is_empty().then(Sample::default);
                self.feed_seeds(worker, rows, &mut state)?;
                return state.emit(worker.part);
            }
            (Form::Groups, Some(Op::Count(count))) => return self.emit_counts(worker, count, rows),
            (Form::Groups, Some(Op::Distinct(slots))) => {
                let count = Count {
                    keys: slots.iter().copied().zip(slots_as_exprs(slots)).collect(),
                    branches: Vec::new(),
                    slots: Vec::new(),
                };
                return self.emit_counts(worker, &count, rows);
            }
            _ => return Err(refusal("the fragment has no records of that form")),
        };
        let mut emitting = Emitting {
            part: worker.part,
            operands: &operands,
            record: Vec::new(),
            is_full: false,
        };
        match self.feed_seeds(worker, rows, &mut emitting) {
            Err(_) if emitting.is_full => Ok(()),
            outcome => outcome,
        }
    }

    fn emit_counts(&mut self, worker: &Worker<'a>, count: &Count, rows: Rows<'_>) -> Result<()> {
        let input = Input::of(worker.fragment.operators);
        let unique = self.scanned(input).and_then(|it| it.unique_slot());
        let mut state = Counting::new(self.budget, count, unique)?;
        state.sample = Some(Sample::default());
        // A partition has counters only for the relationships that leave its nodes.
        let is_outgoing = (count.branches.iter()).all(|it| it.direction == Direction::Outgoing);
        match is_outgoing
            .then(|| self.counted_by_store(count, input))
            .flatten()
        {
            Some(total) => state.add(0, total as i64)?,
            None => self.feed_seeds(worker, rows, &mut state)?,
        }
        state.emit(worker.part)
    }

    fn emit_first(
        &mut self,
        worker: &Worker<'a>,
        (sort, end): (&Sort, usize),
        rows: Rows<'_>,
    ) -> Result<()> {
        let own = Sort {
            keys: sort.keys.clone(),
            saved: [&worker.fragment.passed_on[..], &[worker.origin]].concat(),
            window: Window {
                skip: None,
                limit: None,
            },
        };
        let table = match self.first_rows(&own, end, Input::of(worker.fragment.operators))? {
            Some(table) => table,
            None => {
                let mut state = Sorting::new(self.budget, &own, end, None);
                self.feed_seeds(worker, rows, &mut state)?;
                state.table
            }
        };
        let first = self.sorted_positions(&own, &table)?.into_iter().take(end);
        let mut records = Vec::from_iter(first.filter_map(|at| {
            let (origin, record) = table.row(at).split_last()?;
            Some((origin_in(origin)?, record))
        }));
        records.sort_by_cached_key(|it| worker.part.sort_key(it.0));
        (records.into_iter()).try_for_each(|it| worker.part.emit(Some(it.0), it.1).map(drop))
    }

    /// Gives a consumer the rows of the page's seeds.
    fn feed_seeds<'v>(
        &mut self,
        worker: &Worker<'a>,
        rows: Rows<'_>,
        consumer: &mut dyn Consumer<'a, 'v>,
    ) -> Result<()>
    where
        'a: 'v,
    {
        let (mut seeds, mut first) = (Expansion::default(), 0);
        let inputs = Batch::of_rows(rows.values, rows.count, &worker.fragment.inputs);
        loop {
            let used = self.options.limits.memory_bytes_max - self.budget.bytes_left();
            worker.part.next_seeds(used, &mut seeds)?;
            if seeds.origins.is_empty() {
                return Ok(());
            }
            self.feed_seed_batch(worker, (&inputs, &seeds, first), consumer)?;
            first += seeds.origins.len() as u32;
        }
    }

    /// The origin of the current row, in a worker.
    #[inline]
    pub(in crate::execute) fn origin(&self) -> Option<u32> {
        origin_in(&self.row[self.worker?.origin])
    }
}

fn origin_in(value: &Value) -> Option<u32> {
    match value {
        Value::Node(origin) => Some(narrow(origin.0)),
        _ => None,
    }
}

/// Makes a record of each row, and fails when the page is full.
struct Emitting<'e> {
    part: &'e dyn Part,
    operands: &'e [Expr],
    record: Vec<Value>,
    is_full: bool,
}

impl<'a, 'v> Consumer<'a, 'v> for Emitting<'_> {
    fn take_row(&mut self, executor: &mut Executor<'a>) -> Result<()> {
        self.record.clear();
        for operand in self.operands {
            self.record.push(executor.evaluate(operand)?);
        }
        self.is_full = !self.part.emit(executor.origin(), &self.record)?;
        match self.is_full {
            true => Err(refusal("the page is full")),
            false => Ok(()),
        }
    }

    fn task(&self) -> Option<Shared<'v>> {
        None
    }

    fn take_partial(&mut self) -> Partial {
        unreachable!("a fragment is not shared among threads")
    }

    fn merge(&mut self, _: &mut Executor<'a>, _: Partial) -> Result<()> {
        unreachable!("a fragment is not shared among threads")
    }
}
