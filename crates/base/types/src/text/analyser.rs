//! Turns text into the terms of the keyword index, in linear time.
//!
//! Stored postings depend on every rule here, so any change of output needs a new
//! [`ANALYSER_VERSION`].

use std::borrow::Cow;

use rust_stemmers::{Algorithm, Stemmer};
use unicode_segmentation::UnicodeSegmentation as _;

use super::Term;
use super::batch::WordCache;
use super::characters::{fold, is_unspaced};
use super::stop_words::is_stop_word;

/// The version of the rules of [`tokens`], whose terms are stored. Every
/// [`AnalyserVersion`](super::AnalyserVersion) builds on these.
pub const ANALYSER_VERSION: u32 = 1;
/// Longest token, in bytes of UTF-8. A longer word is cut.
pub const TOKEN_BYTES_MAX: usize = 64;
/// Room that spares a short text the growth of its lists.
pub(super) const USUAL_TOKENS: usize = 64;

/// The terms of a text or a query, in order and with repeats.
///
/// - Words (UAX 29) lose their case, Latin diacritics and possessive ending, and are stemmed as English.
/// - An identifier gives itself without separators, then its words: `read_file` and `readFile` are equal.
/// - Chinese, Japanese and Korean give each character and each pair of neighbours.
/// - Stop words are dropped, except in capitals ("WHO") and in a line that has no other word ("The Who").
#[must_use]
pub fn tokens(text: &str) -> Vec<String> {
    analyse(text, &mut Default::default(), str::to_owned)
}

#[derive(Clone)]
pub(super) enum Token<T> {
    Word(T),
    StopWord(T),
}

/// The tokens of whole words, and those of the parts that identifiers share.
pub(super) type TokenCaches<T> = [WordCache<Token<T>>; 2];

/// The [`tokens`], each converted by `make`.
pub(super) fn analyse<T: Clone>(
    text: &str,
    [cache, part_cache]: &mut TokenCaches<T>,
    make: fn(&str) -> T,
) -> Vec<T> {
    let (mut all, mut line) = (
        Vec::with_capacity(USUAL_TOKENS),
        Vec::with_capacity(USUAL_TOKENS),
    );
    for mut rest in fold(text).lines() {
        while !rest.is_empty() {
            let (spaced, after) = match rest.is_ascii() {
                true => (rest.trim_ascii_start(), ""),
                false => split_where(rest, is_unspaced),
            };
            let (unspaced, after) = split_where(after, |character| !is_unspaced(character));
            for word in words(spaced) {
                cache.extend(&mut line, word, |line| {
                    spellings(without_clitic(word), |it| {
                        let add = |line: &mut Vec<Token<T>>| line.extend(token(it, make));
                        match it.len() < word.len() {
                            true => part_cache.extend(line, it, add),
                            false => add(line),
                        }
                    });
                });
            }
            characters_and_pairs(unspaced, |it| line.push(Token::Word(make(it))));
            rest = after;
        }
        let has_words = line.iter().any(|it| matches!(it, Token::Word(_)));
        all.extend(line.drain(..).filter_map(|token| match token {
            Token::Word(word) => Some(word),
            Token::StopWord(word) => (!has_words).then_some(word),
        }));
    }
    all
}

/// Visits what [`tokens`] makes its terms of, except in the scripts without spaces.
pub(super) fn for_each_word(text: &str, mut visit: impl FnMut(&str)) {
    for word in fold(text).split(is_unspaced).flat_map(words) {
        spellings(without_clitic(word), &mut visit);
    }
}

/// The term of one of those words. A stop word has none.
pub(super) fn term(word: &str) -> Option<Term> {
    match token(word, Term::of)? {
        Token::Word(term) => Some(term),
        Token::StopWord(_) => None,
    }
}

/// Visits a word, and the parts of an identifier.
fn spellings(word: &str, mut visit: impl FnMut(&str)) {
    let is_plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    if word.bytes().skip(1).all(is_plain) || word.ends_with("n't") {
        return visit(word);
    }
    let segments: Vec<Vec<&str>> = segments(word).into_iter().map(parts).collect();
    if segments.len() > 1 {
        visit(&segments.concat().concat());
    }
    for parts in segments {
        if parts.len() > 1 {
            visit(&parts.concat());
        }
        parts.into_iter().for_each(&mut visit);
    }
}

fn token<T>(word: &str, make: fn(&str) -> T) -> Option<Token<T>> {
    let mut term = word.to_lowercase();
    term.retain(|character| !matches!(character, ',' | '_'));
    term.truncate(term.floor_char_boundary(TOKEN_BYTES_MAX));
    let is_acronym = word.len() > 1 && word.bytes().all(|byte| byte.is_ascii_uppercase());
    if is_stop_word(&term) && !is_acronym {
        return Some(Token::StopWord(make(&term)));
    }
    (!term.is_empty()).then(|| Token::Word(make(&stem(&term))))
}

/// The stemmer changes only a leading apostrophe, and suffixes that end in one of these bytes.
fn stem(term: &str) -> Cow<'_, str> {
    match term.as_bytes() {
        [b'\'', ..]
        | [
            ..,
            b'\'' | b'c'..=b'e' | b'g' | b'i' | b'l'..=b'n' | b'r'..=b't' | b'y',
        ] => Stemmer::create(Algorithm::English).stem(term),
        _ => term.into(),
    }
}

