//! Splits JSON text into numbered records of bounded size.
//!
//! A record is a line, an object that spans several lines, or an element of a top-level array.
//! Invariants: blank lines are not records; outside an array, a malformed line never takes the
//! lines after it with it; at most two windows of text are in memory.

use std::io::{self, Read};

use memchr::{memchr2, memchr2_iter};

use super::decode::invalid;

/// Longest record that is read, in bytes: content, properties and a textual embedding together.
pub const LINE_BYTES_MAX: usize = 4 << 20;
/// Text that is searched for the end of a record.
const WINDOW_BYTES: usize = LINE_BYTES_MAX + 1;
/// Deepest nesting in a record that spans lines. A valid record has three levels.
const DEPTH_MAX: usize = 16;
/// Concatenated files have one at the start of each part.
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// A record without the white space around it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Line<'a> {
    /// The line on which the record starts, counted from 1.
    pub number: u64,
    /// The text, or the reason why there is none.
    pub text: Result<&'a str, LineError>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LineError {
    #[error("the line is not valid UTF-8; save the file as UTF-8")]
    NotUtf8,
    #[error("the line is longer than {LINE_BYTES_MAX} bytes")]
    TooLong,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Layout {
    /// At the start, or after an array: an array may begin.
    Open,
    Array,
    Lines,
}

/// Counts the lines of a text that arrives in parts. LF, CR and CRLF each end a line.
pub struct LineCounter {
    pub line: u64,
    /// The last byte added: `\r\n` is one line break even when it is added in two steps.
    previous: u8,
}

impl LineCounter {
    pub fn starting_at(line: u64) -> Self {
        Self { line, previous: 0 }
    }

    pub fn add(&mut self, bytes: &[u8]) {
        for at in memchr2_iter(b'\n', b'\r', bytes) {
            let before = at.checked_sub(1).map_or(self.previous, |at| bytes[at]);
            self.line += u64::from((before, bytes[at]) != (b'\r', b'\n'));
        }
        self.previous = bytes.last().copied().unwrap_or(self.previous);
    }
}

/// The records of a source, which needs no buffer of its own.
pub struct Lines<R> {
    source: R,
    ended: bool,
    layout: Layout,
    /// `buffer[begin..]` is unread, and starts on the counter's line.
    buffer: Vec<u8>,
    begin: usize,
    counter: LineCounter,
}

impl<R: Read> Lines<R> {
    pub fn new(source: R) -> Self {
        Self {
            source,
            ended: false,
            layout: Layout::Open,
            buffer: Vec::new(),
            begin: 0,
            counter: LineCounter::starting_at(1),
        }
    }

    /// The next record, or `None` at the end.
    ///
    /// # Errors
    /// When the source cannot be read, or is an array whose elements cannot be told apart.
    pub fn next_line(&mut self) -> io::Result<Option<Line<'_>>> {
        if !self.skip_separators()? {
            return Ok(None);
        }
        let number = self.counter.line;
        let length = if self.layout == Layout::Array {
            value_length(self.window(), true).ok_or_else(|| {
                invalid(format!(
                    "line {number}: an element of the JSON array is incomplete, has unbalanced \
                     quotes or brackets, or is longer than {LINE_BYTES_MAX} bytes"
                ))
            })?
        } else {
            self.layout = Layout::Lines;
            record_length(self.window())
        };
        if length > LINE_BYTES_MAX {
            self.skip_line()?;
            let text = Err(LineError::TooLong);
            return Ok(Some(Line { number, text }));
        }
        self.consume(length);
        let record = self.buffer[self.begin - length..self.begin].trim_ascii_end();
        let text = std::str::from_utf8(record).map_err(|_| LineError::NotUtf8);
        Ok(Some(Line { number, text }))
    }

    /// Moves to the start of a record; returns false at the end of the source.
    fn skip_separators(&mut self) -> io::Result<bool> {
        loop {
            self.fill()?;
            let window = self.window();
            let blank = window.len() - window.trim_ascii_start().len();
            let (length, layout) = match (window, self.layout) {
                ([], Layout::Array) => {
                    return Err(invalid(format!(
                        "line {}: the JSON array has no closing bracket; the file is truncated",
                        self.counter.line
                    )));
                }
                ([], _) => return Ok(false),
                (_, layout) if blank > 0 => (blank, layout),
                (_, layout) if window.starts_with(BYTE_ORDER_MARK) => {
                    (BYTE_ORDER_MARK.len(), layout)
                }
                ([b',', ..], layout) => (1, layout),
                ([b']', ..], Layout::Array) => (1, Layout::Open),
                ([b'[', rest @ ..], Layout::Open)
                    if matches!(rest.trim_ascii_start(), [b'{' | b']', ..]) =>
                {
                    (1, Layout::Array)
                }
                _ => return Ok(true),
            };
            self.layout = layout;
            self.consume(length);
        }
    }

    fn window(&self) -> &[u8] {
        let unread = &self.buffer[self.begin..];
        &unread[..unread.len().min(WINDOW_BYTES)]
    }

    /// Makes the window full, unless the source ends first.
    fn fill(&mut self) -> io::Result<()> {
        if self.ended || self.window().len() == WINDOW_BYTES {
            return Ok(());
        }
        self.buffer.drain(..self.begin);
        self.begin = 0;
        let wanted = 2 * WINDOW_BYTES - self.buffer.len();
        let mut source = self.source.by_ref().take(wanted as u64);
        self.ended = source.read_to_end(&mut self.buffer)? < wanted;
        Ok(())
    }

    fn consume(&mut self, length: usize) {
        let bytes = &self.buffer[self.begin..self.begin + length];
        self.counter.add(bytes);
        self.begin += length;
    }

    fn skip_line(&mut self) -> io::Result<()> {
        loop {
            match line_length(self.window()) {
                0 => return Ok(()),
                length => self.consume(length),
            }
            self.fill()?;
        }
    }
}

