//! Analyses many texts, and each distinct word of them only once.

use std::collections::HashMap;
use std::ops::Range;

use super::analyser::{self, Token};
use super::{ANALYSER_VERSION, MemoryText, Term, Terms, forms};

/// The first words are not kept: a short text repeats too few.
const UNKEPT_WORDS: usize = if cfg!(test) { 2 } else { 256 };
/// A cache that has so many words begins again.
const CACHED_WORDS_MAX: usize = if cfg!(test) { 16 } else { 16_384 };
/// A longer word is not kept.
const CACHED_WORD_BYTES_MAX: usize = 128;

/// For the texts of one request or command. No result depends on the texts before it.
#[derive(Default)]
pub struct BatchAnalyser {
    terms: WordCache<Token<Term>>,
    forms: WordCache<Term>,
}

impl BatchAnalyser {
    /// As [`MemoryText::of`].
    pub fn text(&mut self, content: &str) -> MemoryText {
        let terms = analyser::analyse(content, &mut self.terms, Term::of);
        MemoryText::new(ANALYSER_VERSION, Terms::counted(terms), None)
    }

    /// As [`forms()`].
    pub fn forms(&mut self, content: &str) -> Terms {
        forms::forms_with(content, &mut self.forms)
    }
}

/// What words were turned into.
pub(super) struct WordCache<T> {
    places: HashMap<Box<str>, Range<usize>>,
    items: Vec<T>,
    misses: usize,
}

impl<T> Default for WordCache<T> {
    fn default() -> Self {
        Self {
            places: HashMap::new(),
            items: Vec::new(),
            misses: 0,
        }
    }
}

impl<T: Clone> WordCache<T> {
    /// Appends to `found` what `analyse` appends for this word.
    pub fn extend(&mut self, found: &mut Vec<T>, word: &str, analyse: impl FnOnce(&mut Vec<T>)) {
        if let Some(place) = self.places.get(word) {
            return found.extend_from_slice(&self.items[place.clone()]);
        }
        let before = found.len();
        analyse(found);
        self.misses += 1;
        if self.misses <= UNKEPT_WORDS || word.len() > CACHED_WORD_BYTES_MAX {
            return;
        }
        if self.places.len() == CACHED_WORDS_MAX {
            self.places.clear();
            self.items.clear();
        }
        let start = self.items.len();
        self.items.extend_from_slice(&found[before..]);
        self.places.insert(word.into(), start..self.items.len());
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn no_result_depends_on_earlier_texts(
            texts in prop::collection::vec("((the|The|WHO|aB|a_b|x|1|é|東)[ .\n+]){0,30}", 1..8),
        ) {
            let mut batch = BatchAnalyser::default();
            for text in texts {
                prop_assert_eq!(batch.text(&text), MemoryText::of(&text));
                prop_assert_eq!(batch.forms(&text), forms(&text));
            }
        }
    }
}
