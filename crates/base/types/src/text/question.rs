//! The terms of a question and their weights, under each version of the analyser (ADR 0038).

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::accents::spellings_of_question;
use super::forms::{accented, for_each_compound, with_plus};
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

/// The share of a word's weight that its spellings with other accents have, if some memory has it as it is asked.
const OTHER_ACCENTS_SHARE: f64 = 0.5;

/// How a space analyses questions. The order of the variants is the format of the cluster map.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum AnalyserVersion {
    /// The terms of [`tokens`](super::tokens).
    #[default]
    First,
    /// Those terms, the written forms of words with punctuation, the stems of other languages, and words
    /// without their accents.
    Second,
}

/// An analysed question.
#[derive(Debug)]
pub struct KeywordQuestion {
    terms: Terms,
    compounds: Vec<Asked>,
    /// The forms of other names that contain a plain word of the question, each with that word's term.
    other_names: BTreeMap<Term, Term>,
    stems: BTreeSet<Term>,
    /// The words and stems that a text may have with other accents, by their term without accents.
    words: BTreeMap<Term, Word>,
    /// The terms that are asked only to find such texts.
    other_accents: BTreeSet<Term>,
}

/// A word or a stem, whatever its accents.
#[derive(Debug, Default)]
struct Word {
    /// The terms of its spellings in the question.
    written: BTreeSet<Term>,
    is_stem: bool,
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
        let (mut stems, mut words) = (BTreeSet::new(), BTreeMap::<Term, Word>::new());
        if version != AnalyserVersion::First {
            stems.extend(stems_of_question(text));
            for spelling in spellings_of_question(text) {
                let word = words.entry(spelling.plain).or_default();
                word.written.insert(spelling.written);
                word.is_stem = spelling.is_stem;
            }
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
        let mut other_accents =
            BTreeSet::from_iter(words.keys().flat_map(|it| [*it, accented(*it)]));
        for term in &terms {
            other_accents.remove(term);
        }
        terms.extend(&other_accents);
        let terms = Terms::counted(terms);
        Self {
            terms,
            compounds,
            other_names,
            stems,
            words,
            other_accents,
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
        (query.terms).retain(|(term, _)| !self.other_accents.contains(term));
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
        if !self.words.is_empty() {
            self.add_other_accents(&mut query, statistics);
        }
        query
    }

    /// A text with the question's spelling keeps its score, and one with other accents gets a share of it.
    fn add_other_accents(&self, query: &mut KeywordQuery, statistics: &Statistics) {
        let terms = self.terms.iter().map(|(term, _)| term);
        let frequencies = BTreeMap::from_iter(terms.zip(statistics.frequencies.iter().copied()));
        let frequency = |term: &Term| frequencies.get(term).copied().unwrap_or_default();
        let mut weights = BTreeMap::from_iter(query.terms.iter().copied());
        for (plain, word) in &self.words {
            let form = accented(*plain);
            let with_accents = || word.written.iter().filter(|term| *term != plain);
            let as_asked = with_accents().map(frequency).max().unwrap_or_default();
            // All spellings count as one word, so that a rare one does not outweigh the usual one.
            // An index of release 0.3 lacks the form.
            let all = frequency(plain) + frequency(&form).max(as_asked);
            if all == 0 {
                continue;
            }
            let known = word.written.iter().filter(|term| frequency(term) > 0);
            let share_of = |term: &Term| Some(weights.get(term)? / statistics.idf(frequency(term)));
            let share = match known.filter_map(share_of).reduce(f64::min) {
                Some(share) => share * OTHER_ACCENTS_SHARE,
                None if word.is_stem => STEM_SHARE,
                None => 1.0,
            };
            let weight = share * statistics.idf(all.min(statistics.documents));
            if frequency(plain) > 0 {
                weights.entry(*plain).or_insert(weight);
            }
            if frequency(&form) > as_asked {
                weights.insert(form, weight);
                // A text with the question's accents has the form too.
                for term in with_accents() {
                    weights.entry(*term).and_modify(|own| *own -= weight);
                }
            }
            // Relevance counts a word that the query lacks as one that no memory has.
            for term in word.written.iter().filter(|_| !word.is_stem) {
                weights.entry(*term).or_insert(0.0);
            }
        }
        query.terms = Vec::from_iter(weights);
    }
}

#[cfg(test)]
mod tests {
    use unicode_normalization::UnicodeNormalization as _;

    use super::*;
    use crate::text::forms;

    fn scores(question: &str, version: AnalyserVersion, texts: &[String]) -> Vec<f64> {
        scores_with(question, version, texts, |_| true)
    }

    /// `has_forms` says by its position whether the index has the forms of a text.
    fn scores_with(
        question: &str,
        version: AnalyserVersion,
        texts: &[String],
        has_forms: fn(usize) -> bool,
    ) -> Vec<f64> {
        let question = KeywordQuestion::new(question, version);
        let content = |at: usize| if has_forms(at) { &*texts[at] } else { "" };
        let indexed = (0..texts.len()).map(|at| (Terms::of(&texts[at]), forms(content(at))));
        let indexed = Vec::from_iter(indexed);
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
        let score = |at: usize| -> f64 {
            let parts = query.contributions(&indexed[at].0, content(at));
            parts.iter().sum()
        };
        (0..texts.len()).map(score).collect()
    }

