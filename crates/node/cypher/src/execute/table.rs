//! Rows that an operator keeps, charged to the statement's memory.

use std::borrow::Cow;
use std::sync::Arc;

use engram_types::value::Cell;
use hashbrown::HashTable;

use super::batch::{Consumer, Partial, Task};
use super::{Executor, Flow};
use crate::budget::{Budget, Reservation};
use crate::error::Result;
use crate::plan::expression::Slot;
use crate::store::pushdown::Part;
use crate::value::Value;
use crate::value::cell::{group_hash, plain};

/// The bytes of a hash table's entry, apart from its key.
pub(super) const ENTRY_BYTES: usize = 48;
/// The same in [`Groups`], whose entries have nine bytes and fill at least 7/16 of the table.
const GROUP_BYTES: usize = 24;
/// Hashing, comparing or copying this many bytes is one unit of work.
pub(super) const BYTES_PER_WORK: usize = 256;

/// Whether two values are one object, or equal scalars that are cheap to compare.
#[inline]
pub(crate) fn is_same(a: &Value, b: &Value) -> bool {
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

    /// Empties it, and returns its rows one after another.
    pub fn take_values(&mut self) -> Vec<Value> {
        let values = std::mem::take(&mut self.values);
        self.clear();
        values
    }

    pub fn clear(&mut self) {
        self.rows = 0;
        self.values.clear();
        self.held.clear();
    }
}

/// Keeps some slots, at least one, of every row.
pub(super) struct Collecting<'a, 'v> {
    pub table: Table<'a>,
    slots: &'v [Slot],
}

impl<'a, 'v> Collecting<'a, 'v> {
    pub fn new(budget: &'a Budget<'a>, slots: &'v [Slot]) -> Self {
        Self {
            table: Table::new(budget, slots.len()),
            slots,
        }
    }
}

impl<'a: 'v, 'v> Consumer<'a, 'v> for Collecting<'a, 'v> {
    fn take_row(&mut self, executor: &mut Executor<'a>) -> Result<()> {
        self.table.save(&executor.row, self.slots).map(drop)
    }

    fn task(&self) -> Option<Task<'v>> {
        Some(Task::Collect(self.slots))
    }

    fn take_partial(&mut self) -> Partial {
        Partial {
            values: self.table.take_values(),
            ..Partial::default()
        }
    }

    fn merge(&mut self, _: &mut Executor<'a>, partial: Partial) -> Result<()> {
        (partial.values.chunks(self.slots.len())).try_for_each(|row| self.table.push(row.iter()))
    }
}

/// Numbers equivalent keys in the order of their first appearance. All keys have the same length.
pub(super) struct Groups<'a> {
    /// Half of each key's hash, and its number. With that half, the table grows without reading a key.
    numbers: HashTable<(u32, u32)>,
    keys: Vec<Value>,
    width: usize,
    /// The last key and its number. Equal keys tend to come in runs.
    last: Option<(Vec<Value>, usize)>,
    /// In a fragment: the origin of each key's first row.
    origins: Vec<u32>,
    budget: &'a Budget<'a>,
    held: Reservation<'a>,
}

#[inline(always)]
fn key_hash(parts: impl Iterator<Item = u64>) -> u32 {
    (parts.fold(0_u64, key_hash_step) >> u32::BITS) as u32
}

#[inline(always)]
pub(super) fn key_hash_step(hash: u64, part: u64) -> u64 {
    spread(hash.rotate_left(23) ^ part)
}

