//! Tables as text. Each value is written with the name of its column, as in `Date: 3 May | Debit: 9.00`,
//! so a row keeps its meaning in whichever chunk it lands.
//!
//! A reader places cells in a [`Table`], and `header` decides which rows name the columns. Without a
//! header, values keep their positions between `|`.

mod header;
mod markdown;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;

pub(crate) use self::header::{is_value, is_year};
pub use self::markdown::label_tables;
use crate::markdown::{Writer, one_line};
use crate::{CONVERTED_TEXT_BYTES_MAX, Error};

/// Bytes of a column's name that `add` repeats before each value.
const COLUMN_LABEL_BYTES_MAX: usize = 100;
/// Columns that `add` lets one merged cell cover.
const MERGED_COLUMNS_MAX: usize = 1_000;
/// Without a header, a cell with more text lays out the page, so its paragraphs stay apart.
const LONG_CELL_BYTES: usize = 200;
/// A cell across more columns is a remark, and gets none of their names.
const NAMED_COLUMNS: usize = 3;

/// How likely a format's tables are to begin with a header that nothing marks.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Header {
    /// Tables also lay out pages.
    Possible,
    #[default]
    Likely,
    Expected,
}

#[derive(Clone, Copy)]
pub(crate) struct Shape {
    pub columns: usize,
    pub rows: usize,
    pub is_bold: bool,
}

impl Shape {
    pub const PLAIN: Self = Self {
        columns: 1,
        rows: 1,
        is_bold: false,
    };
}

#[derive(Clone)]
struct Cell {
    /// On one line.
    text: Rc<str>,
    /// The text with its line breaks, if it is long.
    paragraphs: Option<Rc<str>>,
    columns: Range<usize>,
    is_bold: bool,
}

impl Cell {
    fn overlaps(&self, other: &Self) -> bool {
        self.columns.start < other.columns.end && other.columns.start < self.columns.end
    }
}

#[derive(Default)]
struct Row {
    /// Those with text, from the left.
    cells: Vec<Cell>,
    /// The file says that it is a header.
    is_marked: bool,
    /// The empty rows before it.
    gap: usize,
    /// The columns that its cells cover, also the empty ones.
    width: usize,
    before: Vec<Block>,
}

pub(crate) enum Block {
    NewPage,
    /// No blank line separates it from the one before.
    Item(String),
    Paragraph(String),
}

impl Block {
    pub fn write(&self, writer: &mut Writer) {
        match self {
            Self::NewPage => writer.begin_page(),
            Self::Item(text) => writer.item(text),
            Self::Paragraph(text) => writer.paragraph(text),
        }
    }
}

#[derive(Default)]
pub(crate) struct Table {
    header: Header,
    rows: Vec<Row>,
    current: Row,
    /// The number of the current row.
    number: usize,
    /// The cells that reach into later rows, by first column, with the row before which they end.
    merged: BTreeMap<usize, (Cell, usize)>,
    /// By column. They outlast [`Self::blocks`], so a table may be written in parts.
    labels: BTreeMap<usize, String>,
    /// The texts of each row of the header.
    header_rows: BTreeSet<Vec<Rc<str>>>,
    /// Whether the rows since an empty one may belong to another table, and so get no names.
    is_in_doubt: bool,
    header_width: usize,
    bytes: usize,
}

impl Table {
    pub fn new(header: Header) -> Self {
        Self {
            header,
            ..Self::default()
        }
    }

    /// Puts a cell into the current row, and returns the column after it.
    pub fn place(&mut self, column: usize, text: &str, shape: Shape) -> usize {
        let end = column.saturating_add(shape.columns.clamp(1, MERGED_COLUMNS_MAX));
        let cell = Cell {
            text: one_line(text).into(),
            paragraphs: (text.trim().len() > LONG_CELL_BYTES).then(|| text.into()),
            columns: column..end,
            is_bold: shape.is_bold,
        };
        self.current.width = end;
        if shape.rows > 1 {
            let last = self.number.saturating_add(shape.rows);
            self.merged.insert(column, (cell.clone(), last));
        }
        if !cell.text.is_empty() {
            self.bytes += cell.text.len();
            self.current.cells.push(cell);
        }
        end
    }

