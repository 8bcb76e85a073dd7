//! Evaluates a query on one part of the documents, in two rounds: the first counts terms, and the second scores with the
//! counts of all parts.
//!
//! What must hold: a score depends on the documents alone, not on their numbers or on which part has them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use super::analyser::{Analyser, Role};
use super::corpus::Corpus;
use super::query::{Clause, Need, Piece, Test, TextQuery, Words};
use crate::Result;

const K1: f64 = 1.2;
const B: f64 = 0.75;
/// The nearest terms that a fuzzy term stands for.
const FUZZY_TERMS_MAX: usize = 50;

/// In the order of the documents.
type Scores<D> = Vec<(D, f64)>;
type Occurrences<'a, D> = Vec<(D, &'a [u32])>;
/// The documents that have a term in a field.
type Frequencies = BTreeMap<(usize, String), u64>;

pub struct Evaluator<'a, C> {
    pub corpus: &'a C,
    /// The names of the fields.
    pub keys: &'a [Arc<str>],
    /// For the query.
    pub analyser: Analyser,
    /// Counts work. An error ends the search.
    pub work: &'a dyn Fn(usize) -> Result<()>,
}

impl<'a, C: Corpus> Evaluator<'a, C> {
    /// Counts the terms whose weights the query needs.
    pub fn frequencies(&self, query: &TextQuery) -> Result<Frequencies> {
        let mut terms = BTreeSet::new();
        self.weighted_terms(&query.0, &mut terms)?;
        let counted = terms.into_iter().map(|(field, term)| {
            let count = self.occurrences(field, &term)?.len();
            Ok(((field, term), count as u64))
        });
        counted.collect()
    }

    /// All documents that match. `totals` has, for each field, the documents with a term in it and their terms.
    pub fn scores(
        &self,
        query: &TextQuery,
        totals: &[(u64, u64)],
        frequencies: &Frequencies,
    ) -> Result<Scores<C::Document>> {
        let scoring = Scoring {
            part: self,
            totals,
            frequencies,
        };
        Ok(scoring.group(&query.0)?.unwrap_or_default())
    }

    fn weighted_terms(
        &self,
        clauses: &[Clause],
        found: &mut BTreeSet<(usize, String)>,
    ) -> Result<()> {
        for clause in clauses {
            match &clause.test {
                Test::Group(clauses) => self.weighted_terms(clauses, found)?,
                Test::Field(name, Words::Text(text) | Words::Phrase(text, _)) => {
                    let terms = self.analyser.terms(text, Role::Query);
                    for field in self.fields(name.as_deref()) {
                        found.extend(terms.iter().map(|it| (field, it.1.clone())));
                    }
                }
                Test::Field(name, Words::Fuzzy(text, edits)) => {
                    let text = self.analyser.normalised(text);
                    for field in self.fields(name.as_deref()) {
                        let near = self.terms(field, "", |it| {
                            Ok(Some(self.likeness(&text, it, *edits)?.is_some()))
                        })?;
                        found.extend(near.into_iter().map(|it| (field, it.to_owned())));
                    }
                }
                Test::Everything | Test::Field(_, Words::Pattern(_) | Words::Range(..)) => {}
            }
        }
        Ok(())
    }

    fn fields(&self, name: Option<&str>) -> Vec<usize> {
        let is_named = |field: &usize| name.is_none_or(|it| *it == *self.keys[*field]);
        (0..self.keys.len()).filter(is_named).collect()
    }

    /// `None` unless a fuzzy term stands for this term.
    fn likeness(&self, text: &str, term: &str, edits: usize) -> Result<Option<f64>> {
        (self.work)(text.len() / 64)?;
        let [length, other] = [text, term].map(|it| it.chars().count());
        if length.abs_diff(other) > edits {
            return Ok(None);
        }
        (self.work)(length * length / 64)?;
        let distance = strsim::osa_distance(text, term);
        let likeness = 1.0 - distance as f64 / length.min(other) as f64;
        Ok((distance <= edits && likeness > 0.0).then_some(likeness))
    }

    /// The terms from `first` on for which `takes` says true, until it says nothing.
    fn terms(
        &self,
        field: usize,
        first: &str,
        takes: impl Fn(&str) -> Result<Option<bool>>,
    ) -> Result<BTreeSet<&'a str>> {
        let mut found = BTreeSet::new();
        for list in self.corpus.terms(field, first) {
            for term in list {
                (self.work)(1)?;
                match takes(term)? {
                    Some(is_taken) => found.extend(is_taken.then_some(term)),
                    None => break,
                }
            }
        }
        Ok(found)
    }

    fn occurrences(&self, field: usize, term: &str) -> Result<Occurrences<'a, C::Document>> {
        let found = self.corpus.occurrences(field, term);
        (self.work)(1 + found.len())?;
        Ok(found)
    }
}

/// The second round.
struct Scoring<'a, C> {
    part: &'a Evaluator<'a, C>,
    totals: &'a [(u64, u64)],
    frequencies: &'a Frequencies,
}

