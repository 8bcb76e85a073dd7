//! The styles of the cells of an .xls file, which calamine does not report. Without them, 15 % would
//! read as 0.15. The records are those of Microsoft's specification MS-XLS.

use std::collections::BTreeMap;
use std::io::{Cursor, Read as _};

use encoding_rs::{UTF_16LE, WINDOWS_1252};

use super::numbers::Style;

const FORMULA: u16 = 0x0006;
const END: u16 = 0x000a;
const FONT: u16 = 0x0031;
const SHEET: u16 = 0x0085;
const NUMBERS: u16 = 0x00bd;
const CELL_STYLE: u16 = 0x00e0;
const SHARED_TEXT: u16 = 0x00fd;
const NUMBER: u16 = 0x0203;
const TEXT: u16 = 0x0204;
const SHORT_NUMBER: u16 = 0x027e;
const FORMAT: u16 = 0x041e;
const BEGIN: u16 = 0x0809;
const EXCEL_97: u16 = 0x0600;
const BOLD_WEIGHT: u16 = 700;

#[derive(Default)]
pub(super) struct Styles {
    stream: Vec<u8>,
    pub styles: Vec<Style>,
    /// Where each sheet begins in the stream.
    sheets: Vec<usize>,
}

impl Styles {
    pub fn read(bytes: &[u8]) -> Option<Self> {
        let mut file = cfb::CompoundFile::open(Cursor::new(bytes)).ok()?;
        let name = ["Workbook", "Book"]
            .into_iter()
            .find(|it| file.is_stream(it))?;
        let mut stream = Vec::new();
        file.open_stream(name).ok()?.read_to_end(&mut stream).ok()?;
        let is_unicode = word(&stream, 4)? == EXCEL_97;
        let (mut codes, mut fonts) = (BTreeMap::new(), Vec::new());
        let (mut styles, mut sheets) = (Vec::new(), Vec::new());
        for (kind, data) in records(&stream).take_while(|it| it.0 != END) {
            match kind {
                FONT => fonts.push(word(data, 6) >= Some(BOLD_WEIGHT)),
                FORMAT => codes.extend(word(data, 0).zip(code(data, is_unicode))),
                CELL_STYLE => styles.push((usize::from(word(data, 0)?), word(data, 2)?)),
                SHEET => sheets.push(u32::from_le_bytes(*data.first_chunk()?) as usize),
                _ => {}
            }
        }
        let styles = styles.into_iter().map(|(font, id)| {
            // No font has the number 4.
            let is_bold = fonts.get(font - usize::from(font > 4)) == Some(&true);
            Style::new(id.into(), codes.get(&id).map(String::as_str), is_bold)
        });
        Some(Self {
            styles: styles.collect(),
            sheets,
            stream,
        })
    }

    /// The position in `styles` for each row and column.
    pub fn of_sheet(&self, sheet: usize) -> BTreeMap<(u32, u32), usize> {
        let stream = self.sheets.get(sheet).and_then(|at| self.stream.get(*at..));
        let (mut cells, mut depth) = (BTreeMap::new(), 0);
        for (kind, data) in records(stream.unwrap_or_default()) {
            let count = match kind {
                // A chart on the sheet has records of its own.
                BEGIN | END => {
                    depth += if kind == BEGIN { 1 } else { -1 };
                    0
                }
                _ if depth > 1 => 0,
                FORMULA | SHARED_TEXT | NUMBER | TEXT | SHORT_NUMBER => 1,
                NUMBERS => data.len().saturating_sub(6) / 6,
                _ => 0,
            };
            if depth <= 0 {
                break;
            }
            cells.extend((0..count).filter_map(|at| {
                let (row, first) = (u32::from(word(data, 0)?), u32::from(word(data, 2)?));
                Some((
                    (row, first + at as u32),
                    usize::from(word(data, 4 + 6 * at)?),
                ))
            }));
        }
        cells
    }
}

fn word(data: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_le_bytes(*data.get(at..)?.first_chunk()?))
}

fn records(mut stream: &[u8]) -> impl Iterator<Item = (u16, &[u8])> {
    std::iter::from_fn(move || {
        let (kind, length) = (word(stream, 0)?, word(stream, 2)?);
        let record = stream.split_off(..4 + usize::from(length))?;
        Some((kind, &record[4..]))
    })
}

fn code(data: &[u8], is_unicode: bool) -> Option<String> {
    let (encoding, text) = match is_unicode {
        true if data.get(4)? & 1 == 1 => (UTF_16LE, data.get(5..)?),
        true => (WINDOWS_1252, data.get(5..)?),
        false => (WINDOWS_1252, data.get(3..)?),
    };
    Some(encoding.decode_without_bom_handling(text).0.into_owned())
}
