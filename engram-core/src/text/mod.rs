//! Text as search sees it: the terms of the keyword index.

mod analyser;
mod characters;
mod stop_words;

pub use analyser::{ANALYSER_VERSION, TOKEN_BYTES_MAX, tokens};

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
