//! English words that are too common to be worth their postings.
//!
//! Words that are also nouns or names ("can", "may", "will", "us") are not among them.

/// Whether `word`, in lower case, is a stop word.
#[rustfmt::skip]
pub(super) fn is_stop_word(word: &str) -> bool {
    word.ends_with("n't") || matches!(
        word,
        "a" | "about" | "after" | "again" | "all" | "also" | "am" | "an" | "and" | "any" | "are"
        | "as" | "at" | "be" | "because" | "been" | "before" | "being" | "between" | "both"
        | "but" | "by" | "could" | "did" | "do" | "does" | "doing" | "during" | "each" | "for"
        | "from" | "had" | "has" | "have" | "having" | "he" | "her" | "here" | "hers"
        | "herself" | "him" | "himself" | "his" | "how" | "i" | "if" | "in" | "into" | "is"
        | "it" | "its" | "itself" | "just" | "me" | "my" | "myself" | "no" | "nor" | "not"
        | "of" | "on" | "once" | "only" | "or" | "other" | "our" | "ours" | "ourselves" | "she"
        | "should" | "so" | "some" | "such" | "than" | "that" | "the" | "their" | "theirs"
        | "them" | "themselves" | "then" | "there" | "these" | "they" | "this" | "those"
        | "through" | "to" | "too" | "until" | "very" | "was" | "we" | "were" | "what" | "when"
        | "where" | "which" | "while" | "who" | "whom" | "whose" | "why" | "with" | "would"
        | "you" | "your" | "yours" | "yourself"
    )
}
