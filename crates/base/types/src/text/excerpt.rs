//! Shortens a text to the parts that match a question.
//!
//! The text is divided into pieces, which are ranked once. An excerpt has the best pieces that fit, in the order of
//! the text, and an ellipsis for everything that it leaves out.

use std::collections::{BTreeSet, HashMap};

use unicode_segmentation::UnicodeSegmentation as _;

use super::accents::spellings_of_question;
use super::forms::accented;
use super::stop_words::is_stop_word;
use super::{Term, forms, tokens};

/// A longer line is divided, if possible between sentences.
const PIECE_BYTES: usize = 320;
/// The share of a piece's score that its neighbours get.
const NEIGHBOUR_SHARE: f64 = 0.4;
const ELLIPSIS: &str = "…";
/// An ellipsis on a line of its own.
const GAP_BYTES: usize = ELLIPSIS.len() + 2;
const SENTENCE_ENDS: [&str; 7] = [". ", "! ", "? ", "。", "！", "？", "। "];

/// The excerpts of one text for one question. If nothing matches, they are its beginning.
#[derive(Debug)]
pub struct Excerpts {
    /// Together they are the text.
    pieces: Vec<String>,
    scores: Vec<f64>,
    /// The places of the pieces: the best one for each term, then the first, then the others.
    order: Vec<usize>,
    /// The terms of the question that the text has. One that is rare in it weighs more.
    weights: HashMap<Term, f64>,
}

impl Excerpts {
    /// For prose, in which a sentence may span lines.
    #[must_use]
    pub fn new(text: &str, question: &str) -> Self {
        Self::of(
            paragraphs(text).into_iter().flat_map(divided).collect(),
            question,
        )
    }

    /// For source code.
    #[must_use]
    pub fn by_lines(text: &str, question: &str) -> Self {
        Self::of(text.split_inclusive('\n').collect(), question)
    }

    fn of(pieces: Vec<&str>, question: &str) -> Self {
        let found = matching_terms(&pieces, question);
        let mut weights: HashMap<Term, f64> = HashMap::new();
        for term in found.iter().flatten() {
            *weights.entry(*term).or_default() += 1.0;
        }
        for weight in weights.values_mut() {
            *weight = (pieces.len() as f64 / *weight).ln_1p();
        }
        let score = |terms: &Vec<Term>| terms.iter().fold(0.0, |sum, term| sum + weights[term]);
        let scores: Vec<f64> = found.iter().map(score).collect();
        Self {
            order: ranked(&found, &scores),
            pieces: pieces.into_iter().map(str::to_owned).collect(),
            scores,
            weights,
        }
    }

    /// Whether the text has a term of the question.
    #[must_use]
    pub fn has_match(&self) -> bool {
        !self.weights.is_empty()
    }

    /// The best piece, and as many of the first and the other matching ones as fit into `bytes`.
    #[must_use]
    pub fn matches(&self, bytes: usize) -> String {
        let wanted = self.order.iter().copied();
        self.joined(wanted.filter(|&at| self.is_wanted(at)), bytes)
    }

    /// An excerpt of at most `bytes`. What the matches leave of them goes to the text around them.
    #[must_use]
    pub fn within(&self, bytes: usize) -> String {
        if self.pieces.iter().map(String::len).sum::<usize>() <= bytes {
            return self.pieces.concat();
        }
        match self.joined(self.order.iter().copied(), bytes) {
            excerpt if excerpt.len() <= bytes => excerpt,
            _ => self.part_of_best(bytes),
        }
    }

    /// An excerpt of at most `bytes` that `fits` accepts, or else an empty one.
    #[must_use]
    pub fn fitting(&self, mut bytes: usize, fits: impl Fn(&str) -> bool) -> String {
        loop {
            let excerpt = self.within(bytes);
            if excerpt.is_empty() || fits(&excerpt) {
                return excerpt;
            }
            bytes = excerpt.len() - excerpt.len().div_ceil(16);
        }
    }

    /// The first piece says what the text is about.
    fn is_wanted(&self, at: usize) -> bool {
        at == 0 || self.scores[at] > 0.0
    }

    /// The first of `order` is taken even if it exceeds `bytes`.
    fn joined(&self, order: impl Iterator<Item = usize>, bytes: usize) -> String {
        let mut chosen = vec![false; self.pieces.len()];
        let (mut size, mut is_full) = (GAP_BYTES, false);
        for (rank, at) in order.enumerate() {
            let neighbours = [at.checked_sub(1), Some(at + 1)].into_iter().flatten();
            let gaps = neighbours.filter(|&it| chosen.get(it) == Some(&false));
            let grown = size + self.pieces[at].len() + gaps.count() * GAP_BYTES - GAP_BYTES;
            if rank == 0 || grown <= bytes && (!is_full || self.is_wanted(at)) {
                (chosen[at], size) = (true, grown);
            } else if !self.is_wanted(at) {
                // Short pieces from elsewhere would only scatter the excerpt.
                is_full = true;
            }
        }
        let (mut runs, mut start) = (Vec::new(), 0);
        for run in chosen.chunk_by(|a, b| a == b) {
            runs.push(match run[0] {
                true => (self.pieces[start..start + run.len()].concat().trim_end()).to_owned(),
                false => ELLIPSIS.to_owned(),
            });
            start += run.len();
        }
        runs.join("\n")
    }

