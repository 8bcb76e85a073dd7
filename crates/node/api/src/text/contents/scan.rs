//! Finds the memories with the least keys, although a selection lists memories in the order of their hashes.
//!
//! That order is random, so each batch is a sample. The keys in it bound those that can still make the page, and the
//! next batch is filtered by that bound. So the records read grow with the page, times the logarithm of all that match.

use std::collections::BTreeMap;

use engram_cluster::routing::Refusal;
use engram_core::filter::{Comparison, Expression, Filter, Literal, Test};
use engram_core::limits::LIST_LIMIT_MAX;
use engram_core::partition::Partition;
use engram_core::scope::Scope;
use engram_core::text::document::PROPERTY;
use engram_core::types::Value;
use engram_proto::convert::memory_to_api;
use engram_proto::v1;

use super::slice::{Key, Slice, Span};

/// A batch has so many memories for each entry of the page, within these bounds.
const SAMPLES_PER_ENTRY: usize = 4;
const BATCH_MEMORIES_MIN: usize = 64;
const BATCH_BYTES: usize = 8 << 20;

/// The least keys that have been seen.
pub(super) struct Least<T> {
    pub entries: BTreeMap<Key, T>,
    /// The least key beyond them.
    pub bound: Option<Key>,
}

impl<T> Least<T> {
    pub fn new() -> Self {
        Self {
            entries: BTreeMap::new(),
            bound: None,
        }
    }

    pub fn offer(&mut self, span: &Span, key: Key, item: T) {
        if span.is_behind(&key) && self.bound.as_ref().is_none_or(|bound| key < *bound) {
            self.entries.entry(key).or_insert(item);
            if self.entries.len() > span.limit as usize {
                self.bound = self.entries.pop_last().map(|it| it.0);
            }
        }
    }

    pub fn into_slice<E>(self, span: &Span, total: u64) -> Result<Slice, E>
    where
        T: prost::Message,
    {
        let found = (self.entries.into_iter()).map(|(key, it)| Ok::<_, E>((key, Some(it))));
        let slice = Slice::of(span, found, self.bound.is_some())?;
        Ok(Slice { total, ..slice })
    }

    /// `filter` must pass each memory whose key is in the span, is below the bound, and has not been seen.
    pub fn scan(
        partition: &Partition,
        span: &Span,
        filter: impl Fn(&Self) -> Filter,
        entry: impl Fn(v1::Memory) -> Option<(Key, T)>,
    ) -> Result<Self, Refusal> {
        let wanted = span.limit as usize * SAMPLES_PER_ENTRY;
        let batch = wanted.clamp(BATCH_MEMORIES_MIN, LIST_LIMIT_MAX);
        let (mut least, mut after) = (Self::new(), None);
        loop {
            let selection = partition.select(Some(filter(&least)));
            let listed = selection.list(after, batch, BATCH_BYTES, false)?;
            for found in listed.memories {
                after = Some(found.memory.id.hash());
                if let Some((key, item)) = entry(memory_to_api(&found.memory, None)) {
                    least.offer(span, key, item);
                }
            }
            if !listed.has_more {
                return Ok(least);
            }
        }
    }
}

/// Tests a field of the property `engram`.
pub(super) fn compare(field: &str, comparison: Comparison, value: Value) -> Expression {
    Expression::Test(Test::Compare {
        key: format!("{PROPERTY}.{field}"),
        comparison,
        value: Literal::Plain(value),
    })
}

pub(super) fn compare_text(field: &str, comparison: Comparison, text: &str) -> Expression {
    compare(field, comparison, Value::Text(text.to_owned()))
}

/// The tests that a field of the property `engram` begins with a text.
pub(super) fn begins_with(field: &str, prefix: &str) -> Vec<Expression> {
    if prefix.is_empty() {
        return Vec::new();
    }
    let end = end_of(prefix).map(|end| compare_text(field, Comparison::Less, &end));
    let start = compare_text(field, Comparison::GreaterOrEqual, prefix);
    [start].into_iter().chain(end).collect()
}

/// The least text behind all that begin with the prefix.
fn end_of(prefix: &str) -> Option<String> {
    let mut end = prefix.trim_end_matches(char::MAX).to_owned();
    let last = end.pop()?;
    end.push((last..=char::MAX).nth(1)?);
    Some(end)
}

pub(super) fn in_scope(scope: &Scope) -> Expression {
    Filter::of_scope(scope).expression
}

/// There must be at least one part.
pub(super) fn any_of(mut parts: Vec<Expression>) -> Expression {
    match parts.len() {
        1 => parts.remove(0),
        _ => Expression::Or(parts),
    }
}

/// There must be at least one test.
pub(super) fn all_of(scope: Option<&Scope>, mut tests: Vec<Expression>) -> Filter {
    tests.extend(scope.map(in_scope));
    let expression = match tests.len() {
        1 => tests.remove(0),
        _ => Expression::And(tests),
    };
    Filter { expression }
}
