//! The pages of a document. A client sends the first line of each, and a chunk stores only its own page.
//!
//! As an ordinary property, the list would be copied to every chunk, which is quadratic in a book's length.

use engram_core::text::document::{PAGE, PAGES};
use engram_core::types::{Value, Values};
use engram_proto::v1;

use super::document::mark;

/// The first line of each page, in ascending order. Empty if the document has no pages.
#[derive(Default)]
pub(super) struct Pages(Vec<u32>);

impl Pages {
    /// Takes the list out of a document's properties. A value of another form stays a property.
    pub fn take(properties: &mut Values) -> Self {
        let Some(Value::Text(text)) = properties.get(PAGES) else {
            return Self::default();
        };
        let lines: Result<Vec<u32>, _> = text.split(' ').map(str::parse::<u32>).collect();
        match lines {
            Ok(lines) if lines.is_sorted() => {
                properties.remove(PAGES);
                Self(lines)
            }
            _ => Self::default(),
        }
    }

    /// The field of a chunk that begins at this line. Of pages with one first line, only the last has text.
    pub fn mark(&self, line: u32) -> Option<(String, Value)> {
        let page = self.0.partition_point(|first| *first <= line);
        (page > 0).then(|| (PAGE.to_owned(), Value::Integer(page as i128)))
    }
}

/// The page on which a stored chunk begins.
pub(crate) fn page_of(chunk: &v1::Memory) -> Option<i128> {
    match mark(chunk, PAGE) {
        Some(Value::Integer(page)) => Some(page),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(lines: &str) -> Values {
        Values::from([(PAGES.to_owned(), Value::Text(lines.to_owned()))])
    }

    #[test]
    fn a_line_is_on_the_last_page_that_begins_at_or_before_it() {
        let mut given = properties("1 5 5 9");
        let pages = Pages::take(&mut given);
        assert!(given.is_empty());
        for (line, page) in [(1, 1), (4, 1), (5, 3), (99, 4)] {
            assert_eq!(
                pages.mark(line),
                Some((PAGE.to_owned(), Value::Integer(page)))
            );
        }
    }

    #[test]
    fn another_value_stays_a_property() {
        for lines in ["", "9 1", "many"] {
            let mut given = properties(lines);
            assert_eq!(Pages::take(&mut given).mark(1), None);
            assert_eq!(given, properties(lines));
        }
    }
}
