//! Records of delimited text, with their line and their original text.
//!
//! The `csv` crate splits the text. It accepts any quoting, does not skip padding and has no size
//! limit, so [`Tap`] prepares and keeps its input, and each record is compared with its text.

use std::borrow::Cow;
use std::io::{self, Read};

use super::dialect::{Dialect, Shape};
use crate::formats::decode::{Reader, invalid};
use crate::formats::lines::{LINE_BYTES_MAX, LineCounter};

#[derive(Default)]
pub(super) struct Line {
    pub number: u64,
    /// Each cell, and whether it was quoted.
    pub cells: Vec<(String, bool)>,
    pub raw: String,
    /// Its line end is CR or CRLF.
    pub ends_with_return: bool,
}

pub(super) struct Lines {
    reader: csv::Reader<Tap>,
    record: csv::StringRecord,
    dialect: Dialect,
    counter: LineCounter,
}

impl Lines {
    pub fn new(text: Reader<'static>, dialect: Dialect) -> Self {
        let tap = Tap {
            text,
            dialect,
            title: LineCounter::starting_at(1),
            state: State::Title,
            cell: 0,
            passed: Vec::new(),
            taken: 0,
        };
        let reader = csv::ReaderBuilder::new()
            .has_headers(false)
            .flexible(true)
            .delimiter(dialect.separator)
            .quoting(dialect.has_quotes)
            .from_reader(tap);
        Self {
            reader,
            record: csv::StringRecord::new(),
            dialect,
            counter: LineCounter::starting_at(dialect.first_line),
        }
    }

    /// Replaces `line` by the next one, in its buffers. Returns false at the end.
    pub fn read(&mut self, line: &mut Line) -> io::Result<bool> {
        let start = self.reader.position().byte();
        let read = self.reader.read_record(&mut self.record);
        if !read.map_err(|error| invalid(format!("line {}: {error}", self.line_of_error())))? {
            return Ok(false);
        }
        let length = (self.reader.position().byte() - start) as usize;
        let tap = self.reader.get_mut();
        let bytes = &tap.passed[tap.taken..tap.taken + length];
        // The strict check is several times as fast.
        let text = str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::from);
        tap.taken += length;
        let body = text.trim_start_matches(['\r', '\n', '\u{feff}']);
        let blank = &text[..text.len() - body.len()];
        self.counter.add(blank.as_bytes());
        let number = self.counter.line;
        self.counter.add(body.as_bytes());
        let raw = body.trim_end_matches(['\r', '\n']);
        let mut rest = raw;
        let broken = || {
            invalid(format!(
                "line {number}: a quoted cell is not closed, or has a quotation mark that is not \
                 doubled; correct it, or use --no-quotes"
            ))
        };
        line.cells.resize_with(self.record.len(), Default::default);
        for (cell, (buffer, is_quoted)) in self.record.iter().zip(&mut line.cells) {
            let text;
            (text, *is_quoted) = checked(cell, &mut rest, self.dialect).ok_or_else(broken)?;
            buffer.clear();
            buffer.push_str(text);
        }
        raw.clone_into(&mut line.raw);
        (line.number, line.ends_with_return) = (number, body.ends_with('\r'));
        Ok(true)
    }

    fn line_of_error(&mut self) -> u64 {
        let tap = self.reader.get_ref();
        let blank = tap.passed[tap.taken..]
            .iter()
            .take_while(|it| b"\r\n".contains(it));
        blank.for_each(|byte| self.counter.add(&[*byte]));
        self.counter.line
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

/// Drops titles, comments and the padding before cells, and keeps what it passes on.
struct Tap {
    text: Reader<'static>,
    dialect: Dialect,
    title: LineCounter,
    state: State,
    /// The position of the current cell in its line.
    cell: usize,
    passed: Vec<u8>,
    /// The part of `passed` that belongs to finished records.
    taken: usize,
}

impl Tap {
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
            (_, b'\r' | b'\n') => {
                self.cell = 0;
                State::CellStart
            }
            (State::Comment, _) => return None,
            (State::Dictionary, _) => State::Dictionary,
            (State::CellStart, _) if is_padding && (is_separator || !keeps_spaces) => return None,
            (State::CellStart, b'#' | b'%') if self.cell == 0 && shape != Shape::Header => {
                self.state = State::Comment;
                return None;
            }
            (State::CellStart, b'{') if self.cell == 2 && shape == Shape::Dictionaries => {
                State::Dictionary
            }
            (State::CellStart, b'"') if has_quotes => State::Quoted,
            _ if is_separator => {
                self.cell += 1;
                self.state = State::CellStart;
                return Some(separator);
            }
            _ => State::Plain,
        };
        Some(byte)
    }
}

impl Read for Tap {
    /// The parser asks for more only when it has used everything, so what is left is one record.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.passed.drain(..std::mem::take(&mut self.taken));
        let start = self.passed.len();
        if start > LINE_BYTES_MAX {
            return Err(invalid(format!(
                "the row is longer than {LINE_BYTES_MAX} bytes; if a quotation mark is not closed, \
                 correct it or use --no-quotes"
            )));
        }
        while self.passed.len() == start {
            let read = self.text.read(buffer)?;
            if read == 0 {
                break;
            }
            let mut rest = &buffer[..read];
            while let Some((byte, after)) = rest.split_first() {
                if let Some(byte) = self.filter(*byte) {
                    self.passed.push(byte);
                }
                let inside;
                (inside, rest) = after.split_at(self.bytes_inside_cell(after));
                self.passed.extend_from_slice(inside);
            }
        }
        let new = &self.passed[start..];
        buffer[..new.len()].copy_from_slice(new);
        Ok(new.len())
    }
}
