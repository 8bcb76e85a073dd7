//! The tables of an RTF document. It has no columns: each row gives the right edges of its cells.

use crate::markdown::Writer;
use crate::table::{Shape, Table};

#[derive(Clone, Copy, Default)]
struct Definition {
    right: i32,
    continues_left: bool,
    continues_above: bool,
}

#[derive(Clone, Default)]
struct Layout {
    left: i32,
    cells: Vec<Definition>,
    is_header: bool,
}

/// The text of each cell, and whether it is bold.
type Texts = Vec<(String, bool)>;

#[derive(Default)]
pub(super) struct Rows {
    /// It applies until the next one, and may come before or after a row's text.
    layout: Layout,
    next: Definition,
    texts: Texts,
    rows: Vec<(Texts, Layout)>,
}

impl Rows {
    /// Takes a control word that may describe a row.
    pub fn describe(&mut self, word: &str, value: i32) {
        match word {
            "trowd" => self.layout = Layout::default(),
            "trleft" => self.layout.left = value,
            "trhdr" => self.layout.is_header = true,
            "clmrg" => self.next.continues_left = true,
            "clvmrg" => self.next.continues_above = true,
            "cellx" => self.layout.cells.push(Definition {
                right: value,
                ..std::mem::take(&mut self.next)
            }),
            _ => {}
        }
    }

    pub fn is_in_row(&self) -> bool {
        !self.texts.is_empty()
    }

    pub fn end_cell(&mut self, text: String, is_bold: bool) {
        self.texts.push((text, is_bold));
    }

    pub fn end_row(&mut self) {
        if self.is_in_row() {
            let texts = std::mem::take(&mut self.texts);
            self.rows.push((texts, self.layout.clone()));
        }
    }

    pub fn write(&mut self, writer: &mut Writer) {
        self.end_row();
        let rows = std::mem::take(&mut self.rows);
        let Some((_, widest)) = rows.iter().max_by_key(|it| it.1.cells.len()) else {
            return;
        };
        let lefts = [widest.left]
            .into_iter()
            .chain(widest.cells.iter().map(|it| it.right));
        let middles = Vec::from_iter(
            lefts
                .zip(&widest.cells)
                .map(|(left, it)| left.midpoint(it.right)),
        );
        let mut table = Table::default();
        for (texts, layout) in &rows {
            let mut column = 0;
            for (at, (text, is_bold)) in texts.iter().enumerate() {
                let cell = layout.cells.get(at).copied().unwrap_or_default();
                if cell.continues_left && text.trim().is_empty() {
                    continue;
                }
                if cell.continues_above {
                    table.repeat_above(column);
                }
                let merged = layout
                    .cells
                    .iter()
                    .skip(at + 1)
                    .take_while(|it| it.continues_left);
                let merged = Vec::from_iter(merged);
                let right = merged.last().map_or(cell.right, |it| it.right);
                let columns = match layout.cells.len() == middles.len() {
                    true => 1 + merged.len(),
                    false => middles
                        .partition_point(|it| *it < right)
                        .saturating_sub(column),
                };
                let shape = Shape {
                    columns,
                    rows: 1,
                    is_bold: *is_bold,
                };
                column = table.place(column, text, shape);
            }
            table.end_row(layout.is_header);
        }
        table.write(writer);
    }
}
