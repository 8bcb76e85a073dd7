//! Answers a query from an index, corrected by the documents in which the reader's state differs from it.
//!
//! What must hold: a score depends on the documents alone, not on their numbers or on which of the two indexes has them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use rustc_hash::FxHashSet;

use super::analyser::{Analyser, Role};
use super::postings::TextIndex;
use super::query::{Clause, Need, Piece, Test, TextQuery, Words};
use crate::Result;

const K1: f64 = 1.2;
const B: f64 = 0.75;
/// The nearest terms that a fuzzy term stands for.
const FUZZY_TERMS_MAX: usize = 50;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Document {
    Indexed(u32),
    Added(u32),
}

/// In the order of the documents.
type Scores = Vec<(Document, f64)>;
type Occurrences<'a> = Vec<(Document, &'a [u32])>;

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
        Ok(self.group(&query.0)?.unwrap_or_default())
    }

    /// `None` if it asks for nothing but stop words.
    fn group(&self, clauses: &[Clause]) -> Result<Option<Scores>> {
        let (mut required, mut optional, mut excluded) = (None, None, None);
        for clause in clauses {
            let Some(mut scores) = self.test(&clause.test)? else {
                continue;
            };
            scores.iter_mut().for_each(|it| it.1 *= clause.boost);
            let (sum, rule): (_, Rule) = match clause.need {
                Need::Required => (&mut required, both),
                Need::Optional => (&mut optional, either),
                Need::Excluded => (&mut excluded, either),
            };
            self.add(sum, scores, rule)?;
        }
        let is_optional_only = required.is_none();
        let mut found = required;
        if let Some(optional) = optional {
            let rule: Rule = |a, b| Some(a? + b.unwrap_or(0.0));
            self.add(
                &mut found,
                optional,
                if is_optional_only { either } else { rule },
            )?;
        }
        if let Some(excluded) = excluded {
            found.get_or_insert_default();
            self.add(&mut found, excluded, |a, b| a.filter(|_| b.is_none()))?;
        }
        Ok(found)
    }

    fn add(&self, sum: &mut Option<Scores>, scores: Scores, rule: Rule) -> Result<()> {
        let merged = match sum.take() {
            Some(before) => merge(&before, &scores, rule),
            None => scores,
        };
        (self.work)(sum.insert(merged).len())
    }

    fn test(&self, test: &Test) -> Result<Option<Scores>> {
        let (name, words) = match test {
            Test::Group(clauses) => return self.group(clauses),
            Test::Field(name, words) => (name, words),
            Test::Everything => {
                let indexed = self.index.lengths.keys();
                let indexed = indexed.filter(|it| !self.hidden.contains(it));
                let added = self.added.lengths.keys().map(|it| Document::Added(*it));
                let all = indexed.map(|it| Document::Indexed(*it)).chain(added);
                return Ok(Some(constant(all.collect())));
            }
        };
        let is_named = |field: &usize| name.as_ref().is_none_or(|it| *it == *self.keys[*field]);
        let fields = Vec::from_iter((0..self.keys.len()).filter(is_named));
        let mut sum = fields.is_empty().then(Scores::new);
        for field in fields {
            if let Some(scores) = self.words(field, words)? {
                self.add(&mut sum, scores, either)?;
            }
        }
        Ok(sum)
    }

    fn words(&self, field: usize, words: &Words) -> Result<Option<Scores>> {
        let normalised = |text: &String| self.analyser.normalised(text);
        let terms = match words {
            Words::Text(text) => {
                let mut sum = None;
                for (_, term) in self.analyser.terms(text, Role::Query) {
                    self.add(&mut sum, self.phrase(field, &[(0, term)], 0)?, either)?;
                }
                return Ok(sum);
            }
            Words::Phrase(text, slop) => {
                let terms = self.analyser.terms(text, Role::Query);
                let scores = (!terms.is_empty()).then(|| self.phrase(field, &terms, *slop));
                return scores.transpose();
            }
            Words::Fuzzy(text, edits) => {
                return self.fuzzy(field, &normalised(text), *edits).map(Some);
            }
            Words::Pattern(pieces) => {
                let pieces = self.normalised_pattern(pieces);
                let prefix = String::from_iter(pieces.iter().map_while(|it| match it {
                    Piece::Character(character) => Some(character),
                    Piece::AnyCharacter | Piece::AnyText => None,
                }));
                self.terms(field, &prefix, |term| {
                    (self.work)(term.len() * pieces.len() / 64)?;
                    Ok((term.starts_with(&prefix)).then(|| matches_pattern(term, &pieces)))
                })?
            }
            Words::Range(low, high) => {
                let [low, high] = [low, high].map(|it| it.as_ref().map(normalised));
                let first = match &low {
                    Bound::Included(it) | Bound::Excluded(it) => it.as_str(),
                    Bound::Unbounded => "",
                };
                self.terms(field, first, |term| {
                    let is_below = match &high {
                        Bound::Included(it) => term <= it.as_str(),
                        Bound::Excluded(it) => term < it.as_str(),
                        Bound::Unbounded => true,
                    };
                    Ok(is_below.then_some(!matches!(&low, Bound::Excluded(it) if it == term)))
                })?
            }
        };
        let mut documents = BTreeSet::new();
        for term in terms {
            documents.extend(self.occurrences(field, term)?.iter().map(|it| it.0));
        }
        Ok(Some(constant(documents)))
    }

    fn normalised_pattern(&self, pieces: &[Piece]) -> Vec<Piece> {
        let pieces = pieces.iter().flat_map(|piece| match piece {
            Piece::Character(it) => {
                let text = self.analyser.normalised(&it.to_string());
                text.chars().map(Piece::Character).collect()
            }
            wildcard => vec![*wildcard],
        });
        pieces.collect()
    }

    /// The terms from `first` on for which `takes` says true, until it says nothing.
    fn terms(
        &self,
        field: usize,
        first: &str,
        takes: impl Fn(&str) -> Result<Option<bool>>,
    ) -> Result<BTreeSet<&'a str>> {
        let mut found = BTreeSet::new();
        for index in [self.index, self.added] {
            let range = (Bound::Included(first), Bound::Unbounded);
            for (term, _) in index.fields[field].terms.range::<str, _>(range) {
                (self.work)(1)?;
                match takes(term)? {
                    Some(is_taken) => found.extend(is_taken.then_some(&**term)),
                    None => break,
                }
            }
        }
        Ok(found)
    }

    fn occurrences(&self, field: usize, term: &str) -> Result<Occurrences<'a>> {
        let of = |index: &'a TextIndex| {
            let postings = index.fields[field].terms.get(term).into_iter();
            let postings = postings.flat_map(|it| it.iter());
            postings.filter(move |it| index.lengths.contains_key(&it.0))
        };
        let indexed = of(self.index).filter(|it| !self.hidden.contains(&it.0));
        let indexed = indexed.map(|(number, it)| (Document::Indexed(number), it));
        let added = of(self.added).map(|(number, it)| (Document::Added(number), it));
        let found = Vec::from_iter(indexed.chain(added));
        (self.work)(1 + found.len())?;
        Ok(found)
    }

    /// A single term is a phrase too.
    fn phrase(&self, field: usize, terms: &[(u32, String)], slop: u32) -> Result<Scores> {
        let scorer = self.scorer(field);
        let (mut lists, mut last) = (BTreeMap::new(), BTreeMap::new());
        let mut twins = Vec::new();
        for (at, (_, term)) in terms.iter().enumerate() {
            twins.push(last.insert(term, at));
            if !lists.contains_key(term) {
                lists.insert(term, self.occurrences(field, term)?);
            }
        }
        let weights = terms.iter().map(|it| scorer.weight(lists[&it.1].len()));
        let (weight, mut scores) = (weights.sum(), Scores::new());
        let rarest = lists.values().min_by_key(|it| it.len());
        for (document, positions) in rarest.into_iter().flatten() {
            let count = match terms {
                [_] => positions.len(),
                _ => {
                    let places = terms.iter().map(|(offset, term)| {
                        let list = &lists[term];
                        let at = list.binary_search_by_key(document, |it| it.0).ok()?;
                        Some((i64::from(*offset), list[at].1))
                    });
                    let places: Vec<_> = places.collect::<Option<_>>().unwrap_or_default();
                    self.count_phrases(&places, &twins, slop)?
                }
            };
            if count > 0 {
                scores.push((*document, scorer.score(weight, count, *document)));
            }
        }
        Ok(scores)
    }

    /// `places` has each term's offset in the phrase and its positions in a document. For a term that the phrase
    /// repeats, `twins` has the index of its previous use, whose position it cannot share.
    fn count_phrases(
        &self,
        places: &[(i64, &[u32])],
        twins: &[Option<usize>],
        slop: u32,
    ) -> Result<usize> {
        let anchors = if slop == 0 { 1 } else { places.len() };
        let starts = (places.iter().take(anchors))
            .flat_map(|(offset, all)| all.iter().map(move |it| i64::from(*it) - offset));
        let (mut count, mut taken) = (0, vec![0_i64; places.len()]);
        for start in BTreeSet::from_iter(starts) {
            (self.work)(places.len())?;
            count += usize::from(places.iter().enumerate().all(|(at, (offset, all))| {
                let first = (start + offset).max(twins[at].map_or(0, |it| taken[it] + 1));
                let next = all.get(all.partition_point(|it| i64::from(*it) < first));
                taken[at] = next.map_or(i64::MAX, |it| i64::from(*it));
                taken[at] <= start + offset + i64::from(slop)
            }));
        }
        Ok(count)
    }

    /// All terms get the weight of the most common, so that a misspelling does not outrank the word itself.
    fn fuzzy(&self, field: usize, text: &str, edits: usize) -> Result<Scores> {
        let length = text.chars().count();
        let near = self.terms(field, "", |term| {
            if term.chars().count().abs_diff(length) > edits {
                return Ok(Some(false));
            }
            (self.work)(length * length / 64)?;
            Ok(Some(strsim::osa_distance(text, term) <= edits))
        })?;
        let mut variants = Vec::new();
        for term in near {
            let shorter = length.min(term.chars().count());
            let likeness = 1.0 - strsim::osa_distance(text, term) as f64 / shorter as f64;
            let found = self.occurrences(field, term)?;
            variants.extend((likeness > 0.0 && !found.is_empty()).then_some((likeness, found)));
        }
        variants.sort_by(|a, b| b.0.total_cmp(&a.0));
        variants.truncate(FUZZY_TERMS_MAX);
        let scorer = self.scorer(field);
        let weight = scorer.weight(variants.iter().map(|it| it.1.len()).max().unwrap_or(0));
        let mut sum = None;
        for (likeness, found) in variants {
            let scores = (found.into_iter())
                .map(|(it, places)| (it, scorer.score(weight * likeness, places.len(), it)));
            self.add(&mut sum, scores.collect(), either)?;
        }
        Ok(sum.unwrap_or_default())
    }

    fn scorer(&self, field: usize) -> Scorer<'_> {
        let [indexed, added] = [self.index, self.added].map(|it| &it.fields[field]);
        let mut documents = indexed.documents + added.documents;
        let mut length = indexed.length + added.length;
        for lengths in self
            .hidden
            .iter()
            .filter_map(|it| self.index.lengths.get(it))
        {
            documents -= u64::from(lengths[field] > 0);
            length -= u64::from(lengths[field]);
        }
        Scorer {
            indexes: [self.index, self.added],
            field,
            documents: documents as f64,
            average_length: length as f64 / documents.max(1) as f64,
        }
    }
}