    /// Merges a cell of the current row with the one above it.
    pub fn repeat_above(&mut self, column: usize) {
        let above = self.rows.last().filter(|_| self.current.gap == 0);
        let mut cells = above.iter().flat_map(|row| &row.cells);
        let cell = cells.find(|it| it.columns.start == column).cloned();
        self.current.cells.extend(cell);
    }

    /// The first column from this one that no cell of an earlier row covers.
    pub fn free_column(&self, mut column: usize) -> usize {
        while let Some((_, (cell, _))) = self.merged.range(..=column).next_back()
            && cell.columns.contains(&column)
        {
            column = cell.columns.end;
        }
        column
    }

    pub fn end_merged_cells(&mut self) {
        self.merged.clear();
    }

    /// Has the block written before the current row, or after the table if no row follows.
    pub fn insert(&mut self, block: Block) {
        self.current.before.push(block);
    }

    pub fn end_row(&mut self, is_marked: bool) {
        if self.current.cells.is_empty() {
            return self.skip_rows(1);
        }
        self.push_row(is_marked);
        self.advance(1);
    }

    /// Makes a row of the cells so far. Further cells may follow in the same row of the grid.
    pub fn interrupt_row(&mut self) {
        if !self.current.cells.is_empty() {
            self.push_row(false);
        }
    }

    fn push_row(&mut self, is_marked: bool) {
        let mut row = std::mem::take(&mut self.current);
        row.is_marked = is_marked;
        let merged = self.merged.values().map(|(cell, _)| cell);
        row.cells
            .extend(merged.filter(|it| !it.text.is_empty()).cloned());
        row.cells.sort_by_key(|it| it.columns.start);
        row.cells.dedup_by_key(|it| it.columns.start);
        self.rows.push(row);
    }

    pub fn skip_rows(&mut self, count: usize) {
        if self.merged.is_empty() {
            self.current.gap = self.current.gap.saturating_add(count);
        }
        self.advance(count);
    }

    fn advance(&mut self, rows: usize) {
        self.number = self.number.saturating_add(rows);
        self.merged.retain(|_, (_, end)| *end > self.number);
    }

    pub fn has_marked_header(&self) -> bool {
        !self.labels.is_empty() || self.rows.iter().take(3).any(|it| it.is_marked)
    }

    /// Fails as soon as the cells alone are too long.
    pub fn check_size(&self) -> Result<(), Error> {
        match self.bytes > CONVERTED_TEXT_BYTES_MAX {
            true => Err(Error::TextSize),
            false => Ok(()),
        }
    }

    pub fn write(&mut self, writer: &mut Writer) {
        self.blocks().iter().for_each(|it| it.write(writer));
    }

    /// Takes the rows that have ended.
    pub fn blocks(&mut self) -> Vec<Block> {
        let mut rows = std::mem::take(&mut self.rows);
        let cells = rows.iter().flat_map(|row| &row.cells);
        let starts = Vec::from_iter(BTreeSet::from_iter(cells.map(|it| it.columns.start)));
        let (mut blocks, mut header, mut likelihood) = (Vec::new(), 0..0, self.header);
        // A double-spaced file has an empty line after every row.
        let spacing = rows
            .iter()
            .skip(1)
            .map(|it| it.gap)
            .min()
            .filter(|_| rows.len() > 2);
        let mut follows_gap = false;
        for row in &mut rows {
            row.gap = row.gap.saturating_sub(spacing.unwrap_or(0));
        }
        for at in 0..rows.len() {
            blocks.append(&mut rows[at].before);
            let row = &rows[at];
            let (has_labels, is_body) = (!self.labels.is_empty(), at >= header.end);
            if is_body && has_labels && self.header_rows.contains(&texts(row)) {
                (follows_gap, self.is_in_doubt) = (false, false);
                continue;
            }
            follows_gap = is_body && has_labels && (follows_gap || row.gap > 0);
            let mut found = None;
            // A single cell is a title or a note, so the next wider row decides.
            if follows_gap && (row.cells.len() > 1 || row.is_marked) {
                found = header::find_next(&rows[header.end..at], &rows[at..]);
                self.is_in_doubt |= !header::has_amounts(row);
                follows_gap = false;
            } else if is_body && (at == 0 || row.is_marked || row.gap > 0 && !has_labels) {
                found = header::find(&rows[at..], (!has_labels).then_some(likelihood));
            }
            if let Some(found) = found {
                header = at + found.start..at + found.end;
                self.name_columns(&rows[header.clone()]);
            }
            // Titles are narrow. After rows of data, an empty row need not begin a table.
            if row.cells.len() > 2 {
                likelihood = Header::Possible;
            }
            // In CSV, a separator without quotes has moved the values after it.
            let is_shifted = self.header == Header::Expected
                && row
                    .cells
                    .iter()
                    .any(|it| it.columns.start >= self.header_width);
            if at < header.end
                || self.labels.is_empty()
                || follows_gap
                || self.is_in_doubt
                || is_shifted
            {
                unlabelled(row, &starts, &mut blocks);
            } else {
                // The chunker keeps a paragraph whole if it fits.
                blocks.push(Block::Paragraph(self.labelled(row)));
            }
        }
        blocks.append(&mut self.current.before);
        blocks
    }

