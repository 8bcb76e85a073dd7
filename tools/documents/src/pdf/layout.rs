//! From the lines of all pages to headings and paragraphs.
//!
//! A heading is a line that a bookmark names, or a short block in larger type than the body. In a file
//! without bookmarks, bold type suffices. A stamp that is turned against the page's text is never one.

use std::collections::{BTreeMap, BTreeSet};

use super::lines::{Line, Page, Role, is_unspaced};
use super::outline::Entry;
use crate::markdown::Writer;

/// The part of a page's height, at the top and at the bottom, in which headers and footers are.
const MARGIN_SHARE: f64 = 0.14;
/// Pages on which a line must recur to be a header or a footer.
const RUNNING_PAGES: usize = 3;
/// A heading's type is at least so much larger than the body's.
const HEADING_SCALE: f64 = 1.14;
const HEADING_LINES: usize = 3;
const HEADING_CHARACTERS: usize = 150;

/// Marks the top and bottom lines that recur, either unchanged or with the page's number.
pub(super) fn mark_running_lines(pages: &mut [Page]) {
    let body_size = body_size(pages);
    let mut places = BTreeMap::<_, Vec<(usize, usize)>>::new();
    for (number, page) in pages.iter().enumerate() {
        for (at, line) in page.lines.iter().enumerate() {
            if line.size < HEADING_SCALE * body_size && is_in_margin(line, page) {
                for pattern in patterns(&line.text, number) {
                    places
                        .entry((line.start.y.round() as i64, pattern))
                        .or_default()
                        .push((number, at));
                }
            }
        }
    }
    for ((_, (_, offset)), places) in places
        .into_iter()
        .filter(|(_, it)| it.len() >= RUNNING_PAGES)
    {
        for (position, (page, at)) in places.into_iter().enumerate() {
            let line = &mut pages[page].lines[at];
            let is_kept =
                position == 0 && (offset.is_none() || line.text.contains(char::is_alphabetic));
            line.role = if is_kept {
                Role::FirstRunning
            } else {
                Role::Running
            };
        }
    }
}

/// Whether the line is in the first or last row of the page, apart from the text or the scan on it.
fn is_in_margin(line: &Line, page: &Page) -> bool {
    let inward = match line.start.y / page.height {
        share if share < MARGIN_SHARE => 1.0,
        share if share > 1.0 - MARGIN_SHARE => -1.0,
        _ => return false,
    };
    let distances = page
        .lines
        .iter()
        .map(|it| (it.start.y - line.start.y) * inward / line.size);
    let nearest = distances.filter(|it| it.abs() > 0.5).min_by(f64::total_cmp);
    nearest.map_or(page.image_share > 0.0, |it| it > 1.7)
}

/// The text itself, and for each number in it, the rest with the number's offset from the page.
fn patterns(text: &str, page: usize) -> Vec<(String, Option<i64>)> {
    let numbers = text.split(|it: char| !it.is_ascii_digit());
    let numbered = numbers.filter_map(|digits| {
        let offset = i64::from(digits.parse::<u32>().ok()?) - page as i64;
        let start = digits.as_ptr().addr() - text.as_ptr().addr();
        Some((
            [&text[..start], &text[start + digits.len()..]].concat(),
            Some(offset),
        ))
    });
    numbered.chain([(text.to_owned(), None)]).collect()
}

/// A font size in half points.
fn rounded(size: f64) -> u32 {
    (size * 2.0).round() as u32
}

fn most_common(weighted: impl Iterator<Item = (u32, usize)>) -> Option<u32> {
    let mut weights = BTreeMap::new();
    weighted.for_each(|(value, weight)| *weights.entry(value).or_insert(0) += weight);
    weights
        .into_iter()
        .max_by_key(|(_, weight)| *weight)
        .map(|(value, _)| value)
}

fn body_size(pages: &[Page]) -> f64 {
    let lines = pages.iter().flat_map(|page| &page.lines);
    f64::from(most_common(lines.map(|it| (rounded(it.size), it.text.len()))).unwrap_or(0)) / 2.0
}

/// The distance to the next line, in font sizes.
fn spacing(line: &Line, next: &Line) -> f64 {
    (next.start.y - line.start.y) / line.size
}

