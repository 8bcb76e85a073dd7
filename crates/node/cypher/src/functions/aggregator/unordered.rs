//! Aggregators whose rows come in any order, because each partition aggregates its own.
//!
//! What must hold: one that is certain has the result that the rows give in their order, bit for bit.

use super::{Aggregation, Aggregator, State, Total};
use crate::functions::float_sum::FloatSum;
use crate::value::EntityOrder;
use crate::{Result, Value};

/// The state of a sum or a mean.
#[derive(Debug, Default)]
pub(super) struct Sum {
    pub integers: i128,
    floats: Option<Box<FloatSum>>,
}

impl Sum {
    #[inline]
    pub fn add_float(&mut self, value: f64) {
        self.floats.get_or_insert_default().add(value);
    }

    pub fn into_total(self) -> Total {
        Total {
            integers: self.integers,
            floats: self.floats.map(|it| it.sum),
            durations: None,
        }
    }
}

/// Whether two values that sort alike are the same, as 1 and 1.0 are not.
fn is_identical(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Int(_), Value::Int(_)) | (Value::String(_), Value::String(_)) => true,
        _ => format!("{one:?}") == format!("{other:?}"),
    }
}

impl Aggregator {
    /// Whether the order of the rows matters only in the rare cases that [`Self::is_certain`] detects.
    pub(crate) fn can_be_unordered(aggregation: Aggregation, distinct: bool) -> bool {
        match aggregation {
            Aggregation::Count | Aggregation::Min | Aggregation::Max => true,
            Aggregation::Sum | Aggregation::Avg => !distinct,
            _ => false,
        }
    }

    pub(crate) fn unordered(aggregation: Aggregation, distinct: bool) -> Self {
        let mut unordered = Self::new(aggregation, distinct && aggregation == Aggregation::Count);
        if let State::Total(_) = unordered.state {
            unordered.state = State::Sum(Sum::default());
        }
        unordered
    }

    /// Stops removing repeated integers, if it has seen so many distinct ones. It can then only be exported.
    pub(crate) fn allow_repeats_from(&mut self, distinct: usize) {
        if let Some(seen) = self
            .seen
            .as_mut()
            .filter(|it| it.integers.len() >= distinct)
        {
            seen.unchecked.get_or_insert_default();
        }
    }

    pub(crate) fn is_certain(&self) -> bool {
        match &self.state {
            State::Sum(sum) => sum.floats.as_ref().is_none_or(|it| it.is_certain()),
            state => !matches!(state, State::Uncertain),
        }
    }

    /// The state, for [`Self::absorb`]. Null for a sum that is uncertain. Distinct integers are packed as bytes.
    pub(crate) fn export(self) -> Value {
        match (self.state, self.seen) {
            (State::Count, Some(seen)) => {
                let integers =
                    (seen.integers.into_iter()).chain(seen.unchecked.unwrap_or_default());
                let integers = Vec::from_iter(integers.map(i64::to_le_bytes)).into_flattened();
                let nodes = (seen.nodes.into_iter()).map(|it| Value::Node(crate::NodeId(it)));
                let first = std::iter::once(Value::Bytes(integers.into()));
                Value::List(first.chain(nodes).chain(seen.others).collect())
            }
            (State::Count, None) => Value::Int(self.count),
            (State::Extreme { best, .. }, _) => best,
            (State::Sum(Sum { integers, floats }), _) => {
                let halves = [self.count, (integers >> 64) as i64, integers as i64];
                let floats = floats.iter().flat_map(|it| it.export());
                Value::List(halves.into_iter().map(Value::Int).chain(floats).collect())
            }
            _ => Value::Null,
        }
    }

    /// As [`Self::add`], for all rows that another has taken.
    pub(crate) fn absorb(&mut self, exported: &Value, entities: &dyn EntityOrder) -> Result<usize> {
        match (&mut self.state, &mut self.seen, exported) {
            (State::Count, Some(seen), Value::List(values))
                if let [Value::Bytes(integers), others @ ..] = &values[..] =>
            {
                let (integers, before) = (integers.as_chunks().0, seen.integers.len());
                (seen.integers).extend(integers.iter().map(|it| i64::from_le_bytes(*it)));
                let added = seen.integers.len() - before;
                let new = others.iter().filter(|it| seen.insert(it));
                let (count, bytes) = new
                    .fold((added as i64, added * size_of::<Value>()), |sum, it| {
                        (sum.0 + 1, sum.1 + it.size_bytes())
                    });
                self.count += count;
                return Ok(bytes);
            }
            (State::Count, None, Value::Int(count)) => self.count += count,
            (State::Extreme { best, .. }, ..) => {
                if best.order(exported, entities).is_ne() || is_identical(best, exported) {
                    return self.add(std::slice::from_ref(exported), entities);
                }
                self.state = State::Uncertain;
            }
            (State::Sum(sum), _, Value::List(parts))
                if let [
                    Value::Int(count),
                    Value::Int(high),
                    Value::Int(low),
                    floats @ ..,
                ] = &parts[..] =>
            {
                self.count += count;
                sum.integers += (i128::from(*high) << 64) | i128::from(*low as u64);
                if !floats.is_empty() && sum.floats.get_or_insert_default().absorb(floats).is_none()
                {
                    self.state = State::Uncertain;
                }
            }
            _ => self.state = State::Uncertain,
        }
        Ok(0)
    }
}
