//! Analyses many texts, and each distinct word of them only once.

use std::hash::BuildHasher as _;

use rustc_hash::FxBuildHasher;

use super::analyser::{self, TokenCaches};
use super::{ANALYSER_VERSION, MemoryText, Term, Terms, forms};

/// The first words are not kept: a short text repeats too few.
const UNKEPT_WORDS: usize = if cfg!(test) { 2 } else { 256 };
/// A cache that has so many words or items begins again.
const CACHED_WORDS_MAX: usize = if cfg!(test) { 16 } else { 65_536 };
const CACHED_ITEMS_MAX: usize = 8 * CACHED_WORDS_MAX;
const SLOTS_PER_BUCKET: usize = 4;
/// A longer word is not kept.
const CACHED_WORD_BYTES_MAX: usize = 128;

/// For the texts of one request or command. No result depends on the texts before it.
#[derive(Default)]
pub struct BatchAnalyser {
    terms: TokenCaches<Term>,
    forms: forms::FormCaches,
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

/// Where a [`WordCache`] has a word and its items. The word of a free slot is empty.
#[derive(Clone, Copy, Default)]
struct Slot {
    hash: u32,
    word: u32,
    items: u32,
    word_bytes: u16,
    item_count: u16,
}

/// What words were turned into. A word that finds its slots taken replaces another, so chosen
/// collisions cannot make a lookup slow.
pub(super) struct WordCache<T> {
    /// None, or a power of two.
    buckets: Vec<[Slot; SLOTS_PER_BUCKET]>,
    words: Vec<u8>,
    items: Vec<T>,
    /// Words in `words`, including the replaced ones.
    kept: usize,
    misses: usize,
}

impl<T> Default for WordCache<T> {
    fn default() -> Self {
        Self {
            buckets: Vec::new(),
            words: Vec::new(),
            items: Vec::new(),
            kept: 0,
            misses: 0,
        }
    }
}

impl<T: Clone> WordCache<T> {
    /// Appends to `found` what `analyse` appends for this word.
    pub fn extend(&mut self, found: &mut Vec<T>, word: &str, analyse: impl FnOnce(&mut Vec<T>)) {
        if !(1..=CACHED_WORD_BYTES_MAX).contains(&word.len()) {
            return analyse(found);
        }
        let hash = FxBuildHasher.hash_one(word) as u32;
        if let Some(items) = self.get(hash, word.as_bytes()) {
            return found.extend_from_slice(items);
        }
        let before = found.len();
        analyse(found);
        self.misses += 1;
        if self.misses > UNKEPT_WORDS {
            self.keep(hash, word.as_bytes(), &found[before..]);
        }
    }

    fn bucket_of(&self, hash: u32) -> usize {
        hash as usize & self.buckets.len().wrapping_sub(1)
    }

    fn get(&self, hash: u32, word: &[u8]) -> Option<&[T]> {
        let slot = self.buckets.get(self.bucket_of(hash))?.iter().find(|it| {
            it.hash == hash && self.words[it.word as usize..][..usize::from(it.word_bytes)] == *word
        })?;
        Some(&self.items[slot.items as usize..][..usize::from(slot.item_count)])
    }

    fn keep(&mut self, hash: u32, word: &[u8], items: &[T]) {
        if self.kept == CACHED_WORDS_MAX || self.items.len() >= CACHED_ITEMS_MAX {
            self.buckets.fill(Default::default());
            self.words.clear();
            self.items.clear();
            self.kept = 0;
        }
        if 2 * self.kept >= self.buckets.len() * SLOTS_PER_BUCKET {
            let more = vec![Default::default(); (2 * self.buckets.len()).max(1)];
            let old = std::mem::replace(&mut self.buckets, more);
            let taken = old.into_iter().flatten().filter(|it| it.word_bytes > 0);
            taken.for_each(|slot| self.place(slot));
        }
        // A word has a few items for each of its bytes at most.
        self.place(Slot {
            hash,
            word: self.words.len() as u32,
            items: self.items.len() as u32,
            word_bytes: word.len() as u16,
            item_count: items.len() as u16,
        });
        self.words.extend_from_slice(word);
        self.items.extend_from_slice(items);
        self.kept += 1;
    }

    fn place(&mut self, slot: Slot) {
        let at = self.bucket_of(slot.hash);
        self.buckets[at].copy_within(..SLOTS_PER_BUCKET - 1, 1);
        self.buckets[at][0] = slot;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn words_with_one_hash_are_told_apart_and_replace_each_other() {
        let mut cache = WordCache::default();
        (0..8_u8).for_each(|word| cache.keep(0, &[word], &[word, word]));
        let kept = (0..8_u8).filter(|&word| match cache.get(0, &[word]) {
            Some(items) => items == [word, word],
            None => false,
        });
        assert_eq!(kept.count(), SLOTS_PER_BUCKET);
        assert_eq!(cache.get(0, &[9]), None);
    }

    proptest! {
        #[test]
        fn no_result_depends_on_earlier_texts(
            texts in prop::collection::vec("((the|The|WHO|aB|a_b|x|1|é|ё|ά|東)[ .\n+]){0,30}", 1..8),
        ) {
            let mut batch = BatchAnalyser::default();
            for text in texts {
                prop_assert_eq!(batch.text(&text), MemoryText::of(&text));
                prop_assert_eq!(batch.forms(&text), forms(&text));
            }
        }
    }
}
