//! OpenDocument spreadsheets (.ods) and presentations (.odp).
//!
//! A cell holds its text as it is shown, beside its value. calamine reports only the value.

use std::collections::{BTreeMap, BTreeSet};

use roxmltree::Node;

use crate::archive::{Archive, Local as _, parse};
use crate::markdown::{Writer, one_line};
use crate::scripts::{self, Script};
use crate::table::{Shape, Table};
use crate::{Converted, Error, Format, sheet, slides};

pub(crate) fn convert(archive: &mut Archive<'_>, format: Format) -> Result<Converted, Error> {
    let manifest = archive.optional("META-INF/manifest.xml")?;
    if manifest.contains("encryption-data") {
        return Err(Error::Encrypted);
    }
    let (content, named) = (
        archive.required("content.xml")?,
        archive.optional("styles.xml")?,
    );
    let metadata = archive.optional("meta.xml")?;
    let (content, named, metadata) = (parse(&content)?, parse(&named)?, parse(&metadata)?);
    let mut reader = Reader::default();
    let automatic = content.root_element().child("automatic-styles");
    let parents = [named.root_element().child("styles"), automatic];
    (parents.into_iter().flatten()).for_each(|it| reader.read_styles(it));

    let body = content.root_element().child("body");
    let body = body.and_then(|it| it.child("spreadsheet").or(it.child("presentation")));
    let body = body.ok_or(Error::OtherFormat(format))?;
    for node in body.children() {
        match node.tag_name().name() {
            "table"
                if !reader
                    .hidden
                    .contains(node.get("style-name").unwrap_or_default()) =>
            {
                let mut table = reader.table(node)?;
                sheet::write(
                    node.get("name").unwrap_or_default(),
                    &mut table,
                    &mut reader.writer,
                );
            }
            "page" => reader.slide(node)?,
            _ => {}
        }
    }
    let converted = reader.writer.finish(metadata.root().text_of("title"))?;
    let has_images = body.has_tag_name("presentation") && body.all("image").next().is_some();
    match converted.text.is_empty() && has_images {
        true => Err(Error::Scanned),
        false => Ok(converted),
    }
}

#[derive(Default)]
struct Reader<'a> {
    writer: Writer,
    /// The names of styles.
    bold: BTreeSet<&'a str>,
    hidden: BTreeSet<&'a str>,
    scripts: BTreeMap<&'a str, Script>,
}

impl<'a> Reader<'a> {
    fn read_styles(&mut self, parent: Node<'a, 'a>) {
        for (style, name) in parent
            .children()
            .filter_map(|it| Some((it, it.get("name")?)))
        {
            let setting = |key| style.children().find_map(|it| it.get(key));
            let inherits = style
                .get("parent-style-name")
                .is_some_and(|it| self.bold.contains(it));
            if setting("font-weight").map_or(inherits, |it| it == "bold") {
                self.bold.insert(name);
            }
            self.hidden
                .extend((setting("display") == Some("false")).then_some(name));
            let script = setting("text-position").and_then(|it| match it.as_bytes() {
                [b's', b'u', b'b', ..] | [b'-', ..] => Some(Script::Lowered),
                [b's' | b'1'..=b'9', ..] => Some(Script::Raised),
                _ => None,
            });
            self.scripts.extend(script.map(|it| (name, it)));
        }
    }

    fn slide(&mut self, page: Node<'a, 'a>) -> Result<(), Error> {
        self.writer.begin_page();
        let title = page.children().find(|it| it.get("class") == Some("title"));
        if let Some(title) = title {
            let text = self.text(title);
            slides::write_title(&text, &mut self.writer);
        }
        let mut shapes = page.children().filter(|it| Some(*it) != title);
        shapes.try_for_each(|it| self.shape(it))
    }

