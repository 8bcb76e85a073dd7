//! Records of delimited text, with their line and their original text. Titles, comments, blank lines and the padding
//! before cells are dropped.

use std::io;

use engram_encoding::rows::{BadRow, Scanner};

use super::dialect::{Dialect, Shape};
use crate::formats::decode::{Reader, invalid};
use crate::formats::lines::LINE_BYTES_MAX;

#[derive(Default)]
pub(super) struct Line {
    pub number: u64,
    /// Each cell, and whether it was quoted.
    pub cells: Vec<(String, bool)>,
    /// The text without what was dropped. Generated ids are hashes of it, so it must stay as it is.
    pub raw: String,
    /// Its line end is CR or CRLF.
    pub ends_with_return: bool,
}

pub(super) struct Lines {
    scanner: Scanner<Reader<'static>>,
    dialect: Dialect,
    /// The separator, and a tab if that is a space.
    separators: [char; 2],
}

impl Lines {
    pub fn new(text: Reader<'static>, dialect: Dialect) -> Self {
        Self {
            scanner: Scanner::new(text, LINE_BYTES_MAX),
            dialect,
            separators: match dialect.separator {
                b' ' => [' ', '\t'],
                other => [other.into(); 2],
            },
        }
    }

    /// Replaces `line` by the next one, in its buffers. Returns false at the end.
    pub fn read(&mut self, line: &mut Line) -> io::Result<bool> {
        let found = self.scan(line);
        line.number = self.scanner.first_line() - u64::from(self.dialect.has_added_header);
        line.ends_with_return = self.scanner.ends_with_return();
        found.map_err(|row| {
            let cause = match row {
                BadRow::Io(error) => error.to_string(),
                BadRow::NotUtf8 => "it is not valid UTF-8".to_owned(),
                BadRow::TooLong => format!(
                    "the row is longer than {LINE_BYTES_MAX} bytes; if a quotation mark is not closed, \
                     correct it or use --no-quotes"
                ),
                BadRow::UnclosedQuote | BadRow::TextAfterQuote => "a quoted cell is not closed, or has a \
                     quotation mark that is not doubled; correct it, or use --no-quotes"
                    .to_owned(),
            };
            invalid(format!("line {}: {cause}", line.number))
        })
    }

    fn scan(&mut self, line: &mut Line) -> Result<bool, BadRow> {
        while self.scanner.next_row(&mut |_| Ok(()))? {
            // Concatenated files have a byte order mark at the start of each part.
            let text = self.scanner.text();
            let at = self.cell_start(text.len() - text.trim_start_matches('\u{feff}').len());
            let is_comment =
                self.dialect.shape != Shape::Header && text[at..].starts_with(['#', '%']);
            if self.scanner.line() >= self.dialect.first_line && at < text.len() && !is_comment {
                return self.split(at, line).map(|()| true);
            }
        }
        Ok(false)
    }

    /// The place after the padding that begins at `at`.
    fn cell_start(&self, at: usize) -> usize {
        let (separator, keeps_spaces) = (self.dialect.separator, self.dialect.keeps_spaces);
        let is_padding = |byte: &u8| {
            let is_blank = *byte == b' ' || *byte == b'\t' && separator != b'\t';
            is_blank && (separator == b' ' || !keeps_spaces)
        };
        let rest = self.scanner.text()[at..].bytes();
        at + rest.take_while(is_padding).count()
    }

    /// Reads the cells of the current row, the first of which is at `at`.
    fn split(&mut self, mut at: usize, line: &mut Line) -> Result<(), BadRow> {
        let (Line { cells, raw, .. }, separators) = (line, self.separators);
        // The text before `copied` is in `raw`, or was dropped.
        let (mut count, mut copied) = (0, at);
        raw.clear();
        loop {
            if count == cells.len() {
                cells.push(Default::default());
            }
            let (cell, is_quoted) = &mut cells[count];
            cell.clear();
            *is_quoted = false;
            if self.dialect.has_quotes && self.scanner.text()[at..].starts_with('"') {
                raw.push_str(&self.scanner.text()[copied..at]);
                copied = at;
                if let Some(end) = self.quoted(at, cell)? {
                    raw.extend(["\"", &cell.replace('"', "\"\"")]);
                    let closing = self.scanner.text()[..end].rfind('"');
                    (*is_quoted, at, copied) = (true, end, closing.unwrap_or(end));
                }
            }
            let text = self.scanner.text();
            if !*is_quoted {
                let is_dictionary = self.dialect.shape == Shape::Dictionaries
                    && count == 2
                    && text[at..].starts_with('{');
                let length = self.cell_length(at).filter(|_| !is_dictionary);
                cell.push_str(&text[at..length.map_or(text.len(), |it| at + it)]);
                at += cell.len();
            }
            count += 1;
            if at == text.len() {
                raw.push_str(&text[copied..]);
                cells.truncate(count);
                return Ok(());
            }
            let next = self.cell_start(at + 1);
            if next > at + 1 || text.as_bytes()[at] != self.dialect.separator {
                raw.push_str(&text[copied..at]);
                raw.push(separators[0]);
                copied = next;
            }
            at = next;
        }
    }