    fn name_columns(&mut self, header: &[Row]) {
        let mut names = BTreeMap::<usize, Vec<&str>>::new();
        for cell in header.iter().flat_map(|row| &row.cells) {
            for column in cell.columns.clone() {
                names.entry(column).or_default().push(&cell.text);
            }
        }
        let labels = names.into_iter().map(|(column, mut names)| {
            names.dedup();
            (column, label(&names.join(" ")))
        });
        (self.labels, self.is_in_doubt) = (labels.collect(), false);
        self.header_width = header.iter().map(|it| it.width).max().unwrap_or(0);
        self.header_rows = header.iter().map(texts).collect();
    }

    fn labelled(&self, row: &Row) -> String {
        let cells = row.cells.iter().map(|cell| {
            let labels = self.labels.range(cell.columns.clone());
            let labels = Vec::from_iter(labels.map(|(_, it)| it.as_str()));
            with_labels(labels, &cell.text, row.cells.len() == 1)
        });
        Vec::from_iter(cells).join(" | ")
    }
}

fn texts(row: &Row) -> Vec<Rc<str>> {
    row.cells.iter().map(|it| Rc::clone(&it.text)).collect()
}

/// `starts` are the columns in which any cell of the table begins.
fn unlabelled(row: &Row, starts: &[usize], blocks: &mut Vec<Block>) {
    let has_paragraphs =
        |cell: &Cell| (cell.paragraphs.as_ref()).is_some_and(|it| it.trim().contains('\n'));
    if row.cells.iter().any(has_paragraphs) {
        let texts = (row.cells.iter()).map(|it| it.paragraphs.as_ref().unwrap_or(&it.text));
        let paragraphs = texts.flat_map(|it| it.split("\n\n"));
        return blocks.extend(paragraphs.map(|it| Block::Paragraph(it.to_owned())));
    }
    let (mut line, mut position) = (String::new(), 0);
    for cell in &row.cells {
        let next = starts.partition_point(|it| *it < cell.columns.start);
        line.extend([&*" | ".repeat(next - position), &*cell.text]);
        position = next;
    }
    blocks.push(Block::Item(line));
}

/// A column's name as it stands before each value.
pub(crate) fn label(name: &str) -> String {
    let name = name.trim_end_matches([':', '：', ' ']);
    match name.len() > COLUMN_LABEL_BYTES_MAX {
        true => format!(
            "{}…",
            &name[..name.floor_char_boundary(COLUMN_LABEL_BYTES_MAX)]
        ),
        false => name.to_owned(),
    }
}

/// A cell after the names of the columns that it covers. A merged cell that is alone in its row
/// is the title of a section.
pub(crate) fn with_labels(mut labels: Vec<&str>, text: &str, is_alone: bool) -> String {
    labels.retain(|it| !it.is_empty());
    labels.dedup();
    match labels.len() {
        count @ 1..=NAMED_COLUMNS if count == 1 || !is_alone => {
            format!("{}: {text}", labels.join(" / "))
        }
        _ => text.to_owned(),
    }
}
