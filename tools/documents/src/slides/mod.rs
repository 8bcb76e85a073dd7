//! Presentations. Each slide is a page: its title, its shapes in their order, and the speaker's notes.

mod chart;

use std::collections::BTreeMap;

use roxmltree::Node;

use crate::archive::{Archive, Local as _, parse};
use crate::format::COMPOUND_MAGIC;
use crate::markdown::Writer;
use crate::math::Equation;
use crate::office::{self, Relationship};
use crate::scripts::{self, Script};
use crate::table::{Shape, Table};
use crate::{Converted, Error, Format, open_document};

pub(crate) fn convert(bytes: &[u8]) -> Result<Converted, Error> {
    if bytes.starts_with(COMPOUND_MAGIC) {
        return Err(if office::has_stream(bytes, "EncryptedPackage") {
            Error::Encrypted
        } else if office::has_stream(bytes, "PowerPoint Document") {
            Error::OldPowerPoint
        } else {
            Error::OtherFormat(Format::Slides)
        });
    }
    let mut archive = Archive::open(bytes, Format::Slides)?;
    if archive.has("content.xml") {
        return open_document::convert(&mut archive, Format::Slides);
    }
    let path = office::main_part(&mut archive, "ppt/presentation.xml")?;
    let presentation = archive
        .text(&path)?
        .ok_or(Error::OtherFormat(Format::Slides))?;
    let presentation = parse(&presentation)?;
    let parts = office::relationships(&mut archive, &path)?;
    let (mut writer, mut has_images) = (Writer::default(), false);
    let list = presentation.root_element().child("sldIdLst");
    for entry in list.iter().flat_map(|it| it.all("sldId")) {
        // It has two attributes of this name.
        let id = (entry.attributes()).find(|it| it.name() == "id" && it.namespace().is_some());
        let part = id.and_then(|it| parts.get(it.value()));
        let part = part.ok_or_else(|| Error::damaged("a slide is missing"))?;
        let xml = archive.required(&part.path)?;
        let xml = parse(&xml)?;
        has_images |= xml.root().all("blip").next().is_some();
        let mut slide = Slide {
            parts: office::relationships(&mut archive, &part.path)?,
            archive: &mut archive,
            writer: &mut writer,
        };
        slide.write(xml.root_element())?;
    }
    match writer.finish(&office::title(&mut archive)?)? {
        converted if converted.text.is_empty() && has_images => Err(Error::Scanned),
        converted => Ok(converted),
    }
}

/// The title of the first slide is that of the presentation.
pub(crate) fn write_title(text: &str, writer: &mut Writer) {
    writer.heading(writer.pages().min(2), text);
}

pub(crate) fn write_notes(text: &str, writer: &mut Writer) {
    if !text.trim().is_empty() {
        writer.paragraph(&format!("Notes: {}", text.trim()));
    }
}

struct Slide<'a, 'b> {
    archive: &'a mut Archive<'b>,
    writer: &'a mut Writer,
    parts: BTreeMap<String, Relationship>,
}

impl Slide<'_, '_> {
    fn write(&mut self, slide: Node<'_, '_>) -> Result<(), Error> {
        self.writer.begin_page();
        let is_title = |it: &Node<'_, '_>| matches!(role(*it), Some("title" | "ctrTitle"));
        let title = slide.all("sp").find(is_title);
        write_title(&title.map(text).unwrap_or_default(), self.writer);
        self.shapes(slide, title)?;
        if let Some(part) = self.parts.values().find(|it| it.kind == "notesSlide") {
            let notes = self.archive.optional(&part.path)?;
            let notes = parse(&notes)?;
            let shapes = notes.root().all("sp");
            let shapes = shapes.filter(|it| matches!(role(*it), Some("body") | None));
            write_notes(&String::from_iter(shapes.map(text)), self.writer);
        }
        Ok(())
    }

