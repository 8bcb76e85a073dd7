//! Finds tables by the positions of their texts. A PDF file records no cells, and nothing for an empty one.
//!
//! A table is a row of names (`header`) and the rows beneath it, whose texts `columns` assigns to those
//! names. `records` then joins the lines of wrapped cells. A table that reaches the end of its page
//! goes on where the next page has texts in the same places. Text that has no header stays as it is.

mod columns;
mod header;
mod records;

use std::collections::{BTreeMap, BTreeSet};

use self::columns::Columns;
use super::lines::{Line, Page, Piece, Role};
use crate::table::is_value;

/// Texts whose baselines are nearer are in one row.
const ROW_SHIFT_EM: f64 = 0.35;
/// A larger distance between two rows ends a table.
const ROW_GAP_EM: f64 = 4.0;
/// Rows that may stand beneath a table that goes on on the next page.
const ROWS_AFTER_TABLE: usize = 8;
/// So many full lines, one beneath the other, are a column of prose.
const PROSE_LINES: usize = 8;
const PROSE_LINE_BYTES: usize = 25;

/// A piece of a line, in coordinates in which reading begins at the left.
#[derive(Clone)]
struct Text {
    text: String,
    left: f64,
    right: f64,
    y: f64,
    size: f64,
    is_bold: bool,
    is_value: bool,
    is_running: bool,
    /// Its line and its position in that, which is the order of drawing.
    source: (usize, usize),
    /// The same for the pieces that were joined to it.
    joined: Vec<(usize, usize)>,
}

impl Text {
    /// Takes in the next text of its row, if both are one: parts of a word that were drawn apart, or a
    /// currency sign at the left of its cell and the amount at the right.
    fn join(&mut self, next: &Self) -> bool {
        let gap = (next.left - self.right) / self.size;
        let is_sign = next.is_value && matches!(self.text.as_str(), "$" | "€" | "£" | "¥");
        if is_sign && gap < 6.0 {
            self.left = next.left;
        } else if !(-0.3..0.12).contains(&gap) || (self.is_value && next.is_value) {
            return false;
        }
        self.text += &next.text;
        (self.right, self.is_value) = (next.right, is_value(&self.text));
        self.joined.push(next.source);
        true
    }
}

/// The texts on one baseline, from the left.
struct Row {
    texts: Vec<Text>,
    y: f64,
    size: f64,
}

impl Row {
    fn is_bold(&self) -> bool {
        self.texts.iter().all(|it| it.is_bold)
    }

    /// The distance from the row above, in font sizes.
    fn gap(&self, above: &Self) -> f64 {
        (self.y - above.y) / self.size.max(above.size)
    }
}

/// Replaces the lines of each table by one that has its rows.
pub(super) fn find(pages: &mut [Page]) {
    let mut open = None;
    for page in pages {
        let (mut tables, mut carried) = (Vec::new(), open.take());
        for rows in regions(page) {
            let mut at = 0;
            while at < rows.len() {
                let Some(table) = Found::at(&rows[at..], carried.as_ref()) else {
                    at += 1;
                    continue;
                };
                let (start, body) = (at, at + table.header_rows);
                at = body + table.body_rows;
                let mut written = records::write(&rows[body..at], &table.columns);
                let header = table.columns.names();
                if carried
                    .take()
                    .is_none_or(|it: Columns| it.names() != header)
                {
                    written.insert(0, header);
                }
                let texts = rows[start..at].iter().flat_map(|it| &it.texts);
                let taken = texts.flat_map(|it| it.joined.iter().chain([&it.source]));
                let taken = Vec::from_iter(taken.copied());
                // A header may be drawn with the page's frame, long before its rows.
                tables.push((rows[body].texts[0].source.0, taken, written));
                open = (rows.len() - at <= ROWS_AFTER_TABLE).then_some(table.columns);
            }
        }
        replace(page, tables);
    }
}

struct Found {
    columns: Columns,
    header_rows: usize,
    body_rows: usize,
}

