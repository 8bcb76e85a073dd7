//! The operators of Cypher other than comparisons. Null in gives null out, and integer overflow is an error.

use super::equivalence::exact_int;
use super::{List, Types, Value, check_size, excerpt};
use crate::temporal;
use crate::{Error, ErrorKind, Result};

fn type_error(message: String) -> Error {
    Error::new(ErrorKind::Type, "InvalidArgumentType", message)
}

fn wrong_type(rule: &str, found: &Value) -> Error {
    type_error(format!("{rule}, not {}", found.type_name()))
}

/// The result for operands that no rule of `operator` covers.
fn null_or_mismatch(operator: &str, a: &Value, b: &Value) -> Result<Value> {
    if a.is_null() || b.is_null() {
        return Ok(Value::Null);
    }
    let (a, b) = (a.type_name(), b.type_name());
    Err(type_error(format!(
        "cannot compute {a} {operator} {b}; convert one of the operands"
    )))
}

#[cold]
pub(crate) fn integer_overflow() -> Error {
    Error::new(
        ErrorKind::Arithmetic,
        "IntegerOverflow",
        "the result does not fit a 64-bit integer; use toFloat()",
    )
}

fn division_by_zero() -> Error {
    Error::new(
        ErrorKind::Arithmetic,
        "DivisionByZero",
        "division by zero; guard the divisor with CASE or nullIf()",
    )
}

fn checked(result: Option<i64>) -> Result<Value> {
    result.map(Value::Int).ok_or_else(integer_overflow)
}

fn on_floats(
    operator: &str,
    a: &Value,
    b: &Value,
    compute: impl FnOnce(f64, f64) -> f64,
) -> Result<Value> {
    match (a.as_number(), b.as_number()) {
        (Some(a), Some(b)) => Ok(Value::Float(compute(a, b))),
        _ => null_or_mismatch(operator, a, b),
    }
}

/// `a + b`. It takes its operands so that a list that is not shared grows in place.
pub fn add(a: Value, b: Value, bytes_left: usize) -> Result<Value> {
    match (&a, &b) {
        (Value::Int(a), Value::Int(b)) => checked(a.checked_add(*b)),
        (Value::Null, _) | (_, Value::Null) => Ok(Value::Null),
        (Value::List(_), _) | (_, Value::List(_)) => join_lists(a, b, bytes_left),
        (Value::String(_), _) | (_, Value::String(_)) => match (a.to_text(), b.to_text()) {
            (Some(a), Some(b)) => join_strings(&a, &b, bytes_left),
            _ => null_or_mismatch("+", &a, &b),
        },
        (Value::Duration(a), Value::Duration(b)) => a.plus(b).map(Value::from),
        (Value::Duration(duration), other) | (other, Value::Duration(duration)) => {
            temporal::shift(other, duration).unwrap_or_else(|| null_or_mismatch("+", &a, &b))
        }
        _ => on_floats("+", &a, &b, |a, b| a + b),
    }
}

/// `a || b`, of two strings or two lists.
pub fn concatenate(a: Value, b: Value, bytes_left: usize) -> Result<Value> {
    match (&a, &b) {
        (Value::String(a), Value::String(b)) => join_strings(a, b, bytes_left),
        (Value::List(_), Value::List(_)) => join_lists(a, b, bytes_left),
        _ => null_or_mismatch("||", &a, &b),
    }
}

fn join_strings(a: &str, b: &str, bytes_left: usize) -> Result<Value> {
    check_size(a.len() + b.len(), bytes_left)?;
    Ok([a, b].concat().into())
}

/// An operand that is no list counts as a list of itself.
fn join_lists(a: Value, b: Value, bytes_left: usize) -> Result<Value> {
    check_size(a.size_bytes().saturating_add(b.size_bytes()), bytes_left)?;
    let mut list = match a {
        Value::List(list) => list,
        item => List::from(vec![item]),
    };
    match b {
        Value::List(tail) => list.append(tail.iter().cloned()),
        item => list.append([item]),
    }
    Value::List(list).within_limits()
}

pub fn subtract(a: &Value, b: &Value) -> Result<Value> {
    match (a, b) {
        (Value::Int(a), Value::Int(b)) => checked(a.checked_sub(*b)),
        (Value::Duration(a), Value::Duration(b)) => a.plus(&b.negated()?).map(Value::from),
        (Value::Null, _) => Ok(Value::Null),
        (_, Value::Duration(duration)) => {
            temporal::shift(a, &duration.negated()?).unwrap_or_else(|| null_or_mismatch("-", a, b))
        }
        _ => on_floats("-", a, b, |a, b| a - b),
    }
}

/// An integer, or a float that equals one.
fn whole_number(value: &Value) -> Option<i64> {
    value.as_int().or_else(|| exact_int(value.as_number()?))
}

pub fn multiply(a: &Value, b: &Value) -> Result<Value> {
    match (a, b) {
        (Value::Int(a), Value::Int(b)) => checked(a.checked_mul(*b)),
        (Value::Duration(duration), factor) | (factor, Value::Duration(duration)) => {
            match (whole_number(factor), factor) {
                (Some(factor), _) => duration.times_ratio(factor, 1).map(Value::from),
                (None, Value::Float(factor)) => {
                    duration.scaled(|amount| amount * factor).map(Value::from)
                }
                (None, _) => null_or_mismatch("*", a, b),
            }
        }
        _ => on_floats("*", a, b, |a, b| a * b),
    }
}

