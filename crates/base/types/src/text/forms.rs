//! The written forms of names, dates, versions and identifiers with punctuation: what version 2 of
//! the analyser matches beside the terms of version 1 (ADR 0038).
//!
//! Forms are not stored. A replica derives them from the content when it indexes a memory.

use std::ops::Range;
use std::sync::LazyLock;

use rust_stemmers::{Algorithm, Stemmer};
use unicode_normalization::char::is_combining_mark;

use super::analyser::{USUAL_TOKENS, without_clitic};
use super::batch::WordCache;
use super::characters::{fold, is_unspaced};
use super::{Term, Terms};

/// The punctuation that can be part of a compound.
const MARKS: &str = r".-_+#@&/\:=%*'$€£¥";
/// The marks that belong to the word after them. Longer ones are first.
const PREFIXES: [&str; 12] = ["--", "__", "-", "_", "+", "#", "@", ".", "$", "€", "£", "¥"];
/// Bits that the hash of every form has, so that most other terms are known not to be one.
const FORM_BITS: u64 = 0xff << 56;

/// A word with punctuation in it, or a letter that stands alone, as "C" does beside "C++".
pub(super) struct Compound<'a> {
    pub text: &'a str,
    /// The place of the text without its prefix and suffix.
    body: Range<usize>,
}

/// The forms in a text, with their counts.
#[must_use]
pub fn forms(text: &str) -> Terms {
    forms_with(text, &mut FormCaches::default())
}

/// The forms of compounds, and those of words with accents.
pub(super) type FormCaches = [WordCache<Term>; 2];

pub(super) fn forms_with(text: &str, [cache, accent_cache]: &mut FormCaches) -> Terms {
    let mut forms = Vec::with_capacity(USUAL_TOKENS);
    for_each_run(text, |run| {
        cache.extend(&mut forms, run, |forms| {
            if let Some(compound) = Compound::of(run) {
                forms.push(compound.whole());
                compound.for_each_piece(|piece| forms.push(form('~', piece)));
            }
        });
    });
    forms.extend(super::languages::stems_of_text(text));
    // These come last, so that a text with too many forms keeps those that release 0.3 asks for.
    super::accents::add_forms(text, accent_cache, &mut forms);
    Terms::counted(forms)
}

/// The form of all words that have this term once their accents are removed.
pub(super) fn accented(plain: Term) -> Term {
    let mut bytes = [b'`'; 9];
    bytes[1..].copy_from_slice(&plain.0.to_le_bytes());
    Term(Term::of_bytes(&bytes).0 | FORM_BITS)
}

/// The whole forms of the names that add plus signs to this word, as "Notepad++" does.
pub(super) fn with_plus(word: &str) -> [Term; 2] {
    ["+", "++"].map(|suffix| form('=', &format!("{word}{suffix}")))
}

pub(super) fn may_be_form(term: Term) -> bool {
    term.0 & FORM_BITS == FORM_BITS
}

pub(super) fn for_each_compound(text: &str, mut visit: impl FnMut(&Compound<'_>)) {
    for_each_run(text, |run| Compound::of(run).iter().for_each(&mut visit));
}

/// Visits the [`runs`] that may be compounds.
fn for_each_run(text: &str, mut visit: impl FnMut(&str)) {
    let is_plain = |word: &str| word.len() > 1 && word.bytes().all(|it| it.is_ascii_alphanumeric());
    if text.is_ascii() {
        return ascii_runs(text)
            .filter(|run| !is_plain(run))
            .for_each(visit);
    }
    for word in text.split_ascii_whitespace().filter(|it| !is_plain(it)) {
        let folded = fold(word);
        let candidates = runs(&folded).filter(|run| !run.is_empty() && !is_plain(run));
        candidates.for_each(&mut visit);
    }
}

fn is_letter(character: char) -> bool {
    match character.is_ascii() {
        true => character.is_ascii_alphanumeric(),
        false => {
            !is_unspaced(character) && (character.is_alphanumeric() || is_combining_mark(character))
        }
    }
}

/// Whether the comma at `at` is within a number.
fn separates_thousands(text: &str, at: usize) -> bool {
    let digits = text[at + 1..]
        .bytes()
        .take(4)
        .take_while(u8::is_ascii_digit);
    text[..at].ends_with(|it: char| it.is_ascii_digit()) && digits.count() == 3
}

/// The [`runs`] of an ASCII text that are not empty, by a table of bytes.
fn ascii_runs(text: &str) -> impl Iterator<Item = &str> {
    static IS_INSIDE: LazyLock<[bool; 256]> = LazyLock::new(|| {
        let is_inside = |it: char| is_letter(it) || MARKS.contains(it);
        std::array::from_fn(|byte| is_inside(char::from(byte as u8)))
    });
    let (table, bytes, mut end) = (&*IS_INSIDE, text.as_bytes(), 0);
    let is_inside = move |at: usize| {
        table[usize::from(bytes[at])] || bytes[at] == b',' && separates_thousands(text, at)
    };
    std::iter::from_fn(move || {
        let start = (end..bytes.len()).find(|at| is_inside(*at))?;
        let gap = (start..bytes.len()).find(|at| !is_inside(*at));
        end = gap.unwrap_or(bytes.len());
        Some(&text[start..end])
    })
}

/// The stretches of letters, digits and marks.
fn runs(word: &str) -> impl Iterator<Item = &str> {
    let is_inside = move |at: usize, character: char| match character {
        ',' => separates_thousands(word, at),
        _ => is_letter(character) || MARKS.contains(character),
    };
    let gaps = word.char_indices();
    let gaps = gaps.filter(move |&(at, character)| !is_inside(at, character));
    let gaps = gaps.map(|(at, character)| (at, at + character.len_utf8()));
    let mut start = 0;
    (gaps.chain([(word.len(), word.len())]))
        .map(move |(end, next)| &word[std::mem::replace(&mut start, next)..end])
}

/// What belongs to a word of the marks before it.
fn prefix(before: &str, after: &str) -> &'static str {
    match PREFIXES.into_iter().find(|it| before.ends_with(it)) {
        Some(".") if before.ends_with("..") => "",
        // Markdown's emphasis.
        Some("_") if after.contains('_') => "",
        found => found.unwrap_or_default(),
    }
}