impl Found {
    /// The table that begins with the first of these rows. `carried` is that of the page before.
    fn at(rows: &[Row], carried: Option<&Columns>) -> Option<Self> {
        // A cell that wraps may begin above the others, which are then drawn before it.
        let full = rows
            .iter()
            .take(records::RECORD_LINES)
            .find(|it| it.texts.len() > 1);
        let full = full.filter(|it| it.texts[0].source <= rows[0].texts[0].source);
        let full = full.filter(|it| it.gap(&rows[0]) < ROW_GAP_EM && !rows[0].texts[0].is_running);
        if let Some((carried, _)) = carried
            .zip(full)
            .filter(|(it, row)| it.are_continued_by(row))
        {
            let (mut columns, body_rows) = (carried.clone(), body_length(rows, None, carried));
            columns.learn(&rows[..body_rows]);
            return (body_rows > 0).then_some(Self {
                columns,
                header_rows: 0,
                body_rows,
            });
        }
        let (header, rest) = rows.split_at(header::length(rows)?);
        let mut columns = Columns::new(header::names(header));
        let body = &rest[..body_length(rest, header.last(), &columns)];
        if let Some(carried) = carried.filter(|it| it.is_at(&columns)) {
            columns = carried.clone();
        } else if !header::stands_out(header, body, &columns) {
            return None;
        }
        columns.learn(body);
        (!body.is_empty() && !columns.are_too_few_for(body)).then_some(Self {
            columns,
            header_rows: header.len(),
            body_rows: body.len(),
        })
    }
}

/// How many of the rows belong to a table with these columns.
fn body_length(rows: &[Row], header: Option<&Row>, columns: &Columns) -> usize {
    let (mut length, mut widest_gap, mut wide_lines) = (0, 0.0_f64, 0);
    // By column, how many more numbers than words it has.
    let mut balance = vec![0; columns.len()];
    for (at, row) in rows.iter().enumerate() {
        let above = at.checked_sub(1).map(|it| &rows[it]).or(header);
        let gap = above.map_or(0.0, |it| row.gap(it));
        let is_apart = at > 1 && gap > 1.3 * widest_gap;
        let is_single = row.texts.len() == 1;
        let is_wide = row.texts.iter().any(|it| columns.is_crossed_by(it));
        let has_value = row.texts.iter().any(|it| it.is_value);
        wide_lines = if is_wide && !has_value {
            wide_lines + 1
        } else {
            0
        };
        let is_misplaced = |it: &Text| {
            let is_words =
                !it.is_value && it.text.chars().filter(|it| it.is_alphabetic()).count() > 3;
            is_words
                && columns
                    .beneath(it)
                    .is_some_and(|it| it > 0 && balance[it] > 1)
        };
        let misplaced = row.texts.iter().filter(|it| is_misplaced(it)).count();
        let is_next_header = !is_single
            && header::is_names(row)
            && ((row.is_bold() && (is_apart || row.texts.len() > 2))
                || row.texts.len() > columns.len() + 1
                || (misplaced > 1
                    && misplaced + 1 >= balance.iter().filter(|it| **it > 1).count()));
        if gap > ROW_GAP_EM
            || row.texts.iter().all(|it| it.is_running)
            || (is_single && row.size > 1.14 * rows[0].size.max(header.map_or(0.0, |it| it.size)))
            || wide_lines > 1
            || is_next_header
            || (is_apart && (misplaced > 0 || (is_wide && !has_value)))
        {
            break;
        }
        for text in &row.texts {
            if let Some(column) = columns.beneath(text) {
                balance[column] += if text.is_value { 1 } else { -1 };
            }
        }
        let is_wrapped = length == at && at > 0 && gap < records::LINE_GAP_EM && !is_wide;
        if !is_single || is_wrapped {
            (length, widest_gap) = (at + 1, widest_gap.max(gap));
        }
    }
    length
}

/// The rows of each column of prose, and of what crosses those columns. Most pages have one region.
fn regions(page: &Page) -> Vec<Vec<Row>> {
    let lines = Vec::from_iter(page.lines.iter().enumerate().filter(|it| !it.1.is_turned));
    let gutters = gutters(&Vec::from_iter(lines.iter().map(|it| it.1)));
    let is_rtl = 2 * lines.iter().filter(|it| it.1.right_edge.is_some()).count() > lines.len();
    let mut regions = BTreeMap::<_, Vec<Text>>::new();
    for (number, line) in lines {
        let (left, right) = extent(line);
        let side = |x: f64| gutters.iter().filter(|it| **it < x).count();
        let is_upright = line.direction.x > 0.9;
        let texts =
            (line.pieces.iter().enumerate()).map(|(at, it)| text(it, (number, at), line, is_rtl));
        regions
            .entry((is_upright, side(left), side(right)))
            .or_default()
            .extend(texts);
    }
    regions.into_values().map(rows).collect()
}

