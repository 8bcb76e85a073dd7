//! The terms of a question and their weights, under each version of the analyser (ADR 0038).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::forms::{for_each_compound, with_plus};
use super::languages::stems_of_question;
use super::{KeywordQuery, Statistics, Term, Terms};

/// The share of their weight that the parts of a compound keep if some memory has it whole.
const PARTS_SHARE: f64 = 0.25;
/// The same if the question has no other words. No difference in length then outweighs the whole.
const PARTS_SHARE_ALONE: f64 = 1.0 / 256.0;

/// The share of a word's weight that "Notepad++" loses when "Notepad" is asked. A text with both forms
/// of [`with_plus`] has the word twice, so its score stays positive.
const OTHER_NAME_SHARE: f64 = 0.5;

/// The share of its weight that a stem of another language has. The word as it is spelled matches beside it.
const STEM_SHARE: f64 = 0.5;

/// How a space analyses questions. The order of the variants is the format of the cluster map.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum AnalyserVersion {
    /// The terms of [`tokens`](super::tokens).
    #[default]
    First,
    /// Those terms, the written forms of words with punctuation, and the stems of other languages.
    Second,
}

/// An analysed question.
#[derive(Debug)]
#[doc(hidden)]
pub struct KeywordQuestion {
    terms: Terms,
    compounds: Vec<Asked>,
    /// The forms of other names that contain a plain word of the question, each with that word's term.
    other_names: BTreeMap<Term, Term>,
    stems: BTreeSet<Term>,
}

/// A compound in a question.
#[derive(Debug)]
struct Asked {
    whole: Term,
    pieces: Vec<Term>,
    parts: Terms,
}

impl KeywordQuestion {
    #[must_use]
    pub fn new(text: &str, version: AnalyserVersion) -> Self {
        let (mut compounds, mut other_names) = (Vec::new(), BTreeMap::new());
        let mut stems = BTreeSet::new();
        if version != AnalyserVersion::First {
            stems.extend(stems_of_question(text));
            for_each_compound(text, |compound| {
                compounds.push(Asked {
                    whole: compound.whole(),
                    pieces: compound.pieces(),
                    parts: Terms::of(compound.text),
                });
            });
            for word in text.split_whitespace() {
                let word = word.trim_matches(['.', ',', '?', '!', '"', '(', ')']);
                if word.len() > 1
                    && word.chars().all(char::is_alphabetic)
                    && let Some(token) = super::tokens(word).first()
                {
                    other_names.extend(with_plus(word).map(|form| (form, Term::of(token))));
                }
            }
        }
        let mut terms = Vec::from_iter(super::tokens(text).iter().map(|token| Term::of(token)));
        for compound in &compounds {
            terms.push(compound.whole);
            terms.extend(&compound.pieces);
            other_names.remove(&compound.whole);
        }
        terms.extend(other_names.keys().chain(&stems));
        let terms = Terms::counted(terms);
        Self {
            terms,
            compounds,
            other_names,
            stems,
        }
    }

    #[must_use]
    pub fn terms(&self) -> &Terms {
        &self.terms
    }

