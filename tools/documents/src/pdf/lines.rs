//! Joins glyphs to words and lines. Distances are in points from the top left, or in font sizes (em).

use hayro_font::kurbo::{Point, Vec2};
use unicode_normalization::UnicodeNormalization as _;

use super::bidi::{self, Part};
use crate::markdown::one_line;

/// A wider gap separates words. Kerning stays below it, and a squeezed space above.
const WORD_GAP_EM: f64 = 0.15;
/// A wider gap separates the cells of a table.
const CELL_GAP_EM: f64 = 2.0;
/// A wider gap may separate cells, if other rows agree.
const PIECE_GAP_EM: f64 = 0.7;
/// The same for a gap without a space, after a number or in a line that has spaces elsewhere.
const UNSPACED_PIECE_GAP_EM: f64 = 0.4;
/// A glyph that is further above or below begins a line. Superscripts stay within it.
const LINE_SHIFT_EM: f64 = 0.6;
/// The part of a page that a scan covers at least.
const SCAN_SHARE: f64 = 0.3;

pub(super) struct Page {
    pub lines: Vec<Line>,
    /// The filled fields of its form, as text.
    pub fields: Vec<String>,
    pub height: f64,
    /// The part of its area that images cover.
    pub image_share: f64,
}

impl Page {
    pub fn has_text(&self) -> bool {
        !self.fields.is_empty() || self.lines.iter().any(|line| line.role == Role::Text)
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

#[derive(Clone)]
pub(super) struct Line {
    pub text: String,
    pub start: Point,
    /// Where it begins, if it is read from the right.
    pub right_edge: Option<f64>,
    pub width: f64,
    /// That of most of its glyphs.
    pub size: f64,
    pub is_bold: bool,
    pub has_cells: bool,
    pub role: Role,
    /// With length 1.
    pub direction: Vec2,
    /// It does not run in the direction of most text on its page.
    pub is_turned: bool,
    pub pieces: Vec<Piece>,
    /// If it stands for a table, the rows of that. It then has no text.
    pub rows: Vec<String>,
}

/// A part of a line between wide gaps. Its position is measured along the line and across it.
#[derive(Clone)]
pub(super) struct Piece {
    pub text: String,
    pub left: f64,
    pub right: f64,
    /// Of its baseline.
    pub y: f64,
    pub size: f64,
    pub is_bold: bool,
}

#[derive(Clone)]
pub(super) struct Glyph {
    pub text: String,
    pub start: Point,
    pub end: Point,
    /// Of its line, with length 1.
    pub direction: Vec2,
    pub size: f64,
    pub is_bold: bool,
}

impl Glyph {
    pub fn has_width(&self) -> bool {
        self.start.distance(self.end) > 0.01 * self.size
    }

    /// Printing a glyph twice makes it bold.
    pub fn repeats(&self, other: &Self) -> bool {
        self.text == other.text
            && self.start.distance(other.start) < 0.1 * other.start.distance(other.end)
    }

    /// How far a point is before or after it on its line.
    pub fn distance_along(&self, point: Point) -> f64 {
        let along = |step: Vec2| step.dot(self.direction);
        along(self.start - point).max(along(point - self.end))
    }

    fn is_on_line_of(&self, other: &Self) -> bool {
        let shift = (self.start - other.start).cross(other.direction).abs();
        !(shift > LINE_SHIFT_EM * self.size.max(other.size)
            || self.direction.dot(other.direction) < 0.9)
    }

    /// Widens it over a glyph that shows a part of its text. False if that is on another line.
    pub fn absorb(&mut self, other: &Self) -> bool {
        if !other.has_width() {
            return true;
        }
        if !self.has_width() {
            (self.start, self.end) = (other.start, other.end);
        } else if !other.is_on_line_of(self) {
            return false;
        }
        if (other.start - self.start).dot(self.direction) < 0.0 {
            self.start = other.start;
        }
        if (other.end - self.end).dot(self.direction) > 0.0 {
            self.end = other.end;
        }
        true
    }
}

#[derive(Default)]
pub(super) struct Lines {
    /// The glyphs of each line, in the order of drawing.
    lines: Vec<Vec<Glyph>>,
    /// Of the current line.
    glyphs: Vec<Glyph>,
    /// Marks since the last glyph, which may belong to it or to the next.
    floating: Vec<Glyph>,
}

impl Lines {
    pub fn push(&mut self, mut glyph: Glyph) {
        bidi::unshape(&mut glyph.text);
        if bidi::is_floating(&glyph) {
            return self.floating.push(glyph);
        }
        if let Some(last) = self.glyphs.last() {
            if glyph.repeats(last) {
                return;
            }
            let size = glyph.size.max(last.size);
            let overlaps = (glyph.start - last.end).dot(last.direction) < -0.2 * size;
            if !glyph.is_on_line_of(last) {
                let is_before =
                    |it: &&Glyph| it.start.distance(last.start) < it.start.distance(glyph.start);
                let count = self.floating.iter().take_while(is_before).count();
                self.glyphs.extend(self.floating.drain(..count));
                self.lines.push(std::mem::take(&mut self.glyphs));
            } else if let Some(accent) = combining(&last.text).filter(|_| overlaps) {
                // TeX draws an accent, and then the letter beneath it.
                glyph.text = glyph.text.replace('ı', "i") + accent;
                self.glyphs.pop();
            }
        }
        self.glyphs.append(&mut self.floating);
        self.glyphs.push(glyph);
    }

    pub fn finish(mut self) -> Vec<Line> {
        self.glyphs.append(&mut self.floating);
        self.lines.push(self.glyphs);
        let glyphs = self.lines.iter().flatten();
        let share = bidi::rtl_share(glyphs.flat_map(|it| it.text.chars()));
        let read = |share| Vec::from_iter(self.lines.iter().filter_map(|it| line_of(it, share)));
        let mut lines = read(Some(share).filter(|it| *it > 0.0));
        if share > 0.0 && bidi::is_backwards(lines.iter().map(|it| it.text.as_str())) {
            lines = read(None);
        }
        // A shadow repeats its line.
        lines.dedup_by(|line, before| {
            line.text == before.text && line.start.distance(before.start) < 0.2 * line.size
        });
        mark_turned(&mut lines);
        lines
    }
}

fn mark_turned(lines: &mut [Line]) {
    let directions = [(0.0, 1.0), (0.0, -1.0), (-1.0, 0.0), (1.0, 0.0)].map(Vec2::from);
    let follows = |line: &Line, direction: Vec2| line.direction.dot(direction) > 0.95;
    let usual = directions.into_iter().max_by_key(|direction| {
        let lines = lines.iter().filter(|it| follows(it, *direction));
        lines.map(|it| it.text.len()).sum::<usize>()
    });
    for line in lines {
        // A title may stand upright above a table or a figure that is turned.
        let is_upright = follows(line, Vec2::new(1.0, 0.0));
        line.is_turned = !is_upright && !usual.is_some_and(|it| follows(line, it));
    }
}

/// `rtl_share` is that of the page. Without it, the line is read as it is drawn.
fn line_of(drawn: &[Glyph], rtl_share: Option<f64>) -> Option<Line> {
    let rtl_share = rtl_share.filter(|_| drawn.iter().any(|it| it.text.contains(bidi::is_rtl)));
    let sorted = rtl_share.map(|_| bidi::from_left(drawn));
    let glyphs = match &sorted {
        Some(sorted) => Vec::from_iter(sorted.iter().map(|(at, glyph)| (*at, glyph))),
        None => Vec::from_iter(drawn.iter().enumerate()),
    };
    let visible = glyphs.iter().map(|(_, glyph)| *glyph);
    let visible = Vec::from_iter(visible.filter(|it| !it.text.trim().is_empty()));
    let (first, last) = (visible.first()?, visible.last()?);
    let mut sizes = Vec::from_iter(visible.iter().map(|it| it.size));
    sizes.sort_by(f64::total_cmp);

    let (text, has_cells, is_rtl) = text_of(&glyphs, rtl_share);
    Some(Line {
        text: Some(text).filter(|it| !it.is_empty())?,
        start: first.start,
        right_edge: is_rtl.then_some(last.end.x),
        width: first.start.distance(last.end),
        size: sizes[sizes.len() / 2],
        is_bold: visible.iter().all(|it| it.is_bold),
        has_cells,
        role: Role::Text,
        direction: first.direction,
        is_turned: false,
        pieces: pieces_of(&glyphs, rtl_share),
        rows: Vec::new(),
    })
}

/// The text, whether it forms several cells, and whether it is read from the right.
fn text_of(glyphs: &[(usize, &Glyph)], rtl_share: Option<f64>) -> (String, bool, bool) {
    let (mut parts, has_cells) = parts_of(glyphs);
    let is_rtl = rtl_share.is_some_and(|it| bidi::into_reading_order(&mut parts, it));
    let text = String::from_iter(parts.iter().map(|it| it.text));
    (plain(&text), has_cells, is_rtl)
}

fn pieces_of(glyphs: &[(usize, &Glyph)], rtl_share: Option<f64>) -> Vec<Piece> {
    let visible = (0..glyphs.len()).filter(|at| !glyphs[*at].1.text.trim().is_empty());
    let visible = Vec::from_iter(visible);
    let has_spaces = visible.len() < glyphs.len();
    let is_near = |before_at: &usize, at: &usize| {
        let (before, glyph) = (glyphs[*before_at].1, glyphs[*at].1);
        let gap = |from: Point, to: Point| (to - from).dot(glyph.direction);
        let gap = gap(before.end, glyph.start).max(gap(glyph.end, before.start));
        let limit = match at - before_at {
            1 if before.text.ends_with(is_unspaced) && glyph.text.starts_with(is_unspaced) => 1.0,
            1 if has_spaces || before.text.ends_with(char::is_numeric) => UNSPACED_PIECE_GAP_EM,
            _ => PIECE_GAP_EM,
        };
        gap <= limit * glyph.size.max(before.size)
    };
    let piece = |run: &[usize]| {
        let members = || run.iter().map(|at| glyphs[*at].1);
        let main = members().rev().max_by(|a, b| a.size.total_cmp(&b.size))?;
        let edges = || {
            members().flat_map(|it| [it.start, it.end].map(|it| it.to_vec2().dot(main.direction)))
        };
        Some(Piece {
            text: text_of(&glyphs[run[0]..=run[run.len() - 1]], rtl_share).0,
            left: edges().fold(f64::MAX, f64::min),
            right: edges().fold(f64::MIN, f64::max),
            y: main.direction.cross(main.start.to_vec2()),
            size: main.size,
            is_bold: members().all(|it| it.is_bold),
        })
    };
    visible.chunk_by(is_near).filter_map(piece).collect()
}

/// The glyphs with the spaces and signs between them, and whether they form several cells. Each
/// glyph comes with its place in the order of drawing.
fn parts_of<'a>(glyphs: &[(usize, &'a Glyph)]) -> (Vec<Part<'a>>, bool) {
    let (mut parts, mut has_cells) = (Vec::<Part<'a>>::new(), false);
    parts.extend(
        glyphs
            .first()
            .map(|&(at, glyph)| Part::new(&glyph.text, at)),
    );
    for (&(before_at, before), &(at, glyph)) in glyphs.iter().zip(glyphs.iter().skip(1)) {
        let gap =
            |from: Point, to: Point| (to - from).dot(glyph.direction) / glyph.size.max(before.size);
        // The second is the gap of text that is drawn from right to left.
        let gap = gap(before.end, glyph.start).max(gap(glyph.end, before.start));
        let is_unspaced = before.text.ends_with(is_unspaced) && glyph.text.starts_with(is_unspaced);
        let is_justified = before.text == " " && at == before_at + 1;
        has_cells |= gap > CELL_GAP_EM;
        if gap > CELL_GAP_EM && !is_justified {
            parts.push(Part::cell_break(at));
        } else if gap > if is_unspaced { 0.8 } else { WORD_GAP_EM } {
            parts.push(Part::new(" ", at));
        } else if let Some(sign) = script_sign(before, glyph).filter(|_| ends_in_number(&parts)) {
            parts.push(Part::in_number(sign, at));
        }
        parts.push(Part::new(&glyph.text, at));
    }
    (parts, has_cells)
}

/// The sign of a superscript or subscript that would continue a number before it.
fn script_sign(before: &Glyph, glyph: &Glyph) -> Option<&'static str> {
    let continues = |it: char| it.is_numeric() || matches!(it, '-' | '−' | '–' | '+');
    match (before.start.y - glyph.start.y) / before.size {
        _ if glyph.size >= 0.85 * before.size || !glyph.text.starts_with(continues) => None,
        rise if rise > 0.2 => Some("^"),
        rise if rise < -0.05 => Some("_"),
        _ => None,
    }
}

fn ends_in_number(parts: &[Part<'_>]) -> bool {
    match parts {
        [.., digit, point] if matches!(point.text, "." | ",") => {
            digit.text.ends_with(char::is_numeric)
        }
        [.., digit] => digit.text.ends_with(char::is_numeric),
        [] => false,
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
            '\u{2f00}'..='\u{2fdf}' | '\u{fb00}'..='\u{fb1c}' => plain.extend(character.nfkc()),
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