/// The spacing within paragraphs. A long line that ends without a full stop is within one.
fn line_spacing(pages: &[Page]) -> f64 {
    let pairs = pages.iter().flat_map(|page| page.lines.windows(2));
    let pairs =
        pairs.filter(|it| it[0].text.len() > 50 && !it[0].text.ends_with(['.', ':', '!', '?']));
    let tenths = pairs.map(|it| (spacing(&it[0], &it[1]) * 10.0).round() as u32);
    f64::from(most_common(tenths.filter(|it| (8..30).contains(it)).map(|it| (it, 1))).unwrap_or(12))
        / 10.0
}

/// Lines that belong together.
struct Block<'a> {
    lines: &'a [Line],
    level: Option<usize>,
}

pub(super) fn write(mut pages: Vec<Page>, outline: &[Entry], writer: &mut Writer) {
    let body_size = body_size(&pages);
    super::tables::find(&mut pages);
    for page in &mut pages {
        page.lines.retain(|line| line.role != Role::Running);
    }
    let spacing = line_spacing(&pages);
    let mut entries = BTreeMap::<_, Vec<_>>::new();
    outline
        .iter()
        .for_each(|it| entries.entry(it.page).or_default().push(it));
    let mut blocks = Vec::from_iter(pages.iter().enumerate().map(|(number, page)| {
        let headings = bookmarked(&page.lines, &entries.remove(&number).unwrap_or_default());
        blocks(&page.lines, &headings, spacing)
    }));
    find_headings(&mut blocks, body_size);

    let lines = pages.iter().flat_map(|page| &page.lines);
    // The first and the last word of a line may be halves.
    let words = lines.flat_map(|it| it.text.split(' ').skip(1));
    let words = BTreeSet::from_iter(words.filter(|it| !it.ends_with('-')).map(bare));
    for (blocks, page) in blocks.into_iter().zip(&pages) {
        writer.begin_page();
        for block in blocks {
            block.lines[0]
                .rows
                .iter()
                .for_each(|it| writer.paragraph(it));
            let text = joined(block.lines, &words);
            match block.level {
                Some(level) => writer.heading(level, &text),
                None => writer.paragraph(&text),
            }
        }
        page.fields.iter().for_each(|it| writer.paragraph(it));
    }
}

/// The headings that bookmarks name: by first line, the number of lines and the level.
fn bookmarked(lines: &[Line], entries: &[&Entry]) -> BTreeMap<usize, (usize, usize)> {
    let letters = |text: &str| {
        String::from_iter(
            text.chars()
                .filter(|it| it.is_alphabetic())
                .flat_map(char::to_lowercase),
        )
    };
    let mut headings = BTreeMap::new();
    let texts = Vec::from_iter(
        lines
            .iter()
            .filter(|_| !entries.is_empty())
            .map(|it| letters(&it.text)),
    );
    for entry in entries {
        let title = letters(&entry.title);
        let spans =
            (0..lines.len()).flat_map(|at| (1..=HEADING_LINES).map(move |count| (at, count)));
        let matching = spans.filter(|&(at, count)| {
            texts.get(at..at + count).is_some_and(|texts| {
                !headings.contains_key(&at)
                    && texts.iter().all(|it| !it.is_empty())
                    && texts.concat() == title
            })
        });
        // A header or a list of contents may have the same words, in smaller type.
        let best = matching
            .min_by_key(|(at, _)| (u32::MAX - rounded(lines[*at].size), !lines[*at].is_bold));
        headings.extend(best.map(|(at, count)| (at, (count, entry.level))));
    }
    headings
}

fn blocks<'a>(
    lines: &'a [Line],
    headings: &BTreeMap<usize, (usize, usize)>,
    usual: f64,
) -> Vec<Block<'a>> {
    let continues = |at: usize| {
        let (line, next) = (&lines[at - 1], &lines[at]);
        let is_alike =
            (line.size - next.size).abs() < 0.08 * line.size && line.is_bold == next.is_bold;
        let indent = match line.right_edge.zip(next.right_edge) {
            Some((edge, next_edge)) => edge - next_edge,
            None => next.start.x - line.start.x,
        };
        let is_indented = indent > 0.8 * line.size && line.text.ends_with('.');
        is_alike
            && line.is_turned == next.is_turned
            && line.rows.is_empty()
            && next.rows.is_empty()
            && !is_indented
            && (0.0..usual + 0.2).contains(&spacing(line, next))
            && !headings.contains_key(&at)
    };
    let (mut blocks, mut start) = (Vec::new(), 0);
    while start < lines.len() {
        let heading = headings.get(&start);
        let end = match heading {
            Some((count, _)) => start + count,
            None => (start + 1..lines.len())
                .find(|at| !continues(*at))
                .unwrap_or(lines.len()),
        };
        blocks.push(Block {
            lines: &lines[start..end],
            level: heading.map(|(_, level)| *level),
        });
        start = end;
    }
    blocks
}

