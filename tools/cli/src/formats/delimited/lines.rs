//! Records of delimited text, with their line and their original text.
//!
//! A line without quotes and padding is split where it lies. [`Scanner`] reads the others. It accepts any quoting, so
//! each of its records is compared with its text.

use std::borrow::Cow;
use std::io::{self, BufRead as _, BufReader};

use super::dialect::{Dialect, Shape};
use crate::formats::decode::{Reader, invalid};
use crate::formats::lines::{LINE_BYTES_MAX, LineCounter};

const BUFFER_BYTES: usize = 64 << 10;
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

#[derive(Default)]
pub(super) struct Line {
    pub number: u64,
    /// Each cell, and whether it was quoted.
    pub cells: Vec<(String, bool)>,
    pub raw: String,
    /// Its line end is CR or CRLF.
    pub ends_with_return: bool,
}

impl Line {
    /// `at` may be the next cell.
    fn set_cell(&mut self, at: usize, text: &str, is_quoted: bool) {
        if at == self.cells.len() {
            self.cells.push(Default::default());
        }
        let cell = &mut self.cells[at];
        cell.0.clear();
        cell.0.push_str(text);
        cell.1 = is_quoted;
    }

    /// Takes the cells of a line without its end. `None` if it needs the [`Scanner`].
    fn split(&mut self, bytes: &[u8], separator: u8) -> Option<()> {
        let text = str::from_utf8(bytes).ok()?;
        let is_spaced = separator == b' ';
        if bytes.starts_with(BYTE_ORDER_MARK) || (is_spaced && bytes.contains(&b'\t')) {
            return None;
        }
        let (mut start, mut count) = (0, 0);
        for end in memchr::memchr_iter(separator, bytes).chain([bytes.len()]) {
            let cell = text.get(start..end)?;
            match cell.as_bytes().first() {
                Some(b' ' | b'\t' | b'"' | b'#' | b'%' | b'{') => return None,
                None if is_spaced => return None,
                _ => self.set_cell(count, cell, false),
            }
            (start, count) = (end + 1, count + 1);
        }
        self.cells.truncate(count);
        self.raw.clear();
        self.raw.push_str(text);
        Some(())
    }
}

pub(super) struct Lines {
    text: BufReader<Reader<'static>>,
    scanner: Scanner,
}

impl Lines {
    pub fn new(text: Reader<'static>, dialect: Dialect) -> Self {
        Self {
            text: BufReader::with_capacity(BUFFER_BYTES, text),
            scanner: Scanner {
                dialect,
                title: LineCounter::starting_at(1),
                counter: LineCounter::starting_at(
                    dialect.first_line - u64::from(dialect.has_added_header),
                ),
                state: State::Title,
                passed: Vec::new(),
                cells: Vec::new(),
                ends: Vec::new(),
            },
        }
    }

    /// Replaces `line` by the next one, in its buffers. Returns false at the end.
    pub fn read(&mut self, line: &mut Line) -> io::Result<bool> {
        if self.scanner.state == State::CellStart && self.read_plain(line).is_some() {
            return Ok(true);
        }
        let scanned = self.scan();
        let scanner = &mut self.scanner;
        let number = scanner.counter.line;
        scanned.map_err(|error| invalid(format!("line {number}: {error}")))?;
        if scanner.passed.is_empty() {
            return Ok(false);
        }
        scanner.counter.add(&scanner.passed);
        let not_text = |error: std::str::Utf8Error| invalid(format!("line {number}: {error}"));
        let text = str::from_utf8(&scanner.passed).map_err(not_text)?;
        let body = text.trim_start_matches('\u{feff}');
        let raw = body.trim_end_matches(['\r', '\n']);
        let (mut rest, mut start) = (raw, 0);
        let broken = || {
            invalid(format!(
                "line {number}: a quoted cell is not closed, or has a quotation mark that is not \
                 doubled; correct it, or use --no-quotes"
            ))
        };
        for (at, &end) in scanner.ends.iter().enumerate() {
            let cell = str::from_utf8(&scanner.cells[start..end]).map_err(not_text)?;
            let (text, is_quoted) = checked(cell, &mut rest, scanner.dialect).ok_or_else(broken)?;
            line.set_cell(at, text, is_quoted);
            start = end;
        }
        line.cells.truncate(scanner.ends.len());
        raw.clone_into(&mut line.raw);
        (line.number, line.ends_with_return) = (number, body.ends_with('\r'));
        Ok(true)
    }

