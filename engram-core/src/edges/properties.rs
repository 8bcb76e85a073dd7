//! The properties of an edge (ADR 0022).
//!
//! Only the log writes them, always together with a contribution, so log order decides each key. A
//! removal deletes the keys whose write it has seen, as it deletes that write's contribution.

use serde::{Deserialize, Serialize};

use super::SOURCE;
use crate::migrate::Rule;
use crate::types::{EdgeContext, Release, Sequence, SortedMap, Value, Values};

/// Each value with the sequence of the command that wrote it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Properties(SortedMap<String, (Sequence, Value)>);

fn is_unchanged(before: &Value, after: &Value, release: Release) -> bool {
    match Rule::SignedZeros.holds_in(release) {
        true => before.is_identical(after),
        false => before == after,
    }
}

impl Properties {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The properties as they are read from the past or from a parent: every removal has seen them.
    pub(crate) fn into_inherited(mut self) -> Self {
        self.0.values_mut().for_each(|it| it.0 = Sequence(0));
        self
    }

    /// The properties of a new edge.
    pub fn written(sequence: Sequence, values: Values) -> Self {
        let entries = values.into_iter();
        Self(
            entries
                .map(|(key, value)| (key, (sequence, value)))
                .collect(),
        )
    }

    pub(crate) fn is_inherited(&self) -> bool {
        self.0.values().all(|(written, _)| *written == Sequence(0))
    }

    pub fn set(&mut self, sequence: Sequence, values: &Values) {
        for (key, value) in values {
            self.0.insert(key.clone(), (sequence, value.clone()));
        }
    }

    /// The properties once these are the only ones. One that keeps its value keeps its sequence.
    pub fn replaced(
        &self,
        sequence: Sequence,
        values: &[(String, Value)],
        release: Release,
    ) -> Self {
        let entries = values.iter().map(|(key, value)| {
            let kept = self
                .0
                .get(key)
                .filter(|it| is_unchanged(&it.1, value, release));
            (
                key.clone(),
                kept.cloned().unwrap_or_else(|| (sequence, value.clone())),
            )
        });
        Self(entries.collect())
    }

    pub(crate) fn has_values_of(&self, other: &Self, release: Release) -> bool {
        self.0.len() == other.0.len()
            && self
                .iter()
                .zip(other.iter())
                .all(|(a, b)| a.0 == b.0 && is_unchanged(a.1, b.1, release))
    }

    /// Deletes the keys that a removal with this context has seen.
    pub(crate) fn remove_seen(&mut self, context: &EdgeContext) {
        self.0.retain(|_, (written, _)| *written > context.sequence);
    }

    pub fn has_source(&self, source: &str) -> bool {
        matches!(self.0.get(SOURCE), Some((_, Value::Text(text))) if text == source)
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&String, &Value)> {
        self.0.iter().map(|(key, (_, value))| (key, value))
    }

    /// The properties that `other` lacks, or has with another value.
    pub(crate) fn not_in<'a>(
        &'a self,
        other: &'a Self,
    ) -> impl Iterator<Item = (&'a String, &'a Value)> {
        self.iter()
            .filter(move |(key, value)| other.0.get(*key).is_none_or(|it| it.1 != **value))
    }

    pub fn into_values(self) -> Values {
        let entries = self.0.into_iter();
        entries.map(|(key, (_, value))| (key, value)).collect()
    }
}
