//! Operators that multiply rows, or drop some by their position.

use super::batch::{Batch, BatchSink, positions};
use super::table::Groups;
use super::{Executor, Flow, Input, Sink, proceed};
use crate::error::{Error, ErrorKind, Result};
use crate::functions::Function;
use crate::plan::expression::{Expr, Slot};
use crate::plan::operator::Window;
use crate::value::Value;

impl<'a> Executor<'a> {
    #[inline]
    pub(super) fn all_hold(&mut self, conditions: &[Expr]) -> Result<bool> {
        for condition in conditions {
            if self.test(condition)? != Some(true) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn unwind(&mut self, list: &Expr, slot: Slot, sink: Sink<'_, 'a>) -> Result<Flow> {
        let value = match list {
            Expr::Function(function, arguments) if function.name == "range" => {
                return self.unwind_range(function, arguments, slot, sink);
            }
            _ => self.evaluate(list)?,
        };
        let mut held = self.budget.reserve();
        held.grow(list.new_bytes(&value))?;
        self.unwind_value(&value, slot, sink)
    }

    fn unwind_value(&mut self, value: &Value, slot: Slot, sink: Sink<'_, 'a>) -> Result<Flow> {
        let items = match value {
            Value::Null => &[],
            Value::List(items) => &items[..],
            single => std::slice::from_ref(single),
        };
        for item in items {
            self.budget.work(1)?;
            self.row[slot] = item.clone();
            proceed!(sink(self));
        }
        Ok(Flow::Continue)
    }

    /// Counts through a range without building its list.
    fn unwind_range(
        &mut self,
        function: &Function,
        arguments: &[Expr],
        slot: Slot,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let arguments = self.evaluate_all(arguments)?;
        let (first, last, step) = match arguments[..] {
            [Value::Int(first), Value::Int(last)] => (first, last, 1),
            [Value::Int(first), Value::Int(last), Value::Int(step)] if step != 0 => {
                (first, last, step)
            }
            _ => return self.unwind_value(&self.apply(function, &arguments)?, slot, sink),
        };
        let numbers = std::iter::successors(Some(first), |it| it.checked_add(step));
        for number in numbers.take_while(|&it| if step > 0 { it <= last } else { it >= last }) {
            self.budget.work(1)?;
            self.row[slot] = Value::Int(number);
            proceed!(sink(self));
        }
        Ok(Flow::Continue)
    }

    pub(super) fn distinct<'v>(
        &mut self,
        slots: &[Slot],
        input: Input<'v>,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow>
    where
        'a: 'v,
    {
        let (mut seen, mut key) = (Groups::new(self.budget), Vec::new());
        self.produce(input, &mut |it, mut batch| {
            let mut next = seen.len();
            let numbers = it.number_rows((&batch, slots), &mut seen, &mut key)?;
            let are_new = numbers.into_iter().map(|number| {
                let is_new = number == next;
                next += usize::from(is_new);
                is_new
            });
            batch.retain(&positions(are_new));
            match batch.len {
                0 => Ok(Flow::Continue),
                _ => sink(it, batch),
            }
        })
    }

    fn number_rows<'v>(
        &mut self,
        (batch, slots): (&Batch<'v>, &[Slot]),
        seen: &mut Groups<'_>,
        key: &mut Vec<Value>,
    ) -> Result<Vec<usize>>
    where
        'a: 'v,
    {
        if !batch.is_current_row()
            && !slots.is_empty()
            && let Some(columns) =
                (slots.iter().map(|it| self.slot_cells(*it, batch))).collect::<Option<Vec<_>>>()
        {
            return seen.numbers(&columns);
        }
        let numbers = (0..batch.len).map(|at| {
            batch.load(at, &mut self.row);
            key.extend(slots.iter().map(|it| self.row[*it].clone()));
            seen.number(key)
        });
        numbers.collect()
    }

    pub(super) fn slice<'v>(
        &mut self,
        window: &Window,
        input: Input<'v>,
        sink: BatchSink<'_, 'a, 'v>,
    ) -> Result<Flow>
    where
        'a: 'v,
    {
        let (skip, end) = self.window(window)?;
        let (mut seen, mut flow) = (0, Flow::Continue);
        if skip < end {
            let _ = self.produce(input, &mut |it, mut batch| {
                let rows = skip.saturating_sub(seen)..batch.len.min(end - seen);
                seen += batch.len;
                if !rows.is_empty() {
                    if rows.len() < batch.len {
                        batch.retain(&Vec::from_iter(rows.map(|it| it as u32)));
                    }
                    flow = sink(it, batch)?;
                }
                Ok(if seen < end { flow } else { Flow::Stop })
            })?;
        }
        // Reaching the limit stops the input, not an enclosing plan.
        Ok(flow)
    }

    /// The position of the first row that passes, and the position after the last.
    pub(super) fn window(&mut self, window: &Window) -> Result<(usize, usize)> {
        let skip = self.row_count(window.skip.as_ref(), "SKIP")?.unwrap_or(0);
        let limit = self.row_count(window.limit.as_ref(), "LIMIT")?;
        Ok((skip, limit.map_or(usize::MAX, |it| skip.saturating_add(it))))
    }

    pub(super) fn row_count(
        &mut self,
        expr: Option<&Expr>,
        keyword: &str,
    ) -> Result<Option<usize>> {
        let (code, found) = match expr.map(|it| self.evaluate(it)).transpose()? {
            None => return Ok(None),
            Some(Value::Int(count @ 0..)) => {
                return Ok(Some(count.try_into().unwrap_or(usize::MAX)));
            }
            Some(Value::Int(count)) => ("NegativeIntegerArgument", count.to_string()),
            Some(other) => ("InvalidArgumentType", other.type_name().to_owned()),
        };
        let message = format!("{keyword} needs an integer that is not negative, but found {found}");
        Err(Error::new(ErrorKind::Syntax, code, message))
    }
}