    /// The words around the rarest match of the best piece.
    fn part_of_best(&self, bytes: usize) -> String {
        let best = self.order[0];
        // Its sentence may go on in a neighbour.
        let (first, last) = (
            best.saturating_sub(1),
            (best + 1).min(self.pieces.len() - 1),
        );
        let (mut words, mut own) = (Vec::<&str>::new(), 0..0);
        for (at, piece) in (first..).zip(&self.pieces[first..=last]) {
            let start = words.len();
            words.extend(piece.split_word_bounds());
            if at == best {
                own = start..words.len();
            }
        }
        let weight = |at: usize| {
            let found = terms(words[at]);
            let weights = found.iter().filter_map(|term| self.weights.get(term));
            weights.fold(0.0_f64, |sum, weight| sum + weight)
        };
        let places = own.rev().map(|at| (at, weight(at)));
        let centre = places
            .max_by(|a, b| a.1.total_cmp(&b.1))
            .map_or(0, |it| it.0);
        let room = bytes.saturating_sub(2 * ELLIPSIS.len());
        let (mut start, mut end, mut size) = (centre, centre + 1, words[centre].len());
        loop {
            let before = size;
            if start > 0 && size + words[start - 1].len() <= room {
                start -= 1;
                size += words[start].len();
            }
            if end < words.len() && size + words[end].len() <= room {
                size += words[end].len();
                end += 1;
            }
            if size == before {
                break;
            }
        }
        let part = words[start..end].concat();
        let mark = |is_cut: bool| if is_cut { ELLIPSIS } else { "" };
        let before = mark(first > 0 || start > 0);
        let after = mark(size > room || end < words.len() || last + 1 < self.pieces.len());
        match part[..part.floor_char_boundary(room)].trim() {
            "" => String::new(),
            part => format!("{before}{part}{after}"),
        }
    }
}

fn terms(text: &str) -> BTreeSet<Term> {
    let mut terms = BTreeSet::from_iter(tokens(text).iter().map(|token| Term::of(token)));
    terms.extend(forms(text).iter().map(|(form, _)| form));
    terms
}

/// The terms of the question in each piece. Analysis is most of the cost, so a word is analysed once.
fn matching_terms(pieces: &[&str], question: &str) -> Vec<Vec<Term>> {
    let mut asked = terms(question);
    let spellings = spellings_of_question(question).into_iter();
    asked.extend(spellings.flat_map(|it| [it.plain, accented(it.plain)]));
    if asked.is_empty() {
        return vec![Vec::new(); pieces.len()];
    }
    // Whether a stop word is a term depends on the rest of its line.
    let by_words = !tokens(question).iter().any(|token| is_stop_word(token));
    let mut known: HashMap<&str, Vec<Term>> = HashMap::new();
    let mut found = Vec::new();
    for piece in pieces {
        let mut matching: Vec<Term> = Vec::new();
        for word in piece.split(|it: char| by_words && it.is_ascii_whitespace()) {
            let analysed = || Vec::from_iter(terms(word).intersection(&asked).copied());
            matching.extend_from_slice(known.entry(word).or_insert_with(analysed));
        }
        matching.sort_unstable();
        matching.dedup();
        found.push(matching);
    }
    found
}

/// The order of the pieces that have these terms and scores. Of equal ones, the earlier comes first.
fn ranked(found: &[Vec<Term>], scores: &[f64]) -> Vec<usize> {
    let descending = |scores: &[f64]| {
        let mut places = Vec::from_iter(0..scores.len());
        places.sort_by(|&a, &b| scores[b].total_cmp(&scores[a]));
        places
    };
    let (mut order, mut covered) = (descending(scores), BTreeSet::<Term>::new());
    order.retain(|&at| {
        let before = covered.len();
        covered.extend(found[at].iter().copied());
        covered.len() > before
    });
    if !scores.is_empty() && !order.contains(&0) {
        order.push(0);
    }
    let mut shared = scores.to_vec();
    for at in 1..shared.len() {
        shared[at] = shared[at].max(shared[at - 1] * NEIGHBOUR_SHARE);
    }
    for at in (1..shared.len()).rev() {
        shared[at - 1] = shared[at - 1].max(shared[at] * NEIGHBOUR_SHARE);
    }
    let placed = BTreeSet::from_iter(order.iter().copied());
    order.extend(
        descending(&shared)
            .into_iter()
            .filter(|at| !placed.contains(at)),
    );
    order
}

