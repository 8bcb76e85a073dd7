//! BM25 as Lucene defines it, with statistics summed over all partitions.
//!
//! The coordinator computes the weights once. Partitions then use only IEEE arithmetic in the
//! query's order of terms, so a memory has the same score on any layout.

use serde::{Deserialize, Serialize};

use super::forms::{forms, may_be_form};
use super::{Term, Terms};

const K1: f64 = 1.2;
const B: f64 = 0.75;
/// Weights are multiples of its inverse, which hides that `ln` differs between platforms.
const WEIGHT_SCALE: f64 = (1_u64 << 24) as f64;

/// What BM25 needs to know of a set of memories.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Statistics {
    /// Memories that have terms.
    pub documents: u64,
    /// Their tokens.
    pub length: u64,
    /// For each term of the query, the memories that have it.
    pub frequencies: Vec<u64>,
    /// Memories that are not in the keyword index yet.
    pub pending: u64,
}

impl Statistics {
    /// Adds those of another partition.
    pub fn add(&mut self, other: &Self) {
        self.documents += other.documents;
        self.length += other.length;
        self.pending += other.pending;
        let terms = self.frequencies.len().max(other.frequencies.len());
        self.frequencies.resize(terms, 0);
        for (sum, frequency) in self.frequencies.iter_mut().zip(&other.frequencies) {
            *sum += frequency;
        }
    }

    /// The weight of a term that so many memories have.
    pub(super) fn idf(&self, frequency: u64) -> f64 {
        let (documents, frequency) = (self.documents as f64, frequency as f64);
        let idf = ((documents - frequency + 0.5) / (frequency + 0.5)).ln_1p();
        (idf * WEIGHT_SCALE).round().max(1.0) / WEIGHT_SCALE
    }
}

/// A query whose terms have their weights.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct KeywordQuery {
    pub terms: Vec<(Term, f64)>,
    pub average_length: f64,
}

impl KeywordQuery {
    #[must_use]
    pub fn new(terms: Vec<(Term, f64)>, average_length: f64) -> Self {
        Self {
            terms,
            average_length,
        }
    }

    /// `statistics` has one frequency for each of the terms. A term counts once, however often it is asked.
    #[must_use]
    pub fn weighted(terms: &Terms, statistics: &Statistics) -> Self {
        let documents = statistics.documents as f64;
        let weighted = |((term, _), frequency): ((Term, u16), &u64)| {
            (*frequency > 0).then(|| (term, statistics.idf(*frequency)))
        };
        let terms = terms.iter().zip(&statistics.frequencies);
        Self::new(
            terms.filter_map(weighted).collect(),
            statistics.length as f64 / documents.max(1.0),
        )
    }

    /// What each term of the query adds to the score of a memory with these terms. The forms in its content add nothing
    /// to its length.
    #[must_use]
    pub fn contributions(&self, terms: &Terms, content: &str) -> Vec<f64> {
        let asks_for_forms = self.terms.iter().any(|(term, _)| may_be_form(*term));
        let forms = forms(if asks_for_forms { content } else { "" });
        let (scorer, length) = (self.scorer(), terms.length());
        let count = |term: Term| terms.count(term).max(forms.count(term));
        let part = |(term, weight): &(Term, f64)| scorer.score(*weight, count(*term), length);
        self.terms.iter().map(part).collect()
    }

    /// The score of a memory with these terms.
    #[must_use]
    pub fn score(&self, terms: &Terms) -> f64 {
        self.contributions(terms, "").iter().sum()
    }

    pub fn scorer(&self) -> Scorer {
        Scorer {
            per_token: K1 * B / self.average_length.max(1.0),
        }
    }
}

#[derive(Clone, Copy)]
pub struct Scorer {
    per_token: f64,
}

impl Scorer {
    /// What one term adds to the score of a memory of this length.
    #[inline]
    pub fn score(self, weight: f64, count: u16, length: u32) -> f64 {
        let count = f64::from(count);
        weight * count / (count + K1 * (1.0 - B) + self.per_token * f64::from(length))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_score_follows_the_formula() {
        let statistics = Statistics {
            documents: 10,
            length: 40,
            frequencies: vec![2],
            pending: 0,
        };
        let query = KeywordQuery::weighted(&Terms::of("harbour"), &statistics);
        let idf = (1.0_f64 + 8.5 / 2.5).ln();
        let expected = idf * 2.0 / (2.0 + 1.2 * (0.25 + 0.75 * 3.0 / 4.0));
        let score = query.score(&Terms::of("harbour budget harbour"));
        assert!((score - expected).abs() < 1e-6, "{score} and {expected}");
        assert_eq!(query.score(&Terms::of("kettle")), 0.0);
    }
}