    /// `None` has consumed nothing.
    fn read_plain(&mut self, line: &mut Line) -> Option<()> {
        let (buffer, counter) = (self.text.buffer(), &mut self.scanner.counter);
        let start = usize::from(counter.previous == b'\r' && buffer.first() == Some(&b'\n'));
        let end = start + memchr::memchr2(b'\n', b'\r', &buffer[start..]).filter(|it| *it > 0)?;
        line.split(&buffer[start..end], self.scanner.dialect.separator)?;
        (line.number, line.ends_with_return) = (counter.line, buffer[end] == b'\r');
        (counter.line, counter.previous) = (counter.line + 1, buffer[end]);
        self.text.consume(end + 1);
        Some(())
    }

    /// Leaves the next record in the scanner.
    fn scan(&mut self) -> io::Result<()> {
        let scanner = &mut self.scanner;
        let is_first = scanner.state == State::Title;
        scanner.passed.clear();
        scanner.cells.clear();
        scanner.ends.clear();
        while scanner.passed.len() <= LINE_BYTES_MAX {
            let buffer = self.text.fill_buf()?;
            if buffer.is_empty() {
                scanner.ends.push(scanner.cells.len());
                return Ok(());
            }
            let end = scanner.take(buffer, is_first);
            let used = end.unwrap_or(buffer.len());
            self.text.consume(used);
            if end.is_some() && scanner.passed.len() <= LINE_BYTES_MAX {
                return Ok(());
            }
        }
        Err(invalid(format!(
            "the row is longer than {LINE_BYTES_MAX} bytes; if a quotation mark is not closed, \
             correct it or use --no-quotes"
        )))
    }
}

/// Takes the text of a parsed cell from `rest`; `None` if its quotes are broken.
fn checked<'a>(cell: &'a str, rest: &mut &'a str, dialect: Dialect) -> Option<(&'a str, bool)> {
    let (found, length) = match rest.strip_prefix('"').filter(|_| dialect.has_quotes) {
        None => ((cell, false), cell.len()),
        Some(inner) => match quoted(cell, inner) {
            Some((text, length)) => ((text, true), length),
            // `"Weird Al" Yankovic`, as written by a program that never quotes.
            None => {
                let text = rest
                    .split([char::from(dialect.separator), '\r', '\n'])
                    .next()?;
                if text.matches('"').count() % 2 == 1 || text.contains("\\\"") {
                    return None;
                }
                ((text, false), text.len())
            }
        },
    };
    *rest = rest.get(length + 1..).unwrap_or_default();
    Some(found)
}

/// The cell without the padding after its closing quote, and the length of its text.
fn quoted<'a>(cell: &'a str, after_quote: &str) -> Option<(&'a str, usize)> {
    let (text, padding) = cell.split_at(cell.trim_end().len());
    let doubled = match text.contains('"') {
        true => Cow::from(text.replace('"', "\"\"")),
        false => Cow::from(text),
    };
    let (inside, _) = after_quote.strip_prefix(&*doubled)?.split_once('"')?;
    let length = doubled.len() + padding.len() + 2;
    padding
        .starts_with(inside)
        .then(|| (&cell[..text.len() + inside.len()], length))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    /// Above the header.
    Title,
    Comment,
    CellStart,
    Plain,
    Quoted,
    /// After a quotation mark in a quoted cell.
    Quote,
    Dictionary,
}

/// Reads one record. It drops titles, comments, blank lines and the padding before cells.
struct Scanner {
    dialect: Dialect,
    title: LineCounter,
    /// Stands at the first line of the record.
    counter: LineCounter,
    state: State,
    /// The text of the record, without what was dropped.
    passed: Vec<u8>,
    /// Its cells without their quotes, and where each ends.
    cells: Vec<u8>,
    ends: Vec<usize>,
}