/// The lines, each with the blank ones after it and those that continue its last sentence.
fn paragraphs(text: &str) -> Vec<&str> {
    let (mut paragraphs, mut start, mut end) = (Vec::new(), 0, 0);
    for line in text.split_inclusive('\n') {
        let continues = || {
            let is_open = !text[start..end].trim_end().ends_with(['.', '!', '?']);
            let starts_small = line.starts_with(|it: char| it == ' ' || it.is_lowercase());
            line.trim().is_empty() || is_open && starts_small
        };
        if end > start && (end - start + line.len() > PIECE_BYTES || !continues()) {
            paragraphs.push(&text[start..end]);
            start = end;
        }
        end += line.len();
    }
    paragraphs.push(&text[start..]);
    paragraphs
}

fn divided(mut rest: &str) -> Vec<&str> {
    let mut pieces = Vec::new();
    while rest.len() > PIECE_BYTES {
        let window = &rest[..rest.floor_char_boundary(PIECE_BYTES)];
        let after_last = |marks: &[&str]| {
            let ends = marks
                .iter()
                .filter_map(|mark| Some(window.rfind(*mark)? + mark.len()));
            ends.max()
        };
        let end = after_last(&SENTENCE_ENDS).or_else(|| after_last(&[" ", "\t", "，", "、"]));
        let (piece, after) = rest.split_at(end.unwrap_or(window.len()));
        pieces.push(piece);
        rest = after;
    }
    pieces.extend((!rest.is_empty()).then_some(rest));
    pieces
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_match_ignores_accents() {
        for (text, question) in [("Αθήνα", "αθηνα"), ("שלום", "שָׁלוֹם")] {
            assert!(Excerpts::new(text, question).has_match(), "{question}");
        }
    }

    fn entity(last: &str) -> String {
        let lines = (0..200).map(|day| format!("- Walked the dog on day {day}\n"));
        format!("Ann (person)\n{}- {last}", String::from_iter(lines))
    }

    #[test]
    fn an_excerpt_has_the_match_the_first_line_and_then_the_neighbours() {
        let text = entity("Is allergic to walnuts");
        let excerpts = Excerpts::new(&text, "walnut allergic");
        let matches = "Ann (person)\n…\n- Is allergic to walnuts";
        assert_eq!(excerpts.matches(1_000), matches);
        assert_eq!(excerpts.within(50), matches);
        assert_eq!(
            excerpts.within(80),
            "Ann (person)\n…\n- Walked the dog on day 199\n- Is allergic to walnuts"
        );
        assert_eq!(excerpts.within(22), "…Is allergic to…");
    }

    #[test]
    fn common_words_do_not_displace_a_rare_one() {
        let text = entity("Keeps bees");
        let excerpt = Excerpts::new(&text, "dog walked day bees").within(70);
        assert!(excerpt.ends_with("- Keeps bees"), "{excerpt}");
    }

    #[test]
    fn the_spelling_of_the_question_comes_first() {
        let matches = Excerpts::new("Ann\n- Knows C\n- Knows C#\n- Knows C++", "C++").matches(0);
        assert_eq!(matches, "…\n- Knows C++");
    }

    #[test]
    fn without_a_match_it_is_the_beginning() {
        let text = entity("Keeps bees");
        let excerpts = Excerpts::new(&text, "walnuts");
        assert!(!excerpts.has_match());
        assert_eq!(
            excerpts.within(50),
            "Ann (person)\n- Walked the dog on day 0\n…"
        );
    }

    #[test]
    fn matches_are_found_in_one_long_line() {
        for (filler, fact, question) in [
            ("It rained. ", "Ann is not allergic to walnuts. ", "walnuts"),
            ("and it rained ", "the dose is 5 mg ", "dose"),
            ("今日は雨でした。", "胡桃が食べられない。", "胡桃"),
        ] {
            let text = format!("{0}{fact}{0}", filler.repeat(500));
            let excerpt = Excerpts::new(&text, question).within(100);
            assert!(excerpt.contains(fact.trim()), "{excerpt}");
        }
    }

    #[test]
    fn a_wrapped_sentence_keeps_its_negation() {
        let text = entity("Is not\n  allergic to walnuts");
        let matches = Excerpts::new(&text, "walnuts").matches(0);
        assert_eq!(matches, "…\n- Is not\n  allergic to walnuts");
    }

    proptest! {
        #[test]
        fn an_excerpt_fits(
            text in "[ab .\né胡😀]{0,900}",
            question in "[ab 胡]{0,4}",
            bytes in 0..1_200_usize,
        ) {
            for excerpts in [Excerpts::new(&text, &question), Excerpts::by_lines(&text, &question)] {
                prop_assert!(excerpts.within(bytes).len() <= bytes);
                prop_assert_eq!(&excerpts.within(text.len()), &text);
            }
        }
    }
}
