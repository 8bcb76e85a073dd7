//! Operators that filter, extend, multiply or cut off rows.

use super::table::Groups;
use super::{Executor, Flow, Input, Sink, proceed};
use crate::budget::Reservation;
use crate::error::{Error, ErrorKind, Result};
use crate::functions::Function;
use crate::plan::expression::{Expr, Slot};
use crate::plan::operator::Window;
use crate::value::Value;

impl<'a> Executor<'a> {
    pub(super) fn filter(
        &mut self,
        conditions: &[Expr],
        input: Input<'_>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        self.produce(input, &mut |it| {
            if it.all_hold(conditions)? {
                sink(it)
            } else {
                Ok(Flow::Continue)
            }
        })
    }

    #[inline]
    pub(super) fn all_hold(&mut self, conditions: &[Expr]) -> Result<bool> {
        for condition in conditions {
            if self.test(condition)? != Some(true) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn project(
        &mut self,
        items: &[(Slot, Expr)],
        input: Input<'_>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let mut held = self.budget.reserve();
        self.produce(input, &mut |it| {
            it.project_row(items, &mut held)?;
            sink(it)
        })
    }

    /// `held` covers the new values until the next row.
    #[inline]
    pub(super) fn project_row(
        &mut self,
        items: &[(Slot, Expr)],
        held: &mut Reservation<'a>,
    ) -> Result<()> {
        held.clear();
        for (slot, expr) in items {
            let value = self.evaluate(expr)?;
            held.grow(expr.new_bytes(&value))?;
            self.row[*slot] = value;
        }
        Ok(())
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

    pub(super) fn distinct(
        &mut self,
        slots: &[Slot],
        input: Input<'_>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let (mut seen, mut key) = (Groups::new(self.budget), Vec::new());
        let mut take_row = |it: &mut Self, seen: &mut Groups<'_>, sink: Sink<'_, 'a>| {
            key.extend(slots.iter().map(|&slot| it.row[slot].clone()));
            match seen.len() == seen.number(&mut key)? {
                true => sink(it),
                false => Ok(Flow::Continue),
            }
        };
        let streamed = self.stream(input, &mut |it, batch| {
            let columns = slots.iter().map(|slot| it.slot_cells(*slot, &batch));
            let Some(columns) = (columns.collect::<Option<Vec<_>>>()).filter(|it| !it.is_empty())
            else {
                return it.each_row(&batch, &mut |it| take_row(it, &mut seen, sink));
            };
            let mut next = seen.len();
            for (at, number) in seen.numbers(&columns)?.into_iter().enumerate() {
                if number == next {
                    next += 1;
                    batch.load(at, &mut it.row);
                    proceed!(sink(it));
                }
            }
            Ok(Flow::Continue)
        });
        streamed.unwrap_or_else(|| self.produce(input, &mut |it| take_row(it, &mut seen, sink)))
    }

    pub(super) fn slice(
        &mut self,
        window: &Window,
        input: Input<'_>,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let (skip, end) = self.window(window)?;
        let (mut seen, mut flow) = (0, Flow::Continue);
        if skip < end {
            let _ = self.produce(input, &mut |it| {
                seen += 1;
                if seen > skip {
                    flow = sink(it)?;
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
