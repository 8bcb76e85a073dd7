//! The documents that a query is evaluated on.

use std::collections::BTreeMap;

use super::analyser::{Analyser, Role};
use crate::value::Value;

/// Between the texts of a list, so that no phrase spans two.
const POSITION_GAP: u32 = 100;

pub trait Corpus {
    type Document: Copy + Ord;

    /// In any order.
    fn documents(&self) -> Vec<Self::Document>;

    /// Ascending lists that together have at least the terms of a field from `first` on.
    fn terms<'a>(
        &'a self,
        field: usize,
        first: &str,
    ) -> Vec<Box<dyn Iterator<Item = &'a str> + 'a>>;

    /// The documents that have a term, ascending, each with its positions.
    fn occurrences(&self, field: usize, term: &str) -> Vec<(Self::Document, &[u32])>;

    /// The number of a document's terms in a field.
    fn length(&self, document: Self::Document, field: usize) -> u32;
}

/// The terms of a string or of a list of strings.
pub fn positions_by_term(analyser: Analyser, value: &Value) -> BTreeMap<String, Vec<u32>> {
    let items = value.as_items();
    let (mut found, mut start) = (BTreeMap::<String, Vec<u32>>::new(), 0_u32);
    for text in items.iter().filter_map(Value::as_str) {
        let terms = analyser.terms(text, Role::Document);
        let end = terms.last().map_or(0, |it| it.0);
        for (position, term) in terms {
            let positions = found.entry(term).or_default();
            positions.push(start.saturating_add(position));
        }
        start = start.saturating_add(end).saturating_add(POSITION_GAP);
    }
    found
}
