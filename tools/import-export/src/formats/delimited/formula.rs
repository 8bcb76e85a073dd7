//! Keeps exported text from running as a formula, by an apostrophe that the import removes again.
//!
//! A spreadsheet that expects another separator ignores our quotes, and starts a cell after each
//! semicolon, tab or line break. These places are protected like the start of the cell.

const CELL_ENDS: [char; 4] = [';', '\t', '\n', '\r'];

fn needs_apostrophe(part: &str, is_first: bool) -> bool {
    // Apostrophes are skipped, so that one which the text had is told from one that was added.
    let is_padded = is_first
        && part
            .trim_start_matches('\'')
            .starts_with(char::is_whitespace);
    let rest = part.trim_start_matches(|it: char| it == '\'' || it == '"' || it.is_whitespace());
    is_padded || rest.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠'])
}

pub(super) fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for (number, part) in text.split_inclusive(CELL_ENDS).enumerate() {
        if needs_apostrophe(part, number == 0) {
            escaped.push('\'');
        }
        escaped.push_str(part);
    }
    escaped
}

pub(super) fn unescape(text: &str) -> String {
    let parts = text.split_inclusive(CELL_ENDS).enumerate();
    let original = parts.map(|(number, part)| match needs_apostrophe(part, number == 0) {
        true => part.strip_prefix('\'').unwrap_or(part),
        false => part,
    });
    original.collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn no_cell_starts_a_formula_and_the_text_comes_back(text in "[-=+@'\" ;\t\r\na]{0,12}") {
            let escaped = escape(&text);
            for cell in escaped.split(CELL_ENDS) {
                let start = cell.trim_start_matches([' ', '"']);
                prop_assert!(!start.starts_with(['=', '+', '-', '@']), "{escaped:?}");
            }
            prop_assert_eq!(unescape(&escaped), text);
        }
    }
}