impl Scanner {
    /// Returns how many of the bytes belong to the record, if it ends within them.
    fn take(&mut self, bytes: &[u8], is_first: bool) -> Option<usize> {
        let mut rest = bytes;
        loop {
            if is_first && self.passed.is_empty() {
                rest = rest.strip_prefix(BYTE_ORDER_MARK).unwrap_or(rest);
            }
            let was_quoted = matches!(self.state, State::Quoted | State::Quote);
            let Some(byte) = self.filter(*rest.split_off_first()?) else {
                continue;
            };
            let ends_line = self.state == State::CellStart && matches!(byte, b'\r' | b'\n');
            if ends_line && self.passed.is_empty() {
                self.counter.add(&[byte]);
                continue;
            }
            self.passed.push(byte);
            match self.state {
                State::CellStart => self.ends.push(self.cells.len()),
                State::Quote => {}
                State::Quoted if !was_quoted => {}
                _ => self.cells.push(byte),
            }
            if ends_line {
                return Some(bytes.len() - rest.len());
            }
            let inside;
            (inside, rest) = rest.split_at(self.bytes_inside_cell(rest));
            self.passed.extend_from_slice(inside);
            self.cells.extend_from_slice(inside);
        }
    }

    /// How many of these bytes [`Self::filter`] would pass on without a change of state.
    fn bytes_inside_cell(&self, bytes: &[u8]) -> usize {
        let separator = self.dialect.separator;
        let end = match self.state {
            State::Plain => bytes.iter().position(|it| *it == separator || *it < b' '),
            State::Quoted => memchr::memchr(b'"', bytes),
            _ => Some(0),
        };
        end.unwrap_or(bytes.len())
    }

    fn filter(&mut self, byte: u8) -> Option<u8> {
        let Dialect {
            separator,
            has_quotes,
            keeps_spaces,
            first_line,
            shape,
            ..
        } = self.dialect;
        if self.state == State::Title {
            let ends_title = (self.title.previous, byte) == (b'\r', b'\n');
            if self.title.line < first_line || ends_title {
                self.title.add(&[byte]);
                return None;
            }
            self.state = State::CellStart;
        }
        let is_separator = byte == separator || (separator, byte) == (b' ', b'\t');
        let is_padding = byte == b' ' || (byte == b'\t' && separator != b'\t');
        self.state = match (self.state, byte) {
            (State::Quoted, b'"') => State::Quote,
            (State::Quoted, _) | (State::Quote, b'"') => State::Quoted,
            (_, b'\r' | b'\n') => State::CellStart,
            (State::Comment, _) => return None,
            (State::Dictionary, _) => State::Dictionary,
            (State::CellStart, _) if is_padding && (is_separator || !keeps_spaces) => return None,
            (State::CellStart, b'#' | b'%') if self.ends.is_empty() && shape != Shape::Header => {
                self.state = State::Comment;
                return None;
            }
            (State::CellStart, b'{') if self.ends.len() == 2 && shape == Shape::Dictionaries => {
                State::Dictionary
            }
            (State::CellStart, b'"') if has_quotes => State::Quoted,
            _ if is_separator => {
                self.state = State::CellStart;
                return Some(separator);
            }
            _ => State::Plain,
        };
        Some(byte)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plain_line_reads_as_the_scanner_would_read_it() {
        let text =
            "a,b c\r\nd,,é\r\n\n #x\n\"e\n\"\"f\", g\nh\ti j\rk  l \n%m\nn o {p q}\nr\"s,\n,\nt";
        let read = |dialect: Dialect, buffer_bytes: usize| {
            let source = || -> Reader<'static> { Box::new(text.as_bytes()) };
            let mut lines = Lines::new(source(), dialect);
            lines.text = BufReader::with_capacity(buffer_bytes, source());
            let (mut line, mut found) = (Line::default(), Vec::new());
            while lines.read(&mut line).unwrap() {
                found.push((
                    line.number,
                    line.cells.clone(),
                    line.raw.clone(),
                    line.ends_with_return,
                ));
            }
            found
        };
        for (separator, shape) in [
            (b',', Shape::Header),
            (b'\t', Shape::EdgeList { columns: 2 }),
            (b' ', Shape::Dictionaries),
        ] {
            let dialect = Dialect {
                separator,
                has_quotes: shape == Shape::Header,
                keeps_spaces: false,
                first_line: 1,
                has_added_header: false,
                shape,
            };
            // No line fits into one byte.
            let scanned = read(dialect, 1);
            assert_eq!(read(dialect, BUFFER_BYTES), scanned);
            assert_eq!(scanned.last().map(|it| it.0), Some(13));
        }
    }
}
