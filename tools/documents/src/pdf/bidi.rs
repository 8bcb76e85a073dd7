//! Puts lines with Arabic, Hebrew and other right-to-left scripts into reading order.
//!
//! The order of drawing says little: programs draw the runs of a line, and the glyphs of a run, from
//! either side. So the glyphs are sorted by position, and Unicode's bidirectional algorithm is undone.

use std::ops::Range;

use unicode_bidi::{BidiClass, Level, ParagraphBidiInfo, bidi_class};
use unicode_normalization::UnicodeNormalization as _;

use super::lines::Glyph;

/// A vowel mark is at most this far from its letter.
const MARK_DISTANCE_EM: f64 = 0.7;
/// Stand-ins for the classes of the bidirectional algorithm.
const LEFT_TO_RIGHT: char = 'a';
const RIGHT_TO_LEFT: char = '\u{5d0}';
const ARABIC_DIGIT: char = '\u{660}';
const CELL_BREAK: char = '\t';
const BRACKETS: [[&str; 2]; 4] = [["(", ")"], ["[", "]"], ["{", "}"], ["«", "»"]];

/// A glyph, or what stands between two.
#[derive(Clone, Copy)]
pub(super) struct Part<'a> {
    pub text: &'a str,
    /// A character that the bidirectional algorithm treats as it does this part.
    kind: char,
    /// Its place in the order of drawing.
    drawn: usize,
}

