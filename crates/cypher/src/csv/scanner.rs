//! Splits text into rows of cells.

use std::io::{self, BufRead as _, BufReader, Read};

use engram_encoding::separator;

use super::malformed;
use crate::error::{Error, ErrorKind, Result};
use crate::value::Value;

/// The text of one row of `LOAD CSV`. It also ends the search for a closing quote.
const CSV_ROW_BYTES_MAX: usize = 8 << 20;
const BUFFER_BYTES: usize = 64 << 10;
/// What a cell takes beyond its text.
const CELL_BYTES: usize = 2 * size_of::<Value>();
/// The first wins a tie.
const USUAL_DELIMITERS: &[u8] = b",;\t|";

type Cover<'c> = &'c mut dyn FnMut(usize) -> Result<()>;

pub(super) struct Scanner<R> {
    source: BufReader<R>,
    delimiter: Option<char>,
    /// Whether the first row is a header, whose names show the delimiter.
    may_detect: bool,
    /// Whether the header has a space after each delimiter, which then is no part of any cell.
    is_padded: bool,
    /// The current line, without its end.
    text: String,
    follows_return: bool,
    lines: i64,
    pub first_line: i64,
    row_bytes: usize,
    width: usize,
}

impl<R: Read> Scanner<R> {
    pub fn new(source: R, delimiter: Option<char>, may_detect: bool) -> Self {
        Self {
            source: BufReader::with_capacity(BUFFER_BYTES, source),
            delimiter,
            may_detect,
            is_padded: false,
            text: String::new(),
            follows_return: false,
            lines: 0,
            first_line: 0,
            row_bytes: 0,
            width: 0,
        }
    }

    /// The next row that has a cell which is not empty.
    pub fn next(&mut self, cover: Cover<'_>) -> Result<Option<Vec<Value>>> {
        loop {
            (self.first_line, self.row_bytes) = (self.lines + 1, 0);
            if !self.read_line(cover)? {
                return Ok(None);
            }
            if self.lines == 1
                && let Some(named) = separator::declared(&self.text)
            {
                self.delimiter.get_or_insert(named.into());
            } else if !self.text.trim_matches(' ').is_empty() {
                let cells = self.cells(cover)?;
                if !cells.iter().all(Value::is_null) {
                    self.width = cells.len();
                    return Ok(Some(cells));
                }
            }
        }
    }

    fn cells(&mut self, cover: Cover<'_>) -> Result<Vec<Value>> {
        let detect = || {
            let found = self
                .may_detect
                .then(|| separator::detected(&self.text, USUAL_DELIMITERS, true));
            found.flatten().map_or(',', char::from)
        };
        let delimiter = *self.delimiter.get_or_insert_with(detect);
        if self.may_detect && self.width == 0 {
            let mut names = self.text.split(delimiter).skip(1).peekable();
            self.is_padded = names.peek().is_some() && names.all(|it| it.starts_with(' '));
        }
        let (mut cells, mut at) = (Vec::with_capacity(self.width), 0);
        loop {
            if cells.len() == cells.capacity() {
                cover(2 * self.row_bytes + 2 * cells.len() * CELL_BYTES)?;
            }
            let is_quoted = self.text[at..].starts_with('"');
            if is_quoted {
                let cell;
                (cell, at) = self.quoted(at + 1, delimiter, cover)?;
                cells.push(cell.into());
            }
            let rest = &self.text[at..];
            let end = rest.find(delimiter);
            if !is_quoted {
                let cell = &rest[..end.unwrap_or(rest.len())];
                cells.push(Some(cell).filter(|it| !it.is_empty()).into());
            }
            match end {
                Some(end) => at += end + delimiter.len_utf8(),
                None => return Ok(cells),
            }
            at += usize::from(self.is_padded && self.text[at..].starts_with(' '));
        }
    }

