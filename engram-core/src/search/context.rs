//! Recognises repeated texts, which `context` leaves out.
//!
//! Similarity cannot tell them: one digit, sign, capital or moved word can change a fact, and a part of a text can
//! say the opposite of the whole.

use unicode_normalization::UnicodeNormalization as _;

/// A digest of a text that ignores its spacing, its Unicode form, a final full stop, and the capital
/// with which a sentence begins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shingles([u8; 32]);

impl Shingles {
    #[must_use]
    pub fn of(text: &str) -> Self {
        let text = text.trim_end();
        let text = text.strip_suffix('.').unwrap_or(text);
        let text: String = text.stream_safe().nfc().collect();
        let mut words = text.split_whitespace();
        let first = words.next().unwrap_or_default();
        let mut hasher = blake3::Hasher::new();
        match first.chars().skip(1).all(char::is_lowercase) {
            true => hasher.update(first.to_lowercase().as_bytes()),
            false => hasher.update(first.as_bytes()),
        };
        for word in words {
            hasher.update(b" ").update(word.as_bytes());
        }
        Self(hasher.finalize().into())
    }

    /// Whether this text adds nothing to `kept`.
    #[must_use]
    pub fn is_near_duplicate_of(&self, kept: &Self) -> bool {
        self == kept
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "The council met on Monday and approved the budget for the harbour, \
                        after a long debate about the cost of dredging the eastern basin:";

    fn repeats(text: &str, kept: &str) -> bool {
        Shingles::of(text).is_near_duplicate_of(&Shingles::of(kept))
    }

    #[test]
    fn a_copy_in_another_layout_is_a_duplicate() {
        assert!(repeats(&TEXT.replace(' ', " \r\n"), TEXT));
        assert!(repeats("The cafe\u{301} is open.\n", "the café is open"));
    }

    #[test]
    fn texts_that_differ_in_meaning_are_not() {
        for (one, other) in [
            ("the dose is 50 mg", "the dose is 5 mg"),
            ("the dose is 5 mg", "the dose is 5"),
            ("it draws 5 mW", "it draws 5 MW"),
            ("it is -5 degrees", "it is 5 degrees"),
            ("it costs $5", "it costs €5"),
            ("x < 1.5", "x > 1.5"),
            ("it is in C++", "it is in C#"),
            ("Ann owes Bob", "Bob owes Ann"),
            ("it is not paid", "it is paid"),
            ("it is paid?", "it is paid."),
            ("他同意", "他不同意"),
            ("tiene 5 años", "tiene 5 anos"),
            ("10² m", "102 m"),
            ("👍", "👎"),
        ] {
            let (one, other) = (format!("{TEXT} {one}"), format!("{TEXT} {other}"));
            assert!(!repeats(&one, &other) && !repeats(&other, &one), "{one}");
        }
        assert!(!repeats("Ann has paid", "It is false that Ann has paid"));
    }
}
