//! CSV and TSV files as documents.

use std::collections::BTreeMap;

use crate::markdown::Writer;
use crate::table::{Header, Shape, Table};
use crate::{Converted, Error, Format, decode};

/// The last wins a tie, since commas also occur within numbers.
const SEPARATORS: [u8; 4] = *b",|;\t";
/// Rows from which the separator is chosen.
const SAMPLED_ROWS: usize = 100;

/// `format` is the one that the file claims to have.
pub(crate) fn convert(bytes: &[u8], format: Format) -> Result<Converted, Error> {
    let text = decode::text(bytes, None);
    if decode::is_binary(&text) {
        return Err(Error::OtherFormat(format));
    }
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    let (declared, text) =
        declared_separator(&text).map_or((None, &*text), |it| (Some(it.0), it.1));
    let chosen = |has_quotes| declared.unwrap_or_else(|| separator(text, has_quotes));
    let has_quotes = !has_open_quote(text, chosen(true));
    let (mut table, mut writer) = (Table::new(Header::Expected), Writer::default());
    let mut reader = reader(text, chosen(has_quotes), has_quotes);
    let mut record = csv::StringRecord::new();
    loop {
        // The library skips empty lines.
        let rest = text.as_bytes().get(reader.position().byte() as usize);
        table.skip_rows(usize::from(rest == Some(&b'\n')));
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

fn reader(text: &str, separator: u8, has_quotes: bool) -> csv::Reader<&[u8]> {
    let mut builder = csv::ReaderBuilder::new();
    builder
        .has_headers(false)
        .flexible(true)
        .quoting(has_quotes);
    builder.delimiter(separator).from_reader(text.as_bytes())
}

/// Whether a cell begins with a quote that nothing closes, and would swallow all later rows.
fn has_open_quote(text: &str, separator: u8) -> bool {
    let text = text.trim_end();
    if !text.contains('"') || text.ends_with('"') {
        return false;
    }
    let ended = format!("{text}\n");
    let last = reader(&ended, separator, true).into_byte_records().last();
    let last = last.and_then(Result::ok).unwrap_or_default();
    last.as_slice().ends_with(b"\n")
}

/// Excel's first line `sep=;`, and the text after it.
fn declared_separator(text: &str) -> Option<(u8, &str)> {
    let (first, rest) = text.split_once('\n')?;
    let declared = first.trim_start_matches('"').strip_prefix("sep=")?;
    // A spreadsheet that saves the line again pads it with separators.
    let (&separator, padding) = declared.as_bytes().split_first()?;
    (separator.is_ascii() && !padding.iter().any(u8::is_ascii_alphanumeric))
        .then_some((separator, rest))
}

/// The one that gives the most rows the same number of cells. A single column has none.
fn separator(text: &str, has_quotes: bool) -> u8 {
    let agreeing = |separator: u8| {
        let (mut rows, mut all) = (BTreeMap::<usize, usize>::new(), 0);
        for record in reader(text, separator, has_quotes)
            .records()
            .take(SAMPLED_ROWS)
            .flatten()
        {
            all += 1;
            if record.len() > 1 {
                *rows.entry(record.len()).or_default() += 1;
            }
        }
        let is_common = 2 * rows.values().sum::<usize>() >= all;
        rows.into_values().max().filter(|_| is_common)
    };
    let scored = SEPARATORS
        .into_iter()
        .filter_map(|it| Some((agreeing(it)?, it)));
    scored
        .max_by_key(|(rows, _)| *rows)
        .map_or(b'\t', |it| it.1)
}