pub fn divide(a: &Value, b: &Value) -> Result<Value> {
    match (a, b) {
        (Value::Int(_), Value::Int(0)) => Err(division_by_zero()),
        (Value::Int(a), Value::Int(b)) => checked(a.checked_div(*b)),
        (Value::Duration(duration), _) => match (whole_number(b), b) {
            (Some(0), _) => Err(division_by_zero()),
            (Some(divisor), _) => duration.times_ratio(1, divisor).map(Value::from),
            (None, Value::Float(divisor)) => {
                duration.scaled(|amount| amount / divisor).map(Value::from)
            }
            (None, _) => null_or_mismatch("/", a, b),
        },
        _ => on_floats("/", a, b, |a, b| a / b),
    }
}

pub fn modulo(a: &Value, b: &Value) -> Result<Value> {
    match (a, b) {
        (Value::Int(_), Value::Int(0)) => Err(division_by_zero()),
        (Value::Int(a), Value::Int(b)) => Ok(Value::Int(a.wrapping_rem(*b))),
        _ => on_floats("%", a, b, |a, b| a % b),
    }
}

pub fn power(a: &Value, b: &Value) -> Result<Value> {
    on_floats("^", a, b, f64::powf)
}

/// `-value`.
pub fn negate(value: &Value) -> Result<Value> {
    match value {
        Value::Int(value) => checked(value.checked_neg()),
        Value::Float(value) => Ok(Value::Float(-value)),
        Value::Duration(duration) => duration.negated().map(Value::from),
        _ => plus(value),
    }
}

/// `+value`.
pub fn plus(value: &Value) -> Result<Value> {
    match value {
        Value::Null | Value::Int(_) | Value::Float(_) | Value::Duration(_) => Ok(value.clone()),
        _ => Err(wrong_type("a sign needs a number or a duration", value)),
    }
}

/// A condition, or an operand of `AND`, `OR`, `XOR` or `NOT`. `None` is null.
#[inline]
pub fn truth(value: &Value) -> Result<Option<bool>> {
    match value {
        Value::Bool(value) => Ok(Some(*value)),
        Value::Null => Ok(None),
        _ => Err(wrong_type("a condition must be BOOLEAN", value)),
    }
}

/// `item IN list`.
pub fn is_in(item: &Value, list: &Value) -> Result<Option<bool>> {
    let list = match list {
        Value::List(list) => list,
        Value::Null => return Ok(None),
        _ => {
            return Err(wrong_type("IN needs a LIST on its right", list));
        }
    };
    let mut result = Some(false);
    for candidate in list {
        match item.equals(candidate) {
            Some(true) => return Ok(Some(true)),
            Some(false) => {}
            None => result = None,
        }
    }
    Ok(result)
}

pub fn starts_with(text: &Value, prefix: &Value) -> Option<bool> {
    Some(text.as_str()?.starts_with(prefix.as_str()?))
}

pub fn ends_with(text: &Value, suffix: &Value) -> Option<bool> {
    Some(text.as_str()?.ends_with(suffix.as_str()?))
}

pub fn contains(text: &Value, part: &Value) -> Option<bool> {
    Some(text.as_str()?.contains(part.as_str()?))
}

/// `value.key`, of anything but a node or a relationship.
pub fn property(value: &Value, key: &str) -> Result<Value> {
    match value {
        Value::Null => Ok(Value::Null),
        Value::Map(map) => Ok(map.get(key).cloned().unwrap_or_default()),
        Value::Point(point) => point.component(key),
        _ if has_temporal_components(value) => temporal::component(value, key),
        _ => {
            let (key, name) = (excerpt(key), value.type_name());
            Err(type_error(format!(
                "cannot read the property {key} of {name}; expected a map, a node or a relationship"
            )))
        }
    }
}

fn has_temporal_components(value: &Value) -> bool {
    Types::TEMPORAL
        .or(Types::DURATION)
        .intersects(Types::of(value))
}

/// A negative position counts from the end.
fn from_start(position: i64, length: usize) -> i64 {
    if position < 0 {
        position + length as i64
    } else {
        position
    }
}

/// `container[key]`, of anything but a node or a relationship with a string as the key.
pub fn index(container: &Value, key: &Value) -> Result<Value> {
    match (container, key) {
        (Value::Null, _) | (_, Value::Null) => Ok(Value::Null),
        (Value::List(list), Value::Int(position)) => {
            let position = usize::try_from(from_start(*position, list.len())).ok();
            Ok(position
                .and_then(|position| list.get(position))
                .cloned()
                .unwrap_or_default())
        }
        (Value::List(_), _) => Err(wrong_type("the index of a list must be INTEGER", key)),
        (Value::Map(_) | Value::Point(_), Value::String(key)) => property(container, key),
        (_, Value::String(key)) if has_temporal_components(container) => property(container, key),
        (Value::Map(_) | Value::Node(_) | Value::Relationship(_), _) => {
            let message = format!("the key of a map must be STRING, not {}", key.type_name());
            Err(Error::new(
                ErrorKind::Type,
                "MapElementAccessByNonString",
                message,
            ))
        }
        _ => Err(wrong_type("only lists and maps can be indexed", container)),
    }
}

/// `list[from..to]`. A bound that is left out is `None`.
pub fn slice(list: &Value, from: Option<&Value>, to: Option<&Value>) -> Result<Value> {
    if list.is_null() || from.is_some_and(Value::is_null) || to.is_some_and(Value::is_null) {
        return Ok(Value::Null);
    }
    let Value::List(items) = list else {
        return Err(wrong_type("only lists can be sliced", list));
    };
    let position = |bound: Option<&Value>, default: usize| match bound {
        None => Ok(default),
        Some(Value::Int(bound)) => {
            Ok(from_start(*bound, items.len()).clamp(0, items.len() as i64) as usize)
        }
        Some(other) => Err(wrong_type("the bounds of a slice must be INTEGER", other)),
    };
    Ok(items
        .get(position(from, 0)?..position(to, items.len())?)
        .unwrap_or_default()
        .to_vec()
        .into())
}