fn line_length(text: &[u8]) -> usize {
    memchr2(b'\n', b'\r', text).unwrap_or(text.len())
}

/// Length of the record at the start of `text`, outside an array.
fn record_length(text: &[u8]) -> usize {
    let line = line_length(text);
    if !text.starts_with(b"{") || text[..line].trim_ascii_end().ends_with(b"}") {
        return line;
    }
    let stands_alone = |length: &usize| {
        let rest = &text[*length..];
        let next = rest.iter().find(|byte| !b" \t,".contains(byte));
        matches!(next, None | Some(b'\n' | b'\r' | b'{'))
    };
    value_length(text, false)
        .filter(stands_alone)
        .unwrap_or(line)
}

/// Length of the JSON value at the start of `text`, judged by quotes and brackets alone, so that a
/// value with another error in it is still one record.
fn value_length(text: &[u8], in_array: bool) -> Option<usize> {
    let (mut depth, mut previous, mut at) = (0, b':', 0);
    let mut starts_line = false;
    while let Some(&byte) = text.get(at) {
        match byte {
            b'"' => at += string_length(&text[at..])? - 1,
            // This is the next record: the one before it was cut off.
            b'{' if !in_array && starts_line && previous != b':' => return None,
            b'{' | b'[' if depth == DEPTH_MAX => return None,
            b'{' | b'[' => depth += 1,
            b',' | b']' | b'}' if depth == 0 => return (at > 0).then_some(at),
            b'}' | b']' if depth == 1 => return Some(at + 1),
            b'}' | b']' => depth -= 1,
            _ => {}
        }
        if byte.is_ascii_whitespace() {
            starts_line |= matches!(byte, b'\n' | b'\r');
        } else {
            (previous, starts_line) = (byte, false);
        }
        at += 1;
    }
    None
}

/// Length, with both quotes, of the JSON string at the start of `text`.
pub(super) fn string_length(text: &[u8]) -> Option<usize> {
    let mut at = 1;
    loop {
        match text.get(at)? {
            b'"' => return Some(at + 1),
            b'\\' => at += 2,
            b'\n' | b'\r' => return None,
            _ => at += 1,
        }
    }
}

/// Number of records as [`Lines`] returns them.
///
/// # Errors
/// See [`Lines::next_line`].
pub fn count(source: impl Read) -> io::Result<u64> {
    let (mut lines, mut records) = (Lines::new(source), 0);
    while lines.next_line()?.is_some() {
        records += 1;
    }
    Ok(records)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(text: &[u8]) -> Vec<Result<String, LineError>> {
        let mut lines = Lines::new(text);
        let mut found = Vec::new();
        while let Some(line) = lines.next_line().expect("in memory") {
            found.push(line.text.map(str::to_owned));
        }
        assert_eq!(count(text).expect("in memory"), found.len() as u64);
        found
    }

    #[test]
    fn lines_are_trimmed_and_blank_ones_skipped() {
        assert_eq!(all(b""), []);
        assert_eq!(all(b"a\r\nb"), [Ok("a".into()), Ok("b".into())]);
        assert_eq!(all(b"a\n\nb\n"), [Ok("a".into()), Ok("b".into())]);
        assert_eq!(all(b"\xff\nb\n"), [Err(LineError::NotUtf8), Ok("b".into())]);
    }

    #[test]
    fn long_lines_are_whole() {
        let long = "y".repeat(LINE_BYTES_MAX / 3);
        let text = format!("{long}\nb\n{long}{long}\n\nc");
        let found = all(text.as_bytes());
        assert_eq!(found.len(), 4);
        assert_eq!(found[0].as_deref(), Ok(long.as_str()));
        assert_eq!(found[2].as_deref().map(str::len), Ok(2 * long.len()));
        assert_eq!(found[3], Ok("c".into()));
    }

    #[test]
    fn a_line_too_long_is_skipped_whole() {
        let mut text = vec![b'x'; LINE_BYTES_MAX + 10];
        text.extend(b"\nnext\n");
        assert_eq!(all(&text), [Err(LineError::TooLong), Ok("next".into())]);
        let longest = vec![b'x'; LINE_BYTES_MAX];
        assert!(all(&longest)[0].is_ok());
    }
}
