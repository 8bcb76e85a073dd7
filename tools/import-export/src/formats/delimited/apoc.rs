//! The single CSV file of Neo4j's APOC: the columns of nodes, then those of relationships, and rows
//! that fill either the ones or the others.

use std::ops::Range;
use std::sync::Arc;

use crate::formats::header::{Column, Role};
use crate::formats::records::Kind;
use crate::formats::table::{Cell, ReadRows, Row, Rows, Table};

const NODE: [(&str, Role); 2] = [("_id", Role::Id), ("_labels", Role::Labels)];
pub(super) const EDGE: [(&str, Role); 3] = [
    ("_start", Role::From),
    ("_end", Role::To),
    ("_type", Role::Relation),
];

/// With `useTypes`, a heading has a type after a colon.
fn starts_with(columns: &[Column], fixed: &[(&str, Role)]) -> bool {
    let names = columns.iter().filter_map(|it| it.heading.split(':').next());
    names.take(fixed.len()).eq(fixed.iter().map(|it| it.0))
}

fn mark(columns: &mut [Column], fixed: &[(&str, Role)]) {
    for (column, (name, role)) in columns.iter_mut().zip(fixed) {
        *column = Column::marked(name, *role);
    }
}

/// For a file that has only relationships.
pub(super) fn mark_edges(columns: &mut [Column]) {
    if starts_with(columns, &EDGE) {
        mark(columns, &EDGE);
    }
}

pub(super) fn is_export(columns: &[Column]) -> bool {
    starts_with(columns, &EDGE) || start_of_edges(columns).is_some()
}

/// The position of `_start`, if these are the columns of such a file.
pub(super) fn start_of_edges(columns: &[Column]) -> Option<usize> {
    if !starts_with(columns, &NODE) {
        return None;
    }
    (0..columns.len()).find(|at| starts_with(&columns[*at..], &EDGE))
}

pub(super) fn split(table: Table, start: usize, wanted: Option<Kind>) -> Vec<Table> {
    let table = Arc::new(table);
    let part = |kind: Kind| {
        let (range, fixed): (Range<usize>, &[(&str, Role)]) = match kind {
            Kind::Memories => (0..start, &NODE),
            Kind::Edges => (start..table.columns.len(), &EDGE),
        };
        let mut columns = table.columns[range.clone()].to_vec();
        mark(&mut columns, fixed);
        let whole = Arc::clone(&table);
        Table {
            layout: table.layout,
            description: format!("{}, as APOC writes it", table.description),
            columns,
            rows: Box::new(move || {
                Ok(Box::new(Part {
                    rows: (whole.rows)()?,
                    kind,
                    start,
                    columns: range.clone(),
                }))
            }),
        }
    };
    let kinds = [Kind::Memories, Kind::Edges].into_iter();
    kinds
        .filter(|kind| wanted.is_none_or(|it| it == *kind))
        .map(part)
        .collect()
}

/// The rows and columns of one kind.
struct Part {
    rows: Rows,
    kind: Kind,
    /// The position of `_start`.
    start: usize,
    columns: Range<usize>,
}

impl ReadRows for Part {
    fn read(&mut self, row: &mut Row) -> std::io::Result<bool> {
        while self.rows.read(row)? {
            let is_edge = (row.cells.get(self.start)).is_some_and(|it| *it != Cell::Empty);
            if is_edge == (self.kind == Kind::Edges) {
                row.cells.truncate(self.columns.end);
                row.cells.drain(..self.columns.start);
                return Ok(true);
            }
        }
        Ok(false)
    }
}
