//! The tables of a text that is Markdown already. They stay tables, and every line keeps its number.

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};

use super::label;
use crate::CONVERTED_TEXT_BYTES_MAX;

/// A shorter table fits one chunk, together with its header.
const SHORT_TABLE_BYTES: usize = 320;

/// Puts the name of its column before each value of a long table. A text that would become too long
/// is returned unchanged.
#[must_use]
pub fn label_tables(text: String) -> String {
    if !text.contains('|') {
        return text;
    }
    let (mut labelled, mut copied) = (String::new(), 0);
    let (mut labels, mut column) = (Vec::<String>::new(), 0);
    let (mut is_long, mut is_in_head) = (false, false);
    for (event, range) in Parser::new_ext(&text, Options::ENABLE_TABLES).into_offset_iter() {
        match event {
            Event::Start(Tag::Table(_)) => {
                (is_long, is_in_head) = (range.len() > SHORT_TABLE_BYTES, true);
                labels.clear();
            }
            Event::End(TagEnd::TableHead) => is_in_head = false,
            Event::Start(Tag::TableRow) => column = 0,
            Event::Start(Tag::TableCell) if is_in_head => labels.push(name(&text[range])),
            Event::Start(Tag::TableCell) if is_long => {
                let value = text[range.clone()].trim_start();
                let label = labels.get(column).filter(|it| !it.is_empty());
                if let Some(label) = label.filter(|_| !value.is_empty()) {
                    let start = range.end - value.len();
                    labelled.extend([&text[copied..start], label, ": "]);
                    copied = start;
                }
                column += 1;
            }
            _ => {}
        }
        if labelled.len() + text.len() - copied > CONVERTED_TEXT_BYTES_MAX {
            return text.clone();
        }
    }
    labelled + &text[copied..]
}

/// The words of a header's cell, without markup that could pair with that of a value.
fn name(cell: &str) -> String {
    let mut words = String::new();
    // After a word, the cell cannot begin a heading or a list.
    for event in Parser::new(&format!("a {cell}")) {
        match event {
            Event::Text(text) | Event::Code(text) => words += &text,
            Event::InlineHtml(_) => words.push(' '),
            _ => {}
        }
    }
    let words = Vec::from_iter(words.split_whitespace().skip(1)).join(" ");
    let name = label(&words).replace('|', "\\|");
    // A row need not begin with a bar.
    match name.starts_with(['#', '>', '-', '+', '*', '`', '<']) {
        true => format!("\\{name}"),
        false => name,
    }
}
