//! Splits a document into chunks that fit a model.
//!
//! The document is first cut into sections of a few chunks, at places that its content picks
//! ([`cuts`]). An edit therefore moves few boundaries, and the time is linear in the length.
//! text-splitter then fills the chunks of each section at the largest unit that fits.

mod cuts;
mod outline;

use std::ops::Range;

use text_splitter::{ChunkConfig, ChunkSizer, MarkdownSplitter, TextSplitter};

use self::outline::Outline;
use crate::error::Error;
use crate::pool::Caller;
use crate::tokens::Limit;

/// Tokens do not bound a chunk's size: white space, or a very long word, can count as one or none.
const CHUNK_BYTES_MAX: usize = 256 << 10;
/// Bytes of the longest section, for each token of a chunk: about five chunks of prose.
const SECTION_BYTES_PER_TOKEN: usize = 24;
/// A title that leaves less than this part of the limit gets no room.
const LEAST_ROOM_DIVISOR: usize = 8;

/// How a document marks its structure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Format {
    Text,
    Markdown,
}

/// A part of a document.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Chunk {
    pub text: String,
    /// The Markdown headings in effect at its start, as "A > B", or empty.
    pub heading: String,
    /// Its first line in the document, from 1.
    pub line: u32,
}

/// The chunks of `text`, each of which fits `limit` behind `prefix` and the title's line. A text
/// that fits is one chunk, unchanged; a blank one has none.
pub(crate) fn split(
    limit: &Limit,
    prefix: &str,
    title: &str,
    text: &str,
    format: Format,
    caller: &Caller,
) -> Result<Vec<Chunk>, Error> {
    let body = text.strip_prefix('\u{feff}').unwrap_or(text);
    if body.trim().is_empty() {
        return Ok(Vec::new());
    }
    let splitter = Splitter {
        room: Room::new(limit, prefix, title)?,
        outline: Outline::new(body, format),
        text: body,
        format,
    };
    if splitter.room.fits(text)? {
        let first = body.len() - body.trim_start().len();
        return Ok(vec![Chunk {
            text: text.to_owned(),
            heading: splitter.outline.path_at(first),
            line: 1,
        }]);
    }
    Ok(splitter.describe(splitter.ranges(caller)?))
}

/// What a model's limit leaves for a chunk.
struct Room<'a> {
    limit: &'a Limit,
    /// What precedes each chunk in the model's input.
    lead: String,
    tokens: usize,
}

impl<'a> Room<'a> {
    fn new(limit: &'a Limit, prefix: &str, title: &str) -> Result<Self, Error> {
        let titled = (!title.is_empty()).then(|| format!("{prefix}{title}\n"));
        for lead in titled.into_iter().chain([prefix.to_owned()]) {
            if !limit.is_exceeded_by(&lead)? {
                let tokens = limit.tokens - limit.tokenizer.count(&lead)?;
                if tokens > limit.tokens / LEAST_ROOM_DIVISOR {
                    return Ok(Self {
                        limit,
                        lead,
                        tokens,
                    });
                }
            }
        }
        Ok(Self {
            limit,
            lead: String::new(),
            tokens: limit.tokens.max(1),
        })
    }

    fn fits(&self, text: &str) -> Result<bool, Error> {
        Ok(text.len() <= CHUNK_BYTES_MAX
            && !self.limit.is_exceeded_by(&format!("{}{text}", self.lead))?)
    }
}

struct Splitter<'a> {
    room: Room<'a>,
    outline: Outline,
    text: &'a str,
    format: Format,
}

impl Splitter<'_> {
    fn ranges(&self, caller: &Caller) -> Result<Vec<Range<usize>>, Error> {
        let section_bytes = self.room.tokens.saturating_mul(SECTION_BYTES_PER_TOKEN);
        let section_bytes = section_bytes.min(CHUNK_BYTES_MAX);
        let (mut ranges, mut start) = (Vec::new(), 0);
        // Headings wait for the text that follows them.
        let mut headings: Option<Range<usize>> = None;
        while start < self.text.len() {
            caller.check_waiting()?;
            let end = match self.text.len() - start <= section_bytes {
                true => self.text.len(),
                false => self.cut(start + section_bytes / 4..start + section_bytes),
            };
            for piece in self.fill(start..end)? {
                let first = headings.take().map_or(piece.start, |it| it.start);
                // Halving a run of any length would take more than linear time.
                let may_wait = piece.end - first <= section_bytes;
                if may_wait && self.outline.has_only_headings(self.text, &piece) {
                    headings = Some(first..piece.end);
                } else {
                    self.push_fitting(first..piece.end, &mut ranges)?;
                }
            }
            start = end;
        }
        if let Some(last) = headings {
            self.push_fitting(last, &mut ranges)?;
        }
        Ok(ranges)
    }

    fn cut(&self, window: Range<usize>) -> usize {
        cuts::best(self.text, &self.outline, window)
    }

    /// Pieces that fit if they keep the tokens that they have inside the section.
    fn fill(&self, section: Range<usize>) -> Result<Vec<Range<usize>>, Error> {
        let text = &self.text[section.clone()];
        let starts = self.room.limit.tokenizer.starts(text)?;
        let config = ChunkConfig::new(self.room.tokens).with_sizer(TokenStarts { text, starts });
        let range =
            |(at, piece): (usize, &str)| section.start + at..section.start + at + piece.len();
        Ok(match self.format {
            Format::Text => TextSplitter::new(config)
                .chunk_indices(text)
                .map(range)
                .collect(),
            Format::Markdown => MarkdownSplitter::new(config)
                .chunk_indices(text)
                .map(range)
                .collect(),
        })
    }

    /// Counts a piece as the model will, and halves it until it fits.
    fn push_fitting(&self, piece: Range<usize>, to: &mut Vec<Range<usize>>) -> Result<(), Error> {
        let text = self.text[piece.clone()].trim_end();
        let (start, end) = (piece.start, piece.start + text.len());
        if text.is_empty() {
            return Ok(());
        }
        if !self.room.fits(text)? {
            let quarter = text.len().div_ceil(4);
            let cut = self.cut(start + quarter..end - quarter);
            if start < cut && cut < end {
                self.push_fitting(start..cut, to)?;
                return self.push_fitting(cut..end, to);
            }
        }
        to.push(start..end);
        Ok(())
    }

    fn describe(&self, ranges: Vec<Range<usize>>) -> Vec<Chunk> {
        let (mut line, mut counted) = (1_u32, 0);
        let describe = |range: Range<usize>| {
            let breaks = self.text[counted..range.start].matches('\n').count();
            (line, counted) = (line.saturating_add(breaks as u32), range.start);
            Chunk {
                heading: self.outline.path_at(range.start),
                text: self.text[range].to_owned(),
                line,
            }
        };
        ranges.into_iter().map(describe).collect()
    }
}

/// Sizes slices of a text that was tokenized once; text-splitter asks for many.
struct TokenStarts<'a> {
    text: &'a str,
    starts: Vec<usize>,
}

impl ChunkSizer for TokenStarts<'_> {
    fn size(&self, slice: &str) -> usize {
        let start = (slice.as_ptr().addr()).saturating_sub(self.text.as_ptr().addr());
        let before = |offset: usize| self.starts.partition_point(|it| *it < offset);
        before(start + slice.len()).saturating_sub(before(start))
    }
}