/// Gives levels to the headings that no bookmark names, by the size of their type.
fn find_headings(pages: &mut [Vec<Block<'_>>], body_size: f64) {
    let size = |block: &Block<'_>| rounded(block.lines[0].size);
    let bookmarked = pages
        .iter()
        .flatten()
        .filter_map(|it| Some((size(it), it.level?)));
    let bookmarked = BTreeSet::from_iter(bookmarked);
    let is_heading = |block: &Block<'_>| {
        let (first, last) = (&block.lines[0], &block.lines[block.lines.len() - 1]);
        let characters = || block.lines.iter().flat_map(|it| it.text.chars());
        let is_bold = first.is_bold && block.lines.len() == 1 && first.size >= 0.95 * body_size;
        block.level.is_none()
            && !first.is_turned
            && (first.size >= HEADING_SCALE * body_size || (is_bold && bookmarked.is_empty()))
            && block.lines.len() <= HEADING_LINES
            && characters().count() <= HEADING_CHARACTERS
            && characters().filter(|it| it.is_alphabetic()).count() >= 2
            && !last.text.ends_with(['.', ',', ';'])
            && !block
                .lines
                .iter()
                .any(|it| it.has_cells || it.text.contains(" . .") || it.text.contains("...."))
    };
    let mut uses = BTreeMap::new();
    for block in pages.iter().flatten().filter(|it| is_heading(it)) {
        *uses.entry(size(block)).or_insert(0_usize) += 1;
    }
    let level = |size: u32| {
        if let Some((_, level)) = bookmarked.iter().find(|it| it.0 == size) {
            return *level;
        }
        if !bookmarked.is_empty() {
            return 1 + bookmarked
                .iter()
                .filter(|it| it.0 > size)
                .map(|it| it.1)
                .max()
                .unwrap_or(0);
        }
        // The many sizes of a title page share one level.
        let larger = || uses.iter().filter(|(other, _)| **other > size);
        1 + larger().filter(|(_, uses)| **uses > 1).count()
            + usize::from(larger().any(|(_, uses)| *uses == 1))
    };
    for block in pages.iter_mut().flatten().filter(|it| is_heading(it)) {
        block.level = Some(level(size(block)));
    }
}

fn bare(word: &str) -> String {
    word.trim_matches(|it: char| !it.is_alphanumeric())
        .to_lowercase()
}

/// Undoes the wrapping of full lines. Short lines, items and rows keep their breaks.
fn joined(lines: &[Line], words: &BTreeSet<String>) -> String {
    let width = lines.iter().map(|it| it.width).fold(0.0, f64::max);
    let mut text = lines[0].text.clone();
    for (line, next) in lines.iter().zip(&lines[1..]) {
        let last = line.text.rsplit(' ').next().unwrap_or_default();
        let first = next.text.split(' ').next().unwrap_or_default();
        let is_number = first
            .strip_suffix(['.', ')'])
            .is_some_and(|it| it.parse::<u8>().is_ok());
        let is_item = is_number || matches!(first, "•" | "-" | "*" | "◦");
        let is_full = line.width > 0.8 * width && line.width > 15.0 * line.size;
        if let Some(half) = last
            .strip_suffix('-')
            .filter(|it| it.ends_with(char::is_alphabetic))
        {
            let (left, right) = (bare(half), bare(first));
            let is_compound = !words.contains(&format!("{left}{right}"))
                && (words.contains(&format!("{left}-{right}"))
                    || (words.contains(&left) && words.contains(&right)));
            if first.starts_with(char::is_lowercase) && !is_compound {
                text.pop();
            }
        } else if is_item || !is_full || line.has_cells || next.has_cells {
            text.push('\n');
        } else if !(last.ends_with(is_unspaced) && first.starts_with(is_unspaced)) {
            text.push(' ');
        }
        text += &next.text;
    }
    text
}