    /// The bytes up to the next separator, if there is one.
    fn cell_length(&self, at: usize) -> Option<usize> {
        let [one, other] = self.separators.map(|it| it as u8);
        memchr::memchr2(one, other, &self.scanner.text().as_bytes()[at..])
    }

    /// Returns the end of the cell. `None` if its quotes are part of its text.
    fn quoted(&mut self, at: usize, cell: &mut String) -> Result<Option<usize>, BadRow> {
        let (line, quoting) = (self.scanner.line(), (&self.separators[..], false));
        match self.scanner.quoted(at, quoting, cell, &mut |_| Ok(())) {
            // `"Weird Al" Yankovic`, as written by a program that never quotes.
            Err(BadRow::TextAfterQuote) if self.scanner.line() == line => {
                let rest = &self.scanner.text()[at..];
                let text = &rest[..self.cell_length(at).unwrap_or(rest.len())];
                cell.clear();
                match text.matches('"').count() % 2 == 1 || text.contains("\\\"") {
                    true => Err(BadRow::TextAfterQuote),
                    false => Ok(None),
                }
            }
            end => end.map(Some),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number, the cells and the text of each line. A quoted cell is shown in angle brackets.
    fn read(text: &'static str, separator: u8, shape: Shape) -> io::Result<Vec<String>> {
        let dialect = Dialect {
            separator,
            has_quotes: shape != Shape::Dictionaries,
            keeps_spaces: false,
            first_line: 1,
            has_added_header: false,
            shape,
        };
        let mut lines = Lines::new(Box::new(text.as_bytes()), dialect);
        let (mut line, mut found) = (Line::default(), Vec::new());
        while lines.read(&mut line)? {
            let cells = line.cells.iter().map(|(text, is_quoted)| match is_quoted {
                true => format!("<{text}>"),
                false => text.clone(),
            });
            let cells = Vec::from_iter(cells).join("|");
            found.push(format!("{} {cells} = {}", line.number, line.raw));
        }
        Ok(found)
    }

    #[test]
    fn lines_keep_their_numbers_and_lose_their_padding() {
        let text = "a,b c\r\nd,,é\r\n\n #x\n\"e\n\"\"f\" , g\r\"Al\" Y,r\"s\n\u{feff}\"t\"";
        assert_eq!(
            read(text, b',', Shape::Header).unwrap(),
            [
                "1 a|b c = a,b c",
                "2 d||é = d,,é",
                "4 #x = #x",
                "5 <e\n\"f>|g = \"e\n\"\"f\" ,g",
                "7 \"Al\" Y|r\"s = \"Al\" Y,r\"s",
                "8 <t> = \"t\"",
            ]
        );
        assert_eq!(
            read("% a\nh\ti\nn  o {p  q}", b' ', Shape::Dictionaries).unwrap(),
            ["2 h|i = h i", "3 n|o|{p  q} = n o {p  q}"]
        );
    }

    #[test]
    fn a_blank_line_between_cr_and_lf_is_counted() {
        let lines = read("a\r \nb", b',', Shape::Header).unwrap();
        assert_eq!(lines, ["1 a = a", "3 b = b"]);
    }

    #[test]
    fn a_broken_quote_is_named_by_the_first_line_of_its_row() {
        for text in [
            "a\n\"b\nc",
            "a\n\"b,c\" d",
            "a\n\"b\nc\" d",
            "a\n\"b\\\"c\\\"\"",
        ] {
            let error = read(text, b',', Shape::Header).unwrap_err().to_string();
            assert!(error.starts_with("line 2: a quoted cell"), "{error}");
        }
    }
}
