//! Word (.docx): the body with its tracked changes accepted, and each note after its paragraph.
//!
//! The format has no fixed pages, but Word marks where it last broke them. These marks are used only
//! if they add up to the number of pages that Word recorded.

mod styles;
mod table;

use std::collections::BTreeMap;

use roxmltree::Node;

use self::styles::Styles;
pub(crate) use self::styles::level_of_style;
use crate::archive::{Archive, Local as _, parse, resolve};
use crate::format::COMPOUND_MAGIC;
use crate::markdown::{Writer, one_line};
use crate::math::Equation;
use crate::table::Block;
use crate::{Converted, Error, Format, office, scripts};

/// Stands for a page break in a paragraph's text. XML cannot contain it.
const PAGE_BREAK: char = '\x0c';

pub(crate) fn convert(bytes: &[u8]) -> Result<Converted, Error> {
    if bytes.starts_with(COMPOUND_MAGIC) {
        return Err(compound_file(bytes));
    }
    let mut archive = Archive::open(bytes, Format::Word)?;
    let path = office::main_part(&mut archive, "word/document.xml")?;
    let document = archive.required(&path)?;
    let document = parse(&document)?;
    let content = document.root_element().child("body");
    let content = content.ok_or(Error::OtherFormat(Format::Word))?;
    let mut part = |name| archive.optional(&resolve(&path, name));
    let (styles, numbering) = (part("styles.xml")?, part("numbering.xml")?);
    let (footnotes, endnotes) = (part("footnotes.xml")?, part("endnotes.xml")?);
    let (core, application) = (part("/docProps/core.xml")?, part("/docProps/app.xml")?);
    let (styles, numbering) = (parse(&styles)?, parse(&numbering)?);
    let (footnotes, endnotes) = (parse(&footnotes)?, parse(&endnotes)?);
    let notes = footnotes
        .root()
        .all("footnote")
        .chain(endnotes.root().all("endnote"));
    let notes = notes.filter_map(|it| Some(((it.tag_name().name(), it.get("id")?), it)));

    let mut body = Body {
        styles: Styles::new(styles.root(), numbering.root()),
        notes: notes.collect(),
        ..Body::default()
    };
    body.writer.begin_page();
    body.blocks(content);
    let pages = parse(&application)?.root().text_of("Pages").parse();
    let has_pages = body.was_laid_out && pages == Ok(body.writer.pages());
    let mut converted = body.writer.finish(parse(&core)?.root().text_of("title"))?;
    if !has_pages {
        converted.page_lines.clear();
    }
    let has_images = content
        .all("blip")
        .chain(content.all("imagedata"))
        .next()
        .is_some();
    match converted.text.is_empty() && has_images {
        true => Err(Error::Scanned),
        false => Ok(converted),
    }
}

/// Tells by the names of its streams what a compound file is.
fn compound_file(bytes: &[u8]) -> Error {
    let has_stream = |name| office::has_stream(bytes, name);
    if has_stream("EncryptedPackage") {
        Error::Encrypted
    } else if has_stream("WordDocument") {
        Error::OldWord
    } else {
        Error::OtherFormat(Format::Word)
    }
}

#[derive(Default)]
struct Body<'a> {
    writer: Writer,
    styles: Styles<'a>,
    /// The notes that nothing has referred to yet, by element name and id.
    notes: BTreeMap<(&'a str, &'a str), Node<'a, 'a>>,
    notes_seen: usize,
    /// The notes and the nested tables of the current block.
    due: Vec<Block>,
    /// Whether Word has marked a page break of its own.
    was_laid_out: bool,
    /// Word may or may not mark a break that the author made.
    is_after_manual_break: bool,
}

impl<'a> Body<'a> {
    fn blocks(&mut self, parent: Node<'a, 'a>) {
        for node in parent.children().filter(|it| is_shown(*it)) {
            match node.tag_name().name() {
                "p" => self.paragraph(node),
                "oMath" => {
                    let mut text = String::new();
                    self.inline_element(node, &mut text);
                    self.writer.paragraph(&text);
                }
                "tbl" => (self.table(node).iter()).for_each(|it| it.write(&mut self.writer)),
                _ => self.blocks(node),
            }
            for block in self.due.drain(..) {
                block.write(&mut self.writer);
            }
        }
    }

