//! CSV and TSV files as documents.

use engram_encoding::separator::{USUAL, declared, detected, rows};

use crate::markdown::Writer;
use crate::table::{Header, Shape, Table};
use crate::{Converted, Error};

/// `text` has `\n` line ends.
pub(crate) fn convert(text: &str) -> Result<Converted, Error> {
    let (first, rest) = text.split_once('\n').unwrap_or_default();
    let named = declared(first);
    let text = if named.is_some() { rest } else { text };
    let chosen = |has_quotes| {
        named
            .or_else(|| detected(text, USUAL, has_quotes))
            .unwrap_or(b'\t')
    };
    let has_quotes = !has_open_quote(text, chosen(true));
    let (mut table, mut writer) = (Table::new(Header::Expected), Writer::default());
    let mut reader = rows(text, chosen(has_quotes), has_quotes);
    let mut record = csv::StringRecord::new();
    loop {
        // The library skips empty lines.
        let rest = text
            .as_bytes()
            .iter()
            .skip(reader.position().byte() as usize);
        table.skip_rows(rest.take_while(|it| **it == b'\n').count());
        if !reader.read_record(&mut record).map_err(Error::damaged)? {
            break;
        }
        for (column, cell) in record.iter().enumerate() {
            table.place(column, cell, Shape::PLAIN);
        }
        table.end_row(false);
        table.check_size()?;
    }
    table.write(&mut writer);
    writer.finish("")
}

/// Whether a cell begins with a quote that nothing closes, and would swallow all later rows.
fn has_open_quote(text: &str, separator: u8) -> bool {
    let text = text.trim_end();
    if !text.contains('"') || text.ends_with('"') {
        return false;
    }
    let ended = format!("{text}\n");
    let last = rows(&ended, separator, true).into_byte_records().last();
    let last = last.and_then(Result::ok).unwrap_or_default();
    last.as_slice().ends_with(b"\n")
}