    /// A compound that some memory has takes over the weight of its parts. `statistics` has one
    /// frequency for each of [`Self::terms`].
    #[must_use]
    pub fn weighted(&self, statistics: &Statistics) -> KeywordQuery {
        let mut query = KeywordQuery::weighted(&self.terms, statistics);
        let idf = BTreeMap::from_iter(query.terms.iter().copied());
        let (mut wholes, mut as_part) = (BTreeMap::new(), BTreeMap::<Term, u32>::new());
        for compound in &self.compounds {
            let Some(own) = idf.get(&compound.whole) else {
                continue;
            };
            let parts = compound.parts.iter().filter_map(|(term, _)| idf.get(&term));
            wholes.insert(compound.whole, own.max(parts.sum()));
            let pieces = compound.pieces.iter().map(|piece| (*piece, 1));
            for (term, count) in compound.parts.iter().chain(pieces) {
                *as_part.entry(term).or_default() += u32::from(count);
            }
        }
        // A word that the question also has on its own keeps its weight.
        as_part.retain(|term, count| *count >= u32::from(self.terms.count(*term)));
        let is_other = |term: &Term| !wholes.contains_key(term) && !as_part.contains_key(term);
        let share = match idf.keys().any(is_other) {
            true => PARTS_SHARE,
            false => PARTS_SHARE_ALONE,
        };
        for (term, weight) in &mut query.terms {
            if let Some(whole) = wholes.get(term) {
                *weight = *whole;
            } else if let Some(word) = self.other_names.get(term) {
                *weight = -OTHER_NAME_SHARE * idf.get(word).copied().unwrap_or_default();
            } else if as_part.contains_key(term) {
                *weight *= share;
            } else if self.stems.contains(term) {
                *weight *= STEM_SHARE;
            }
        }
        query
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::forms;

    fn scores(question: &str, version: AnalyserVersion, texts: &[String]) -> Vec<f64> {
        let question = KeywordQuestion::new(question, version);
        let indexed = Vec::from_iter(texts.iter().map(|it| (Terms::of(it), forms(it))));
        let frequency = |(term, _): (Term, u16)| {
            let counts = indexed.iter().map(|it| it.0.count(term) + it.1.count(term));
            counts.filter(|count| *count > 0).count() as u64
        };
        let query = question.weighted(&Statistics {
            documents: texts.len() as u64,
            length: indexed.iter().map(|it| u64::from(it.0.length())).sum(),
            frequencies: question.terms().iter().map(frequency).collect(),
            pending: 0,
        });
        let score = |text: &String| -> f64 {
            let terms = Terms::of(text);
            query.contributions_of(&terms, text).iter().sum()
        };
        texts.iter().map(score).collect()
    }

    #[test]
    fn each_spelling_finds_its_own_text_first_even_if_that_is_the_longest() {
        for family in [
            "C C++ C# Objective-C C--",
            "F F#",
            "A+ A- A*",
            ".NET ASP.NET net-zero",
            "node.js node_js node-js js.node",
            "v1.2.3 1.2.3 1.2.3-rc1 v1.2 v3.2.1",
            "2024-01-31 31-01-2024 2024/01/31 2024-01-31T10:00",
            "10:30 30:10 10.30",
            "foo_bar bar_foo foo.bar foo::bar __foo_bar__",
            "a@b.org b@a.org a.b.org",
            "-5 +5 5% $5 #5",
            "main.rs src/main.rs src/main.py",
        ] {
            let family = Vec::from_iter(family.split(' '));
            for (own, question) in family.iter().enumerate() {
                let mut texts = Vec::from_iter(family.iter().map(|it| format!("We like {it}.")));
                texts[own].push_str(&" More words follow.".repeat(50));
                texts.extend((0..50).map(|number| format!("filler x{number}")));
                let scores = scores(question, AnalyserVersion::Second, &texts);
                let as_good = scores.iter().filter(|score| **score >= scores[own]);
                assert_eq!(as_good.count(), 1, "{question}: {scores:?}");
            }
        }
    }

    #[test]
    fn parts_still_match_and_a_compound_is_found_within_a_longer_one() {
        let texts = ["C++ it is", "C/C++ it is", "C# it is", "Go it is"].map(String::from);
        let found = scores("C++", AnalyserVersion::Second, &texts);
        assert!(found.is_sorted_by(|one, next| one > next), "{found:?}");
        assert!(found[2] > 0.0);
    }

    #[test]
    fn a_plain_name_comes_before_the_name_with_plus_signs() {
        let texts = [
            "Notepad is the one in use",
            "Notepad++ it is",
            "Notepad+ or Notepad++",
        ];
        let found = scores(
            "Notepad?",
            AnalyserVersion::Second,
            &texts.map(String::from),
        );
        assert!(found[0] > found[1] && found[2] > 0.0, "{found:?}");
    }

    #[test]
    fn the_versions_differ_only_for_a_question_with_a_compound() {
        let texts = ["node.js runs", "the node runs js", "C++ runs"].map(String::from);
        let [first, second] = [AnalyserVersion::First, AnalyserVersion::Second];
        assert_eq!(
            scores("node runs", first, &texts),
            scores("node runs", second, &texts)
        );
        assert_eq!(scores("C#", first, &texts), scores("C", first, &texts));
    }
}
