//! The formats that a child process converts to Markdown.

use std::io::Read as _;
use std::path::Path;

use engram_client::types as v1;
use engram_documents::{
    self as documents, CONVERTED_FILE_BYTES_MAX, Converted, Error, SNIFFED_BYTES,
};
use engram_import_export::formats::decode::{Charset, Reader};
use engram_types::text::document::PAGES;

use super::input::{Format, Problem, place, text_document};

/// Scanned pages that a warning lists.
const PAGES_SHOWN: usize = 10;

/// Each format with its extensions, and its name in the converter.
const FORMATS: [(Format, &str, documents::Format); 9] = [
    (Format::Pdf, "pdf", documents::Format::Pdf),
    (Format::Docx, "docx docm dotx doc", documents::Format::Word),
    (Format::Html, "html htm xhtml", documents::Format::Html),
    (Format::Rtf, "rtf", documents::Format::Rtf),
    (Format::Epub, "epub", documents::Format::Epub),
    (Format::Ipynb, "ipynb", documents::Format::Notebook),
    (
        Format::Spreadsheet,
        "xlsx xlsm xltx xlsb xls ods",
        documents::Format::Spreadsheet,
    ),
    (
        Format::Slides,
        "pptx pptm ppsx ppt odp",
        documents::Format::Slides,
    ),
    (Format::Csv, "csv tsv", documents::Format::Csv),
];

pub(super) fn format_of_extension(extension: &str) -> Option<Format> {
    let row = FORMATS
        .iter()
        .find(|row| row.1.split(' ').any(|it| it == extension));
    row.map(|row| row.0)
}

/// A file with another extension that begins like HTML is a template or source code, and stays text.
pub(super) fn format_of_content(path: &Path, source: Reader<'_>) -> Result<Format, Problem> {
    let mut head = Vec::new();
    source.take(SNIFFED_BYTES as u64).read_to_end(&mut head)?;
    let found = documents::Format::of_content(&head);
    let found = found.filter(|it| *it != documents::Format::Html || path.extension().is_none());
    let row = FORMATS.iter().find(|row| Some(row.2) == found);
    Ok(row.map_or(Format::Text, |row| row.0))
}

/// The format in the converter, unless the file needs no conversion.
pub(super) fn needed_for(format: Format) -> Option<documents::Format> {
    FORMATS.iter().find(|row| row.0 == format).map(|row| row.2)
}

/// The document, and a warning if pages were left out.
pub(super) fn read(
    path: &Path,
    source: Reader<'_>,
    format: documents::Format,
    charset: Charset,
) -> Result<(v1::Document, Option<String>), Problem> {
    let mut bytes = Vec::new();
    (source.take(CONVERTED_FILE_BYTES_MAX as u64 + 1)).read_to_end(&mut bytes)?;
    let as_text = || text_document(Box::new(&bytes[..]), charset);
    // A CSV file has the limits of any text.
    let plain = (format == documents::Format::Csv)
        .then(as_text)
        .transpose()?;
    let is_doc = path
        .extension()
        .is_some_and(|it| it.eq_ignore_ascii_case("doc"));
    match (
        documents::convert_in_child(&bytes, format, charset.encoding),
        plain,
    ) {
        (Ok(converted), _) => {
            let warning = scan_warning(path, &converted.scanned_pages);
            Ok((document(converted), warning))
        }
        // Plain text has this extension, too.
        (Err(Error::OtherFormat(_)), _) if is_doc => Ok((as_text()?, None)),
        // Without the names of its columns in each row, it may fit.
        (Err(error), Some(document)) => {
            let warning = format!(
                "{}: it is added as plain text, because as a table {error}",
                place(path, None)
            );
            Ok((document, Some(warning)))
        }
        (Err(error), None) => Err(Problem::new(None, error)),
    }
}

fn document(converted: Converted) -> v1::Document {
    let lines = Vec::from_iter(converted.page_lines.iter().map(u32::to_string));
    let pages = Some(lines.join(" ")).filter(|it| !it.is_empty());
    let pages = pages.map(|it| (PAGES.to_owned(), serde_json::Value::from(it).into()));
    v1::Document {
        title: converted.title,
        text: converted.text,
        format: v1::DocumentFormat::Markdown.into(),
        properties: pages.into_iter().collect(),
        ..Default::default()
    }
}

fn scan_warning(path: &Path, pages: &[u32]) -> Option<String> {
    let mut listed = Vec::from_iter(pages.iter().take(PAGES_SHOWN).map(u32::to_string)).join(", ");
    if pages.len() > PAGES_SHOWN {
        listed += &format!(" and {} more", pages.len() - PAGES_SHOWN);
    }
    let subject = match pages.len() {
        0 => return None,
        1 => format!("page {listed} is an image"),
        _ => format!("pages {listed} are images"),
    };
    Some(format!(
        "{}: {subject} without text; to add scanned text, run OCR first, for example with ocrmypdf --skip-text",
        place(path, None)
    ))
}
