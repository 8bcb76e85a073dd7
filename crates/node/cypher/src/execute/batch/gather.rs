//! Gathers rows into batches, so that expansions after `WITH`, `UNWIND` or a lookup run on columns too.

use super::{BATCH_ROWS, Batch, Column, Consumer, Pipeline, VALUE_BYTES_MAX};
use crate::error::Result;
use crate::execute::table::is_same;
use crate::execute::{Executor, Flow, Input};
use crate::plan::expression::Slot;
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

impl<'a: 'v, 'v> Executor<'a> {
    pub(super) fn feed_gathered(
        &mut self,
        pipeline: &Pipeline<'v, Vec<Slot>>,
        consumer: &mut dyn Consumer<'a, 'v>,
    ) -> Result<()> {
        let mut rows = Gathered::default();
        let outcome = self.produce(pipeline.before, &mut |it| {
            if pipeline
                .start
                .iter()
                .any(|slot| !matches!(it.row[*slot], Value::Node(_) | Value::Null))
            {
                it.flush(std::mem::take(&mut rows), pipeline, consumer)?;
                let steps = Input {
                    operators: pipeline.steps,
                    source: None,
                    consumer: None,
                };
                return it.produce(steps, &mut |it| {
                    consumer.take_row(it).map(|()| Flow::Continue)
                });
            }
            rows.push(&it.row);
            if rows.len == BATCH_ROWS.get() || rows.bytes > VALUE_BYTES_MAX {
                it.flush(std::mem::take(&mut rows), pipeline, consumer)?;
            }
            Ok(Flow::Continue)
        });
        // The error of an earlier row comes first.
        self.flush(rows, pipeline, consumer)?;
        outcome.map(drop)
    }

    /// Leaves the current row as it is, because the operators before the pipeline go on with it.
    fn flush(
        &mut self,
        rows: Gathered,
        pipeline: &Pipeline<'v, Vec<Slot>>,
        consumer: &mut dyn Consumer<'a, 'v>,
    ) -> Result<()> {
        if rows.len == 0 {
            return Ok(());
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
        let outcome = self.produce_batches(pipeline.steps, &batch, &mut |it, batch| {
            it.feed_batch(batch, consumer)
        });
        self.row = current;
        outcome.map(drop)
    }
}
