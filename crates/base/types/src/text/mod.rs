//! Text as search sees it: the terms of the keyword index, and the names that link texts.

mod accents;
mod analyser;
mod batch;
mod bm25;
mod characters;
pub mod document;
mod excerpt;
mod forms;
mod languages;
mod names;
mod question;
mod spans;
mod stop_words;
mod terms;

pub use analyser::tokens;
pub(crate) use analyser::{ANALYSER_VERSION, TOKEN_BYTES_MAX};
pub use batch::BatchAnalyser;
pub use bm25::Scorer;
pub use bm25::{KeywordQuery, Statistics};
pub use excerpt::Excerpts;
pub use forms::forms;
pub use names::{ABOUT, MENTION_WEIGHT};
pub use names::{
    LINKS_MAX, NAME_BYTES_MAX, NAME_PREFIX, NameLink, links, next_link, part_of_link, query_names,
    supplied_links,
};
pub use question::AnalyserVersion;
pub use question::KeywordQuestion;
pub use terms::{MemoryText, Term, Terms, VectorKey};

/// The label of the memories that stand for names. A search passes through them and never returns one.
pub const NAME_LABEL: &str = "engram:name";

/// Whether this is the relation of a link that [`links`] finds.
#[must_use]
pub fn is_name_link(relation: &crate::model::Relation) -> bool {
    [ABOUT, names::MENTIONS].contains(&relation.as_str())
}

/// What is embedded and analysed for a text with this title. Without a title, the text alone.
#[must_use]
pub fn titled(title: &str, text: &str) -> String {
    if title.is_empty() {
        text.to_owned()
    } else {
        format!("{title}\n{text}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_title_is_a_line_of_its_own() {
        assert_eq!(titled("Budget", "Approved."), "Budget\nApproved.");
        assert_eq!(titled("", "Approved."), "Approved.");
    }
}
