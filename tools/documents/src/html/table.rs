//! An open `table` element. Its cells may hold data, or whole parts of a page.

use crate::markdown::Writer;
use crate::table::{Header, Shape, Table};

struct Cell {
    text: String,
    column: usize,
    shape: Shape,
    is_th: bool,
}

pub(super) struct OpenTable {
    table: Table,
    cell: Option<Cell>,
    next_column: usize,
    /// Whether the current row has text in a `th`, and in a `td`.
    has_th: bool,
    has_td: bool,
    is_in_head: bool,
}

impl OpenTable {
    pub fn new() -> Self {
        Self {
            table: Table::new(Header::Possible),
            cell: None,
            next_column: 0,
            has_th: false,
            has_td: false,
            is_in_head: false,
        }
    }

    /// No cell reaches from one group of rows into the next.
    pub fn begin_group(&mut self, is_head: bool) {
        self.table.end_merged_cells();
        self.is_in_head = is_head;
    }

    pub fn begin_cell(&mut self, is_th: bool, columns: usize, rows: usize) {
        self.end_cell();
        self.cell = Some(Cell {
            text: String::new(),
            column: self.table.free_column(self.next_column),
            shape: Shape {
                columns,
                // Zero stands for all further rows.
                rows: if rows == 0 { usize::MAX } else { rows },
                is_bold: true,
            },
            is_th,
        });
    }

    pub fn is_in_cell(&self) -> bool {
        self.cell.is_some()
    }

    /// Whether a heading or code belongs to the current cell, and not to the page.
    pub fn holds_data(&self) -> bool {
        (self.cell.as_ref()).is_some_and(|it| it.is_th || self.table.has_marked_header())
    }

    pub fn note_plain_text(&mut self) {
        if let Some(cell) = &mut self.cell {
            cell.shape.is_bold &= cell.is_th;
        }
    }

    /// Adds a paragraph or an item to the current cell.
    pub fn push(&mut self, text: &str, is_item: bool) {
        if let Some(cell) = &mut self.cell {
            cell.text
                .extend([if is_item { "\n" } else { "\n\n" }, text]);
        }
    }

    fn place(&mut self) {
        if let Some(cell) = &mut self.cell {
            let text = std::mem::take(&mut cell.text);
            self.has_th |= cell.is_th && !text.is_empty();
            self.has_td |= !cell.is_th && !text.is_empty();
            self.next_column = self.table.place(cell.column, &text, cell.shape);
        }
    }

    pub fn end_cell(&mut self) {
        self.place();
        self.cell = None;
    }

    pub fn end_row(&mut self) {
        self.end_cell();
        if self.next_column > 0 {
            self.table
                .end_row(self.is_in_head || (self.has_th && !self.has_td));
        }
        (self.next_column, self.has_th, self.has_td) = (0, false, false);
    }

    /// Writes what has been read, so that another block can follow it. The row goes on afterwards.
    pub fn write(&mut self, writer: &mut Writer) {
        // The copies of a merged cell would repeat a part of the page.
        if let Some(cell) = self
            .cell
            .as_mut()
            .filter(|_| !self.table.has_marked_header())
        {
            cell.shape.rows = 1;
        }
        self.place();
        self.table.interrupt_row();
        self.table.write(writer);
    }
}
