//! Hands the fragments of a plan to the partitions, and takes their records (ADR 0065).
//!
//! What must hold: the rows, their order and the first error are those of running here. So whatever a partition
//! declines does run here, without the rows that it has delivered.

mod sample;
mod worker;

use std::rc::Rc;

pub(super) use self::sample::Sample;
pub(crate) use self::worker::run_fragment;
pub(super) use self::worker::{Step, Worker};
use engram_types::planted;

use super::batch::{Consumer, Demand};
use super::table::Table;
use super::{Executor, Flow, Input, Sink, proceed};
use crate::error::Result;
use crate::outcome::PlanNode;
use crate::plan::Program;
use crate::plan::fragments::{Fragment, Seeds, fingerprint, fragments};
use crate::plan::operator::Op;
use crate::store::Way;
use crate::store::pushdown::{
    Form, Job, Next, Partitions, Records, Start, Task, Traffic, is_repeat,
};
use crate::value::Value;

/// The input rows of one job. They start few if the statement may stop early.
const JOB_ROWS_MAX: planted::Limit = planted::limit(16 << 10, 48);
const JOB_ROWS_MIN: planted::Limit = planted::limit(64, 8);
const JOB_BYTES_MAX: usize = 2 << 20;
/// Fewer nodes cost less as records, if nothing but their properties is read.
const ROUTED_ROWS_MIN: planted::Limit = planted::limit(16, 3);
/// The first page of a statement that may stop at any row.
const FIRST_RECORDS: planted::Limit = planted::limit(256, 4);
/// With a larger limit, the partitions send all rows of a sort.
const FIRST_ROWS_MAX: planted::Limit = planted::limit(10_000, 6);

/// How much of a fragment's work the partitions do. It only falls.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Share {
    WithConsumer,
    Rows,
    Nothing,
}

pub(super) struct Pushdown<'a> {
    partitions: &'a dyn Partitions,
    text: &'a str,
    writes: bool,
    fingerprint: u64,
    fragments: Vec<Rc<Fragment<'a>>>,
    shares: Vec<Share>,
    /// Under `PROFILE`, by fragment.
    traffic: Vec<Option<Traffic>>,
}

/// A consumer that also takes the records of partitions.
pub(super) trait Merging<'a, 'v>: Consumer<'a, 'v> {
    /// The current row holds the record's input row.
    fn take_record(
        &mut self,
        executor: &mut Executor<'a>,
        fragment: &Fragment<'_>,
        form: Form,
        record: &mut Vec<Value>,
    ) -> Result<()>;

    /// Whether it has what the rows would give in their order.
    fn is_certain(&self) -> bool {
        true
    }
}

/// Rows that wait for a fragment.
type Waiting<'w, 'a> = &'w mut dyn FnMut(&mut Executor<'a>, &Table<'a>) -> Result<Flow>;

impl<'a> Pushdown<'a> {
    pub fn new(partitions: &'a dyn Partitions, program: &'a Program, text: &'a str) -> Self {
        let fragments = Vec::from_iter(fragments(program).into_iter().map(Rc::new));
        Self {
            partitions,
            text,
            writes: program.writes,
            fingerprint: fingerprint(program),
            shares: vec![Share::WithConsumer; fragments.len()],
            traffic: vec![None; fragments.len()],
            fragments,
        }
    }

    /// The operators that `PROFILE` shows for the messages, each with the number of the operator that it follows.
    pub fn describe(&self) -> Vec<(Option<usize>, PlanNode)> {
        let node = |operator, estimated_rows, Traffic { rounds, bytes }| PlanNode {
            operator,
            details: format!("rounds: {rounds}, bytes: {bytes}"),
            estimated_rows,
            rows: None,
            children: Vec::new(),
        };
        let gathered = self.fragments.iter().zip(&self.traffic);
        let gathered = gathered.filter_map(|(fragment, traffic)| {
            let last = fragment.operators.last()?;
            Some((
                Some(last.number),
                node("Gather", last.estimated_rows, (*traffic)?),
            ))
        });
        let total = node("Network", 0.0, self.partitions.traffic());
        gathered.chain([(None, total)]).collect()
    }
}

