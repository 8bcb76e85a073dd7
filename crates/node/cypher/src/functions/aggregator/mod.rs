//! The running state of one aggregating function over one group of rows.

mod unordered;

use std::cmp::Ordering;

use engram_types::value::Cell;
use hashbrown::HashTable;
use rustc_hash::FxHashSet;

use self::unordered::Sum;
use super::Aggregation;
use super::float_sum::Compensated;
use crate::temporal::Duration;
use crate::value::EntityOrder;
use crate::value::cell::{group_hash, order_alike, plain};
use crate::value::equivalence::exact_int;
use crate::value::operators::integer_overflow;
use crate::{Error, ErrorKind, Result, Value};

#[derive(Debug)]
pub struct Aggregator {
    aggregation: Aggregation,
    /// The values so far, under `DISTINCT`.
    seen: Option<Box<Seen>>,
    count: i64,
    state: State,
}

/// A set of values. Integers and handles, which are the usual ones, take a third of the room.
#[derive(Debug, Default)]
struct Seen {
    integers: FxHashSet<i64>,
    nodes: FxHashSet<u64>,
    others: HashTable<Value>,
    /// In a partition: further integers, whose repeats the statement's node removes.
    unchecked: Option<Vec<i64>>,
}

impl Seen {
    /// Returns whether the value is new.
    #[inline]
    fn insert(&mut self, value: &Value) -> bool {
        match value {
            Value::Int(it) => self.integers.insert(*it),
            Value::Float(it) if let Some(it) = exact_int(*it) => self.integers.insert(it),
            Value::Node(it) => self.nodes.insert(it.0),
            _ => {
                let before = self.others.len();
                self.others
                    .entry(value.group_hash(), |it| it == value, Value::group_hash)
                    .or_insert_with(|| value.clone());
                self.others.len() > before
            }
        }
    }
}

#[derive(Debug)]
enum State {
    Count,
    Total(Total),
    /// A part of a sum. Rounding depends on the order, so its floats are added only when it is merged.
    Addends {
        integers: i128,
        floats: Vec<f64>,
    },
    /// A sum whose rows come in any order.
    Sum(Sum),
    /// Its rows came in any order, and their order may matter.
    Uncertain,
    Extreme {
        best: Value,
        charged_bytes: usize,
    },
    Collected(Vec<Value>),
    /// Welford's method, which does not subtract large sums.
    Spread {
        mean: f64,
        squares: f64,
    },
    Percentile {
        values: Vec<Value>,
        percentile: f64,
    },
}

impl Aggregator {
    pub fn new(aggregation: Aggregation, distinct: bool) -> Self {
        let state = match aggregation {
            Aggregation::Count => State::Count,
            Aggregation::Sum | Aggregation::Avg => State::Total(Total::default()),
            Aggregation::Min | Aggregation::Max => State::Extreme {
                best: Value::Null,
                charged_bytes: 0,
            },
            Aggregation::Collect => State::Collected(Vec::new()),
            Aggregation::StDev | Aggregation::StDevP => State::Spread {
                mean: 0.0,
                squares: 0.0,
            },
            Aggregation::PercentileCont | Aggregation::PercentileDisc => State::Percentile {
                values: Vec::new(),
                percentile: 0.0,
            },
        };
        Self {
            aggregation,
            seen: distinct.then(Box::default),
            count: 0,
            state,
        }
    }

    /// One that takes some consecutive rows for another, which [merges](Self::merge) it.
    pub(crate) fn partial(aggregation: Aggregation, distinct: bool) -> Self {
        let mut partial = Self::new(
            if distinct {
                Aggregation::Collect
            } else {
                aggregation
            },
            distinct,
        );
        if let State::Total(_) = partial.state {
            partial.state = State::Addends {
                integers: 0,
                floats: Vec::new(),
            };
        }
        partial
    }

    /// Whether [`Self::merge`] covers it, and cannot fail for a value.
    pub(crate) fn can_merge(&self) -> bool {
        match &self.state {
            State::Count | State::Extreme { .. } | State::Collected(_) => true,
            State::Total(total) => self.seen.is_none() && total.durations.is_none(),
            State::Addends { .. } | State::Spread { .. } | State::Percentile { .. } => false,
            State::Sum(_) | State::Uncertain => false,
        }
    }

    /// As [`Self::add`], for all rows that a partial one has taken.
    pub(crate) fn merge(&mut self, partial: Self, entities: &dyn EntityOrder) -> Result<usize> {
        match (partial.state, &mut self.state) {
            (State::Collected(values), _) => {
                return values.into_iter().map(|it| self.add(&[it], entities)).sum();
            }
            (State::Extreme { best, .. }, _) => return self.add(&[best], entities),
            (State::Addends { integers, floats }, State::Total(total)) => {
                total.integers += integers;
                floats.into_iter().for_each(|it| total.add_float(it));
            }
            (State::Count, _) => {}
            _ => unreachable!("`can_merge` admits no other state"),
        }
        self.count += partial.count;
        Ok(0)
    }