impl<'a> Part<'a> {
    pub fn new(text: &'a str, drawn: usize) -> Self {
        let strong = text.chars().find(|it| is_rtl(*it) || is_ltr(*it));
        // The order of the glyphs already shows the effect of an override or an isolate.
        let is_override = |it| matches!(it, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        let first = || {
            text.chars()
                .find(|it| !it.is_control() && !is_override(*it))
        };
        let kind = strong.or_else(first).filter(|it| !it.is_whitespace());
        Self {
            text,
            kind: kind.unwrap_or(' '),
            drawn,
        }
    }

    pub fn cell_break(drawn: usize) -> Self {
        Self {
            text: " ",
            kind: CELL_BREAK,
            drawn,
        }
    }

    /// A sign that belongs to the number around it.
    pub fn in_number(text: &'a str, drawn: usize) -> Self {
        Self {
            text,
            kind: '0',
            drawn,
        }
    }
}

pub(super) fn is_rtl(character: char) -> bool {
    character >= '\u{590}' && matches!(bidi_class(character), BidiClass::R | BidiClass::AL)
}

fn is_ltr(character: char) -> bool {
    character.is_alphabetic() && (character.is_ascii() || bidi_class(character) == BidiClass::L)
}

fn is_vowel_mark(character: char) -> bool {
    matches!(character, '\u{590}'..='\u{8ff}') && bidi_class(character) == BidiClass::NSM
}

/// Whether the glyph sits above or below a letter, and so says nothing of where its line is.
pub(super) fn is_floating(glyph: &Glyph) -> bool {
    let mut characters = glyph.text.chars();
    match glyph.has_width() {
        true => !glyph.text.is_empty() && characters.all(is_vowel_mark),
        false => glyph.text.is_empty() || characters.any(is_vowel_mark),
    }
}

/// Replaces the presentation forms of Arabic and Hebrew with letters and marks.
pub(super) fn unshape(text: &mut String) {
    if text.contains(|it| matches!(it, '\u{fb1d}'..='\u{fdff}' | '\u{fe70}'..='\u{fefc}')) {
        // The form of a mark by itself begins with a space.
        *text = String::from_iter(text.nfkc().skip_while(|it| *it == ' '));
    }
}

/// The share of right-to-left letters among the letters.
pub(super) fn rtl_share(characters: impl Iterator<Item = char>) -> f64 {
    let (mut rtl, mut ltr) = (0.0_f64, 0.0);
    for character in characters {
        rtl += f64::from(is_rtl(character));
        ltr += f64::from(is_ltr(character));
    }
    rtl / (rtl + ltr).max(1.0)
}

/// The glyphs of a line from its left end, each with its vowel marks and its place in the order of drawing.
pub(super) fn from_left(drawn: &[Glyph]) -> Vec<(usize, Glyph)> {
    let mut glyphs = Vec::from_iter(with_marks(drawn).into_iter().enumerate());
    let direction = drawn[0].direction;
    let place = |it: &Glyph| match it.text.as_str() {
        // The space at which a line is wrapped may lie under its last letter.
        " " => it.start.to_vec2().dot(direction),
        _ => it.start.midpoint(it.end).to_vec2().dot(direction),
    };
    glyphs.sort_by(|(_, a), (_, b)| place(a).total_cmp(&place(b)));
    glyphs.dedup_by(|(_, glyph), (_, before)| glyph.repeats(before));
    // A glyph within the width of another must not open a gap after it.
    for at in 1..glyphs.len() {
        let (end, glyph) = (glyphs[at - 1].1.end, &mut glyphs[at].1);
        if (glyph.end - end).dot(direction) < 0.0 {
            glyph.end = end;
        }
    }
    glyphs
}

/// Joins each vowel mark to its letter, which is drawn just before or just after it.
fn with_marks(drawn: &[Glyph]) -> Vec<Glyph> {
    let (mut letters, mut marks) = (Vec::<Glyph>::new(), Vec::new());
    for (at, glyph) in drawn.iter().enumerate() {
        if !is_floating(glyph) {
            letters.push(glyph.clone());
        } else if glyph.text.chars().all(is_vowel_mark) {
            marks.push((letters.len(), glyph));
        } else if drawn.get(at + 1).is_none_or(|it| it.text != glyph.text) {
            // Otherwise it is a mark that carries the text of its letter too.
            letters.push(glyph.clone());
        }
    }
    let candidates = |&(next, mark): &(usize, &Glyph)| {
        let fits = |at: &usize| {
            letters.get(*at).is_some_and(|it| {
                let distance = it.distance_along(mark.start);
                it.text.contains(is_rtl) && distance < MARK_DISTANCE_EM * it.size
            })
        };
        (next.checked_sub(1).filter(fits), Some(next).filter(fits))
    };
    let candidates = Vec::from_iter(marks.iter().map(candidates));
    // The marks at the ends of words show on which side this program draws them.
    let votes = candidates.iter();
    let votes =
        votes.map(|(before, after)| i64::from(before.is_some()) - i64::from(after.is_some()));
    let votes: i64 = votes.sum();
    for ((next, mark), candidates) in marks.into_iter().zip(candidates) {
        let owner = match candidates {
            (Some(before), Some(after)) => {
                let step = letters[after].start - letters[before].start;
                let is_leftward = step.dot(mark.direction) < 0.0;
                match votes > 0 || (votes == 0 && is_leftward) {
                    true => before,
                    false => after,
                }
            }
            (before, after) => before.or(after).unwrap_or(next.saturating_sub(1)),
        };
        if let Some(letter) = letters.get_mut(owner)
            && !letter.text.contains(&mark.text)
        {
            letter.text += &mark.text;
        }
    }
    letters
}

/// Reorders the parts of a line, which are given from the left. Returns whether the line begins at
/// the right. `page_share` is the [`rtl_share`] of its page.
pub(super) fn into_reading_order(parts: &mut Vec<Part<'_>>, page_share: f64) -> bool {
    parts.retain(|it| !it.text.is_empty());
    let cells = parts.split(|it| it.kind == CELL_BREAK);
    let mut cells = Vec::from_iter(cells.map(<[_]>::to_vec));
    // All rows of a table then have one order, whatever their scripts.
    cells.sort_by_key(|cell| cell.iter().map(|it| it.drawn).min());
    let mut starts_at_right = true;
    for cell in &mut cells {
        if begins_at_right(cell, page_share) {
            turn(cell);
        } else {
            starts_at_right = false;
            turn_embedded(cell);
        }
    }
    *parts = cells.join(&Part::cell_break(0));
    starts_at_right
}

/// Guesses the direction of the paragraph, which a PDF file does not record.
fn begins_at_right(parts: &[Part<'_>], page_share: f64) -> bool {
    let kinds = || parts.iter().map(|it| it.kind).filter(|it| *it != ' ');
    let is_stop = |end: Option<char>| end.is_some_and(|it| ".,:;!?،؛؟۔".contains(it));
    let share = rtl_share(kinds());
    let (is_stop_left, is_stop_right) = (is_stop(kinds().next()), is_stop(kinds().next_back()));
    if share == 0.0 || is_stop_left != is_stop_right {
        return is_stop_left && (share > 0.0 || page_share > 0.5);
    }
    let letters = || kinds().filter(|it| is_rtl(*it) || is_ltr(*it)).map(is_rtl);
    match (letters().next(), letters().next_back()) {
        (Some(true), Some(true)) => true,
        (Some(false), Some(false)) => share.min(page_share) > 0.5,
        _ => share + page_share > 1.0,
    }
}

/// The ranges of `parts` whose level is above that of their paragraph.
fn embedded_runs(parts: &[Part<'_>], paragraph: Level) -> Vec<Range<usize>> {
    let text = String::from_iter(parts.iter().map(|it| it.kind));
    let levels = ParagraphBidiInfo::new(&text, Some(paragraph)).levels;
    let mut runs: Vec<Range<usize>> = Vec::new();
    let embedded = text.char_indices().enumerate();
    for (at, _) in embedded.filter(|(_, (byte, _))| levels[*byte] > paragraph) {
        match runs.last_mut() {
            Some(run) if run.end == at => run.end += 1,
            _ => runs.push(at..at + 1),
        }
    }
    runs
}

/// Turns the right-to-left runs of a left-to-right paragraph around.
fn turn_embedded(parts: &mut [Part<'_>]) {
    // A number left of a first run is its end, unless it numbers an item.
    let first = parts
        .iter()
        .position(|it| is_rtl(it.kind) || is_ltr(it.kind));
    if let Some(first) = first.filter(|at| is_rtl(parts[*at].kind)) {
        let leading = &mut parts[..first];
        let last = leading.iter().rfind(|it| it.kind != ' ');
        if last.is_some_and(|it| it.kind.is_ascii_digit()) {
            let digits = leading.iter_mut().filter(|it| it.kind.is_ascii_digit());
            digits.for_each(|it| it.kind = ARABIC_DIGIT);
        }
    }
    for run in embedded_runs(parts, Level::ltr()) {
        turn(&mut parts[run]);
    }
}

/// Turns right-to-left text around, except for the numbers and left-to-right words in it.
///
/// How the algorithm treats a character depends on what is read before it. So the words are found
/// from the left, and the numbers from the right.
fn turn(parts: &mut [Part<'_>]) {
    // "5 GB" and "GB 5" look alike. Only a program that draws runs in reading order tells them apart.
    for at in 2..parts.len() {
        let (left, space, right) = (parts[at - 2], parts[at - 1], parts[at]);
        let is_drawn_leftward = (right.drawn..left.drawn).contains(&space.drawn);
        if space.kind == ' ' && is_ltr(left.kind) && is_drawn_leftward {
            parts[at - 1].kind = RIGHT_TO_LEFT;
        }
    }
    for run in embedded_runs(parts, Level::rtl()) {
        let run = &mut parts[run];
        if run.iter().any(|it| is_ltr(it.kind)) {
            run.iter_mut().for_each(|it| it.kind = LEFT_TO_RIGHT);
        }
    }
    parts.reverse();
    for run in embedded_runs(parts, Level::rtl()) {
        parts[run].reverse();
    }
    correct_brackets(parts);
}

/// An opening bracket looks like a closing one in right-to-left text. Some programs store what it
/// means, and others what it looks like. The words beside it show which.
fn correct_brackets(parts: &mut [Part<'_>]) {
    let bracket = |part: &Part<'_>| {
        let pair = BRACKETS.iter().find(|it| it.contains(&part.text))?;
        (part.kind != LEFT_TO_RIGHT).then_some((pair, part.text == pair[0]))
    };
    let is_word = |at: Option<usize>| {
        let part = at.and_then(|at| parts.get(at));
        part.is_some_and(|it| {
            it.text
                .starts_with(|it: char| it.is_alphanumeric() || it == '%')
        })
    };
    let mut agreement = 0;
    for (at, part) in parts.iter().enumerate() {
        let (before, after) = (is_word(at.checked_sub(1)), is_word(Some(at + 1)));
        if let Some((_, is_opening)) = bracket(part).filter(|_| before != after) {
            agreement += if is_opening == after { 1 } else { -1 };
        }
    }
    for part in parts.iter_mut().filter(|_| agreement < 0) {
        if let Some((pair, is_opening)) = bracket(part) {
            part.text = pair[usize::from(is_opening)];
        }
    }
}

/// Whether words begin with letters that can only end one. A program without support for these
/// scripts draws them from the left in reading order, so the page itself shows them backwards.
pub(super) fn is_backwards<'a>(lines: impl Iterator<Item = &'a str>) -> bool {
    const FINAL_LETTERS: [char; 7] = ['ة', 'ى', 'ך', 'ם', 'ן', 'ף', 'ץ'];
    let words = lines.flat_map(|it| it.split(|it| !is_rtl(it) && !is_vowel_mark(it)));
    let (mut backwards, mut forwards) = (0, 0);
    for word in words.filter(|it| it.chars().nth(2).is_some()) {
        backwards += usize::from(word.starts_with(FINAL_LETTERS));
        forwards += usize::from(word.ends_with(FINAL_LETTERS) || word.starts_with("ال"));
    }
    backwards > forwards
}
