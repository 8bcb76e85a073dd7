//! Splits a stream of JSON into its values, and a list at the top into its items.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::BufRead;

use engram_encoding::json::{repaired, without_place};
use engram_import_export::formats::lines::LineCounter;
use memchr::memchr2;
use serde_json::value::RawValue;

use crate::input::Problem;

/// Bytes of one conversation or message in a file of `engram add --messages`.
const TRANSCRIPT_BYTES_MAX: usize = 256 << 20;

/// The members of an object, not yet parsed.
pub(super) type Fields<'a> = BTreeMap<String, &'a RawValue>;

pub(super) enum Piece {
    ListStart,
    Value(Json),
}

/// A valid value.
pub(super) struct Json {
    pub line: u64,
    pub text: String,
    pub is_in_list: bool,
}

impl Json {
    /// Empty unless it is an object.
    pub fn fields(&self) -> Fields<'_> {
        serde_json::from_str(&self.text).unwrap_or_default()
    }
}

/// Whether an object has this key, with a value that begins so.
pub(super) fn has(fields: &Fields<'_>, key: &str, start: &str) -> bool {
    (fields.get(key)).is_some_and(|it| it.get().starts_with(start))
}

/// What came last.
#[derive(Clone, Copy, PartialEq, Eq)]
enum After {
    TopValue,
    Bracket,
    Item,
    Comma,
}

pub(super) struct Pieces<R> {
    source: R,
    counter: LineCounter,
    after: After,
}

impl<R: BufRead> Pieces<R> {
    pub fn new(source: R) -> Self {
        Self {
            source,
            counter: LineCounter::starting_at(1),
            after: After::TopValue,
        }
    }

    pub fn next(&mut self) -> Result<Option<Piece>, Problem> {
        loop {
            let first = self.source.fill_buf()?.first().copied();
            let before = self.after;
            self.after = match (first, before) {
                (None, After::TopValue) => return Ok(None),
                (None, _) => return Err(self.not_json("it ends within a list")),
                (Some(b' ' | b'\t' | b'\r' | b'\n'), _) => before,
                // Files that were joined have a byte order mark within, and DOS programs end one with Ctrl-Z.
                (Some(0xef | 0xbb | 0xbf | 0x1a), _) => before,
                (Some(b'['), After::TopValue) => After::Bracket,
                (Some(b']'), After::Bracket | After::Item) => After::TopValue,
                (Some(b','), After::Item) => After::Comma,
                (Some(_), After::Item) => return Err(self.not_json("expected `,` or `]`")),
                (Some(_), _) => return self.value().map(|it| Some(Piece::Value(it))),
            };
            self.counter.add(first.as_slice());
            self.source.consume(1);
            if (before, self.after) == (After::TopValue, After::Bracket) {
                return Ok(Some(Piece::ListStart));
            }
        }
    }

    fn not_json(&self, why: &str) -> Problem {
        Problem::new(Some(self.counter.line), format!("it is not JSON: {why}"))
    }

    fn value(&mut self) -> Result<Json, Problem> {
        let (line, mut bytes, mut scan) = (self.counter.line, Vec::new(), Scan::default());
        loop {
            let block = self.source.fill_buf()?;
            let end = scan.end_in(block);
            let (length, is_last) = (end.unwrap_or(block.len()), block.is_empty());
            if bytes.len() + length > TRANSCRIPT_BYTES_MAX {
                let limit = TRANSCRIPT_BYTES_MAX >> 20;
                let reason = format!("a conversation is larger than {limit} MiB; split it");
                return Err(Problem::new(Some(line), reason));
            }
            bytes.extend_from_slice(&block[..length]);
            self.source.consume(length);
            if end.is_some() || is_last {
                break;
            }
        }
        self.counter.add(&bytes);
        let mut text = String::from_utf8(bytes).map_err(|it| Problem::new(Some(line), it))?;
        if let Cow::Owned(whole) = repaired(&text) {
            text = whole;
        }
        if let Err(error) = serde_json::from_str::<&RawValue>(&text) {
            let line = line + error.line().saturating_sub(1) as u64;
            let reason = format!("it is not JSON: {}", without_place(&error));
            return Err(Problem::new(Some(line), reason));
        }
        let is_in_list = self.after != After::TopValue;
        if is_in_list {
            self.after = After::Item;
        }
        Ok(Json {
            line,
            text,
            is_in_list,
        })
    }
}

/// Finds the end of a value that arrives in blocks. The parser checks the rest.
#[derive(Default)]
struct Scan {
    depth: u64,
    is_in_string: bool,
    is_escaped: bool,
}

impl Scan {
    fn end_in(&mut self, block: &[u8]) -> Option<usize> {
        let mut at = 0;
        while at < block.len() {
            if std::mem::take(&mut self.is_escaped) {
                at += 1;
                continue;
            }
            if self.is_in_string {
                at += memchr2(b'"', b'\\', &block[at..])?;
            }
            match block[at] {
                b'\\' => self.is_escaped = true,
                b'"' => self.is_in_string = !self.is_in_string,
                b'{' | b'[' => self.depth += 1,
                b',' | b']' | b'}' | b' ' | b'\r' | b'\n' if self.depth == 0 => return Some(at),
                b'}' | b']' => self.depth -= 1,
                _ => {}
            }
            at += 1;
            if self.depth == 0 && !self.is_in_string && matches!(block[at - 1], b'"' | b'}' | b']')
            {
                return Some(at);
            }
        }
        None
    }
}
