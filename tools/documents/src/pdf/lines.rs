//! Joins glyphs to words and lines. Distances are in points from the top left, or in font sizes (em).

use hayro_font::kurbo::{Point, Vec2};
use unicode_normalization::UnicodeNormalization as _;

use crate::markdown::one_line;

/// A wider gap separates words. Kerning stays below it, and a squeezed space above.
const WORD_GAP_EM: f64 = 0.15;
/// A wider gap separates the cells of a table.
const CELL_GAP_EM: f64 = 2.0;
/// A glyph that is further above or below begins a line. Superscripts stay within it.
const LINE_SHIFT_EM: f64 = 0.6;
/// The part of a page that a scan covers at least.
const SCAN_SHARE: f64 = 0.3;

pub(super) struct Page {
    pub lines: Vec<Line>,
    pub height: f64,
    /// The part of its area that images cover.
    pub image_share: f64,
}

impl Page {
    pub fn has_text(&self) -> bool {
        self.lines.iter().any(|line| line.role == Role::Text)
    }

    pub fn is_scanned(&self) -> bool {
        self.image_share >= SCAN_SHARE && !self.has_text()
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Text,
    /// The first occurrence of a header or a footer, which is kept.
    FirstRunning,
    /// A page number, or a header or a footer that is repeated.
    Running,
}

pub(super) struct Line {
    pub text: String,
    pub start: Point,
    pub width: f64,
    /// That of most of its glyphs.
    pub size: f64,
    pub is_bold: bool,
    pub has_cells: bool,
    pub role: Role,
}

pub(super) struct Glyph {
    pub text: String,
    pub start: Point,
    pub end: Point,
    /// Of its line, with length 1.
    pub direction: Vec2,
    pub size: f64,
    pub is_bold: bool,
}

#[derive(Default)]
pub(super) struct Lines {
    lines: Vec<Line>,
    /// Of the current line.
    glyphs: Vec<Glyph>,
}

impl Lines {
    pub fn push(&mut self, mut glyph: Glyph) {
        if let Some(last) = self.glyphs.last_mut() {
            let (step, size) = (glyph.start - last.start, glyph.size.max(last.size));
            // Printing a glyph twice makes it bold.
            if glyph.text == last.text && step.length() < 0.1 * (last.end - last.start).length() {
                return;
            }
            let overlaps = (glyph.start - last.end).dot(last.direction) < -0.2 * size;
            if step.cross(last.direction).abs() > LINE_SHIFT_EM * size
                || glyph.direction.dot(last.direction) < 0.9
            {
                self.end_line();
            } else if let Some(accent) = combining(&last.text).filter(|_| overlaps) {
                // TeX draws an accent, and then the letter beneath it.
                glyph.text = glyph.text.replace('ı', "i") + accent;
                self.glyphs.pop();
            }
        }
        self.glyphs.push(glyph);
    }

    pub fn finish(mut self) -> Vec<Line> {
        self.end_line();
        self.lines
    }

