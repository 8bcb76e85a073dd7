//! The lines and quoted cells of CSV, for `LOAD CSV` and `engram import`. Each has its own rules for the other cells.
//!
//! The libraries `csv` and `csv-core` would misread files without an error:
//!
//! - They do not report whether a cell was quoted. An empty cell is null, whereas `""` is a text.
//! - They accept a quote that is never closed, and text after a closing quote. One stray quote then merges rows.
//! - Their escape character is dropped before any byte, so `"C:\dir"` would lose its backslash. In Neo4j it escapes only a
//!   quote or a backslash.
//! - They take a quote for text if a space precedes it, as in `1, "a, b"`.

use std::io::{self, BufRead as _, BufReader, Read};

pub const BUFFER_BYTES: usize = 64 << 10;

/// Is told the bytes of the current row before they are read, and may refuse them.
pub type Reserve<'a> = &'a mut dyn FnMut(usize) -> io::Result<()>;

/// Why a row cannot be read. The caller words it, since the remedy is one of its options.
#[derive(Debug)]
pub enum BadRow {
    Io(io::Error),
    NotUtf8,
    TooLong,
    UnclosedQuote,
    TextAfterQuote,
}

/// Holds one line at a time. LF, CR and CRLF each end a line.
pub struct Scanner<R> {
    source: BufReader<R>,
    row_bytes_max: usize,
    row_bytes: usize,
    /// The current line, without its end.
    text: String,
    ends_with_return: bool,
    /// The number of the current line, from 1.
    line: u64,
    first_line: u64,
}

impl<R: Read> Scanner<R> {
    /// The limit of a row also ends the search for a closing quote.
    pub fn new(source: R, row_bytes_max: usize) -> Self {
        Self {
            source: BufReader::with_capacity(BUFFER_BYTES, source),
            row_bytes_max,
            row_bytes: 0,
            text: String::new(),
            ends_with_return: false,
            line: 0,
            first_line: 0,
        }
    }

    /// The current line, without its end.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether the current line ends with CR or CRLF.
    pub fn ends_with_return(&self) -> bool {
        self.ends_with_return
    }

    pub fn line(&self) -> u64 {
        self.line
    }

    /// The line on which the current row begins.
    pub fn first_line(&self) -> u64 {
        self.first_line
    }

    /// The bytes of the current row so far.
    pub fn row_bytes(&self) -> usize {
        self.row_bytes
    }

    /// Reads the first line of the next row. Returns false at the end of the file.
    pub fn next_row(&mut self, reserve: Reserve<'_>) -> Result<bool, BadRow> {
        (self.first_line, self.row_bytes) = (self.line + 1, 0);
        self.finish_line()?;
        self.read_line(reserve)
    }

    /// Appends the cell whose opening quote is at `at` in the current line, with its line ends as they are. Returns the
    /// place of the separator or line end after it, in the line that is then the current one.
    ///
    /// With `has_escapes`, a backslash escapes a quote or a backslash.
    pub fn quoted(
        &mut self,
        at: usize,
        (separators, has_escapes): (&[char], bool),
        cell: &mut String,
        reserve: Reserve<'_>,
    ) -> Result<usize, BadRow> {
        let (start, rest) = (cell.len(), &self.text[at + 1..]);
        let mut closed = unquote(rest, separators, has_escapes, cell);
        // Most programs do not escape backslashes. Neo4j's reading would leave their `"C:\"` open.
        if has_escapes && !matches!(closed, Ok(Some(_))) {
            let mut plain = String::new();
            if let found @ Ok(Some(_)) = unquote(rest, separators, false, &mut plain) {
                cell.replace_range(start.., &plain);
                closed = found;
            }
        }
        loop {
            if let Some(unread) = closed? {
                return Ok(self.text.len() - unread);
            }
            cell.push_str(self.finish_line()?);
            if !self.read_line(reserve)? {
                return Err(BadRow::UnclosedQuote);
            }
            closed = unquote(&self.text, separators, has_escapes, cell);
        }
    }