    fn paragraph(&mut self, paragraph: Node<'a, 'a>) {
        let (level, mut marker) = (
            self.styles.heading_level(paragraph),
            self.styles.marker(paragraph),
        );
        let mut text = String::new();
        self.inline(paragraph, &mut text);
        for (position, part) in text.split(PAGE_BREAK).enumerate() {
            if position > 0 {
                self.writer.begin_page();
            }
            if part.trim().is_empty() {
                continue;
            }
            match (level, marker.take()) {
                (Some(level), marker) => self
                    .writer
                    .heading(level, &(marker.unwrap_or_default() + part)),
                (None, Some(marker)) => self.writer.item(&(marker + part)),
                (None, None) => self.writer.paragraph(part),
            }
        }
    }

    fn inline(&mut self, parent: Node<'a, 'a>, text: &mut String) {
        for node in parent.children().filter(|it| is_shown(*it)) {
            self.inline_element(node, text);
        }
    }

    fn inline_element(&mut self, node: Node<'a, 'a>, text: &mut String) {
        match node.tag_name().name() {
            "t" => {
                self.is_after_manual_break = false;
                let piece = node.text().unwrap_or_default().replace('\n', " ");
                self.push(node, &piece, text);
            }
            "tab" | "ptab" => text.push(' '),
            "noBreakHyphen" => self.push(node, "-", text),
            "br" if node.get("type") == Some("page") => {
                self.is_after_manual_break = true;
                text.push(PAGE_BREAK);
            }
            "br" | "cr" => text.push('\n'),
            "lastRenderedPageBreak" => {
                self.was_laid_out = true;
                let is_new = !std::mem::take(&mut self.is_after_manual_break);
                text.extend(is_new.then_some(PAGE_BREAK));
            }
            "footnoteReference" => self.note("footnote", node, text),
            "endnoteReference" => self.note("endnote", node, text),
            // Of a cell, a note or a text box.
            "p" => {
                text.push('\n');
                self.inline(node, text);
                text.push('\n');
            }
            // In a cell or a text box, which counts its page breaks.
            "tbl" => {
                for block in self.table(node) {
                    match block {
                        Block::NewPage => text.push(PAGE_BREAK),
                        block => self.due.push(block),
                    }
                }
            }
            "oMath" => {
                let (mut equation, mut after) = (Equation::default(), String::new());
                self.equation(node, &mut equation, &mut after);
                // Displayed equations stand on lines of their own.
                let is_displayed = node.parent().is_some_and(|it| it.has_tag_name("oMathPara"));
                let end = if is_displayed { "\n" } else { "" };
                text.extend([end, &equation.finish_omml(), &after, end]);
            }
            _ => self.inline(node, text),
        }
    }

    /// Appends the text of an element of a run.
    fn push(&self, node: Node<'a, 'a>, piece: &str, text: &mut String) {
        let script = node.parent().and_then(|run| self.styles.script(run));
        scripts::push(text, script.as_slice(), piece);
    }

    /// The notes and page breaks within the equation go to `after`.
    fn equation(&mut self, parent: Node<'a, 'a>, equation: &mut Equation, after: &mut String) {
        for node in parent.children().filter(|it| is_shown(*it)) {
            match node.tag_name().name() {
                "t" => {
                    self.is_after_manual_break = false;
                    equation.text(&node.text().unwrap_or_default().replace('\n', " "));
                }
                "footnoteReference" | "endnoteReference" | "lastRenderedPageBreak" => {
                    self.inline_element(node, after);
                }
                "br" if node.get("type") == Some("page") => self.inline_element(node, after),
                "br" | "tab" => equation.text(" "),
                name => {
                    let depth = equation.depth();
                    equation.open(name);
                    equation.text(node.get("val").unwrap_or_default());
                    self.equation(node, equation, after);
                    equation.close_to(depth);
                }
            }
        }
    }

    fn note(&mut self, kind: &'a str, reference: Node<'a, 'a>, text: &mut String) {
        if let Some(note) = reference
            .get("id")
            .and_then(|id| self.notes.remove(&(kind, id)))
        {
            self.notes_seen += 1;
            let mut content = format!("[{}] ", self.notes_seen);
            *text += content.trim_end();
            self.inline(note, &mut content);
            self.due.push(Block::Paragraph(one_line(&content)));
        }
    }
}

fn is_on(switch: Node<'_, '_>) -> bool {
    !matches!(switch.get("val"), Some("0" | "false" | "off"))
}

fn is_shown(node: Node<'_, '_>) -> bool {
    match node.tag_name().name() {
        // A fallback repeats the choice before it.
        "" | "del" | "moveFrom" | "Fallback" | "pPr" | "rPr" | "rt" => false,
        // A run of an equation has two sets of properties.
        "r" => !(node.children().filter(|it| it.has_tag_name("rPr")))
            .any(|it| it.child("vanish").is_some_and(is_on)),
        _ => true,
    }
}
