//! Rows that an operator keeps, charged to the statement's memory.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use super::Flow;
use crate::budget::{Budget, Reservation};
use crate::error::Result;
use crate::plan::expression::Slot;
use crate::value::Value;

/// The bytes of a hash table's entry, apart from its key.
pub(super) const ENTRY_BYTES: usize = 48;
/// Hashing, comparing or copying this many bytes is one unit of work.
pub(super) const BYTES_PER_WORK: usize = 256;

/// Whether two values are one object, or equal scalars that are cheap to compare.
#[inline]
pub(super) fn is_same(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Node(a), Value::Node(b)) => a == b,
        (Value::Int(a), Value::Int(b)) => a == b,
        (Value::String(a), Value::String(b)) => Arc::ptr_eq(a, b),
        (Value::List(a), Value::List(b)) => std::ptr::eq::<[Value]>(&**a, &**b),
        (Value::Map(a), Value::Map(b)) => std::ptr::eq(a.entries(), b.entries()),
        (Value::Path(a), Value::Path(b)) => Arc::ptr_eq(a, b),
        (Value::Bytes(a), Value::Bytes(b)) => Arc::ptr_eq(a, b),
        _ => false,
    }
}

pub(super) struct Table<'a> {
    width: usize,
    rows: usize,
    values: Vec<Value>,
    held: Reservation<'a>,
}

impl<'a> Table<'a> {
    pub fn new(budget: &'a Budget<'a>, width: usize) -> Self {
        Self {
            width,
            rows: 0,
            values: Vec::new(),
            held: budget.reserve(),
        }
    }

    pub fn len(&self) -> usize {
        self.rows
    }

    pub fn row(&self, at: usize) -> &[Value] {
        &self.values[at * self.width..][..self.width]
    }

    pub fn values_mut(&mut self) -> &mut [Value] {
        &mut self.values
    }

    pub fn push<'v>(&mut self, values: impl Iterator<Item = &'v Value>) -> Result<()> {
        for value in values {
            // A large list often passes along with each of its elements. It counts once.
            let above = self.values.len().checked_sub(self.width);
            let is_shared = above.is_some_and(|at| is_same(&self.values[at], value));
            self.held.grow(if is_shared {
                size_of::<Value>()
            } else {
                value.size_bytes()
            })?;
            self.values.push(value.clone());
        }
        self.rows += 1;
        debug_assert_eq!(self.values.len(), self.rows * self.width);
        Ok(())
    }

    /// Appends some slots of a row. It returns what a sink does.
    pub fn save(&mut self, row: &[Value], slots: &[Slot]) -> Result<Flow> {
        self.push(slots.iter().map(|&it| &row[it]))?;
        Ok(Flow::Continue)
    }

    pub fn clear(&mut self) {
        self.rows = 0;
        self.values.clear();
        self.held.clear();
    }
}

/// Numbers equivalent keys in the order of their first appearance.
pub(super) struct Groups<'a> {
    numbers: FxHashMap<Box<[Value]>, usize>,
    /// The last key and its number. Equal keys tend to come in runs.
    last: (Vec<Value>, usize),
    budget: &'a Budget<'a>,
    held: Reservation<'a>,
}

impl<'a> Groups<'a> {
    pub fn new(budget: &'a Budget<'a>) -> Self {
        Self {
            numbers: FxHashMap::default(),
            last: (Vec::new(), 0),
            budget,
            held: budget.reserve(),
        }
    }

    pub fn len(&self) -> usize {
        self.numbers.len()
    }

    pub fn find(&self, key: &[Value]) -> Result<Option<usize>> {
        self.budget
            .work(key.iter().map(Value::size_bytes).sum::<usize>() / BYTES_PER_WORK)?;
        Ok(self.numbers.get(key).copied())
    }

    /// The number of the key, which is [`Groups::len`] as it was before if the key is new. Leaves `key` empty.
    pub fn number(&mut self, key: &mut Vec<Value>) -> Result<usize> {
        let repeats = self.len() > 0 && key.iter().zip(&self.last.0).all(|(a, b)| is_same(a, b));
        if !repeats {
            self.last.1 = match self.find(key)? {
                Some(number) => number,
                None => self.insert(key)?,
            };
            std::mem::swap(&mut self.last.0, key);
        }
        key.clear();
        Ok(self.last.1)
    }

    fn insert(&mut self, key: &[Value]) -> Result<usize> {
        let mut bytes = ENTRY_BYTES;
        for (at, value) in key.iter().enumerate() {
            let is_shared = self.last.0.get(at).is_some_and(|it| is_same(it, value));
            bytes += if is_shared {
                size_of::<Value>()
            } else {
                value.size_bytes()
            };
        }
        self.held.grow(bytes)?;
        let number = self.len();
        self.numbers.insert(key.into(), number);
        Ok(number)
    }

    /// The keys in the order of their numbers.
    pub fn keys(&self) -> Vec<&[Value]> {
        let mut keys = vec![&[][..]; self.len()];
        for (key, &number) in &self.numbers {
            keys[number] = key;
        }
        keys
    }
}
