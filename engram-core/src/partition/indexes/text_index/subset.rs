//! Some memories of the keyword index, searched as if it held no others, at a cost that grows with their number.

use std::collections::BTreeMap;

use super::top::{List, Top};
use super::{Document, Layer, Posting, TextIndex};
use crate::storage::StorageError;
use crate::text::{KeywordQuery, Statistics, Term};
use crate::types::MemoryHash;

pub struct Subset<'a> {
    /// Each layer, with its documents of the subset in ascending order.
    layers: Vec<(&'a dyn Layer, Vec<u32>)>,
    /// Memories that are not in the index.
    pending: u64,
}

impl TextIndex {
    pub(crate) fn subset(&self, memories: impl Iterator<Item = MemoryHash>) -> Subset<'_> {
        let runs = self.runs.iter().map(|run| run as &dyn Layer);
        let layers = runs.chain([&*self.recent as &dyn Layer]);
        let (mut layers, mut pending) = (Vec::from_iter(layers.map(|it| (it, Vec::new()))), 0);
        for hash in memories {
            let mut places = layers.iter_mut();
            match places.find_map(|(layer, found)| Some((layer.number(hash)?, found))) {
                Some((number, found)) => found.push(number),
                None => pending += 1,
            }
        }
        layers.iter_mut().for_each(|(_, it)| it.sort_unstable());
        Subset { layers, pending }
    }
}

/// Those of the postings that are of these documents. It looks up the items of the shorter list in the longer one.
fn among(postings: &[Posting], documents: &[u32]) -> Vec<Posting> {
    if postings.len() < documents.len() {
        let is_wanted = |it: &Posting| documents.binary_search(&{ it.document }).is_ok();
        return postings.iter().copied().filter(is_wanted).collect();
    }
    let find = |document| postings.binary_search_by_key(document, |it| it.document);
    let places = documents.iter().filter_map(|it| find(it).ok());
    places.map(|place| postings[place]).collect()
}

impl Subset<'_> {
    pub fn statistics(&self, terms: &[Term]) -> Statistics {
        let mut statistics = Statistics {
            frequencies: vec![0; terms.len()],
            pending: self.pending,
            ..Statistics::default()
        };
        for (layer, documents) in &self.layers {
            let lengths = layer.lengths();
            for length in documents.iter().filter_map(|it| lengths.get(*it as usize)) {
                statistics.documents += u64::from(*length > 0);
                statistics.length += u64::from(*length);
            }
            for (frequency, term) in statistics.frequencies.iter_mut().zip(terms) {
                *frequency += among(layer.list(*term).postings, documents).len() as u64;
            }
        }
        statistics
    }

    /// What each term of the query adds to the score of each memory that is not a name.
    pub fn contributions(&self, query: &KeywordQuery) -> BTreeMap<MemoryHash, Vec<f64>> {
        let (scorer, mut all) = (query.scorer(), BTreeMap::new());
        for (layer, documents) in self.layers.iter().filter(|it| !it.1.is_empty()) {
            let lengths = layer.lengths();
            let lists = Vec::from_iter(query.terms.iter().map(|it| layer.list(it.0).postings));
            for &number in documents {
                let document = layer.document(number);
                let document = document.filter(|it| it.flags & Document::IS_NAME == 0);
                let (Some(document), Some(&length)) = (document, lengths.get(number as usize))
                else {
                    continue;
                };
                let part = |((_, weight), list): (&(Term, f64), &&[Posting])| {
                    let place = list.binary_search_by_key(&number, |it| it.document);
                    scorer.score(*weight, place.map_or(0, |at| list[at].count), length)
                };
                let parts = query.terms.iter().zip(&lists).map(part);
                all.insert(MemoryHash(document.hash), parts.collect());
            }
        }
        all
    }

    /// As [`TextIndex::best`].
    pub fn best(
        &self,
        query: &KeywordQuery,
        limit: usize,
        accept: impl Fn(MemoryHash) -> Result<bool, StorageError>,
    ) -> Result<Vec<(MemoryHash, f64)>, StorageError> {
        let mut top = Top::new(query, limit, &accept);
        for (layer, documents) in self.layers.iter().filter(|it| !it.1.is_empty()) {
            let list =
                |(term, _): &(Term, f64)| (*term, among(layer.list(*term).postings, documents));
            top.search(&Narrowed {
                layer: *layer,
                lists: query.terms.iter().map(list).collect(),
            })?;
        }
        Ok(top.finish())
    }
}

/// A layer with fewer postings.
struct Narrowed<'a> {
    layer: &'a dyn Layer,
    lists: Vec<(Term, Vec<Posting>)>,
}

impl Layer for Narrowed<'_> {
    fn document(&self, number: u32) -> Option<Document> {
        self.layer.document(number)
    }

    fn number(&self, hash: MemoryHash) -> Option<u32> {
        self.layer.number(hash)
    }

    fn lengths(&self) -> &[u32] {
        self.layer.lengths()
    }

    fn list(&self, term: Term) -> List<'_> {
        let found = self.lists.iter().find(|(it, _)| *it == term);
        List {
            postings: found.map_or(&[], |(_, postings)| postings),
            ..List::default()
        }
    }

    fn lists(&self) -> Vec<(Term, &[Posting])> {
        (self.lists.iter().map(|(term, it)| (*term, &it[..]))).collect()
    }
}
