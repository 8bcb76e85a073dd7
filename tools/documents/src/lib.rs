//! Converts PDF, Word, HTML, RTF, EPUB, Jupyter notebooks, spreadsheets and slides to Markdown, for
//! `engram add`. [`notes`] reads Markdown itself.
//!
//! [`convert`] parses in the calling process. [`convert_in_child`] runs it in a process that calls
//! [`serve`], and so also bounds time and memory, and survives a crash of a parser.
//!
//! What must hold: this crate follows no reference out of a file.
//! The same bytes give the same text. The text has no control characters but tabs and line feeds,
//! and no line of it spans two pages.

mod archive;
mod child;
mod epub;
mod error;
mod format;
mod html;
mod markdown;
mod math;
mod notebook;
pub mod notes;
mod office;
mod open_document;
mod pdf;
mod rtf;
mod scripts;
mod sheet;
mod slides;
mod table;
#[cfg(test)]
mod tests;
mod word;

use engram_encoding::text::{Charset, Encoding, NotText};
use serde::{Deserialize, Serialize};

pub use self::child::{SUBCOMMAND, convert_in_child, serve};
pub use self::error::Error;
pub use self::format::{Format, SNIFFED_BYTES};
pub use self::table::label_tables;

/// Size of a file that `add` converts, in bytes.
pub const CONVERTED_FILE_BYTES_MAX: usize = 256 << 20;
/// Bytes that `add` decompresses from one file that it converts. Images are not decompressed.
const UNPACKED_BYTES_MAX: usize = 256 << 20;
/// Bytes of the text that `add` takes from a file that it converts.
const CONVERTED_TEXT_BYTES_MAX: usize = 8 << 20;

/// A document as Markdown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Converted {
    /// Empty if the document has no title, or no text.
    pub title: String,
    pub text: String,
    /// The line of `text` at which each page begins, from 1. A page without text has the line of
    /// the next one. Empty if the document has no fixed pages.
    pub page_lines: Vec<u32>,
    /// The pages, from 1, that are left out because they are images without text.
    pub scanned_pages: Vec<u32>,
}

/// Converts a file in this process, without a limit on time or memory. `encoding` is that of `--encoding`.
///
/// # Errors
/// If the file is damaged, encrypted, scanned, too large, or of another format.
pub fn convert(
    bytes: Vec<u8>,
    format: Format,
    encoding: Option<&'static Encoding>,
) -> Result<Converted, Error> {
    if bytes.len() > CONVERTED_FILE_BYTES_MAX {
        return Err(Error::FileSize);
    }
    if bytes.trim_ascii().is_empty() {
        return Ok(Converted::default());
    }
    let is_office = matches!(format, Format::Word | Format::Spreadsheet | Format::Slides);
    let office = is_office.then(|| office::format_of(&bytes)).flatten();
    // Programs export RTF and HTML under Office's extensions, because Office opens them.
    let format = office.unwrap_or(match (format, Format::of_content(&bytes)) {
        (Format::Word | Format::Rtf, Some(actual)) => actual,
        (Format::Spreadsheet, Some(Format::Html)) => Format::Html,
        _ => format,
    });
    let charset = Charset::of_flag(encoding);
    match format {
        Format::Pdf => pdf::convert(bytes),
        Format::Word => word::convert(&bytes),
        Format::Html => html::convert(&bytes, charset),
        Format::Rtf => rtf::convert(&bytes, charset),
        Format::Epub => epub::convert(&bytes),
        Format::Notebook => notebook::convert(&bytes, charset),
        Format::Spreadsheet => sheet::convert(&bytes, charset),
        Format::Slides => slides::convert(&bytes),
        Format::Csv => sheet::delimited::convert(&text(&bytes, charset, format)?),
    }
}

/// The text of a file that claims to have this format.
fn text(bytes: &[u8], charset: Charset, format: Format) -> Result<String, Error> {
    let is_markup = charset
        .preview(&bytes[..bytes.len().min(SNIFFED_BYTES)])
        .trim_start()
        .starts_with('<');
    let charset = if is_markup || format == Format::Html {
        charset.of_markup(bytes)
    } else {
        Ok(charset)
    };
    charset
        .and_then(|it| it.decode(bytes))
        .map_err(|error| match error {
            // UTF-16 without a byte order mark keeps the advice to name it.
            NotText::Binary(_)
                if !matches!(bytes, [0, 1..=255, 0, ..] | [1..=255, 0, _, 0, ..]) =>
            {
                Error::OtherFormat(format)
            }
            other => Error::NotText(other.to_string()),
        })
}
