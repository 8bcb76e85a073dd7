//! Turns text into terms. The analysers have the names of Neo4j's.

use rust_stemmers::{Algorithm, Stemmer};
use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::is_combining_mark;
use unicode_segmentation::UnicodeSegmentation as _;

use crate::Result;
use crate::error::invalid;
use crate::value::excerpt;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Analyser {
    /// The words of UAX 29 in lower case.
    Words,
    /// The same without English stop words.
    Standard,
    /// As `Standard`, without diacritics.
    Folding,
    /// Runs of letters in lower case.
    Letters,
    Whitespace,
    /// The whole text is one term.
    Keyword,
    /// As `Standard`, and pairs of neighbours in Chinese, Japanese and Korean.
    Cjk,
    /// Stems of words. Only English has stop words.
    Language(Algorithm),
}

const NAMES: [(&str, Analyser); 24] = [
    (Analyser::DEFAULT_NAME, Analyser::Words),
    ("standard", Analyser::Standard),
    ("standard-folding", Analyser::Folding),
    ("simple", Analyser::Letters),
    ("whitespace", Analyser::Whitespace),
    ("keyword", Analyser::Keyword),
    ("cjk", Analyser::Cjk),
    ("arabic", Analyser::Language(Algorithm::Arabic)),
    ("danish", Analyser::Language(Algorithm::Danish)),
    ("dutch", Analyser::Language(Algorithm::Dutch)),
    ("english", Analyser::Language(Algorithm::English)),
    ("finnish", Analyser::Language(Algorithm::Finnish)),
    ("french", Analyser::Language(Algorithm::French)),
    ("german", Analyser::Language(Algorithm::German)),
    ("greek", Analyser::Language(Algorithm::Greek)),
    ("hungarian", Analyser::Language(Algorithm::Hungarian)),
    ("italian", Analyser::Language(Algorithm::Italian)),
    ("norwegian", Analyser::Language(Algorithm::Norwegian)),
    ("portuguese", Analyser::Language(Algorithm::Portuguese)),
    ("romanian", Analyser::Language(Algorithm::Romanian)),
    ("russian", Analyser::Language(Algorithm::Russian)),
    ("spanish", Analyser::Language(Algorithm::Spanish)),
    ("swedish", Analyser::Language(Algorithm::Swedish)),
    ("turkish", Analyser::Language(Algorithm::Turkish)),
];

#[rustfmt::skip]
const STOP_WORDS: [&str; 33] = [
    "a", "an", "and", "are", "as", "at", "be", "but", "by", "for", "if", "in", "into", "is", "it", "no", "not", "of",
    "on", "or", "such", "that", "the", "their", "then", "there", "these", "they", "this", "to", "was", "will", "with",
];

/// A longer word is not stemmed, because some stemmers take quadratic time.
const STEMMED_BYTES_MAX: usize = 64;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Document,
    Query,
}

/// Terms with their positions, which ascend.
pub(super) type Terms = Vec<(u32, String)>;

impl Analyser {
    pub(crate) const DEFAULT_NAME: &str = "standard-no-stop-words";

    pub fn named(name: &str) -> Result<Self> {
        let found = NAMES.iter().find(|it| it.0 == name).map(|it| it.1);
        found.ok_or_else(|| {
            let known = NAMES.map(|it| it.0).join(", ");
            let message = format!("there is no analyser {}; use one of {known}", excerpt(name));
            invalid(message)
        })
    }

    /// The inverse of [`Self::named`].
    pub fn name(self) -> &'static str {
        NAMES.iter().find(|it| it.1 == self).map_or("", |it| it.0)
    }

    /// The spelling that terms have, for a text that is compared with them as it is.
    pub(super) fn normalised(self, text: &str) -> String {
        match self {
            Self::Whitespace | Self::Keyword => text.to_owned(),
            Self::Folding => {
                let plain = text.stream_safe().nfkd();
                String::from_iter(plain.filter(|it| !is_combining_mark(*it))).to_lowercase()
            }
            Self::Cjk => String::from_iter(text.stream_safe().nfkc()).to_lowercase(),
            _ => text.to_lowercase(),
        }
    }

    pub(super) fn terms(self, text: &str, role: Role) -> Terms {
        let text = self.normalised(text);
        let mut terms = match self {
            Self::Keyword => numbered([text.as_str()].into_iter()),
            Self::Whitespace => numbered(text.split_whitespace()),
            Self::Letters => numbered(text.split(|it: char| !it.is_alphabetic())),
            Self::Cjk => words_and_pairs(&text, role),
            _ => numbered(text.unicode_words()),
        };
        if let Self::Standard | Self::Folding | Self::Cjk | Self::Language(Algorithm::English) =
            self
        {
            terms.retain(|(_, term)| STOP_WORDS.binary_search(&term.as_str()).is_err());
        }
        if let Self::Language(algorithm) = self {
            let stemmer = Stemmer::create(algorithm);
            for (_, term) in terms
                .iter_mut()
                .filter(|it| it.1.len() <= STEMMED_BYTES_MAX)
            {
                *term = stemmer.stem(&term.replace('\u{2019}', "'")).into_owned();
            }
        }
        terms
    }
}

fn numbered<'a>(words: impl Iterator<Item = &'a str>) -> Terms {
    let words = words.filter(|it| !it.is_empty());
    (0..).zip(words.map(str::to_owned)).collect()
}

/// A document also gives single characters, so that a query of one character finds it.
fn words_and_pairs(text: &str, role: Role) -> Terms {
    let (mut terms, mut position, mut rest) = (Terms::new(), 0, text);
    while !rest.is_empty() {
        let (spaced, after) = rest.split_at(rest.find(is_cjk).unwrap_or(rest.len()));
        let (run, after) = after.split_at(after.find(|it| !is_cjk(it)).unwrap_or(after.len()));
        for word in spaced.unicode_words() {
            terms.push((position, word.to_owned()));
            position += 1;
        }
        let run = Vec::from_iter(run.chars());
        for (at, character) in run.iter().enumerate() {
            if role == Role::Document || run.len() == 1 {
                terms.push((position, character.to_string()));
            }
            terms.extend(
                run.get(at..at + 2)
                    .map(|it| (position, String::from_iter(it))),
            );
            position += 1;
        }
        rest = after;
    }
    terms
}

fn is_cjk(character: char) -> bool {
    matches!(
        character,
        '\u{3005}'..='\u{3007}'
            | '\u{3041}'..='\u{309f}'
            | '\u{30a1}'..='\u{30fa}'
            | '\u{30fc}'..='\u{30ff}'
            | '\u{3400}'..='\u{4dbf}'
            | '\u{4e00}'..='\u{9fff}'
            | '\u{ac00}'..='\u{d7a3}'
            | '\u{f900}'..='\u{faff}'
            | '\u{20000}'..='\u{323af}'
    )
}
