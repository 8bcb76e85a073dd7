//! Gathers rows into batches, so that the steps after an operator that yields single rows run on columns too.

use super::{BATCH_ROWS, Batch, BatchSink, Column, Pipeline, VALUE_BYTES_MAX};
use crate::error::Result;
use crate::execute::table::is_same;
use crate::execute::{Executor, Flow, Input, Sink, proceed};
use crate::plan::expression::Slot;
use crate::plan::operator::{Op, Operator};
use crate::value::Value;

#[derive(Default)]
struct Gathered {
    len: usize,
    /// By slot: the values up to the last row in which the slot changed.
    values: Vec<Vec<Value>>,
    bytes: usize,
}

fn repeat_last(values: &mut Vec<Value>, len: usize) {
    if values.len() < len {
        values.resize(len, values.last().cloned().unwrap_or_default());
    }
}

impl Gathered {
    fn push(&mut self, row: &[Value]) {
        self.values.resize_with(row.len(), Vec::new);
        for (values, value) in self.values.iter_mut().zip(row) {
            let last = values.last().unwrap_or(&Value::Null);
            if !(last.is_null() && value.is_null() || is_same(last, value)) {
                // A large value that all rows share must not end each batch at its first row.
                self.bytes += if self.len > 0 { value.size_bytes() } else { 0 };
                repeat_last(values, self.len);
                values.push(value.clone());
            }
        }
        self.len += 1;
    }
}

/// Takes a batch, and the steps that it has yet to pass.
type StepSink<'s, 'a, 'v> =
    &'s mut dyn FnMut(&mut Executor<'a>, &'v [Operator], &Batch<'v>) -> Result<Flow>;

impl<'a: 'v, 'v> Executor<'a> {
    /// The first batch has `size` rows, and each later one twice as many as the one before.
    pub(super) fn gather(
        &mut self,
        pipeline: &Pipeline<'v, Vec<Slot>>,
        mut size: usize,
        sink: StepSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        let mut rows = Gathered::default();
        let outcome = self.produce(pipeline.before, &mut |it| {
            if pipeline
                .start
                .iter()
                .any(|slot| !matches!(it.row[*slot], Value::Node(_) | Value::Null))
            {
                proceed!(it.flush(std::mem::take(&mut rows), pipeline, sink));
                let steps = Input {
                    operators: pipeline.steps,
                    source: None,
                    consumer: None,
                };
                let (len, columns) = (1, Vec::new());
                let current = Batch { len, columns };
                return it.produce(steps, &mut |it| sink(it, &[], &current));
            }
            rows.push(&it.row);
            if rows.len < size && rows.bytes <= VALUE_BYTES_MAX {
                return Ok(Flow::Continue);
            }
            size = BATCH_ROWS.get().min(2 * size);
            it.flush(std::mem::take(&mut rows), pipeline, sink)
        });
        // The error of an earlier row comes first.
        proceed!(self.flush(rows, pipeline, sink));
        outcome
    }

    /// Leaves the current row as it is, because the operators before the pipeline go on with it.
    fn flush(
        &mut self,
        rows: Gathered,
        pipeline: &Pipeline<'v, Vec<Slot>>,
        sink: StepSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        if rows.len == 0 {
            return Ok(Flow::Continue);
        }
        let (current, mut batch) = (
            self.row.clone(),
            Batch {
                len: rows.len,
                columns: Vec::new(),
            },
        );
        for (slot, mut values) in rows.values.into_iter().enumerate() {
            if values.len() > 1 || pipeline.start.contains(&slot) {
                repeat_last(&mut values, rows.len);
                batch.columns.push((slot, Column::of(values)));
            } else {
                self.row[slot] = values.pop().unwrap_or_default();
            }
        }
        let outcome = sink(self, pipeline.steps, &batch);
        self.row = current;
        outcome
    }

    /// Runs the row form of an operator that fills `slots` on each row of a batch, and gathers what it yields.
    pub(super) fn by_rows(
        &mut self,
        (op, slots): (&Op, &[Slot]),
        batch: &Batch<'v>,
        size: &mut usize,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow> {
        let mut yielded = Yielded::default();
        let mut flush = |it: &mut Self, yielded: &mut Yielded| {
            let Yielded { rows, values, .. } = std::mem::take(yielded);
            if rows.is_empty() {
                return Ok(Flow::Continue);
            }
            let (current, mut expanded) = (it.row.clone(), batch.pick(&rows));
            let columns = slots
                .iter()
                .copied()
                .zip(values.into_iter().map(Column::of));
            expanded.columns.extend(columns);
            let flow = sink(it, expanded);
            it.row = current;
            flow
        };
        for at in 0..batch.len {
            batch.load(at, &mut self.row);
            let mut is_sinking = false;
            let outcome = self.operate_on_current_row(op, &mut |it| {
                yielded.push(at, slots.iter().map(|slot| &it.row[*slot]));
                if yielded.rows.len() < *size && yielded.bytes <= VALUE_BYTES_MAX {
                    return Ok(Flow::Continue);
                }
                (*size, is_sinking) = (BATCH_ROWS.get().min(2 * *size), true);
                flush(it, &mut yielded).inspect(|_| is_sinking = false)
            });
            if outcome.is_err() && !is_sinking {
                proceed!(flush(self, &mut yielded));
                self.note_failure(batch, at);
            }
            proceed!(outcome);
        }
        flush(self, &mut yielded)
    }

    fn operate_on_current_row(&mut self, op: &Op, sink: Sink<'_, 'a>) -> Result<Flow> {
        let Op::Expand(hop, seek) = op else {
            return self.operate_on_row(op, sink);
        };
        let current = Input {
            operators: &[],
            source: None,
            consumer: None,
        };
        self.expand(hop, seek.as_deref(), current, sink)
    }
}

/// For each row that an operator has yielded: the position of its input, and a value for each slot that it fills.
#[derive(Default)]
struct Yielded {
    rows: Vec<u32>,
    values: Vec<Vec<Value>>,
    bytes: usize,
}

impl Yielded {
    fn push<'r>(&mut self, row: usize, values: impl ExactSizeIterator<Item = &'r Value>) {
        self.rows.push(row as u32);
        self.values.resize_with(values.len(), Vec::new);
        for (column, value) in self.values.iter_mut().zip(values) {
            self.bytes += value.size_bytes();
            column.push(value.clone());
        }
    }
}