impl<C: Corpus> Scoring<'_, C> {
    /// `None` if it asks for nothing but stop words.
    fn group(&self, clauses: &[Clause]) -> Result<Option<Scores<C::Document>>> {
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

    fn add(
        &self,
        sum: &mut Option<Scores<C::Document>>,
        scores: Scores<C::Document>,
        rule: Rule,
    ) -> Result<()> {
        let merged = match sum.take() {
            Some(before) => merge(&before, &scores, rule),
            None => scores,
        };
        (self.part.work)(sum.insert(merged).len())
    }

    fn test(&self, test: &Test) -> Result<Option<Scores<C::Document>>> {
        let (name, words) = match test {
            Test::Group(clauses) => return self.group(clauses),
            Test::Field(name, words) => (name, words),
            Test::Everything => {
                return Ok(Some(constant(
                    self.part.corpus.documents().into_iter().collect(),
                )));
            }
        };
        let fields = self.part.fields(name.as_deref());
        let mut sum = fields.is_empty().then(Scores::new);
        for field in fields {
            if let Some(scores) = self.words(field, words)? {
                self.add(&mut sum, scores, either)?;
            }
        }
        Ok(sum)
    }

    fn words(&self, field: usize, words: &Words) -> Result<Option<Scores<C::Document>>> {
        let normalised = |text: &String| self.part.analyser.normalised(text);
        let terms = match words {
            Words::Text(text) => {
                let mut sum = None;
                for (_, term) in self.part.analyser.terms(text, Role::Query) {
                    self.add(&mut sum, self.phrase(field, &[(0, term)], 0)?, either)?;
                }
                return Ok(sum);
            }
            Words::Phrase(text, slop) => {
                let terms = self.part.analyser.terms(text, Role::Query);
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
                self.part.terms(field, &prefix, |term| {
                    (self.part.work)(term.len() * pieces.len() / 64)?;
                    Ok((term.starts_with(&prefix)).then(|| matches_pattern(term, &pieces)))
                })?
            }
            Words::Range(low, high) => {
                let [low, high] = [low, high].map(|it| it.as_ref().map(normalised));
                let first = match &low {
                    Bound::Included(it) | Bound::Excluded(it) => it.as_str(),
                    Bound::Unbounded => "",
                };
                self.part.terms(field, first, |term| {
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
            documents.extend(self.part.occurrences(field, term)?.iter().map(|it| it.0));
        }
        Ok(Some(constant(documents)))
    }

    fn normalised_pattern(&self, pieces: &[Piece]) -> Vec<Piece> {
        let pieces = pieces.iter().flat_map(|piece| match piece {
            Piece::Character(it) => {
                let text = self.part.analyser.normalised(&it.to_string());
                text.chars().map(Piece::Character).collect()
            }
            wildcard => vec![*wildcard],
        });
        pieces.collect()
    }

    /// A single term is a phrase too.
    fn phrase(
        &self,
        field: usize,
        terms: &[(u32, String)],
        slop: u32,
    ) -> Result<Scores<C::Document>> {
        let scorer = self.scorer(field);
        let (mut lists, mut last) = (BTreeMap::new(), BTreeMap::new());
        let mut twins = Vec::new();
        for (at, (_, term)) in terms.iter().enumerate() {
            twins.push(last.insert(term, at));
            if !lists.contains_key(term) {
                lists.insert(term, self.part.occurrences(field, term)?);
            }
        }
        let weights = terms.iter().map(|it| {
            scorer.weight(
                self.frequencies
                    .get(&(field, it.1.clone()))
                    .copied()
                    .unwrap_or(0),
            )
        });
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
                scores.push((
                    *document,
                    scorer.score(weight, count, self.part.corpus.length(*document, field)),
                ));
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
            (self.part.work)(places.len())?;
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
    fn fuzzy(&self, field: usize, text: &str, edits: usize) -> Result<Scores<C::Document>> {
        let mut variants = Vec::new();
        let counted = self
            .frequencies
            .range((field, String::new())..(field + 1, String::new()));
        for ((_, term), frequency) in counted.filter(|it| *it.1 > 0) {
            (self.part.work)(1)?;
            variants.extend(
                self.part
                    .likeness(text, term, edits)?
                    .map(|it| (it, term, *frequency)),
            );
        }
        variants.sort_by(|a, b| b.0.total_cmp(&a.0));
        variants.truncate(FUZZY_TERMS_MAX);
        let scorer = self.scorer(field);
        let weight = scorer.weight(variants.iter().map(|it| it.2).max().unwrap_or(0));
        let mut sum = None;
        for (likeness, term, _) in variants {
            let scores = self
                .part
                .occurrences(field, term)?
                .into_iter()
                .map(|(it, places)| {
                    let length = self.part.corpus.length(it, field);
                    (it, scorer.score(weight * likeness, places.len(), length))
                });
            self.add(&mut sum, scores.collect(), either)?;
        }
        Ok(sum.unwrap_or_default())
    }

    fn scorer(&self, field: usize) -> Scorer {
        let (documents, length) = self.totals.get(field).copied().unwrap_or_default();
        Scorer {
            documents: documents as f64,
            average_length: length as f64 / documents.max(1) as f64,
        }
    }
}

struct Scorer {
    documents: f64,
    average_length: f64,
}

impl Scorer {
    /// Of a term that so many documents have.
    fn weight(&self, frequency: u64) -> f64 {
        let frequency = frequency as f64;
        ((self.documents - frequency + 0.5) / (frequency + 0.5)).ln_1p()
    }

    fn score(&self, weight: f64, count: usize, length: u32) -> f64 {
        let (count, length) = (count as f64, f64::from(length));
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

fn merge<D: Copy + Ord>(a: &[(D, f64)], b: &[(D, f64)], rule: Rule) -> Scores<D> {
    let (mut a, mut b) = (a.iter().peekable(), b.iter().peekable());
    let mut merged = Scores::new();
    while let Some(next) = a.peek().into_iter().chain(b.peek()).map(|it| it.0).min() {
        let [a, b] = [&mut a, &mut b].map(|it| it.next_if(|it| it.0 == next).map(|it| it.1));
        merged.extend(rule(a, b).map(|score| (next, score)));
    }
    merged
}

fn constant<D>(documents: BTreeSet<D>) -> Scores<D> {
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