    fn shapes(&mut self, parent: Node<'_, '_>, title: Option<Node<'_, '_>>) -> Result<(), Error> {
        for node in parent
            .children()
            .filter(|it| Some(it.id()) != title.map(|it| it.id()))
        {
            match node.tag_name().name() {
                // A fallback repeats the choice before it.
                "Fallback" | "extLst" => {}
                "sp" if matches!(role(node), Some("sldNum" | "dt" | "ftr" | "hdr")) => {}
                "sp" => self.writer.paragraph(&text(node)),
                "tbl" => table(node).write(self.writer),
                "chart" => {
                    let xml = self.part(node.get("id"))?;
                    chart::write(parse(&xml)?.root(), self.writer);
                }
                // SmartArt.
                "relIds" => {
                    let xml = self.part(node.get("dm"))?;
                    self.writer.paragraph(&text(parse(&xml)?.root()));
                }
                _ => self.shapes(node, title)?,
            }
        }
        Ok(())
    }

    fn part(&mut self, id: Option<&str>) -> Result<String, Error> {
        let part = id.and_then(|it| self.parts.get(it));
        self.archive.optional(part.map_or("", |it| &it.path))
    }
}

/// The type of the placeholder that a shape fills.
fn role<'a>(shape: Node<'a, '_>) -> Option<&'a str> {
    shape
        .child("nvSpPr")?
        .child("nvPr")?
        .child("ph")?
        .get("type")
}

fn is_on(node: Node<'_, '_>, attribute: &str) -> bool {
    matches!(node.get(attribute), Some("1" | "true"))
}

fn table(node: Node<'_, '_>) -> Table {
    let mut table = Table::default();
    let has_header = node.child("tblPr").is_some_and(|it| is_on(it, "firstRow"));
    for (position, row) in node.all("tr").enumerate() {
        for (column, cell) in row.all("tc").enumerate() {
            let span = |name| cell.get(name).and_then(|it| it.parse().ok()).unwrap_or(1);
            let is_bold = |run: Node<'_, '_>| run.child("rPr").is_some_and(|it| is_on(it, "b"));
            let shape = Shape {
                columns: span("gridSpan"),
                rows: span("rowSpan"),
                is_bold: cell.all("r").all(is_bold),
            };
            if !is_on(cell, "hMerge") && !is_on(cell, "vMerge") {
                table.place(column, &text(cell), shape);
            }
        }
        table.end_row(has_header && position == 0);
    }
    table
}

/// Each paragraph is a line.
fn text(shape: Node<'_, '_>) -> String {
    let mut text = String::new();
    inline(shape, &mut text);
    text
}

fn inline(parent: Node<'_, '_>, text: &mut String) {
    for node in parent.children() {
        match node.tag_name().name() {
            "Fallback" => {}
            "t" if node.first_element_child().is_none() => {
                let shift = parent.child("rPr").and_then(|it| it.get("baseline"));
                let script = shift.and_then(|it| match it.as_bytes() {
                    [b'-', ..] => Some(Script::Lowered),
                    [b'1'..=b'9', ..] => Some(Script::Raised),
                    _ => None,
                });
                scripts::push(text, script.as_slice(), node.text().unwrap_or_default());
            }
            "br" => text.push('\n'),
            "oMath" => {
                let mut equation = Equation::default();
                read_equation(node, &mut equation);
                *text += &equation.finish_omml();
            }
            name => {
                inline(node, text);
                text.extend((name == "p").then_some('\n'));
            }
        }
    }
}

fn read_equation(parent: Node<'_, '_>, equation: &mut Equation) {
    for node in parent.children() {
        match node.tag_name().name() {
            "" | "rPr" => {}
            "t" => equation.text(node.text().unwrap_or_default()),
            name => {
                let depth = equation.depth();
                equation.open(name);
                equation.text(node.get("val").unwrap_or_default());
                read_equation(node, equation);
                equation.close_to(depth);
            }
        }
    }
}
