//! Recognises near-duplicates, which `context` leaves out.

use unicode_segmentation::UnicodeSegmentation as _;

/// Words in a shingle.
const SHINGLE_WORDS: usize = 3;
/// The share of its shingles that a near-duplicate repeats, at least.
const DUPLICATE_PERCENT: usize = 80;

/// The runs of a few words in a text, whatever their case and punctuation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shingles(Vec<u64>);

impl Shingles {
    #[must_use]
    pub fn of(text: &str) -> Self {
        let text = text.to_lowercase();
        let mut words: Vec<&str> = text.unicode_words().collect();
        if words.is_empty() {
            words.push(text.trim());
        }
        let shingles = words.windows(SHINGLE_WORDS.min(words.len()));
        let mut hashes: Vec<u64> = shingles
            .map(|shingle| seahash::hash(shingle.join(" ").as_bytes()))
            .collect();
        hashes.sort_unstable();
        hashes.dedup();
        Self(hashes)
    }

    /// Whether this text adds next to nothing to `kept`. An excerpt is a near-duplicate of its
    /// source, but the source is none of the excerpt.
    #[must_use]
    pub fn is_near_duplicate_of(&self, kept: &Self) -> bool {
        let repeated = self
            .0
            .iter()
            .filter(|hash| kept.0.binary_search(hash).is_ok());
        repeated.count() * 100 >= self.0.len() * DUPLICATE_PERCENT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "The council met on Monday and approved the budget for the harbour, \
                        after a long debate about the cost of dredging the eastern basin.";

    fn repeats(text: &str, kept: &str) -> bool {
        Shingles::of(text).is_near_duplicate_of(&Shingles::of(kept))
    }

    #[test]
    fn a_copy_with_a_small_edit_is_a_near_duplicate() {
        assert!(repeats(&TEXT.to_uppercase().replace(',', ""), TEXT));
        assert!(repeats(&TEXT.replace("long", "lengthy"), TEXT));
    }

    #[test]
    fn an_excerpt_repeats_its_source_but_not_the_reverse() {
        let excerpt = "approved the budget for the harbour";
        assert!(repeats(excerpt, TEXT));
        assert!(!repeats(TEXT, excerpt));
    }

    #[test]
    fn short_texts_must_be_equal() {
        assert!(repeats("Yes!", "yes"));
        assert!(!repeats("yes", "no"));
        assert!(!repeats("👍", "👎"));
        assert!(!repeats(
            "The budget was not approved",
            "The budget was approved"
        ));
    }
}