struct Scorer<'a> {
    indexes: [&'a TextIndex; 2],
    field: usize,
    documents: f64,
    average_length: f64,
}

impl Scorer<'_> {
    /// Of a term that so many documents have.
    fn weight(&self, frequency: usize) -> f64 {
        let frequency = frequency as f64;
        ((self.documents - frequency + 0.5) / (frequency + 0.5)).ln_1p()
    }

    fn score(&self, weight: f64, count: usize, document: Document) -> f64 {
        let lengths = match document {
            Document::Indexed(number) => &self.indexes[0].lengths[&number],
            Document::Added(number) => &self.indexes[1].lengths[&number],
        };
        let (count, length) = (count as f64, f64::from(lengths[self.field]));
        weight * count / (count + K1 * (1.0 - B + B * length / self.average_length))
    }
}

/// A document's score in the merge of two lists, from those that it has in them.
type Rule = fn(Option<f64>, Option<f64>) -> Option<f64>;

fn both(a: Option<f64>, b: Option<f64>) -> Option<f64> {
    Some(a? + b?)
}

fn either(a: Option<f64>, b: Option<f64>) -> Option<f64> {
    both(a, b).or(a).or(b)
}

fn merge(a: &Scores, b: &Scores, rule: Rule) -> Scores {
    let (mut a, mut b) = (a.iter().peekable(), b.iter().peekable());
    let mut merged = Scores::new();
    while let Some(next) = a.peek().into_iter().chain(b.peek()).map(|it| it.0).min() {
        let [a, b] = [&mut a, &mut b].map(|it| it.next_if(|it| it.0 == next).map(|it| it.1));
        merged.extend(rule(a, b).map(|score| (next, score)));
    }
    merged
}

fn constant(documents: BTreeSet<Document>) -> Scores {
    documents.into_iter().map(|it| (it, 1.0)).collect()
}

/// After a mismatch, the last `*` takes one more character.
fn matches_pattern(term: &str, pieces: &[Piece]) -> bool {
    let characters = Vec::from_iter(term.chars());
    let (mut at, mut piece, mut star) = (0, 0, None);
    while at < characters.len() {
        match (pieces.get(piece), star) {
            (Some(Piece::AnyText), _) => {
                piece += 1;
                star = Some((at, piece));
            }
            (Some(Piece::AnyCharacter), _) => (at, piece) = (at + 1, piece + 1),
            (Some(Piece::Character(it)), _) if *it == characters[at] => {
                (at, piece) = (at + 1, piece + 1);
            }
            (_, Some((taken, after))) => {
                (at, piece) = (taken + 1, after);
                star = Some((at, piece));
            }
            (_, None) => return false,
        }
    }
    pieces[piece..].iter().all(|it| *it == Piece::AnyText)
}