    /// Takes the arguments of one row, none for `count(*)`, and returns how many more bytes it now holds.
    #[inline]
    pub fn add(&mut self, arguments: &[Value], entities: &dyn EntityOrder) -> Result<usize> {
        let Some(value) = arguments.first() else {
            self.count += 1;
            return Ok(0);
        };
        if value.is_null() || self.seen.as_mut().is_some_and(|seen| !seen.insert(value)) {
            return Ok(0);
        }
        self.count += 1;
        let distinct_bytes = if self.seen.is_some() {
            value.size_bytes()
        } else {
            0
        };
        Ok(distinct_bytes + self.accumulate(value, arguments.get(1), entities)?)
    }

    /// As [`Self::add`], for one argument in a plain cell. The usual cases make no value of it.
    #[inline(always)]
    pub(crate) fn add_cell(
        &mut self,
        cell: &Cell<'_>,
        entities: &dyn EntityOrder,
    ) -> Result<usize> {
        match (*cell, &mut self.state, &mut self.seen) {
            (Cell::Null, ..) => return Ok(0),
            (_, State::Count, None) => {}
            (Cell::Integer(it), State::Count, Some(seen)) => {
                if let Some(unchecked) = &mut seen.unchecked {
                    unchecked.push(it);
                    return Ok(size_of::<Value>());
                }
                let is_new = seen.integers.insert(it);
                self.count += i64::from(is_new);
                return Ok(usize::from(is_new) * size_of::<Value>());
            }
            (Cell::Node(it), State::Count, Some(seen)) => {
                let is_new = seen.nodes.insert(it);
                self.count += i64::from(is_new);
                return Ok(usize::from(is_new) * size_of::<Value>());
            }
            (Cell::Integer(it), State::Addends { integers, .. }, _) => *integers += i128::from(it),
            (Cell::Integer(it), State::Sum(sum), _) => sum.integers += i128::from(it),
            (Cell::Float(it), State::Sum(sum), _) => sum.add_float(it),
            (Cell::Float(it), State::Addends { floats, .. }, _) => {
                floats.push(it);
                self.count += 1;
                return Ok(size_of::<f64>());
            }
            (Cell::Float(it), State::Total(total), None) if total.durations.is_none() => {
                total.add_float(it)
            }
            (Cell::Integer(it), State::Total(total), None) if total.durations.is_none() => {
                total.integers += i128::from(it)
            }
            (
                Cell::Integer(it),
                State::Extreme {
                    best: Value::Int(best),
                    ..
                },
                None,
            ) => {
                *best = if self.aggregation == Aggregation::Min {
                    it.min(*best)
                } else {
                    it.max(*best)
                };
            }
            _ => return self.add_other_cell(cell, entities),
        }
        self.count += 1;
        Ok(0)
    }

    #[inline(never)]
    fn add_other_cell(&mut self, cell: &Cell<'_>, entities: &dyn EntityOrder) -> Result<usize> {
        if let State::Extreme { best, .. } = &self.state
            && let Some(order) = best.cell().and_then(|best| order_alike(cell, &best))
            && order.is_ne()
            && order.is_lt() != (self.aggregation == Aggregation::Min)
        {
            return Ok(0);
        }
        match (cell, &self.seen) {
            (Cell::Text(_) | Cell::DateTime(..), Some(seen))
                if seen
                    .others
                    .find(group_hash(cell), |it| it.is_equivalent(cell))
                    .is_some() =>
            {
                Ok(0)
            }
            _ => self.add(&[plain(cell)], entities),
        }
    }

    fn accumulate(
        &mut self,
        value: &Value,
        second: Option<&Value>,
        entities: &dyn EntityOrder,
    ) -> Result<usize> {
        match &mut self.state {
            State::Count | State::Uncertain => {}
            State::Sum(sum) => match value {
                Value::Int(it) => sum.integers += i128::from(*it),
                Value::Float(it) => sum.add_float(*it),
                _ => self.state = State::Uncertain,
            },
            State::Total(total) => total.add(value, self.count == 1)?,
            State::Addends { integers, .. } if let Value::Int(it) = value => {
                *integers += i128::from(*it)
            }
            State::Addends { floats, .. } => {
                floats.push(number(value)?);
                return Ok(size_of::<f64>());
            }
            State::Extreme {
                best,
                charged_bytes,
            } => {
                let better = if self.aggregation == Aggregation::Min {
                    Ordering::Less
                } else {
                    Ordering::Greater
                };
                if best.is_null() || value.order(best, entities) == better {
                    let growth = value.size_bytes().saturating_sub(*charged_bytes);
                    *charged_bytes += growth;
                    *best = value.clone();
                    return Ok(growth);
                }
            }
            State::Collected(values) => {
                values.push(value.clone());
                return Ok(value.size_bytes());
            }
            State::Spread { mean, squares } => {
                let number = number(value)?;
                let deviation = number - *mean;
                *mean += deviation / self.count as f64;
                *squares += deviation * (number - *mean);
            }
            State::Percentile { values, percentile } => {
                number(value)?;
                *percentile = checked_percentile(second.unwrap_or(&Value::Null))?;
                values.push(value.clone());
                return Ok(value.size_bytes());
            }
        }
        Ok(0)
    }

