//! Runs an operator on each row of a batch, and gathers the rows that it yields into batches.

use super::{Batch, BatchSink, Column, Pace, VALUE_BYTES_MAX};
use crate::error::Result;
use crate::execute::table::is_same;
use crate::execute::{Executor, Flow, Sink, proceed};
use crate::plan::expression::Slot;
use crate::plan::operator::Operator;
use crate::value::Value;

/// Gives a sink the rows that an operator makes of the current one.
type RowStep<'s, 'a> = &'s mut dyn FnMut(&mut Executor<'a>, Sink<'_, 'a>) -> Result<Flow>;

/// For each row that an operator has yielded: the position of its input, and a value for each slot that it fills.
#[derive(Default)]
struct Yielded {
    rows: Vec<u32>,
    values: Vec<Vec<Value>>,
    bytes: usize,
}

impl Yielded {
    #[inline]
    fn push(&mut self, at: usize, row: &[Value], slots: &[Slot]) {
        if self.rows.is_empty() {
            // The batch before this one is the best guess.
            let rows = self.rows.capacity();
            (self.values).resize_with(slots.len(), || Vec::with_capacity(rows));
        }
        self.rows.push(at as u32);
        for (column, slot) in self.values.iter_mut().zip(slots) {
            // A large value that all rows share must not end each batch at its first row.
            if column.last().is_some_and(|it| !is_same(it, &row[*slot])) {
                self.bytes += row[*slot].size_bytes();
            }
            column.push(row[*slot].clone());
        }
    }
}

/// Whether a slot needs no column. Nodes and relationships always get one, since the store reads those in batches.
pub(super) fn is_invariant(values: &[Value]) -> bool {
    !matches!(
        values.first(),
        Some(Value::Node(_) | Value::Relationship(_))
    ) && values.iter().skip(1).all(|it| is_same(it, &values[0]))
}

impl<'a: 'v, 'v> Executor<'a> {
    /// The slots to gather of an operator's rows. It also tells `pace` whether that operator may gather.
    #[inline]
    pub(in crate::execute) fn gathered_slots(
        &self,
        operator: &'v Operator,
        pace: &mut Pace,
    ) -> &'v [Slot] {
        match pace.adapt(&operator.op) {
            true => self.program.outputs(operator),
            false => &[],
        }
    }

    /// `step` fills `slots`.
    pub(in crate::execute) fn by_rows(
        &mut self,
        (batch, slots): (&Batch<'v>, &[Slot]),
        pace: &mut Pace,
        sink: BatchSink<'_, 'a, 'v>,
        step: RowStep<'_, 'a>,
    ) -> Result<Flow> {
        let mut yielded = Yielded::default();
        let fits = pace.admits(batch.columns.len() + slots.len());
        for at in 0..batch.len {
            batch.load(at, &mut self.row);
            let mut has_sink_failed = false;
            let outcome = step(self, &mut |it| {
                let flow = if fits && pace.gathers() {
                    yielded.push(at, &it.row, slots);
                    if yielded.rows.len() < pace.rows && yielded.bytes <= VALUE_BYTES_MAX {
                        return Ok(Flow::Continue);
                    }
                    // The step goes on with its row.
                    let current = it.row.clone();
                    let flow = it.flush(&mut yielded, (batch, slots), pace, sink);
                    it.row = current;
                    flow
                } else {
                    sink(it, Batch::current())
                };
                pace.grow();
                flow.inspect_err(|_| has_sink_failed = true)
            });
            // An error counts only if the consumer wants more than the rows before it.
            if outcome.is_err() && !has_sink_failed {
                let current = self.row.clone();
                proceed!(self.flush(&mut yielded, (batch, slots), pace, sink));
                self.row = current;
                self.note_failure(batch, at);
            }
            proceed!(outcome);
        }
        self.flush(&mut yielded, (batch, slots), pace, sink)
    }

    #[inline]
    fn flush(
        &mut self,
        yielded: &mut Yielded,
        (batch, slots): (&Batch<'v>, &[Slot]),
        pace: &Pace,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        if yielded.rows.is_empty() {
            return Ok(Flow::Continue);
        }
        let mut gathered = batch.pick(&yielded.rows);
        yielded.rows.clear();
        yielded.bytes = 0;
        for (slot, mut values) in slots.iter().zip(yielded.values.drain(..)) {
            match !pace.holds_batches() && is_invariant(&values) {
                true => self.row[*slot] = values.swap_remove(0),
                false => gathered.columns.push((*slot, Column::of(values))),
            }
        }
        self.emit(gathered, pace, sink)
    }
}