/// The marks at the start of `after` that belong to any word before them.
fn plain_suffix(after: &str) -> Option<&'static str> {
    Some(match after.chars().next()? {
        '+' if after.starts_with("++") => "++",
        '+' => "+",
        '#' => "#",
        '%' => "%",
        '€' => "€",
        _ => return None,
    })
}

/// What belongs to a word of the marks after it.
fn suffix(before: &str, body: &str, after: &str) -> &'static str {
    let conditional = [
        ("__", before.ends_with("__")),
        // "C--" and "AB-", but not "pre- and post-war".
        ("--", body.len() <= 2),
        ("-", body.len() <= 2),
        (
            "*",
            body.len() == 1 && !before.contains('*') && !after.starts_with("**"),
        ),
    ];
    let allowed = conditional.into_iter().filter(|(_, applies)| *applies);
    let found =
        plain_suffix(after).or_else(|| allowed.map(|(it, _)| it).find(|it| after.starts_with(it)));
    found.unwrap_or_default()
}

impl<'a> Compound<'a> {
    fn of(run: &'a str) -> Option<Self> {
        let run = without_clitic(run.trim_end_matches(['.', ':', '\'']));
        let start = run.find(is_letter)?;
        let end = run.trim_end_matches(|it: char| !is_letter(it)).len();
        let (before, body, after) = (&run[..start], &run[start..end], &run[end..]);
        let (prefix, suffix) = (prefix(before, after), suffix(before, body, after));
        let text = &run[start - prefix.len()..end + suffix.len()];
        let is_compound = match text.as_bytes() {
            [letter] => letter.is_ascii_alphabetic() && !b"aAiI".contains(letter),
            _ => text.contains(|it: char| !is_letter(it) && !matches!(it, '\'' | ',')),
        };
        is_compound.then(|| Self {
            text,
            body: prefix.len()..prefix.len() + body.len(),
        })
    }

    /// Matches only the same compound.
    pub fn whole(&self) -> Term {
        form('=', self.text)
    }

    /// Match the compound within a longer one, as "main.rs" is in "src/main.rs".
    pub fn pieces(&self) -> Vec<Term> {
        let mut pieces = Vec::new();
        self.for_each_piece(|piece| pieces.push(form('~', piece)));
        pieces
    }