fn characters_and_pairs(run: &str, mut visit: impl FnMut(&str)) {
    let mut previous = None;
    for (at, character) in run.char_indices() {
        let end = at + character.len_utf8();
        if let Some(previous) = previous.replace(at) {
            visit(&run[previous..end]);
        }
        visit(&run[at..end]);
    }
}

fn split_where(text: &str, is_end: impl Fn(char) -> bool) -> (&str, &str) {
    text.split_at(text.find(is_end).unwrap_or(text.len()))
}

/// The words of UAX 29, except that a path such as `fs::read` is one.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let mut words = text.unicode_word_indices().peekable();
    std::iter::from_fn(move || {
        let (start, first) = words.next()?;
        let mut end = start + first.len();
        while let Some((at, next)) = words.next_if(|(at, _)| &text[end..*at] == "::") {
            end = at + next.len();
        }
        Some(&text[start..end])
    })
}

/// Without a possessive ending or a contracted verb.
pub(super) fn without_clitic(word: &str) -> &str {
    let is_clitic = |ending: &str| {
        let mut clitics = ["s", "d", "m", "ll", "re", "ve"].iter();
        clitics.any(|clitic| ending.eq_ignore_ascii_case(clitic))
    };
    match word.rsplit_once('\'') {
        Some((stem, ending)) if is_clitic(ending) => stem,
        _ => word,
    }
}

/// Splits at punctuation, but not within a number such as 3.14 or 1,000.
fn segments(word: &str) -> Vec<&str> {
    let bytes = word.as_bytes();
    let is_digit = |at: usize| bytes.get(at).is_some_and(u8::is_ascii_digit);
    let mut segments = Vec::new();
    let mut start = 0;
    for (at, mark) in word.match_indices(['.', ':', '\'', ';']) {
        if !(mark == "." && at > 0 && is_digit(at - 1) && is_digit(at + 1)) {
            segments.push(&word[start..at]);
            start = at + 1;
        }
    }
    segments.push(&word[start..]);
    segments.retain(|segment| !segment.is_empty());
    segments
}

/// Splits at underscores and changes of case.
fn parts(segment: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    for piece in segment.split('_').filter(|piece| !piece.is_empty()) {
        let mut start = 0;
        for (at, _) in piece.match_indices(char::is_uppercase) {
            if starts_part(&piece[..at], &piece[at..]) {
                parts.push(&piece[start..at]);
                start = at;
            }
        }
        parts.push(&piece[start..]);
    }
    parts
}

/// Whether the capital at the start of `rest` begins a word: after a small letter (`readFile`), or
/// before two (`HTTPServer`, but not `URLs`).
fn starts_part(before: &str, rest: &str) -> bool {
    let small_after = rest.chars().skip(1).take(2).filter(|c| c.is_lowercase());
    before.ends_with(char::is_lowercase) || (!before.is_empty() && small_after.count() == 2)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Stored postings depend on these. If one fails, the analyser needs a new version.
    #[test]
    fn version_1_is_pinned() {
        assert_eq!(ANALYSER_VERSION, 1);
        for (text, expected) in [
            ("Who approved the harbour budgets?", "approv harbour budget"),
            ("Running runs, ran; RUNS", "run run ran run"),
            ("Anna's and JAMES’S dogs' bowls", "anna jame dog bowl"),
            ("They don't know, we'll see", "know see"),
            ("O'Brien", "obrien o brien"),
            (
                "Café Cafe\u{301} Łódź Straße İzmir",
                "cafe cafe lodz strass izmir",
            ),
            ("ﬁle Ｆｉｌｅ \u{feff}fi\u{ad}le", "file file file"),
            ("Москва ΟΔΟΣ й", "москва οδος й"),
            ("readFile read_file", "readfil read file readfil read file"),
            ("HTTPServer URLs", "httpserver http server url"),
            (
                "utf8Decode BRCA1 __init__ _x",
                "utf8decod utf8 decod brca1 init x",
            ),
            ("fs::read_dir", "fsreaddir fs readdir read dir"),
            ("app.log well-known", "applog app log well known"),
            (
                "3.14 1,000 v1.2.3 2024-05-01",
                "3.14 1000 v1.2.3 2024 05 01",
            ),
            ("東京都", "東 東京 京 京都 都"),
            ("猫。Rustの本", "猫 rust の の本 本"),
            ("서울에", "서 서울 울 울에 에"),
            ("the WHO report", "who report"),
            ("The Who\r\nThe band", "the who band"),
            (" \n?! 🙂", ""),
        ] {
            assert_eq!(tokens(text).join(" "), expected, "{text}");
        }
    }

    #[test]
    fn a_long_word_is_cut_between_characters() {
        let word = format!("x{}", "ж".repeat(100_000));
        assert_eq!(tokens(&word), [&word[..TOKEN_BYTES_MAX - 1]]);
    }

    proptest! {
        #[test]
        fn a_word_that_skips_the_stemmer_is_its_own_stem(start in "[a-z'é]{0,9}") {
            for last in ('a'..='z').chain(['1', '\'', 'é']) {
                let word = format!("{start}{last}");
                prop_assert_eq!(stem(&word), Stemmer::create(Algorithm::English).stem(&word));
            }
        }

        #[test]
        fn tokens_are_neither_empty_nor_too_long(
            text in prop_oneof![any::<String>(), "[aBs1_.:,' \n東é\u{301}]{0,200}"],
        ) {
            for token in tokens(&text) {
                prop_assert!((1..=TOKEN_BYTES_MAX).contains(&token.len()), "{token:?}");
            }
        }
    }
}