    fn shape(&mut self, node: Node<'a, 'a>) -> Result<(), Error> {
        let is_running = matches!(
            node.get("class"),
            Some("page-number" | "date-time" | "footer" | "header")
        );
        match node.tag_name().name() {
            _ if is_running => {}
            "annotation" => {}
            "notes" => {
                let frames = node
                    .children()
                    .filter(|it| matches!(it.get("class"), Some("notes") | None));
                let text = String::from_iter(frames.map(|it| self.text(it)));
                slides::write_notes(&text, &mut self.writer);
            }
            "table" => self.table(node)?.write(&mut self.writer),
            "p" | "h" => {
                let text = self.text(node);
                match node.parent().is_some_and(|it| it.has_tag_name("list-item")) {
                    true if !text.trim().is_empty() => {
                        self.writer.item(&format!("- {}", text.trim()))
                    }
                    _ => self.writer.paragraph(&text),
                }
            }
            _ => node.children().try_for_each(|it| self.shape(it))?,
        }
        Ok(())
    }

    fn table(&self, node: Node<'a, 'a>) -> Result<Table, Error> {
        let mut table = Table::default();
        let is_styled = node.get("use-first-row-styles") == Some("true");
        let is_own =
            |row: &Node<'_, '_>| row.ancestors().find(|it| it.has_tag_name("table")) == Some(node);
        for (position, row) in node.all("table-row").filter(is_own).enumerate() {
            let cells = self.cells(row);
            let repeats = count(row, "number-rows-repeated");
            if cells.is_empty() {
                table.skip_rows(repeats);
                continue;
            }
            for _ in 0..repeats {
                for (columns, text, shape) in &cells {
                    for column in columns.clone() {
                        table.place(column, text, *shape);
                        table.check_size()?;
                    }
                }
                table.end_row(is_styled && position == 0);
            }
        }
        Ok(table)
    }

    /// Those with text, each with the columns in which it is repeated.
    fn cells(&self, row: Node<'a, 'a>) -> Vec<(std::ops::Range<usize>, String, Shape)> {
        let (mut cells, mut column) = (Vec::new(), 0_usize);
        for cell in row.children().filter(Node::is_element) {
            let columns = column..column.saturating_add(count(cell, "number-columns-repeated"));
            column = columns.end;
            if !cell.has_tag_name("table-cell") {
                continue;
            }
            let mut text = self.text(cell);
            if !cell.has_children() {
                // Libraries write only the value.
                let keys = [
                    "string-value",
                    "date-value",
                    "time-value",
                    "boolean-value",
                    "value",
                ];
                let value = keys.into_iter().find_map(|it| cell.get(it));
                text += value.unwrap_or_default();
            }
            let style = cell
                .get("style-name")
                .or(row.get("default-cell-style-name"));
            let shape = Shape {
                columns: count(cell, "number-columns-spanned"),
                rows: count(cell, "number-rows-spanned"),
                is_bold: style.is_some_and(|it| self.bold.contains(it)),
            };
            if !one_line(&text).is_empty() {
                cells.push((columns, text, shape));
            }
        }
        cells
    }

    fn text(&self, node: Node<'a, 'a>) -> String {
        let mut text = String::new();
        self.inline(node, None, &mut text);
        text
    }

    fn inline(&self, node: Node<'a, 'a>, script: Option<Script>, text: &mut String) {
        let own = node.get("style-name").filter(|_| node.has_tag_name("span"));
        let script = own.and_then(|it| self.scripts.get(it)).copied().or(script);
        match node.tag_name().name() {
            "" if node.is_text() => {
                let piece = node.text().unwrap_or_default().replace('\n', " ");
                scripts::push(text, script.as_slice(), &piece);
            }
            "s" | "tab" => text.push(' '),
            "line-break" => text.push('\n'),
            "annotation" | "desc" | "binary-data" => {}
            name => {
                node.children().for_each(|it| self.inline(it, script, text));
                text.extend(matches!(name, "p" | "h").then_some('\n'));
            }
        }
    }
}

fn count(node: Node<'_, '_>, attribute: &str) -> usize {
    node.get(attribute)
        .and_then(|it| it.parse().ok())
        .unwrap_or(1)
}