    /// The text of a quoted cell, and the place after its closing quote, which may be on a later line.
    fn quoted(
        &mut self,
        mut at: usize,
        delimiter: char,
        cover: Cover<'_>,
    ) -> Result<(String, usize)> {
        let mut cell = String::new();
        loop {
            let rest = &self.text[at..];
            let mut part = unquoted(rest, delimiter, true);
            // Most programs do not escape backslashes. Neo4j's reading would leave their `"C:\"` open.
            if at > 0
                && !matches!(part, (_, End::Closed(_)))
                && let plain @ (_, End::Closed(_)) = unquoted(rest, delimiter, false)
            {
                part = plain;
            }
            cell += &part.0;
            match part.1 {
                End::Closed(length) => return Ok((cell, at + length)),
                End::Open if self.read_line(cover)? => cell.push('\n'),
                End::Open => {
                    return Err(malformed(
                        "a cell opens a double quote that nothing closes; add the closing quote",
                    ));
                }
                End::TextFollows => {
                    let message = "text follows the closing quote of a cell; double each quote inside a cell, or name the delimiter with FIELDTERMINATOR";
                    return Err(malformed(message));
                }
            }
            at = 0;
        }
    }

    /// Replaces `text`. False at the end of the file.
    fn read_line(&mut self, cover: Cover<'_>) -> Result<bool> {
        let mut line = std::mem::take(&mut self.text).into_bytes();
        line.clear();
        loop {
            let bytes = self.source.fill_buf().map_err(unreadable)?;
            if std::mem::take(&mut self.follows_return) && bytes.first() == Some(&b'\n') {
                self.source.consume(1);
                continue;
            }
            if bytes.is_empty() && line.is_empty() {
                return Ok(false);
            }
            let end = memchr::memchr2(b'\n', b'\r', bytes);
            let (length, is_last) = (
                end.unwrap_or(bytes.len()),
                end.is_some() || bytes.is_empty(),
            );
            self.row_bytes += length + 1;
            if self.row_bytes > CSV_ROW_BYTES_MAX {
                let message = format!(
                    "the row has more than {CSV_ROW_BYTES_MAX} bytes; look for a quote that is not closed"
                );
                return Err(Error::new(ErrorKind::Limit, "RowTooLong", message));
            }
            cover(BUFFER_BYTES + 2 * self.row_bytes)?;
            line.extend_from_slice(&bytes[..length]);
            self.follows_return = end.is_some_and(|it| bytes[it] == b'\r');
            self.source.consume(length + usize::from(end.is_some()));
            if is_last {
                break;
            }
        }
        self.lines += 1;
        self.text = String::from_utf8(line)
            .map_err(|_| malformed("the row is not valid text; save the file as UTF-8"))?;
        // DOS editors end a file with Ctrl-Z.
        Ok(self.text != "\x1a")
    }
}

/// How a line leaves a quoted cell.
enum End {
    /// By a quote, after so many bytes.
    Closed(usize),
    Open,
    TextFollows,
}

/// The text of a quoted cell within one line. With `has_escapes`, a backslash escapes a quote or a backslash.
fn unquoted(line: &str, delimiter: char, has_escapes: bool) -> (String, End) {
    let (mut cell, mut rest) = (String::new(), line);
    while let Some(at) = memchr::memchr2(b'"', b'\\', rest.as_bytes()) {
        cell += &rest[..at];
        let (sign, skipped) = match rest.as_bytes()[at..] {
            [b'"', b'"', ..] => (b'"', 2),
            [b'\\', escaped @ (b'"' | b'\\'), ..] if has_escapes => (escaped, 2),
            [b'\\', ..] => (b'\\', 1),
            _ => {
                let after = &rest[at + 1..];
                let next = after.trim_start_matches(|it| it == ' ' && it != delimiter);
                return match next.is_empty() || next.starts_with(delimiter) {
                    true => (cell, End::Closed(line.len() - after.len())),
                    false => (cell, End::TextFollows),
                };
            }
        };
        cell.push(sign.into());
        rest = &rest[at + skipped..];
    }
    (cell + rest, End::Open)
}

fn unreadable(error: io::Error) -> Error {
    error.downcast::<Error>().unwrap_or_else(|error| {
        let message = format!("the file cannot be read: {error}");
        Error::new(ErrorKind::Argument, "ExternalResourceFailed", message)
    })
}