    /// Returns the end of the current line. The LF of a CRLF is read only now, so that a row never waits for the next.
    fn finish_line(&mut self) -> Result<&'static str, BadRow> {
        if !std::mem::take(&mut self.ends_with_return) {
            return Ok("\n");
        }
        if self.source.fill_buf().map_err(BadRow::Io)?.first() != Some(&b'\n') {
            return Ok("\r");
        }
        self.source.consume(1);
        Ok("\r\n")
    }

    fn read_line(&mut self, reserve: Reserve<'_>) -> Result<bool, BadRow> {
        let mut line = std::mem::take(&mut self.text).into_bytes();
        line.clear();
        loop {
            let bytes = self.source.fill_buf().map_err(BadRow::Io)?;
            if bytes.is_empty() && line.is_empty() {
                return Ok(false);
            }
            let end = memchr::memchr2(b'\n', b'\r', bytes);
            let used = end.map_or(bytes.len(), |it| it + 1);
            self.row_bytes += used;
            if self.row_bytes > self.row_bytes_max {
                return Err(BadRow::TooLong);
            }
            reserve(self.row_bytes).map_err(BadRow::Io)?;
            line.extend_from_slice(&bytes[..end.unwrap_or(used)]);
            self.ends_with_return = end.is_some_and(|it| bytes[it] == b'\r');
            self.source.consume(used);
            if end.is_some() || used == 0 {
                break;
            }
        }
        self.line += 1;
        self.text = String::from_utf8(line).map_err(|_| BadRow::NotUtf8)?;
        Ok(true)
    }
}

/// Appends the part of a quoted cell that is in this line. If it ends there, returns how many bytes follow its padding.
fn unquote(
    mut rest: &str,
    separators: &[char],
    has_escapes: bool,
    cell: &mut String,
) -> Result<Option<usize>, BadRow> {
    while let Some(at) = memchr::memchr2(b'"', b'\\', rest.as_bytes()) {
        cell.push_str(&rest[..at]);
        let (sign, skipped) = match rest.as_bytes()[at..] {
            [b'"', b'"', ..] => (b'"', 2),
            [b'\\', escaped @ (b'"' | b'\\'), ..] if has_escapes => (escaped, 2),
            [b'\\', ..] => (b'\\', 1),
            _ => {
                let is_padding = |it: char| it.is_whitespace() && !separators.contains(&it);
                let next = rest[at + 1..].trim_start_matches(is_padding);
                return match next.is_empty() || next.starts_with(separators) {
                    true => Ok(Some(next.len())),
                    false => Err(BadRow::TextAfterQuote),
                };
            }
        };
        cell.push(sign.into());
        rest = &rest[at + skipped..];
    }
    cell.push_str(rest);
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first_cell(text: &str, has_escapes: bool) -> Result<(String, u64), BadRow> {
        let (mut scanner, mut cell) = (Scanner::new(text.as_bytes(), 16), String::new());
        scanner.next_row(&mut |_| Ok(()))?;
        scanner.quoted(0, (&[','], has_escapes), &mut cell, &mut |_| Ok(()))?;
        Ok((cell, scanner.line()))
    }

    #[test]
    fn a_quoted_cell_keeps_its_line_ends() {
        let read = first_cell("\"a\r\nb\rc\n\"\"\" ,d", false).unwrap();
        assert_eq!(read, ("a\r\nb\rc\n\"".to_owned(), 4));
    }

    #[test]
    fn broken_quotes_and_long_rows_are_errors() {
        let error = |text| first_cell(text, false).unwrap_err();
        assert!(matches!(error("\"a\nb"), BadRow::UnclosedQuote));
        assert!(matches!(error("\"a\" b"), BadRow::TextAfterQuote));
        assert!(matches!(error("\"1234567\n1234567\n\""), BadRow::TooLong));
    }

    /// If this fails, the library may have learnt what the module's doc says that it lacks.
    #[test]
    fn the_library_misreads_what_this_module_does_not() {
        let library = |text: &str| {
            let mut builder = csv::ReaderBuilder::new();
            builder.has_headers(false).escape(Some(b'\\'));
            let row = builder.from_reader(text.as_bytes()).into_records().next();
            row.unwrap().unwrap()[0].to_owned()
        };
        assert_eq!(library(r#""C:\dir""#), "C:dir");
        assert_eq!(first_cell(r#""C:\dir""#, true).unwrap().0, r"C:\dir");
        assert_eq!(library("\"a,1\nb,2"), "a,1\nb,2");
        assert_eq!(library("\"a\" b"), "a b");
    }
}
