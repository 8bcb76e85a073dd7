//! Spreadsheets: each visible sheet is a heading and a table, with the values as they are shown.

mod biff;
pub(crate) mod delimited;
mod excel;
pub(crate) mod numbers;

use engram_encoding::text::Charset;
use engram_encoding::zip::ZIP_MAGIC;

use crate::archive::Archive;
use crate::format::COMPOUND_MAGIC;
use crate::markdown::Writer;
use crate::table::Table;
use crate::{Converted, Error, Format, office, open_document};

pub(crate) fn convert(bytes: &[u8], charset: Charset) -> Result<Converted, Error> {
    if bytes.starts_with(COMPOUND_MAGIC) {
        return match office::has_stream(bytes, "EncryptedPackage") {
            true => Err(Error::Encrypted),
            false => excel::convert_xls(bytes),
        };
    }
    if !bytes.starts_with(ZIP_MAGIC) {
        return exported_text(bytes, charset);
    }
    let mut archive = Archive::open(bytes, Format::Spreadsheet)?;
    if archive.has("content.xml") {
        return open_document::convert(&mut archive, Format::Spreadsheet);
    }
    let path = office::main_part(&mut archive, "xl/workbook.xml")?;
    if !archive.has(&path) {
        return Err(Error::OtherFormat(Format::Spreadsheet));
    }
    if path.ends_with(".bin") {
        return Err(Error::BinaryWorkbook);
    }
    let title = office::title(&mut archive)?;
    // The library decompresses without a limit.
    archive.check_markup_size()?;
    excel::convert_xlsx(bytes, &title)
}

/// Banks and shops export CSV and fragments of HTML under Excel's extensions, because Excel opens them.
fn exported_text(bytes: &[u8], charset: Charset) -> Result<Converted, Error> {
    let text = crate::text(bytes, charset, Format::Spreadsheet)?;
    match text.trim_start().starts_with('<') {
        true if text.to_ascii_lowercase().contains("<td") => crate::html::convert(bytes, charset),
        true => Err(Error::OtherFormat(Format::Spreadsheet)),
        false => delimited::convert(&text),
    }
}

/// Leaves out an empty sheet. Its name is no heading of level 1, which would become the title.
pub(crate) fn write(name: &str, table: &mut Table, writer: &mut Writer) {
    let blocks = table.blocks();
    if !blocks.is_empty() {
        writer.heading(2, name);
        blocks.iter().for_each(|it| it.write(writer));
    }
}
