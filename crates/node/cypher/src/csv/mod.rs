//! The rows of `LOAD CSV`.
//!
//! Cypher tells an empty cell, which is null, from `""`, and Neo4j's files escape quotes in two ways.
//! [`engram_encoding::rows`] reads both, and says why no library does.
//!
//! What must hold: one row is in memory at a time; a row that could be misread is an error that names its line.

mod scanner;
#[cfg(test)]
mod tests;

use std::io::Read;
use std::sync::Arc;

use self::scanner::Scanner;
use crate::error::{Error, ErrorKind, Result};
use crate::value::{Map, Value, excerpt};

pub(crate) struct Rows<R> {
    scanner: Scanner<R>,
    with_headers: bool,
    /// In the order of their names. Empty until the first row is read.
    columns: Vec<Column>,
}

struct Column {
    name: Arc<str>,
    position: usize,
    /// The index that pandas writes has no name.
    is_named: bool,
}

fn malformed(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Argument, "InvalidCsv", message)
}

impl<R: Read> Rows<R> {
    pub fn new(source: R, with_headers: bool, delimiter: Option<char>) -> Self {
        Self {
            scanner: Scanner::new(source, delimiter, with_headers),
            with_headers,
            columns: Vec::new(),
        }
    }

    /// The line on which the latest row begins, from 1.
    pub fn line(&self) -> i64 {
        self.scanner.first_line()
    }

    /// A map with headers, and a list without. `cover` is told the memory in use before it grows.
    pub fn next(&mut self, cover: &mut dyn FnMut(usize) -> Result<()>) -> Result<Option<Value>> {
        let Some(mut cells) = self.scanner.next(cover)? else {
            return Ok(None);
        };
        if !self.with_headers {
            return Ok(Some(cells.into()));
        }
        if self.columns.is_empty() {
            self.columns = columns(&cells)?;
            return self.next(cover);
        }
        let width = self.columns.len();
        if cells.iter().skip(width).any(|it| !it.is_null()) {
            return Err(malformed(format!(
                "the row has {} cells, but the header has {width}; put double quotes around a cell that holds the delimiter, name every column, and remove any title above the header",
                cells.len()
            )));
        }
        let entries = self.columns.iter().filter_map(|column| {
            let cell = cells
                .get_mut(column.position)
                .map(std::mem::take)
                .unwrap_or_default();
            (column.is_named || !cell.is_null()).then(|| (Arc::clone(&column.name), cell))
        });
        Ok(Some(Map::from_iter(entries).into()))
    }
}

fn columns(header: &[Value]) -> Result<Vec<Column>> {
    fn name_of(cell: &Value) -> Option<&str> {
        cell.as_str().map(str::trim).filter(|it| !it.is_empty())
    }
    // Spreadsheets pad a title, and save formatted but empty columns.
    let last = header.iter().rposition(|it| name_of(it).is_some());
    let header = &header[..=last.unwrap_or(0)];
    let mut columns = Vec::from_iter(header.iter().enumerate().map(|(position, cell)| {
        let name = name_of(cell);
        Column {
            name: name.map_or_else(|| format!("column{}", position + 1).into(), Arc::from),
            position,
            is_named: name.is_some(),
        }
    }));
    columns.sort_by(|a, b| a.name.cmp(&b.name));
    match columns.windows(2).find(|it| it[0].name == it[1].name) {
        Some(same) => Err(malformed(format!(
            "two columns are named {}; rename one, or read the file without WITH HEADERS",
            excerpt(&same[0].name)
        ))),
        None => Ok(columns),
    }
}
