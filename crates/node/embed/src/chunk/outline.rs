//! The headings and top-level blocks of a Markdown document.

use std::ops::Range;

use pulldown_cmark::{Event, Options, Parser, Tag};

use super::Format;

/// Length of one heading in a chunk's path.
const HEADING_BYTES_MAX: usize = 200;

struct Heading {
    range: Range<usize>,
    level: u8,
    title: String,
    /// Index of the heading that this one is under.
    parent: Option<usize>,
}

/// Empty for plain text.
#[derive(Default)]
pub struct Outline {
    headings: Vec<Heading>,
    block_starts: Vec<usize>,
}

impl Outline {
    pub fn new(text: &str, format: Format) -> Self {
        let mut outline = Self::default();
        if format == Format::Text {
            return outline;
        }
        // Front matter would otherwise read as an underlined heading.
        let options = Options::ENABLE_YAML_STYLE_METADATA_BLOCKS | Options::ENABLE_TABLES;
        let mut depth = 0_usize;
        for (event, range) in Parser::new_ext(text, options).into_offset_iter() {
            match event {
                Event::Start(tag) => {
                    if depth == 0 {
                        outline.add_block(&tag, range);
                    }
                    depth += 1;
                }
                Event::End(_) => depth -= 1,
                Event::Text(words) | Event::Code(words) => outline.add_words(range.start, &words),
                Event::SoftBreak | Event::HardBreak => outline.add_words(range.start, " "),
                _ => {}
            }
        }
        outline
    }

    fn add_block(&mut self, tag: &Tag, range: Range<usize>) {
        self.block_starts.push(range.start);
        if let Tag::Heading { level, .. } = tag {
            let level = *level as u8;
            let mut above = self.chain(self.headings.len().checked_sub(1));
            let parent = above.find(|index| self.headings[*index].level < level);
            drop(above);
            self.headings.push(Heading {
                range,
                level,
                title: String::new(),
                parent,
            });
        }
    }

    fn add_words(&mut self, at: usize, words: &str) {
        if let Some(heading) = self.headings.last_mut().filter(|it| it.range.contains(&at)) {
            let room = HEADING_BYTES_MAX - heading.title.len();
            heading.title += &words[..words.floor_char_boundary(room)];
        }
    }

    /// A heading and those that it is under.
    fn chain(&self, first: Option<usize>) -> impl Iterator<Item = usize> {
        std::iter::successors(first, |index| self.headings[*index].parent)
    }

    /// Index of the last heading that starts at or before `at`.
    fn last_heading(&self, at: usize) -> Option<usize> {
        let count = self.headings.partition_point(|it| it.range.start <= at);
        count.checked_sub(1)
    }

    /// The headings in effect at an offset, as "A > B".
    pub(crate) fn path_at(&self, at: usize) -> String {
        let chain = self.chain(self.last_heading(at));
        let titles = chain.map(|index| self.headings[index].title.trim());
        let mut titles: Vec<&str> = titles.filter(|title| !title.is_empty()).collect();
        titles.reverse();
        titles.join(" > ")
    }

    pub(crate) fn heading_level_at(&self, at: usize) -> Option<u8> {
        let heading = &self.headings[self.last_heading(at)?];
        (heading.range.start == at).then_some(heading.level)
    }

    pub(crate) fn begins_block(&self, at: usize) -> bool {
        self.block_starts.binary_search(&at).is_ok()
    }

    pub(crate) fn has_only_headings(&self, text: &str, piece: &Range<usize>) -> bool {
        let mut at = piece.start;
        while at < piece.end {
            let heading = self.last_heading(at).map(|index| &self.headings[index]);
            let Some(heading) = heading.filter(|it| it.range.contains(&at)) else {
                return false;
            };
            let rest = &text[heading.range.end.min(piece.end)..piece.end];
            at = piece.end - rest.trim_start().len();
        }
        true
    }
}