    fn end_line(&mut self) {
        let Some(line) = line_of(&std::mem::take(&mut self.glyphs)) else {
            return;
        };
        let is_shadow =
            |it: &Line| it.text == line.text && it.start.distance(line.start) < 0.2 * line.size;
        if !self.lines.last().is_some_and(is_shadow) {
            self.lines.push(line);
        }
    }
}

fn line_of(glyphs: &[Glyph]) -> Option<Line> {
    let visible = Vec::from_iter(glyphs.iter().filter(|it| !it.text.trim().is_empty()));
    let (first, last) = (visible.first()?, visible.last()?);
    let mut sizes = Vec::from_iter(visible.iter().map(|it| it.size));
    sizes.sort_by(f64::total_cmp);

    let (mut parts, mut has_cells) = (vec![glyphs[0].text.as_str()], false);
    for (before, glyph) in glyphs.iter().zip(&glyphs[1..]) {
        let gap =
            |from: Point, to: Point| (to - from).dot(glyph.direction) / glyph.size.max(before.size);
        // The second is the gap of text that is drawn from right to left.
        let gap = gap(before.end, glyph.start).max(gap(glyph.end, before.start));
        let is_unspaced = before.text.ends_with(is_unspaced) && glyph.text.starts_with(is_unspaced);
        let is_raised =
            glyph.size < 0.85 * before.size && glyph.start.y < before.start.y - 0.2 * before.size;
        let is_digit = |it: &Glyph| it.text.starts_with(|it: char| it.is_ascii_digit());
        has_cells |= gap > CELL_GAP_EM;
        if gap > if is_unspaced { 0.8 } else { WORD_GAP_EM } {
            parts.push(" ");
        } else if is_raised && is_digit(before) && is_digit(glyph) {
            parts.push("^");
        }
        parts.push(&glyph.text);
    }
    if first.start.x < last.start.x {
        into_reading_order(&mut parts);
    }
    Some(Line {
        text: Some(plain(&parts.concat())).filter(|it| !it.is_empty())?,
        start: first.start,
        width: first.start.distance(last.end),
        size: sizes[sizes.len() / 2],
        is_bold: visible.iter().all(|it| it.is_bold),
        has_cells,
        role: Role::Text,
    })
}

/// Turns Hebrew and Arabic around, which are drawn from the left like other text.
fn into_reading_order(parts: &mut [&str]) {
    let is_leftward = |part: &str| {
        part.starts_with(|it: char| {
            !it.is_numeric() && matches!(it, '\u{590}'..='\u{8ff}' | '\u{fb1d}'..='\u{fdff}' | '\u{fe70}'..='\u{fefc}')
        })
    };
    let leftward = parts.iter().filter(|it| is_leftward(it)).count();
    if leftward == 0 {
        return;
    }
    let is_rightward = |part: &str| !is_leftward(part) && part.starts_with(char::is_alphanumeric);
    let is_line_leftward = leftward > parts.iter().filter(|it| is_rightward(it)).count();
    if is_line_leftward {
        parts.reverse();
    }
    let is_main = |part: &&str| {
        if is_line_leftward {
            is_leftward(part)
        } else {
            is_rightward(part)
        }
    };
    for run in parts.split_mut(is_main) {
        let is_word = |part: &&str| is_leftward(part) || is_rightward(part);
        if let (Some(first), Some(last)) =
            (run.iter().position(is_word), run.iter().rposition(is_word))
        {
            run[first..=last].reverse();
        }
    }
}

/// With letters in place of ligatures and other presentation forms, as a question would spell them.
fn plain(text: &str) -> String {
    if text.is_ascii() {
        return one_line(text);
    }
    let mut plain = String::new();
    for character in text.nfc() {
        match character {
            '\u{2f00}'..='\u{2fdf}' | '\u{fb00}'..='\u{fdff}' | '\u{fe70}'..='\u{fefc}' => {
                plain.extend(character.nfkc())
            }
            // A soft hyphen that is drawn is visible.
            '\u{ad}' | '\u{2010}' => plain.push('-'),
            // The bullets of Word's symbol fonts.
            '\u{f0a7}' | '\u{f0b7}' => plain.push('•'),
            other => plain.push(other),
        }
    }
    one_line(&plain)
}

/// Whether its script has no spaces between words: Chinese and Japanese.
pub(super) fn is_unspaced(character: char) -> bool {
    matches!(character, '\u{2e80}'..='\u{9fff}' | '\u{ff00}'..='\u{ff9f}')
}

fn combining(accent: &str) -> Option<&'static str> {
    Some(match accent {
        "`" => "\u{300}",
        "´" => "\u{301}",
        "ˆ" => "\u{302}",
        "˜" => "\u{303}",
        "¯" => "\u{304}",
        "˘" => "\u{306}",
        "¨" => "\u{308}",
        "˚" => "\u{30a}",
        "˝" => "\u{30b}",
        "ˇ" => "\u{30c}",
        "¸" => "\u{327}",
        _ => return None,
    })
}
