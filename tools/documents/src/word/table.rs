//! The tables of a Word document.

use roxmltree::Node;

use super::{Body, PAGE_BREAK, is_on, is_shown};
use crate::archive::Local as _;
use crate::table::{Block, Shape, Table};

impl<'a> Body<'a> {
    pub(super) fn table(&mut self, node: Node<'a, 'a>) -> Vec<Block> {
        let (mut table, outer) = (Table::default(), std::mem::take(&mut self.due));
        for row in elements(node, "tr") {
            self.row(row, &mut table);
            self.due.drain(..).for_each(|it| table.insert(it));
        }
        self.due = outer;
        table.blocks()
    }

    /// A row stays whole, on the page on which it begins. Each of its cells may mark the same page break.
    fn row(&mut self, row: Node<'a, 'a>, table: &mut Table) {
        let mut column = number(row, "trPr", "gridBefore").unwrap_or(0);
        let (mut breaks, mut has_moved) = (0, false);
        for cell in elements(row, "tc") {
            let mut text = String::new();
            self.inline(cell, &mut text);
            breaks = breaks.max(text.matches(PAGE_BREAK).count());
            has_moved |= text.trim_start_matches('\n').starts_with(PAGE_BREAK);
            let merge = setting(cell, "tcPr", "vMerge");
            if merge.is_some_and(|it| it.get("val") != Some("restart")) {
                table.repeat_above(column);
            }
            let shape = Shape {
                columns: number(cell, "tcPr", "gridSpan").unwrap_or(1),
                rows: 1,
                is_bold: is_bold(cell),
            };
            column = table.place(column, &text.replace(PAGE_BREAK, ""), shape);
        }
        if has_moved {
            table.insert(Block::NewPage);
        }
        table.end_row(setting(row, "trPr", "tblHeader").is_some_and(is_on));
        (usize::from(has_moved)..breaks).for_each(|_| table.insert(Block::NewPage));
    }
}

/// The children of this name, also those within content controls.
fn elements<'a>(parent: Node<'a, 'a>, name: &str) -> Vec<Node<'a, 'a>> {
    let children = parent.children().filter(|it| is_shown(*it));
    let found = children.flat_map(|it| match it.tag_name().name() == name {
        true => vec![it],
        false => elements(it, name),
    });
    found.collect()
}

fn setting<'a>(node: Node<'a, 'a>, properties: &str, name: &str) -> Option<Node<'a, 'a>> {
    node.child(properties)?.child(name)
}

fn number(node: Node<'_, '_>, properties: &str, name: &str) -> Option<usize> {
    node.child(properties)?
        .child(name)?
        .get("val")?
        .parse()
        .ok()
}

fn is_bold<'a>(cell: Node<'a, 'a>) -> bool {
    let mut runs = cell
        .all("r")
        .filter(|it| !it.text_of("t").trim().is_empty());
    runs.all(|run| setting(run, "rPr", "b").is_some_and(is_on))
}