    pub fn finish(self) -> Result<Value> {
        match self.state {
            State::Count => Ok(Value::Int(self.count)),
            State::Total(total) if self.aggregation == Aggregation::Sum => total.sum(),
            State::Total(total) => total.mean(self.count),
            State::Sum(sum) if self.aggregation == Aggregation::Sum => sum.into_total().sum(),
            State::Sum(sum) => sum.into_total().mean(self.count),
            State::Addends { .. } | State::Uncertain => {
                unreachable!("a partial aggregator is only merged, and an uncertain one dropped")
            }
            State::Extreme { best, .. } => Ok(best),
            State::Collected(values) => Value::list(values),
            State::Spread { squares, .. } => {
                let freedom = self.count - i64::from(self.aggregation == Aggregation::StDev);
                Ok(Value::Float(if self.count < 2 {
                    0.0
                } else {
                    (squares / freedom as f64).sqrt()
                }))
            }
            State::Percentile { values, percentile } => {
                Ok(at_percentile(values, percentile, self.aggregation))
            }
        }
    }
}

fn type_error(message: String) -> Error {
    Error::new(ErrorKind::Type, "InvalidArgumentValue", message)
}

fn number(value: &Value) -> Result<f64> {
    let refusal = || {
        type_error(format!(
            "cannot aggregate {} as a number; convert it with toFloat()",
            value.type_name()
        ))
    };
    value.as_number().ok_or_else(refusal)
}

fn checked_percentile(value: &Value) -> Result<f64> {
    let percentile = number(value)?;
    if (0.0..=1.0).contains(&percentile) {
        return Ok(percentile);
    }
    let message = format!("a percentile must be from 0 to 1, but is {value}");
    Err(Error::new(ErrorKind::Argument, "NumberOutOfRange", message))
}

fn at_percentile(mut values: Vec<Value>, percentile: f64, aggregation: Aggregation) -> Value {
    let Some(last) = values.len().checked_sub(1) else {
        return Value::Null;
    };
    values.sort_by(Value::order_plain);
    if aggregation == Aggregation::PercentileDisc {
        let rank = (percentile * values.len() as f64).ceil() as usize;
        return values.swap_remove(rank.saturating_sub(1).min(last));
    }
    let position = percentile * last as f64;
    let at = |index: f64| values[index as usize].as_number().unwrap_or(f64::NAN);
    let (below, above) = (at(position.floor()), at(position.ceil()));
    Value::Float(if below == above {
        below
    } else {
        below * (1.0 - position.fract()) + above * position.fract()
    })
}

/// A sum of numbers or of durations. Integers add up exactly, and floats with compensation, so the order of the rows
/// hardly matters.
#[derive(Debug, Default)]
pub(super) struct Total {
    integers: i128,
    floats: Option<Compensated>,
    durations: Option<Box<Duration>>,
}

impl Total {
    #[inline]
    pub fn add(&mut self, value: &Value, is_first: bool) -> Result<()> {
        match (value, &mut self.durations) {
            (Value::Int(value), None) => self.integers += i128::from(*value),
            (Value::Float(value), None) => self.add_float(*value),
            (Value::Duration(duration), None) if is_first => {
                self.durations = Some(Box::new(**duration))
            }
            (Value::Duration(duration), Some(sum)) => **sum = sum.plus(duration)?,
            _ => {
                let name = value.type_name();
                return Err(type_error(format!(
                    "cannot add {name} to a sum, which takes only numbers or only durations"
                )));
            }
        }
        Ok(())
    }

    #[inline]
    fn add_float(&mut self, value: f64) {
        self.floats.get_or_insert_default().add(value);
    }

    fn as_float(&self) -> f64 {
        self.integers as f64 + self.floats.unwrap_or_default().total()
    }

    pub fn sum(self) -> Result<Value> {
        match (&self.durations, self.floats) {
            (Some(sum), _) => Ok((**sum).into()),
            (None, Some(_)) => Ok(self.as_float().into()),
            (None, None) => i64::try_from(self.integers)
                .map(Value::Int)
                .map_err(|_| integer_overflow()),
        }
    }

    pub fn mean(self, count: i64) -> Result<Value> {
        match &self.durations {
            _ if count == 0 => Ok(Value::Null),
            Some(sum) => sum.times_ratio(1, count).map(Value::from),
            None => Ok((self.as_float() / count as f64).into()),
        }
    }
}