    /// The spellings of one word each.
    const ACCENTED: [&str; 22] = [
        "Αθήνα ΑΘΗΝΑ Ἀθηνᾶ",
        "οδός ΟΔΟΣ οδοσ ὁδός",
        "ᾠδή ωδη",
        "προϊόν προιον",
        "ёлка елка",
        "за́мок замо́к замок",
        "мо́й мой",
        "Украї́на Україна",
        "مُحَمَّد محمد محـــمد",
        "أحمد احمد",
        "إسلام اسلام ٱسلام",
        "مدرسة مدرسه",
        "مسؤول مسوول",
        "کتاب كتاب",
        "שָׁלוֹם שלום",
        // With its marks, it is longer than a token.
        "וּלְהִשְׁתַּחֲוֺֽתֵיהֶ֑ם ולהשתחותיהם",
        "ܫܠܳܡܳܐ ܫܠܡܐ",
        "ज़रूर जरूर",
        "हूँ हूं",
        "ƙasa kasa",
        "Sǿren Søren",
        "ɔ̀kɔ́ ɔkɔ",
    ];

    fn texts_with(words: &[&str]) -> Vec<String> {
        let texts = words.iter().map(|it| format!("x1 {it}, x2"));
        Vec::from_iter(texts.chain((0..5).map(|number| format!("filler y{number}"))))
    }

    #[test]
    fn every_spelling_finds_the_others_and_its_own_first() {
        for family in ACCENTED {
            let family = Vec::from_iter(family.split(' '));
            for (own, word) in family.iter().enumerate() {
                // The question's spelling is the commonest, so its own weight is the lowest.
                let texts = texts_with(&[&family[..], &[*word; 20]].concat());
                for question in [(*word).to_owned(), word.nfd().collect()] {
                    let found = scores(&question, AnalyserVersion::Second, &texts);
                    for other in (0..family.len()).filter(|it| *it != own) {
                        let is_between = 0.0 < found[other] && found[other] < found[own];
                        assert!(is_between, "{question}: {found:?}");
                    }
                    assert_eq!(found.last(), Some(&0.0));
                }
            }
        }
    }

    #[test]
    fn a_word_has_its_whole_weight_if_no_text_has_its_accents() {
        let score =
            |question, text| scores(question, AnalyserVersion::Second, &texts_with(&[text]));
        let exact = score("Αθήνα", "Αθήνα");
        assert_eq!(score("αθηνα", "Αθήνα"), exact);
        assert_eq!(score("Αθήνα", "ΑΘΗΝΑ"), exact);
        assert_eq!(score("Ἀθηνᾶ", "Αθήνα"), exact);
    }

    #[test]
    fn the_exact_spelling_keeps_the_score_of_version_1() {
        let texts = texts_with(&["Αθήνα", "ΑΘΗΝΑ", "Ἀθηνᾶ"]);
        let first = scores("Αθήνα", AnalyserVersion::First, &texts);
        assert_eq!(first[1..3], [0.0; 2]);
        assert!((scores("Αθήνα", AnalyserVersion::Second, &texts)[0] - first[0]).abs() < 1e-12);
    }

    #[test]
    fn stems_ignore_accents_too() {
        for (question, text) in [("елки", "ёлка"), ("ёлки", "елка"), ("книга", "кни́ги")]
        {
            let found = scores(question, AnalyserVersion::Second, &texts_with(&[text]));
            assert!(found[0] > 0.0, "{question}");
        }
    }

    #[test]
    fn other_letters_and_vowels_do_not_match() {
        for (one, other) in [
            ("йод", "иод"),
            ("ќе", "ке"),
            ("कुल", "कल"),
            ("が", "か"),
            ("한", "하"),
        ] {
            for (question, text) in [(one, other), (other, one)] {
                let found = scores(question, AnalyserVersion::Second, &texts_with(&[text]));
                assert_eq!(found[0], 0.0, "{question}");
            }
        }
    }

    /// As in a pack of release 0.3, or while only some nodes are upgraded.
    #[test]
    fn the_exact_spelling_is_not_behind_where_forms_are_missing() {
        let texts = texts_with(&["Αθήνα", "ΑΘΗΝΑ", "Ἀθηνᾶ", "Αθηνά", "Αθήνα"]);
        let layouts: [fn(usize) -> bool; 3] = [|_| false, |at| at > 0, |at| at == 2];
        for has_forms in layouts {
            let found = scores_with("Αθήνα", AnalyserVersion::Second, &texts, has_forms);
            assert!(found[1] > 0.0, "{found:?}");
            assert!(found[1..4].iter().all(|it| *it <= found[0]), "{found:?}");
        }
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