impl<'a> Executor<'a> {
    /// The fragment that the input ends with, if the partitions run it.
    #[inline]
    pub(super) fn pushed(&self, input: Input<'_>) -> Option<usize> {
        let (pushdown, last) = (self.pushdown.as_ref()?, input.operators.last()?);
        let fits = |(fragment, share): (&Rc<Fragment<'_>>, &Share)| {
            *share != Share::Nothing
                && fragment.operators.len() <= input.operators.len()
                && (fragment.operators.last()).is_some_and(|it| it.number == last.number)
        };
        let found = (pushdown.fragments.iter().zip(&pushdown.shares)).position(fits);
        // The partitions do not know what the transaction has written.
        found.filter(|_| self.graph.buffer.is_empty())
    }

    fn pushdown(&mut self) -> &mut Pushdown<'a> {
        (self.pushdown.as_mut()).unwrap_or_else(|| unreachable!("a fragment is pushed down"))
    }

    fn fragment(&mut self, number: usize) -> Rc<Fragment<'a>> {
        Rc::clone(&self.pushdown().fragments[number])
    }

    /// As [`Self::produce_rows`], for an input that ends with a fragment.
    pub(super) fn produce_pushed(
        &mut self,
        number: usize,
        input: Input<'_>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let fragment = self.fragment(number);
        let (form, slots) = match fragment.shared_consumer().map(|it| &it.op) {
            Some(Op::Distinct(slots))
                if !slots.is_empty() && fragment.outputs.iter().all(|it| slots.contains(it)) =>
            {
                (Form::Groups, slots)
            }
            _ => (Form::Rows, &fragment.outputs),
        };
        let wanted = match fragment.consumer.map(|it| &it.op) {
            Some(Op::Slice(window)) => Some(self.window(window)?.1),
            _ => fragment.may_stop.then_some(FIRST_RECORDS.get()),
        };
        self.in_jobs(&fragment, input, &mut |it, rows| {
            let mut delivered = 0;
            let ended = it.run_job((number, form, wanted), rows, &mut |it, record| {
                for (slot, value) in slots.iter().zip(record.drain(..)) {
                    it.row[*slot] = value;
                }
                // `DISTINCT` ignores a row that comes again.
                delivered += usize::from(form == Form::Rows);
                sink(it)
            })?;
            match ended {
                Ended::Flow(flow) => Ok(flow),
                _ => it.run_here(number, (rows, ended), delivered, sink),
            }
        })
    }

    /// Gives all rows of the input to a consumer that `new` makes. If the input ends with a fragment, the partitions
    /// reduce their rows to records of the form `reduced`, which `new` is then told.
    pub(super) fn feed_new<'v, C: Merging<'a, 'v>>(
        &mut self,
        input: Input<'v>,
        reduced: Option<Form>,
        new: impl Fn(Option<Form>) -> Result<C>,
    ) -> Result<C>
    where
        'a: 'v,
    {
        while let Some(number) = self.pushed(input) {
            let fragment = self.fragment(number);
            let Some(consumer) = fragment.shared_consumer() else {
                break;
            };
            let is_reduced = self.pushdown().shares[number] == Share::WithConsumer;
            let form = match reduced.filter(|_| is_reduced) {
                Some(Form::First(rows)) if rows > FIRST_ROWS_MAX.get() => Form::Operands,
                Some(form) => form,
                None if matches!(consumer.op, Op::Count(_)) => break,
                None => Form::Operands,
            };
            let mut consumer = new(Some(form))?;
            let fed = self.merge_pushed((number, form), input, &mut consumer);
            if consumer.is_certain() && fed? == Flow::Continue {
                self.vacate(input.consumer)?;
                return Ok(consumer);
            }
            self.budget.check_interrupt()?;
            self.reduce_less(input);
        }
        let mut consumer = new(None)?;
        self.feed(input, &mut consumer).map(|()| consumer)
    }

    /// Makes the fragments at the end of the input send all rows.
    fn reduce_less(&mut self, input: Input<'_>) {
        let (pushdown, last) = (self.pushdown(), input.operators.last().map(|it| it.number));
        for (fragment, share) in pushdown.fragments.iter().zip(&mut pushdown.shares) {
            if *share == Share::WithConsumer
                && fragment.operators.last().map(|it| it.number) == last
            {
                *share = Share::Rows;
            }
        }
    }

    /// Stops if the consumer has to start again.
    fn merge_pushed<'v>(
        &mut self,
        (number, form): (usize, Form),
        input: Input<'_>,
        consumer: &mut dyn Merging<'a, 'v>,
    ) -> Result<Flow> {
        let fragment = self.fragment(number);
        self.in_jobs(&fragment, input, &mut |it, rows| {
            let mut delivered = 0;
            let ended = it.run_job((number, form, None), rows, &mut |it, record| {
                delivered += 1;
                consumer.take_record(it, &fragment, form, record)?;
                Ok(Flow::Continue)
            })?;
            match ended {
                Ended::Flow(flow) => Ok(flow),
                Ended::Declined if !form.has_all_rows() => Ok(Flow::Stop),
                _ => it.without(
                    number,
                    (rows, ended),
                    &mut |it, input| match it.pushed(input) {
                        Some(other) if delivered == 0 => {
                            it.merge_pushed((other, form), input, consumer)
                        }
                        _ => it.produce_after(input, delivered, &mut |it| {
                            consumer.take_row(it).map(|()| Flow::Continue)
                        }),
                    },
                ),
            }
        })
    }

    /// Gathers the rows before a fragment, as many as one job takes.
    fn in_jobs(
        &mut self,
        fragment: &Fragment<'a>,
        input: Input<'_>,
        run: Waiting<'_, 'a>,
    ) -> Result<Flow> {
        let before = Input {
            operators: &input.operators[..input.operators.len() - fragment.operators.len()],
            consumer: fragment.operators.first(),
            source: input.source,
            demand: demand_of(fragment),
        };
        let (mut rows, mut bytes) = (Table::new(self.budget, fragment.kept.len()), 0);
        let (mut rows_max, growth) = match fragment.seeds {
            Seeds::Scan(_) => (1, 1),
            _ if fragment.may_stop => (JOB_ROWS_MIN.get(), 4),
            _ => (JOB_ROWS_MAX.get(), 1),
        };
        let mut flush = |it: &mut Self, rows: &mut Table<'a>| {
            let flow = run(it, rows);
            // The operators before the fragment go on with the last row.
            it.load(rows.row(rows.len() - 1), &fragment.kept);
            rows.clear();
            flow
        };
        let outcome = self.produce_rows(before, &mut |it| {
            let last = rows.len().checked_sub(1).map(|at| rows.row(at));
            for (at, slot) in fragment.kept.iter().enumerate() {
                let value = &it.row[*slot];
                let is_sent = fragment.inputs.binary_search(slot).is_ok()
                    && !last.is_some_and(|it| is_repeat(&it[at], value));
                bytes += if is_sent { value.size_bytes() } else { 0 };
            }
            let _ = rows.save(&it.row, &fragment.kept)?;
            if rows.len() < rows_max && bytes < JOB_BYTES_MAX {
                return Ok(Flow::Continue);
            }
            (rows_max, bytes) = (JOB_ROWS_MAX.get().min(rows_max * growth), 0);
            flush(it, &mut rows)
        });
        // The error of an earlier row comes first.
        if rows.len() > 0 {
            proceed!(flush(self, &mut rows));
        }
        outcome
    }

    /// Gives `take` each record, with its input row as the current one.
    fn run_job(
        &mut self,
        (number, form, records_wanted): (usize, Form, Option<usize>),
        rows: &Table<'a>,
        take: &mut dyn FnMut(&mut Self, &mut Vec<Value>) -> Result<Flow>,
    ) -> Result<Ended> {
        let (fragment, partitions) = (self.fragment(number), self.pushdown().partitions);
        let before = self.row_counts.as_ref().map(|_| partitions.traffic());
        let Some(mut records) = self.start_job((number, form, records_wanted), rows)? else {
            return Ok(Ended::Unsuited);
        };
        let mut record = Vec::new();
        let ended = loop {
            self.budget.work(1)?;
            match records.next(&mut record)? {
                Next::Record(row) if row < rows.len() => self.load(rows.row(row), &fragment.kept),
                Next::End => break Ended::Flow(Flow::Continue),
                Next::Record(_) | Next::Declined => break Ended::Declined,
            }
            if take(self, &mut record)? == Flow::Stop {
                break Ended::Flow(Flow::Stop);
            }
        };
        if let Some(before) = before {
            let now = partitions.traffic();
            let traffic = self.pushdown().traffic[number].get_or_insert_default();
            traffic.rounds += now.rounds - before.rounds;
            traffic.bytes += now.bytes - before.bytes;
        }
        if ended != Ended::Declined {
            self.add_counted_rows(records.row_counts());
        }
        Ok(ended)
    }

    fn start_job(
        &mut self,
        (number, form, records_wanted): (usize, Form, Option<usize>),
        rows: &Table<'a>,
    ) -> Result<Option<Box<dyn Records + 'a>>> {
        if self.pushdown().shares[number] == Share::Nothing {
            return Ok(None);
        }
        let fragment = self.fragment(number);
        let column = |slots: &[usize], slot| slots.partition_point(|it| *it < slot);
        let nodes = |slot| {
            let values = (0..rows.len()).map(|at| &rows.row(at)[column(&fragment.kept, slot)]);
            values.filter(|it| matches!(it, Value::Node(_))).count()
        };
        let start = match (fragment.seeds, &fragment.operators[0].op) {
            (Seeds::Scan(_), Op::Scan(scan)) => match self.selection(scan)? {
                Some(selection) => Start::Scan(selection),
                None => return Ok(None),
            },
            (Seeds::Node(slot), _) if fragment.expands || nodes(slot) >= ROUTED_ROWS_MIN.get() => {
                Start::Node(column(&fragment.inputs, slot))
            }
            (Seeds::Edges(hop), _) if nodes(hop.from) > 0 => {
                let (direction, types) = (hop.direction, &hop.types[..]);
                Start::Edges(column(&fragment.inputs, hop.from), Way { direction, types })
            }
            _ => return Ok(None),
        };
        let columns = Vec::from_iter(fragment.inputs.iter().map(|it| column(&fragment.kept, *it)));
        let inputs =
            (0..rows.len()).flat_map(|at| columns.iter().map(move |it| rows.row(at)[*it].clone()));
        let (inputs, options) = (Vec::from_iter(inputs), self.options);
        let pushdown = self.pushdown();
        let job = Job {
            text: pushdown.text,
            parameters: &options.parameters,
            now_unix_nanos: options.now_unix_nanos,
            task: Task {
                fingerprint: pushdown.fingerprint,
                fragment: number,
                form,
            },
            inputs: &inputs,
            rows: rows.len(),
            writes: pushdown.writes,
            leaves_part: fragment.expands || inputs_leave_part(&fragment, &inputs),
            records_wanted,
        };
        pushdown.partitions.start(&job, &start)
    }

    /// Runs a fragment on this node, and leaves out the rows that the partitions have delivered.
    fn run_here(
        &mut self,
        number: usize,
        job: (&Table<'a>, Ended),
        delivered: usize,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        self.without(number, job, &mut |it, input| match delivered {
            0 => it.produce_rows(input, sink),
            _ => it.produce_after(input, delivered, sink),
        })
    }

    /// As [`Self::produce_rows`], without the first rows.
    fn produce_after(
        &mut self,
        input: Input<'_>,
        mut skipped: usize,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        self.produce_rows(input, &mut |it| match skipped.checked_sub(1) {
            Some(left) => {
                skipped = left;
                Ok(Flow::Continue)
            }
            None => sink(it),
        })
    }

    /// Gives `run` the operators of a fragment with the rows of a job, and keeps it from being pushed down meanwhile.
    fn without(
        &mut self,
        number: usize,
        (rows, ended): (&Table<'a>, Ended),
        run: &mut dyn FnMut(&mut Self, Input<'_>) -> Result<Flow>,
    ) -> Result<Flow> {
        let fragment = self.fragment(number);
        let share = std::mem::replace(&mut self.pushdown().shares[number], Share::Nothing);
        let input = Input {
            operators: fragment.operators,
            source: Some((rows, &fragment.kept[..])),
            consumer: fragment.consumer,
            demand: demand_of(&fragment),
        };
        let flow = run(self, input);
        if ended == Ended::Unsuited {
            self.pushdown().shares[number] = share;
        }
        flow
    }
}

fn demand_of(fragment: &Fragment<'_>) -> Demand {
    match fragment.may_stop {
        true => Demand::FIRST,
        false => Demand::ALL,
    }
}

/// Whether the rows of a job name entities other than their seeds.
fn inputs_leave_part(fragment: &Fragment<'_>, inputs: &[Value]) -> bool {
    let slots = fragment.inputs.iter().cycle();
    (inputs.iter().zip(slots)).any(|(value, slot)| {
        value.holds_entity()
            && !matches!((fragment.seeds, value), (Seeds::Node(it), Value::Node(_)) if it == *slot)
    })
}

/// How a job has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ended {
    Flow(Flow),
    /// It has not begun, and other rows may suit the partitions.
    Unsuited,
    Declined,
}