    fn for_each_piece(&self, mut visit: impl FnMut(&'a str)) {
        let (text, words) = (self.text, self.words());
        for (place, word) in words.iter().enumerate() {
            let (alone, next) = (&text[word.clone()], words.get(place + 1));
            if let Some(next) = next {
                visit(&text[word.start..next.end]);
            }
            if let Some(suffix) = plain_suffix(&text[word.end..]) {
                visit(&text[word.start..word.end + suffix.len()]);
            }
            if place == 0 && word.start > 0 {
                visit(&text[..word.end]);
            } else if next.is_none() && text[..word.start].ends_with('.') {
                visit(&text[word.start - 1..word.end]);
            }
            // The number in "v1.2.3" and "python3.11".
            if alone.contains('.') {
                visit(alone.trim_start_matches(char::is_alphabetic));
            }
        }
    }

    /// The places of the words between the marks. A number such as 1.2.3 is one word.
    fn words(&self) -> Vec<Range<usize>> {
        let bytes = self.text.as_bytes();
        let is_digit = |at: usize| bytes.get(at).is_some_and(u8::is_ascii_digit);
        let (mut words, mut start) = (Vec::with_capacity(8), self.body.start);
        for (at, character) in self.text[self.body.clone()].char_indices() {
            let at = self.body.start + at;
            let is_in_number = at > 0 && is_digit(at - 1) && is_digit(at + 1);
            let is_joint = match character {
                '\'' | ',' => false,
                '.' => !is_in_number,
                // Between the date and the time of ISO 8601.
                'T' => is_in_number && at >= 3 && bytes[at - 3] == b'-',
                _ => !is_letter(character),
            };
            if is_joint {
                words.push(start..at);
                start = at + character.len_utf8();
            }
        }
        words.push(start..self.body.end);
        words.retain(|word| !word.is_empty());
        words
    }
}

pub(super) fn form(kind: char, text: &str) -> Term {
    let mut buffer = [0; 128];
    // Most forms need no stem, and so no allocation.
    if let Some(bytes) = buffer.get_mut(..=text.len())
        && kind.is_ascii()
        && (text.bytes()).all(|it| it.is_ascii() && it != b',' && it != b'-')
    {
        bytes[1..].copy_from_slice(text.as_bytes());
        bytes.make_ascii_lowercase();
        bytes[0] = kind as u8;
        return Term(Term::of_bytes(bytes).0 | FORM_BITS);
    }
    stemmed_form(kind, text)
}

fn stemmed_form(kind: char, text: &str) -> Term {
    let mut text = text.to_lowercase();
    text.retain(|character| character != ',');
    // Hyphenated words are inflected like others.
    if let Some((head, last)) = text.rsplit_once('-')
        && !head.starts_with('-')
        && !head.is_empty()
        && last.bytes().all(|byte| byte.is_ascii_lowercase())
    {
        let stem = Stemmer::create(Algorithm::English).stem(last).into_owned();
        let start = head.len() + 1;
        text.replace_range(start.., &stem);
    }
    text.insert(0, kind);
    Term(Term::of(&text).0 | FORM_BITS)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Each compound, followed by its pieces in brackets.
    fn shown(text: &str) -> String {
        let mut found = Vec::new();
        for_each_compound(text, |it| {
            let mut pieces = Vec::new();
            it.for_each_piece(|piece| pieces.push(piece));
            found.push(format!("{}[{}]", it.text, pieces.join(" ")));
        });
        found.join(" ")
    }

    #[test]
    fn compounds_keep_their_punctuation_and_lose_that_of_the_sentence() {
        for (text, expected) in [
            ("C, C++ and (C#).", "C[] C++[C++] C#[C#]"),
            ("**C++**'s _F#_ `A*` *B*", "C++[C++] F#[F#] A*[] B[]"),
            ("C/C++17", "C/C++17[C/C C++17 C++]"),
            (".NET ASP.NET", ".NET[.NET] ASP.NET[ASP.NET .NET]"),
            ("node.js's...", "node.js[node.js .js]"),
            ("v1.2.3: 1.2.3", "v1.2.3[1.2.3] 1.2.3[1.2.3]"),
            (
                "2024-01-31T10:00",
                "2024-01-31T10:00[2024-01 01-31 31T10 10:00]",
            ),
            ("<a@b.org>,x_y", "a@b.org[a@b b.org .org] x_y[x_y]"),
            ("__init__ --force", "__init__[__init] --force[--force]"),
            ("$1,000 5% -5 AB-", "$1,000[$1,000] 5%[5%] -5[-5] AB-[]"),
            ("Ｃ＋＋を使う", "C++[C++]"),
            ("I don't see a pre- or ...post, Anna's 1,000 7 東京 +", ""),
        ] {
            assert_eq!(shown(text), expected, "{text}");
        }
    }

    #[test]
    fn a_form_ignores_case_and_english_endings() {
        assert_eq!(forms("Co-Founders $1,000"), forms("co-founder $1000"));
        assert_ne!(forms("--forced"), forms("--force"));
    }

    proptest! {
        #[test]
        fn the_shortcuts_for_ascii_change_nothing(text in "([ -~]|[,\n\t]|000){0,100}") {
            let expected = text.split_ascii_whitespace().flat_map(runs);
            prop_assert!(ascii_runs(&text).eq(expected.filter(|run| !run.is_empty())));
            for run in ascii_runs(&text) {
                prop_assert_eq!(form('=', run), stemmed_form('=', run));
            }
        }

        #[test]
        fn every_form_is_recognised(
            text in prop_oneof![any::<String>(), "[aBsT1_.:,'+#*€ 東é\u{301}-]{0,200}"],
        ) {
            prop_assert!(forms(&text).iter().all(|(term, _)| may_be_form(term)));
        }
    }
}
