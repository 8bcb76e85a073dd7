//! Writes the blocks that a reader finds as Markdown, and notes where pages begin.
//!
//! Text is escaped only where Markdown would find a heading in it or miss a later one, because a
//! backslash is stored and searched like any other character.

use crate::{CONVERTED_TEXT_BYTES_MAX, Converted, Error, scripts};

/// Bytes of the title that `add` takes from a file that it converts.
const CONVERTED_TITLE_BYTES_MAX: usize = 256;
/// A longer text is a paragraph in the style of a heading.
const LONG_HEADING_BYTES: usize = 400;

#[derive(Default)]
pub(crate) struct Writer {
    text: String,
    lines: u32,
    page_lines: Vec<u32>,
    /// Pages that have begun since the last block.
    new_pages: usize,
    is_in_list: bool,
    top_heading: Option<String>,
}

impl Writer {
    pub fn begin_page(&mut self) {
        self.new_pages += 1;
    }

    pub fn pages(&self) -> usize {
        self.page_lines.len() + self.new_pages
    }

    pub fn heading(&mut self, level: usize, text: &str) {
        let text = one_line(text);
        if text.is_empty() || text.len() > LONG_HEADING_BYTES {
            return self.paragraph(&text);
        }
        // Markdown drops one closing run of hashes.
        let closing = if text.trim_end_matches('#').ends_with(' ') {
            " #"
        } else {
            ""
        };
        let hashes = "#".repeat(level.clamp(1, 6));
        self.block(&format!("{hashes} {text}{closing}"), false);
        if level <= 1 {
            self.top_heading.get_or_insert(text);
        }
    }

    /// Keeps line breaks, and collapses other white space.
    pub fn paragraph(&mut self, text: &str) {
        self.block(&escaped(text), false);
    }

    /// An item of a list or a row of a table. No blank line separates it from the one before.
    pub fn item(&mut self, text: &str) {
        self.block(&escaped(text), true);
    }

    pub fn code(&mut self, language: &str, text: &str) {
        let text = printable(text);
        let text = text.trim_end().trim_start_matches('\n');
        if !text.is_empty() {
            let longest = text.split(|it| it != '`').map(str::len).max();
            let fence = "`".repeat((longest.unwrap_or(0) + 1).max(3));
            self.block(&format!("{fence}{language}\n{text}\n{fence}"), false);
        }
    }

    /// Text that is Markdown already. A fence that it leaves open is closed.
    pub fn markdown(&mut self, text: &str) {
        let text = printable(text);
        let mut open: Option<&str> = None;
        for line in text.lines().map(str::trim) {
            let (fence, rest) =
                line.split_at(line.len() - line.trim_start_matches(['`', '~']).len());
            open = match open {
                Some(open) if fence.starts_with(open) && rest.is_empty() => None,
                None if fence.len() >= 3 && !rest.contains('`') => Some(fence),
                open => open,
            };
        }
        let closed = format!("{}\n{}", text.trim_end(), open.unwrap_or_default());
        self.block(closed.trim_matches('\n'), false);
    }

    fn block(&mut self, block: &str, is_item: bool) {
        if block.is_empty() || self.is_full() {
            return;
        }
        let continues_list = is_item && self.is_in_list;
        if !self.text.is_empty() && !continues_list {
            self.text.push('\n');
            self.lines += 1;
        }
        let new_pages = std::mem::take(&mut self.new_pages);
        (self.page_lines).extend(std::iter::repeat_n(self.lines + 1, new_pages));
        self.text.extend([block, "\n"]);
        self.lines += block.matches('\n').count() as u32 + 1;
        self.is_in_list = is_item;
    }

    fn is_full(&self) -> bool {
        self.text.len() > CONVERTED_TEXT_BYTES_MAX
    }

    /// Without a `title`, the first heading of level 1 is the title.
    pub fn finish(mut self, title: &str) -> Result<Converted, Error> {
        if self.is_full() {
            return Err(Error::TextSize);
        }
        if self.text.pop().is_none() {
            return Ok(Converted::default());
        }
        let title = Some(one_line(title)).filter(|it| !is_placeholder(it));
        let mut title = title.or(self.top_heading).unwrap_or_default();
        title.truncate(title.floor_char_boundary(CONVERTED_TITLE_BYTES_MAX));
        Ok(Converted {
            title,
            text: self.text,
            page_lines: self.page_lines,
            scanned_pages: Vec::new(),
        })
    }
}

/// What programs write when the author gave no title.
fn is_placeholder(title: &str) -> bool {
    let title = title.to_lowercase();
    let names = "|untitled|untitled document|unknown|(anonymous)|document|word document|powerpoint presentation";
    let extensions = [".doc", ".docx", ".dvi", ".indd", ".pdf", ".rtf", ".tex"];
    names.split('|').any(|it| it == title)
        || title.starts_with("microsoft word - ")
        || extensions.iter().any(|it| title.ends_with(it))
}

fn escaped(text: &str) -> String {
    let lines = text.lines().map(one_line).filter(|line| !line.is_empty());
    let escape = |line: String| {
        if is_markup(&line) {
            format!("\\{line}")
        } else {
            line
        }
    };
    Vec::from_iter(lines.map(escape)).join("\n")
}

/// Whether the line would be a heading or underline one, or open a block that hides headings.
fn is_markup(line: &str) -> bool {
    let after_hashes = line.trim_start_matches('#');
    let is_heading =
        line.starts_with('#') && matches!(after_hashes.chars().next(), None | Some(' '));
    let is_underline = ['=', '-']
        .iter()
        .any(|it| line.trim_matches(*it).is_empty());
    let opens =
        |start: &&str| (line.get(..start.len())).is_some_and(|it| it.eq_ignore_ascii_case(start));
    let blocks = [
        "```",
        "~~~",
        "<!",
        "<?",
        "<script",
        "<style",
        "<pre",
        "<textarea",
    ];
    is_heading || is_underline || blocks.iter().any(opens)
}

pub(crate) fn one_line(text: &str) -> String {
    Vec::from_iter(printable(text).split_whitespace()).join(" ")
}

/// Without control characters and their colour sequences, and without the invisible characters that
/// split a word or reorder a line. Superscripts and subscripts get their signs.
fn printable(text: &str) -> String {
    let (mut kept, mut rest) = (String::with_capacity(text.len()), text.chars().peekable());
    while let Some(character) = rest.next() {
        match character {
            '\x1b' if rest.next_if_eq(&'[').is_some() => {
                while rest.next_if(|it| matches!(it, '0'..='?')).is_some() {}
                rest.next_if(char::is_ascii_alphabetic);
            }
            '\r' if rest.peek() == Some(&'\n') => {}
            '\n' | '\r' | '\x0b' | '\x0c' | '\u{85}' | '\u{2028}' | '\u{2029}' => kept.push('\n'),
            '\t' => kept.push('\t'),
            '\u{ad}'
            | '\u{200b}'
            | '\u{200e}'
            | '\u{200f}'
            | '\u{feff}'
            | '\u{202a}'..='\u{202e}'
            | '\u{2066}'..='\u{2069}' => {}
            control if control.is_control() => {}
            other => kept.push(other),
        }
    }
    scripts::resolved(kept)
}
