//! Splits text into rows of cells.

use std::io::{self, Read};

use engram_encoding::rows::{self, BUFFER_BYTES, BadRow};
use engram_encoding::separator;
use engram_encoding::text::unix_lines;

use super::malformed;
use crate::error::{Error, ErrorKind, Result};
use crate::value::Value;

/// The text of one row of `LOAD CSV`. It also ends the search for a closing quote.
const CSV_ROW_BYTES_MAX: usize = 8 << 20;
/// What a cell takes beyond its text.
const CELL_BYTES: usize = 2 * size_of::<Value>();
/// The first wins a tie.
const USUAL_DELIMITERS: &[u8] = b",;\t|";

type Cover<'c> = &'c mut dyn FnMut(usize) -> Result<()>;

pub(super) struct Scanner<R> {
    lines: rows::Scanner<R>,
    delimiter: Option<char>,
    /// Whether the first row is a header, whose names show the delimiter.
    may_detect: bool,
    /// Whether the header has a space after each delimiter, which then is no part of any cell.
    is_padded: bool,
    width: usize,
}

impl<R: Read> Scanner<R> {
    pub fn new(source: R, delimiter: Option<char>, may_detect: bool) -> Self {
        Self {
            lines: rows::Scanner::new(source, CSV_ROW_BYTES_MAX),
            delimiter,
            may_detect,
            is_padded: false,
            width: 0,
        }
    }

    pub fn first_line(&self) -> i64 {
        self.lines.first_line() as i64
    }

    /// The next row that has a cell which is not empty.
    pub fn next(&mut self, cover: Cover<'_>) -> Result<Option<Vec<Value>>> {
        loop {
            let has_row = self.lines.next_row(&mut reserve(cover)).map_err(refused)?;
            let text = self.lines.text();
            // DOS editors end a file with Ctrl-Z.
            if !has_row || text == "\x1a" {
                return Ok(None);
            }
            if self.lines.line() == 1
                && let Some(named) = separator::declared(text)
            {
                self.delimiter.get_or_insert(named.into());
            } else if !text.trim_matches(' ').is_empty() {
                let cells = self.cells(cover)?;
                if !cells.iter().all(Value::is_null) {
                    self.width = cells.len();
                    return Ok(Some(cells));
                }
            }
        }
    }

    fn cells(&mut self, cover: Cover<'_>) -> Result<Vec<Value>> {
        let lines = &mut self.lines;
        let detect = || {
            let found = self
                .may_detect
                .then(|| separator::detected(lines.text(), USUAL_DELIMITERS, true));
            found.flatten().map_or(',', char::from)
        };
        let delimiter = *self.delimiter.get_or_insert_with(detect);
        if self.may_detect && self.width == 0 {
            let mut names = lines.text().split(delimiter).skip(1).peekable();
            self.is_padded = names.peek().is_some() && names.all(|it| it.starts_with(' '));
        }
        let (mut cells, mut at) = (Vec::with_capacity(self.width), 0);
        loop {
            if cells.len() == cells.capacity() {
                cover(2 * lines.row_bytes() + 2 * cells.len() * CELL_BYTES)?;
            }
            let rest = &lines.text()[at..];
            if rest.starts_with('"') {
                let mut cell = String::new();
                let end = lines.quoted(at, (&[delimiter], true), &mut cell, &mut reserve(cover));
                at = end.map_err(refused)?;
                if cell.contains('\r') {
                    cell = unix_lines(&cell);
                }
                cells.push(cell.into());
            } else {
                let cell = &rest[..rest.find(delimiter).unwrap_or(rest.len())];
                cells.push(Some(cell).filter(|it| !it.is_empty()).into());
                at += cell.len();
            }
            if at == lines.text().len() {
                return Ok(cells);
            }
            at += delimiter.len_utf8();
            at += usize::from(self.is_padded && lines.text()[at..].starts_with(' '));
        }
    }
}

fn reserve(cover: Cover<'_>) -> impl FnMut(usize) -> io::Result<()> {
    |row_bytes| cover(BUFFER_BYTES + 2 * row_bytes).map_err(io::Error::other)
}

fn refused(row: BadRow) -> Error {
    match row {
        BadRow::Io(error) => error.downcast::<Error>().unwrap_or_else(|error| {
            let message = format!("the file cannot be read: {error}");
            Error::new(ErrorKind::Argument, "ExternalResourceFailed", message)
        }),
        BadRow::NotUtf8 => malformed("the row is not valid text; save the file as UTF-8"),
        BadRow::TooLong => {
            let message = format!(
                "the row has more than {CSV_ROW_BYTES_MAX} bytes; look for a quote that is not closed"
            );
            Error::new(ErrorKind::Limit, "RowTooLong", message)
        }
        BadRow::UnclosedQuote => {
            malformed("a cell opens a double quote that nothing closes; add the closing quote")
        }
        BadRow::TextAfterQuote => malformed(
            "text follows the closing quote of a cell; double each quote inside a cell, or name the delimiter with FIELDTERMINATOR",
        ),
    }
}