#[inline(always)]
pub(super) fn spread(hash: impl Into<u64>) -> u64 {
    hash.into().wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

impl<'a> Groups<'a> {
    pub fn new(budget: &'a Budget<'a>) -> Self {
        Self {
            numbers: HashTable::new(),
            keys: Vec::new(),
            width: 0,
            last: None,
            origins: Vec::new(),
            budget,
            held: budget.reserve(),
        }
    }

    pub fn len(&self) -> usize {
        self.numbers.len()
    }

    #[inline(always)]
    fn key(&self, number: usize) -> &[Value] {
        &self.keys[number * self.width..][..self.width]
    }

    fn hash(&self, key: &[Value]) -> Result<u32> {
        self.budget
            .work(key.iter().map(Value::size_bytes).sum::<usize>() / BYTES_PER_WORK)?;
        Ok(key_hash(key.iter().map(Value::group_hash)))
    }

    #[inline(always)]
    fn search(&self, hash: u32, is_key: impl Fn(&[Value]) -> bool) -> Option<usize> {
        let found = self.numbers.find(spread(hash), |it| {
            it.0 == hash && is_key(self.key(it.1 as usize))
        });
        found.map(|it| it.1 as usize)
    }

    pub fn find(&self, key: &[Value]) -> Result<Option<usize>> {
        Ok(self.search(self.hash(key)?, |it| it == key))
    }

    /// The number of the key, which is [`Groups::len`] as it was before if the key is new. Leaves `key` empty.
    pub fn number(&mut self, key: &mut Vec<Value>) -> Result<usize> {
        if let Some((last, number)) = &self.last
            && key.iter().zip(last).all(|(a, b)| is_same(a, b))
        {
            key.clear();
            return Ok(*number);
        }
        let hash = self.hash(key)?;
        let number = match self.search(hash, |it| it == key) {
            Some(number) => number,
            None => self.insert(hash, key.iter().cloned())?,
        };
        let last = self.last.get_or_insert_default();
        last.0.clear();
        std::mem::swap(&mut last.0, key);
        last.1 = number;
        Ok(number)
    }

    /// As [`Self::number`], for each row of a batch. `columns` are the parts of the keys, and there is at least one.
    pub fn numbers(&mut self, columns: &[Cow<'_, [Cell<'_>]>]) -> Result<Vec<usize>> {
        let mut numbers = vec![0; columns[0].len()];
        for (at, number) in numbers.iter_mut().enumerate() {
            let cells = || columns.iter().map(|it| &it[at]);
            let hash = key_hash(cells().map(group_hash));
            *number = match self.search(hash, |key| {
                key.iter().zip(cells()).all(|(a, b)| a.is_equivalent(b))
            }) {
                Some(number) => number,
                None => self.insert(hash, cells().map(plain))?,
            };
        }
        Ok(numbers)
    }

    #[inline]
    fn insert(&mut self, hash: u32, key: impl ExactSizeIterator<Item = Value>) -> Result<usize> {
        // More groups than a number can count exceed any limit.
        let (number, mut bytes) =
            u32::try_from(self.len()).map_or((0, usize::MAX / 2), |it| (it, GROUP_BYTES));
        self.width = key.len();
        for (at, value) in key.enumerate() {
            let is_shared = self
                .last
                .as_ref()
                .is_some_and(|it| is_same(&it.0[at], &value));
            bytes += if is_shared {
                size_of::<Value>()
            } else {
                value.size_bytes()
            };
            self.keys.push(value);
        }
        self.held.grow(bytes)?;
        self.numbers
            .insert_unique(spread(hash), (hash, number), |it| spread(it.0));
        Ok(number as usize)
    }

    /// Notes the origins of rows that have just got these numbers.
    #[inline]
    pub fn note_origins(&mut self, numbers: &[usize], origins: &[u32]) {
        if self.origins.len() < self.len() {
            for (number, origin) in numbers.iter().zip(origins) {
                if *number == self.origins.len() {
                    self.origins.push(*origin);
                }
            }
        }
    }

    /// Makes a record of each key and what `rest` appends to it.
    pub fn emit(
        &self,
        part: &dyn Part,
        mut rest: impl FnMut(usize, &mut Vec<Value>),
    ) -> Result<()> {
        let mut record = Vec::new();
        for (number, key) in self.keys().enumerate() {
            self.budget.work(1)?;
            record.clear();
            record.extend_from_slice(key);
            rest(number, &mut record);
            part.emit(self.origins.get(number).copied(), &record)?;
        }
        Ok(())
    }

    /// Empties it, and returns its keys one after another.
    pub fn take_keys(&mut self) -> Vec<Value> {
        std::mem::replace(self, Self::new(self.budget)).keys
    }

    /// The numbers of keys from [`Self::take_keys`]. Without a `width` they are the one empty key.
    pub fn merge(&mut self, keys: &[Value], width: usize) -> Result<Vec<usize>> {
        if width == 0 {
            return Ok(vec![0]);
        }
        let mut key = Vec::new();
        let numbers = keys.chunks(width).map(|it| {
            key.extend_from_slice(it);
            self.number(&mut key)
        });
        numbers.collect()
    }

    /// The keys in the order of their numbers.
    pub fn keys(&self) -> impl Iterator<Item = &[Value]> {
        (0..self.len()).map(|it| self.key(it))
    }
}
