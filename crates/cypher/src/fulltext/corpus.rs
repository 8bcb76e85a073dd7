//! The documents that a query is evaluated on, and the search of an index in memory.

use std::ops::Bound;
use std::sync::Arc;

use rustc_hash::FxHashSet;

use super::{Analyser, Evaluator, TextIndex, TextQuery};
use crate::Result;

#[doc(hidden)]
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

impl TextIndex {
    /// For each field: the documents that have a term in it, and their terms.
    #[doc(hidden)]
    pub fn totals(&self) -> Vec<(u64, u64)> {
        self.fields
            .iter()
            .map(|it| (it.documents, it.length))
            .collect()
    }
}

impl Corpus for TextIndex {
    type Document = u32;

    fn documents(&self) -> Vec<u32> {
        self.lengths.keys().copied().collect()
    }

    fn terms<'a>(
        &'a self,
        field: usize,
        first: &str,
    ) -> Vec<Box<dyn Iterator<Item = &'a str> + 'a>> {
        let terms = self.fields[field]
            .terms
            .range::<str, _>((Bound::Included(first), Bound::Unbounded));
        vec![Box::new(terms.map(|it| &**it.0))]
    }

    fn occurrences(&self, field: usize, term: &str) -> Vec<(u32, &[u32])> {
        let postings = self.fields[field]
            .terms
            .get(term)
            .into_iter()
            .flat_map(|it| it.iter());
        postings
            .filter(|it| self.lengths.contains_key(&it.0))
            .collect()
    }

    fn length(&self, document: u32, field: usize) -> u32 {
        self.lengths[&document][field]
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Document {
    Indexed(u32),
    Added(u32),
}

/// An index, corrected by the documents in which the reader's state differs from it.
pub struct Searcher<'a> {
    pub index: &'a TextIndex,
    /// The documents of `index` that do not count.
    pub hidden: &'a FxHashSet<u32>,
    pub added: &'a TextIndex,
    /// The names of the fields.
    pub keys: &'a [Arc<str>],
    /// For the query.
    pub analyser: Analyser,
    /// Counts work. An error ends the search.
    pub work: &'a dyn Fn(usize) -> Result<()>,
}

impl<'a> Searcher<'a> {
    /// All documents that match, with their scores.
    pub fn search(&self, query: &TextQuery) -> Result<Vec<(Document, f64)>> {
        let evaluator = |corpus: &'a TextIndex| Evaluator {
            corpus,
            keys: self.keys,
            analyser: self.analyser,
            work: self.work,
        };
        let (index, added) = (evaluator(self.index), evaluator(self.added));
        let mut frequencies = added.frequencies(query)?;
        for (field, term) in index.frequencies(query)?.into_keys() {
            let found = self.index.occurrences(field, &term).into_iter();
            let count = found.filter(|it| !self.hidden.contains(&it.0)).count();
            *frequencies.entry((field, term)).or_default() += count as u64;
        }
        let totals = self.index.totals().into_iter().zip(self.added.totals());
        let mut totals = Vec::from_iter(totals.map(|(a, b)| (a.0 + b.0, a.1 + b.1)));
        for lengths in self
            .hidden
            .iter()
            .filter_map(|it| self.index.lengths.get(it))
        {
            for (total, length) in totals.iter_mut().zip(lengths) {
                *total = (
                    total.0 - u64::from(*length > 0),
                    total.1 - u64::from(*length),
                );
            }
        }
        let indexed = index.scores(query, &totals, &frequencies)?.into_iter();
        let indexed = indexed
            .filter(|it| !self.hidden.contains(&it.0))
            .map(|it| (Document::Indexed(it.0), it.1));
        let added = added.scores(query, &totals, &frequencies)?.into_iter();
        Ok(indexed
            .chain(added.map(|it| (Document::Added(it.0), it.1)))
            .collect())
    }
}
