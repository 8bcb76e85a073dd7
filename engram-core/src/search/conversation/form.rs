//! What the wording of a turn or a question says, apart from its topic. The words are English.

use serde::{Deserialize, Serialize};

const FIRST_PERSON: [&str; 4] = ["i", "my", "we", "our"];
#[rustfmt::skip]
const TIME_WORDS: [&str; 24] = [
    "yesterday", "today", "tonight", "tomorrow", "ago", "last", "next", "recently", "since", "week", "weeks", "weekend",
    "month", "months", "year", "years", "days",
    "monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday",
];
/// First words of a turn that answers the one before, and seldom brings up something new.
#[rustfmt::skip]
const ACKNOWLEDGING: [&str; 26] = [
    "thanks", "thank", "sure", "yes", "yeah", "yep", "ok", "okay", "hmm", "great", "sounds", "that", "got", "no",
    "alright", "perfect", "awesome", "cool", "right", "absolutely", "exactly", "wow", "oh", "ah", "haha", "nice",
];
const ASKING_WHEN: [&str; 6] = [
    "how long",
    "what year",
    "which year",
    "what month",
    "which month",
    "what date",
];

/// A turn's wording, in the bits that nodes exchange.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Form(pub u64);

impl Form {
    pub(super) const ASKS: u64 = 1;
    pub(super) const ENDS_IN_QUESTION: u64 = 2;
    pub(super) const FIRST_PERSON: u64 = 4;
    pub(super) const HAS_TIME_WORD: u64 = 8;
    pub(super) const ACKNOWLEDGES: u64 = 16;
    pub(super) const HAS_NUMBER: u64 = 32;
    const FLAG_BITS: u32 = 8;

    /// Time words are looked for only if the question [asks when](asks_when).
    #[must_use]
    pub fn of(text: &str, with_time_words: bool) -> Self {
        let padded = [b" ", text.as_bytes(), b"   "].concat();
        let starts_word = |(before, it): (&u8, &u8)| u32::from(is_space(*before) & !is_space(*it));
        let words = padded.iter().zip(&padded[1..]).map(starts_word);
        let words = u64::from(words.sum::<u32>());
        let is_first_person = may_be_first_person(&padded) && has_any(text, &FIRST_PERSON);
        let mut flags = u64::from(is_first_person) * Self::FIRST_PERSON;
        flags |= u64::from(with_time_words && has_any(text, &TIME_WORDS)) * Self::HAS_TIME_WORD;
        flags |= u64::from(text.contains('?')) * Self::ASKS;
        flags |= u64::from(text.trim_end().ends_with('?')) * Self::ENDS_IN_QUESTION;
        let first_word = text.split_ascii_whitespace().next().unwrap_or_default();
        flags |= u64::from(has_any(first_word, &ACKNOWLEDGING)) * Self::ACKNOWLEDGES;
        let has_digit = (text.bytes()).fold(false, |found, it| found | it.is_ascii_digit());
        flags |= u64::from(has_digit) * Self::HAS_NUMBER;
        Self(words << Self::FLAG_BITS | flags)
    }

    pub(super) fn has(self, flag: u64) -> bool {
        self.0 & flag != 0
    }

    pub(super) fn words(self) -> u64 {
        self.0 >> Self::FLAG_BITS
    }
}

/// As [`u8::is_ascii_whitespace`], without a branch.
fn is_space(byte: u8) -> bool {
    (byte == b' ') | ((byte.wrapping_sub(b'\t') < 5) & (byte != 0x0b))
}

/// Whether one of [`FIRST_PERSON`] stands between other bytes than letters. A search reads some hundred long turns, so
/// this has no branches, and is compiled to vector instructions.
fn may_be_first_person(padded: &[u8]) -> bool {
    let is_gap = |lower: u8| lower.wrapping_sub(b'a') >= 26;
    let length = padded.len() - 4;
    let shifted = |by: usize| &padded[by..by + length];
    let (before, a, b, c, d) = (shifted(0), shifted(1), shifted(2), shifted(3), shifted(4));
    let mut found = false;
    for at in 0..length {
        let (a, b, c, d) = (a[at] | 0x20, b[at] | 0x20, c[at] | 0x20, d[at] | 0x20);
        let one = (a == b'i') & is_gap(b);
        let two = (((a == b'm') & (b == b'y')) | ((a == b'w') & (b == b'e'))) & is_gap(c);
        let three = (a == b'o') & (b == b'u') & (c == b'r') & is_gap(d);
        found |= is_gap(before[at] | 0x20) & (one | two | three);
    }
    found
}

/// Whether the first letters of some word are in the list.
fn has_any(text: &str, list: &[&str]) -> bool {
    text.split_ascii_whitespace().any(|word| {
        let mut runs = word.as_bytes().split(|it| !it.is_ascii_alphabetic());
        let letters = runs.find(|it| !it.is_empty()).unwrap_or_default();
        (list.iter()).any(|it| letters.eq_ignore_ascii_case(it.as_bytes()))
    })
}

/// Whether a question asks for a time or a duration.
#[must_use]
pub fn asks_when(question: &str) -> bool {
    let question = question.to_lowercase();
    let mut clauses = question.split(['.', '?', '!', ',']);
    clauses.any(|it| it.trim_start().starts_with("when ") || it.contains(" when did "))
        || ASKING_WHEN.iter().any(|it| question.contains(it))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_scans_agree_with_reading_word_by_word(text in "(I|my|We|our|[a-z]|[ \t\n\x0b\x0c'@\\[é]){0,12}") {
            let form = Form::of(&text, false);
            prop_assert_eq!(form.words(), text.split_ascii_whitespace().count() as u64);
            prop_assert_eq!(form.has(Form::FIRST_PERSON), has_any(&text, &FIRST_PERSON));
        }
    }
}