fn text(piece: &Piece, source: (usize, usize), line: &Line, is_rtl: bool) -> Text {
    let (left, right) = match is_rtl {
        true => (-piece.right, -piece.left),
        false => (piece.left, piece.right),
    };
    let has_leader = piece.text.ends_with("....") || piece.text.ends_with(". . .");
    let leader: &[char] = if has_leader { &['.', ' '] } else { &[] };
    let text = piece.text.trim_end_matches(leader);
    Text {
        text: text.to_owned(),
        left,
        right,
        y: piece.y,
        size: piece.size,
        is_bold: piece.is_bold,
        is_value: is_value(text),
        is_running: line.role != Role::Text,
        source,
        joined: Vec::new(),
    }
}

fn extent(line: &Line) -> (f64, f64) {
    let widen = |(left, right): (f64, f64), it: &Piece| (left.min(it.left), right.max(it.right));
    line.pieces.iter().fold((f64::MAX, f64::MIN), widen)
}

/// The positions just beside each narrow column of prose.
fn gutters(lines: &[&Line]) -> Vec<f64> {
    let extents = || lines.iter().map(|it| extent(it));
    let left = extents().map(|it| it.0).fold(f64::MAX, f64::min);
    let right = extents().map(|it| it.1).fold(f64::MIN, f64::max);
    let is_next = |line: &&Line, next: &&Line| {
        let ((left, right), (next_left, next_right)) = (extent(line), extent(next));
        let is_prose = |it: &Line| !it.has_cells && it.text.len() >= PROSE_LINE_BYTES;
        is_prose(line)
            && is_prose(next)
            && (left - next_left).abs() < 2.0 * line.size
            && (right - next_right).abs() < 0.25 * (right - left)
    };
    let mut gutters = Vec::<f64>::new();
    for run in lines.chunk_by(is_next).filter(|it| it.len() >= PROSE_LINES) {
        let start = run.iter().map(|it| extent(it).0).fold(f64::MAX, f64::min);
        let end = run.iter().map(|it| extent(it).1).fold(f64::MIN, f64::max);
        let (width, size) = (end - start, run[0].size);
        if width > 0.55 * (right - left) {
            continue;
        }
        for x in [start - 0.6 * size, end + 0.6 * size] {
            let has_room = (x - left).min(right - x) > 0.8 * width;
            let is_new = gutters.iter().all(|it| (it - x).abs() > 0.5 * width);
            gutters.extend((has_room && is_new).then_some(x));
        }
    }
    gutters
}

fn rows(mut texts: Vec<Text>) -> Vec<Row> {
    texts.retain(|it| !it.text.is_empty());
    texts.sort_by(|a, b| a.y.total_cmp(&b.y));
    let mut rows = Vec::<Row>::new();
    for text in texts {
        match rows.last_mut() {
            Some(row) if text.y - row.y < ROW_SHIFT_EM * row.size.max(text.size) => {
                row.size = row.size.max(text.size);
                row.texts.push(text);
            }
            _ => rows.push(Row {
                y: text.y,
                size: text.size,
                texts: vec![text],
            }),
        }
    }
    for row in &mut rows {
        row.texts.sort_by(|a, b| a.left.total_cmp(&b.left));
        row.texts.dedup_by(|next, text| text.join(next));
    }
    rows
}

/// The line at which it goes, the pieces that it takes, and its text.
type Replacement = (usize, Vec<(usize, usize)>, Vec<String>);

fn replace(page: &mut Page, tables: Vec<Replacement>) {
    let (mut taken, mut written) = (BTreeSet::new(), BTreeMap::<_, Vec<_>>::new());
    for (line, pieces, rows) in tables {
        taken.extend(pieces);
        written.entry(line).or_default().extend(rows);
    }
    for (number, mut line) in std::mem::take(&mut page.lines).into_iter().enumerate() {
        let pieces = std::mem::take(&mut line.pieces);
        if let Some(rows) = written.remove(&number) {
            page.lines.push(Line {
                text: String::new(),
                rows,
                has_cells: true,
                role: Role::Text,
                ..line.clone()
            });
        }
        let rest = (pieces.iter().enumerate()).filter(|(at, _)| !taken.contains(&(number, *at)));
        let rest = Vec::from_iter(rest.map(|(_, it)| it.text.as_str()));
        if rest.len() < pieces.len() {
            line.text = rest.join(" ");
        }
        if line.text.contains(|it| it != '.' && it != ' ') || rest.len() == pieces.len() {
            page.lines.push(line);
        }
    }
}
