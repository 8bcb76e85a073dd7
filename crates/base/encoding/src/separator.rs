//! The character between the cells of a CSV file.

use std::collections::BTreeMap;

use csv::{ByteRecord, Reader, ReaderBuilder};

/// The first wins a tie, since commas also occur within numbers.
pub const USUAL: &[u8] = b"\t;|,";
/// Rows from which the separator is chosen.
const SAMPLED_ROWS: usize = 100;

/// The separator in Excel's first line `sep=;`.
pub fn declared(line: &str) -> Option<u8> {
    let (key, rest) = line
        .trim_start_matches('"')
        .split_at_checked("sep=".len())?;
    // A spreadsheet that saves the line again pads it with separators.
    let (&separator, padding) = rest.as_bytes().split_first()?;
    let is_alone = separator.is_ascii() && !padding.iter().any(u8::is_ascii_alphanumeric);
    (key.eq_ignore_ascii_case("sep=") && is_alone).then_some(separator)
}

/// All rows of a text, whatever their lengths.
pub fn rows(text: &str, separator: u8, has_quotes: bool) -> Reader<&[u8]> {
    let mut builder = ReaderBuilder::new();
    builder
        .has_headers(false)
        .flexible(true)
        .quoting(has_quotes);
    builder.delimiter(separator).from_reader(text.as_bytes())
}

/// The candidate that gives the most rows the same number of cells, and of those the one that splits the first such row
/// most often. A single column has none.
pub fn detected(text: &str, candidates: &[u8], has_quotes: bool) -> Option<u8> {
    let score = |separator: u8| {
        let (mut by_width, mut all) = (BTreeMap::new(), 0);
        let sample = rows(text, separator, has_quotes).into_byte_records();
        for row in sample.take(SAMPLED_ROWS).flatten() {
            all += 1;
            if row.len() > 1 {
                by_width
                    .entry(row.len())
                    .or_insert((0, splits(&row, separator)))
                    .0 += 1;
            }
        }
        let is_common = 2 * by_width.values().map(|it| it.0).sum::<usize>() >= all;
        by_width.into_values().max().filter(|_| is_common)
    };
    let scored = candidates
        .iter()
        .rev()
        .filter_map(|it| Some((score(*it)?, *it)));
    scored.max_by_key(|it| it.0).map(|it| it.1)
}

/// A comma before a space or between digits is likely part of a name or a number.
fn splits(row: &ByteRecord, separator: u8) -> usize {
    let is_inner = |(left, right): &(&[u8], &[u8])| {
        let is_number = [left.last(), right.first()]
            .iter()
            .all(|it| it.is_some_and(u8::is_ascii_digit));
        separator == b',' && (is_number || right.starts_with(b" "))
    };
    row.iter()
        .zip(row.iter().skip(1))
        .filter(|it| !is_inner(it))
        .count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signs_within_cells_are_not_taken_for_the_separator() {
        for (text, expected) in [
            ("id,tags\n1,a;b;c\n2,d;e;f", Some(b',')),
            ("id,name,a;b", Some(b',')),
            ("1,5;2,5\n3,5;4,5", Some(b';')),
            ("Last, First, Middle;Age", Some(b';')),
            ("\"a;b;c\",d", Some(b',')),
            ("Title\na|b\n1|2", Some(b'|')),
            ("name\nAnn\nLee, Bo", None),
        ] {
            assert_eq!(detected(text, USUAL, true), expected, "{text}");
        }
        assert_eq!(
            ["sep=;", "\"SEP=|\",,", "sep=1;width"].map(declared),
            [Some(b';'), Some(b'|'), None]
        );
    }
}
