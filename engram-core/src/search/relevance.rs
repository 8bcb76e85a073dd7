//! How well a hit matches its question, on a scale that does not depend on the other hits, and what its age changes.

use std::collections::BTreeSet;

use super::rounded;
use crate::text::{KeywordQuery, Statistics, Term, Terms};

/// The share of the similarity in the relevance. The rest is the share of the question's words.
const SIMILARITY_SHARE: f64 = 0.7;
/// The share of the relevance of the best turn in its session that a message has at least.
pub const SESSION_SHARE: f64 = 0.9;
/// The share of the relevance of the hit that activated it that a memory has at least, if it received
/// [`ACTIVATION_MIN`]: the second half of an answer need not resemble the question.
pub const PATH_SHARE: f64 = 0.8;
pub const ACTIVATION_MIN: f64 = 0.05;
/// Below this relevance, a hit of the built-in model is rarely related to the question.
pub const RELEVANT_FROM: f64 = 0.25;
/// Two hits are about equally relevant within this difference.
const EQUAL_WITHIN: f64 = 0.05;
const STATEMENT_BYTES: usize = 500;

/// Turns a similarity and a BM25 score into a relevance.
#[derive(Clone, Copy, Debug)]
pub struct Scale {
    /// What no BM25 score reaches; 0 if no keywords are compared.
    keyword_bound: f64,
}

impl Scale {
    /// `words` are those of the question. One that no memory has counts like the rarest.
    #[must_use]
    pub fn new(words: &Terms, query: &KeywordQuery, statistics: &Statistics) -> Self {
        let known = BTreeSet::from_iter(query.terms.iter().map(|(term, _)| *term));
        let unknown = words
            .iter()
            .filter(|(term, _)| !known.contains(term))
            .count();
        let rarest = rounded((2.0 * statistics.documents as f64 + 1.0).ln_1p());
        let weights = query.terms.iter().map(|(_, weight)| weight.max(0.0));
        Self {
            keyword_bound: weights.sum::<f64>() + unknown as f64 * rarest,
        }
    }

    /// From 0 to 1.
    #[must_use]
    pub fn relevance(self, cosine: Option<f64>, keyword: Option<f64>) -> f64 {
        let words =
            (self.keyword_bound > 0.0).then(|| keyword.unwrap_or_default() / self.keyword_bound);
        let relevance = match (cosine, words) {
            (Some(cosine), Some(words)) => {
                SIMILARITY_SHARE * cosine + (1.0 - SIMILARITY_SHARE) * words
            }
            (cosine, words) => cosine.or(words).unwrap_or_default(),
        };
        relevance.clamp(0.0, 1.0)
    }
}

/// The factor by which age lowers a score.
#[must_use]
pub fn recency(age_millis: i64, half_life_millis: u64) -> f64 {
    let half_lives = age_millis.max(0) as f64 / half_life_millis as f64;
    // The whole half-lives are exact, so that old memories keep their order.
    rounded((-half_lives.fract()).exp2()) * 0.5_f64.powi(half_lives.min(1_000.0) as i32)
}

/// A hit that is short enough to state one fact.
pub struct Statement {
    words: BTreeSet<Term>,
    relevance: f64,
    millis: i64,
}

impl Statement {
    #[must_use]
    pub fn new(text: &str, relevance: f64, millis: i64) -> Option<Self> {
        let words = text
            .split(|it: char| !it.is_alphanumeric())
            .filter(|it| !it.is_empty());
        (text.len() <= STATEMENT_BYTES).then(|| Self {
            words: words.map(|it| Term::of(&it.to_lowercase())).collect(),
            relevance,
            millis,
        })
    }

    /// It is later, about equally relevant, and two of three words are common to both.
    #[must_use]
    pub fn is_later_version_of(&self, other: &Self) -> bool {
        self.millis > other.millis
            && (self.relevance - other.relevance).abs() <= EQUAL_WITHIN
            && self.words.intersection(&other.words).count() * 3
                >= self.words.len().max(other.words.len()) * 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_that_no_memory_has_lower_the_relevance() {
        let relevance = |question: &str| {
            let (words, text) = (Terms::of(question), Terms::of("harbour budget"));
            let statistics = Statistics {
                documents: 100,
                length: 200,
                frequencies: words.iter().map(|(it, _)| text.count(it).into()).collect(),
                pending: 0,
            };
            let query = KeywordQuery::weighted(&words, &statistics);
            Scale::new(&words, &query, &statistics).relevance(None, Some(query.score(&text)))
        };
        assert!(relevance("harbour budget") > 0.4);
        assert!(relevance("budget of a lunar mission") < 0.15);
    }

    #[test]
    fn each_half_life_halves() {
        assert_eq!(
            [-5, 0, 10, 30].map(|age| recency(age, 10)),
            [1.0, 1.0, 0.5, 0.125]
        );
        assert!(recency(5_001, 10) < recency(5_000, 10));
    }
}
