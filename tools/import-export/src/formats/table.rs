//! What every reader makes of its file: named columns, and rows that can be read repeatedly.

use std::io;

use serde_json::Value;

use super::decode::invalid;
use super::header::Column;
use super::records::Kind;

pub(super) const TABLE_COLUMNS_MAX: usize = 8_192;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Cell {
    Empty,
    /// Text whose type depends on its column.
    Text(String),
    /// A value whose type the file states.
    Value(Value),
    /// A missing value, except as a weight or confidence.
    NotANumber,
    /// Rejects its row for this reason, unless the column is skipped.
    Bad(String),
}

#[derive(Debug, Default)]
pub(super) struct Row {
    /// The line on which it starts; in Parquet, the number of the row.
    pub line: u64,
    /// Empty cells at the end may be left out.
    pub cells: Vec<Cell>,
    /// The row as the file has it, if it is text.
    pub raw: String,
    /// Why the row as a whole is rejected.
    pub problem: Option<String>,
    pub is_undirected: bool,
}

pub(super) trait ReadRows {
    /// Replaces `row` by the next one, and may reuse its buffers. Returns false at the end.
    fn read(&mut self, row: &mut Row) -> io::Result<bool>;
}

impl<I: Iterator<Item = io::Result<Row>>> ReadRows for I {
    fn read(&mut self, row: &mut Row) -> io::Result<bool> {
        Ok(self.next().transpose()?.map(|next| *row = next).is_some())
    }
}

pub(super) type Rows = Box<dyn ReadRows>;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    Delimited { separator: u8 },
    EdgeList,
    GraphMl(Kind),
    Parquet,
}

pub(super) struct Table {
    pub layout: Layout,
    /// The format and its dialect, for people.
    pub description: String,
    pub columns: Vec<Column>,
    /// Starts a pass. Passes share the position in the file, so they must not overlap.
    pub rows: Box<dyn Fn() -> io::Result<Rows> + Send + Sync>,
}

pub(super) fn check_width(columns: usize) -> io::Result<()> {
    match columns <= TABLE_COLUMNS_MAX {
        true => Ok(()),
        false => Err(invalid(format!(
            "it has more than {TABLE_COLUMNS_MAX} columns; remove some"
        ))),
    }
}
