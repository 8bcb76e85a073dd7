//! PDF: from glyphs to lines (`content`, `lines`), and from lines to headings and paragraphs (`layout`).
//!
//! Text is read in the order in which it is drawn. Programs draw columns one after the other, so that
//! is more often right than an order by position. Only right-to-left lines are sorted (`bidi`),
//! and tables are read by position (`tables`).

mod bidi;
mod content;
mod fields;
mod layout;
mod lines;
mod outline;
mod streams;
mod tables;

use hayro_font::hayro_syntax::object::{Name, Object};
use hayro_font::hayro_syntax::{LoadPdfError, Pdf};

use self::content::Interpreter;
use crate::markdown::{Writer, one_line};
use crate::{Converted, Error, Format, SNIFFED_BYTES};

pub(crate) fn convert(bytes: Vec<u8>) -> Result<Converted, Error> {
    let head = &bytes[..bytes.len().min(SNIFFED_BYTES)];
    if memchr::memmem::find(head, b"%PDF-").is_none() {
        return Err(Error::OtherFormat(Format::Pdf));
    }
    // The parser would repair an interrupted download, and silently lose its last pages.
    let last = |text: &[u8]| memchr::memmem::rfind(&bytes, text);
    if last(b"%%EOF").max(last(b"startxref")).max(last(b"trailer")) <= last(b"endobj") {
        return Err(Error::damaged("its end is missing"));
    }
    let pdf = Pdf::new(bytes).map_err(|error| match error {
        LoadPdfError::Decryption(_) => Error::Encrypted,
        LoadPdfError::Invalid => Error::damaged("its pages cannot be found"),
    })?;
    let mut interpreter = Interpreter::new();
    // Pages and fonts may be stored in such streams, and the parser skips those that it cannot read.
    for stream in pdf.objects().into_iter().filter_map(Object::into_stream) {
        let kind = stream.dict().get::<Name<'_>>("Type");
        if kind.is_some_and(|it| it.as_str() == "ObjStm") {
            interpreter.unpack(&stream, "a part of its structure")?;
        }
    }
    let pages = pdf.pages().iter().map(|page| interpreter.page(page));
    let mut pages: Vec<_> = pages.collect::<Result<_, _>>()?;
    if interpreter.unmapped_glyphs > interpreter.glyphs / 2 {
        return Err(Error::UnmappedFonts);
    }
    layout::mark_running_lines(&mut pages);
    let scanned = (1..).zip(&pages).filter(|(_, page)| page.is_scanned());
    let scanned_pages = Vec::from_iter(scanned.map(|(number, _)| number));
    if !scanned_pages.is_empty() && !pages.iter().any(lines::Page::has_text) {
        return Err(Error::Scanned);
    }
    // Some programs take the first text that they find for the title.
    let is_stamp = |title: &String| {
        let mut lines = pages.iter().take(1).flat_map(|it| &it.lines);
        lines.any(|it| it.is_turned && it.text == one_line(title))
    };
    let title = pdf.metadata().title.as_deref().map(text_string);
    let title = title.filter(|it| !is_stamp(it));
    let mut writer = Writer::default();
    layout::write(pages, &outline::entries(&pdf), &mut writer);
    Ok(Converted {
        scanned_pages,
        ..writer.finish(&title.unwrap_or_default())?
    })
}

/// A string outside of the pages: Unicode with a byte order mark, or else PDFDocEncoding.
fn text_string(bytes: &[u8]) -> String {
    const FROM_128: &str = "•†‡…—–ƒ⁄‹›−‰„“”‘’‚™ﬁﬂŁŒŠŸŽıłœšž €";
    if encoding_rs::Encoding::for_bom(bytes).is_some() || str::from_utf8(bytes).is_ok() {
        return encoding_rs::UTF_8.decode(bytes).0.into_owned();
    }
    let special = |byte: u8| FROM_128.chars().nth(byte.checked_sub(128)?.into());
    bytes
        .iter()
        .map(|byte| special(*byte).unwrap_or(char::from(*byte)))
        .collect()
}
