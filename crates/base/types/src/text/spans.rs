//! Finds names in text by their capitals, in linear time and without a language model.

use std::collections::BTreeSet;

use unicode_segmentation::UnicodeSegmentation as _;

use super::analyser::without_clitic;
use super::characters::fold;
use super::stop_words::is_stop_word;

/// Words of a name, at most.
const NAME_WORDS_MAX: usize = 10;
/// Capitalised groups in a name that is part of a longer run, at most.
const GROUPS_MAX: usize = 3;

/// Small words that may stand inside a name.
const PARTICLES: [&str; 27] = [
    "a", "al", "an", "and", "at", "bin", "da", "de", "del", "della", "den", "der", "di", "du",
    "el", "for", "ibn", "in", "la", "le", "of", "on", "the", "to", "van", "von", "y",
];
/// Their full stop does not end a sentence.
const ABBREVIATIONS: [&str; 7] = ["Dr", "Mr", "Mrs", "Ms", "Mt", "Prof", "St"];
/// Words that often open a sentence and are neither stop words nor names.
#[rustfmt::skip]
const OPENERS: &[&str] = &[
    "according", "actually", "additionally", "along", "although", "always", "among", "another",
    "anyway", "can", "currently", "despite", "even", "every", "finally", "first", "following",
    "furthermore", "good", "great", "hello", "hey", "hi", "however", "instead", "later", "let",
    "like", "many", "maybe", "meanwhile", "more", "moreover", "most", "next", "note", "now", "oh",
    "ok", "okay", "one", "originally", "over", "perhaps", "please", "recently", "see", "several",
    "since", "sorry", "still", "sure", "thank", "thanks", "therefore", "though", "thus", "today",
    "tomorrow", "two", "under", "unless", "use", "using", "well", "within", "without", "wow",
    "yeah", "yes", "yesterday", "yet",
];

/// How sure it is that a span is a name. Ordered from the least sure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Certainty {
    /// A name without its first or last word.
    Part,
    /// A single word that may owe its capital to the start of a sentence.
    Initial,
    Whole,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Capital,
    /// A capital at the start of a sentence.
    Initial,
    Particle,
    Number,
}

/// Adjacent words that may form names. The first has a capital.
type Run<'a> = Vec<(&'a str, Kind)>;

/// The words of a text as names are compared: folded, in lower case, without punctuation.
pub(super) fn name_words(text: &str) -> Vec<String> {
    fold(text).unicode_words().map(name_word).collect()
}

fn name_word(word: &str) -> String {
    let mut word = without_clitic(word).to_lowercase();
    word.retain(|character| !matches!(character, '\'' | '.' | ','));
    word
}

/// Reports the words of each possible name in `text`, in order and with repeats.
pub(super) fn find_names(text: &str, mut report: impl FnMut(&[String], Certainty)) {
    let text = fold(text);
    let words: Vec<_> = text.unicode_word_indices().collect();
    let small: BTreeSet<&str> = words.iter().map(|(_, word)| *word).collect();
    for run in runs(&text, &words) {
        let normal: Vec<String> = run.iter().map(|(word, _)| name_word(word)).collect();
        for (range, mut certainty) in spans(&run) {
            let name = &normal[range.clone()];
            if let [(_, Kind::Initial)] = run[range] {
                if small.contains(name[0].as_str()) {
                    continue;
                }
                certainty = certainty.min(Certainty::Initial);
            }
            if name.len() <= NAME_WORDS_MAX && is_distinctive(name) {
                report(name, certainty);
            }
        }
    }
}

fn is_distinctive(name: &[String]) -> bool {
    let is_letter = matches!(name, [word] if word.chars().count() < 2);
    !is_letter && !name.iter().all(|word| is_stop_word(word))
}

fn runs<'a>(text: &str, words: &[(usize, &'a str)]) -> Vec<Run<'a>> {
    let mut runs = Vec::new();
    let mut run = Run::new();
    let (mut previous, mut end) = ("", 0);
    for &(at, word) in words {
        let gap = text[end..at].trim_matches(' ');
        let is_abbreviated = gap == "." && is_abbreviation(previous) && !is_opener(word);
        let is_initial = end == 0 || (!is_abbreviated && gap.contains(['.', '!', '?', ':', '\n']));
        let is_adjacent = is_abbreviated || matches!(gap, "" | "-" | "&");
        let kind = kind_of(word, is_initial);
        if !is_adjacent || kind.is_none() {
            close(&mut run, &mut runs);
        }
        match kind {
            Some(Kind::Particle | Kind::Number) if run.is_empty() => {}
            Some(Kind::Number) if matches!(run.last(), Some((_, Kind::Particle))) => {
                close(&mut run, &mut runs);
            }
            Some(kind) => run.push((word, kind)),
            None => {}
        }
        (previous, end) = (word, at + word.len());
    }
    close(&mut run, &mut runs);
    runs
}

fn close<'a>(run: &mut Run<'a>, runs: &mut Vec<Run<'a>>) {
    while run.pop_if(|(_, kind)| *kind == Kind::Particle).is_some() {}
    if !run.is_empty() {
        runs.push(std::mem::take(run));
    }
}

fn kind_of(word: &str, is_initial: bool) -> Option<Kind> {
    if !word.starts_with(char::is_uppercase) {
        let is_number = word.starts_with(|first: char| first.is_ascii_digit());
        let particle = PARTICLES.contains(&word).then_some(Kind::Particle);
        is_number.then_some(Kind::Number).or(particle)
    } else if !is_initial || word.chars().skip(1).any(char::is_uppercase) {
        Some(Kind::Capital)
    } else {
        (!is_opener(word)).then_some(Kind::Initial)
    }
}

fn is_opener(word: &str) -> bool {
    let word = without_clitic(word).to_lowercase();
    is_stop_word(&word) || OPENERS.contains(&word.as_str())
}

fn is_abbreviation(word: &str) -> bool {
    let is_short = word.len() == 1 || word.contains('.') || ABBREVIATIONS.contains(&word);
    is_short && word.starts_with(char::is_uppercase)
}

/// The parts of a run that may be names. Capitals do not tell whether "Bank of England in London"
/// is one name, two or three, so every reading is given. Those that no other text has link nothing.
fn spans(run: &Run) -> Vec<(std::ops::Range<usize>, Certainty)> {
    let is_capital = |(_, kind): &(&str, Kind)| matches!(kind, Kind::Capital | Kind::Initial);
    let mut groups = Vec::new();
    let mut start = 0;
    for group in run.chunk_by(|one, other| is_capital(one) == is_capital(other)) {
        if is_capital(&group[0]) {
            groups.push(start..start + group.len());
        }
        start += group.len();
    }
    let mut spans = vec![(0..run.len(), Certainty::Whole)];
    for (index, group) in groups.iter().enumerate() {
        let lasts = groups[index..].iter().take(GROUPS_MAX);
        spans.extend(lasts.map(|last| (group.start..last.end, Certainty::Whole)));
        if group.len() > 2 || (group.len() == 2 && run[group.start].1 == Kind::Initial) {
            spans.push((group.start + 1..group.end, Certainty::Part));
        }
        if group.len() > 2 {
            spans.push((group.start..group.end - 1, Certainty::Part));
        }
    }
    spans
}
