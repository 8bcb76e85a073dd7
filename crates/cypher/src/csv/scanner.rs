//! Splits text into rows of cells.

use std::io::{self, BufRead as _, BufReader, Read};

use super::malformed;
use crate::error::{Error, ErrorKind, Result};
use crate::value::Value;

/// The text of one row of `LOAD CSV`. It also ends the search for a closing quote.
const CSV_ROW_BYTES_MAX: usize = 8 << 20;
const BUFFER_BYTES: usize = 64 << 10;
/// What a cell takes beyond its text.
const CELL_BYTES: usize = 2 * size_of::<Value>();
/// In the order of preference. Spreadsheets use a semicolon where numbers have a decimal comma.
const USUAL_DELIMITERS: [char; 3] = [',', ';', '\t'];

type Cover<'c> = &'c mut dyn FnMut(usize) -> Result<()>;

pub(super) struct Scanner<R> {
    source: BufReader<R>,
    delimiter: Option<char>,
    /// Whether the first row is a header, whose names show the delimiter.
    may_detect: bool,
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
            // Excel's way to name the delimiter.
            let named = self
                .text
                .strip_prefix("sep=")
                .and_then(|it| it.parse().ok());
            if named.is_some() && self.lines == 1 {
                self.delimiter = self.delimiter.or(named);
            } else if !self.text.is_empty() {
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
            detected(&self.text)
                .filter(|_| self.may_detect)
                .unwrap_or(',')
        };
        let delimiter = *self.delimiter.get_or_insert_with(detect);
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
        }
    }

    /// The text of a quoted cell, and the place after its closing quote, which may be on a later line.
    fn quoted(
        &mut self,
        mut at: usize,
        delimiter: char,
        cover: Cover<'_>,
    ) -> Result<(String, usize)> {
        // A backslash is text, as in `"C:\"`, until one stands before a quote that could not close the cell.
        let (mut cell, mut has_escapes) = (String::new(), false);
        loop {
            let Some((before, after)) = self.text[at..].split_once('"') else {
                cell.extend([&self.text[at..], "\n"]);
                if !self.read_line(cover)? {
                    return Err(malformed(
                        "a cell opens a double quote that nothing closes; add the closing quote",
                    ));
                }
                at = 0;
                continue;
            };
            at += before.len() + 1;
            let next = after.trim_start_matches(|it| it == ' ' && it != delimiter);
            let (closes, is_doubled) = (
                next.is_empty() || next.starts_with(delimiter),
                after.starts_with('"'),
            );
            match before.strip_suffix('\\') {
                Some(before) if has_escapes || !closes && !is_doubled => {
                    cell.extend([before, "\""]);
                    has_escapes = true;
                }
                _ if is_doubled => {
                    cell.extend([before, "\""]);
                    at += 1;
                }
                _ if closes => return Ok((cell + before, at)),
                _ => {
                    let message = "text follows the closing quote of a cell; double each quote inside a cell, or name the delimiter with FIELDTERMINATOR";
                    return Err(malformed(message));
                }
            }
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

/// The usual delimiter that the line has most often outside quotes. A comma before a space is likely part of a name.
fn detected(line: &str) -> Option<char> {
    let outside = String::from_iter(line.split('"').step_by(2));
    let evidence = |delimiter: &char| {
        let pieces = outside.split(*delimiter).skip(1);
        let weight = |next: &str| {
            if *delimiter == ',' && next.starts_with(' ') {
                1
            } else {
                2
            }
        };
        pieces.map(weight).sum::<usize>()
    };
    // Of equals, `max_by_key` takes the last.
    USUAL_DELIMITERS
        .into_iter()
        .rev()
        .filter(|it| evidence(it) > 0)
        .max_by_key(evidence)
}

fn unreadable(error: io::Error) -> Error {
    error.downcast::<Error>().unwrap_or_else(|error| {
        let message = format!("the file cannot be read: {error}");
        Error::new(ErrorKind::Argument, "ExternalResourceFailed", message)
    })
}
