//! For each property and term, the documents that have it and where.

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;

use super::analyser::{Analyser, Role};
use crate::value::Value;

/// What a term takes beside its text and postings, and a document beside its terms.
const TERM_BYTES: usize = 96;
const DOCUMENT_BYTES: usize = 64;
/// What a number takes in a list, with the list's spare room.
const NUMBER_BYTES: usize = 6;
/// Between the texts of a list, so that no phrase spans two.
const POSITION_GAP: u32 = 100;

pub struct TextIndex {
    analyser: Analyser,
    pub(super) fields: Vec<Field>,
    /// For each document, its terms in each field. Postings of any other are left from a removal.
    pub(super) lengths: FxHashMap<u32, Box<[u32]>>,
    /// The terms of the removed documents whose postings are left.
    removed_terms: u64,
    posting_bytes: usize,
}

#[derive(Default)]
pub(super) struct Field {
    pub terms: BTreeMap<Box<str>, Postings>,
    /// Those that have a term in it, and their terms.
    pub documents: u64,
    pub length: u64,
}

/// For each document in ascending order: its number, a count, and so many positions.
#[derive(Default)]
pub(super) struct Postings(Vec<u32>);

impl Postings {
    pub fn iter(&self) -> impl Iterator<Item = (u32, &[u32])> {
        let mut rest = &self.0[..];
        std::iter::from_fn(move || {
            let (&[number, count], after) = rest.split_first_chunk()?;
            let positions;
            (positions, rest) = after.split_at(count as usize);
            Some((number, positions))
        })
    }

    fn push(&mut self, number: u32, positions: &[u32]) {
        self.0.extend([number, positions.len() as u32]);
        self.0.extend(positions);
    }
}

impl TextIndex {
    pub fn new(analyser: Analyser, fields: usize) -> Self {
        Self {
            analyser,
            fields: (0..fields).map(|_| Field::default()).collect(),
            lengths: FxHashMap::default(),
            removed_terms: 0,
            posting_bytes: 0,
        }
    }

    pub fn bytes(&self) -> usize {
        self.posting_bytes + self.lengths.len() * (DOCUMENT_BYTES + 4 * self.fields.len())
    }

    /// Takes one value for each field, of which strings and lists of strings count. `number` is greater than that of any
    /// earlier document. Returns false, and adds nothing, if there is no term.
    pub fn insert(&mut self, number: u32, values: &[Value]) -> bool {
        let mut lengths = vec![0; self.fields.len()];
        for ((field, value), length) in self.fields.iter_mut().zip(values).zip(&mut lengths) {
            for (term, positions) in positions_by_term(self.analyser, value) {
                let postings = field.terms.entry(term.into()).or_insert_with_key(|term| {
                    self.posting_bytes += TERM_BYTES + term.len();
                    Postings::default()
                });
                postings.push(number, &positions);
                self.posting_bytes += (2 + positions.len()) * NUMBER_BYTES;
                *length += positions.len() as u32;
            }
            field.documents += u64::from(*length > 0);
            field.length += u64::from(*length);
        }
        let has_terms = lengths.iter().any(|it| *it > 0);
        if has_terms {
            self.lengths.insert(number, lengths.into());
        }
        has_terms
    }

    pub fn remove(&mut self, number: u32) {
        let lengths = self.lengths.remove(&number).unwrap_or_default();
        for (field, length) in self.fields.iter_mut().zip(lengths) {
            field.documents -= u64::from(length > 0);
            field.length -= u64::from(length);
            self.removed_terms += u64::from(length);
        }
        if 2 * self.removed_terms > self.fields.iter().map(|it| it.length).sum() {
            self.drop_removed();
        }
    }

    fn drop_removed(&mut self) {
        (self.removed_terms, self.posting_bytes) = (0, 0);
        for field in &mut self.fields {
            field.terms.retain(|term, postings| {
                let mut kept = Postings::default();
                for (number, positions) in postings.iter() {
                    if self.lengths.contains_key(&number) {
                        kept.push(number, positions);
                    }
                }
                *postings = kept;
                let is_used = !postings.0.is_empty();
                if is_used {
                    self.posting_bytes += TERM_BYTES + term.len() + postings.0.len() * NUMBER_BYTES;
                }
                is_used
            });
        }
    }
}

/// The terms of a string or of a list of strings.
#[doc(hidden)]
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
