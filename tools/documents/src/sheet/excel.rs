//! Excel's workbooks, through calamine. A formula gives the value that was saved with it.

use std::collections::BTreeMap;
use std::io::Cursor;

use calamine::{
    Data, DataRef, Dimensions, Reader as _, Sheet, SheetType, SheetVisible, Xls, XlsError, Xlsx,
    XlsxError,
};

use super::biff;
use super::numbers::Style;
use crate::markdown::Writer;
use crate::table::{Shape, Table};
use crate::{CONVERTED_TEXT_BYTES_MAX, Converted, Error, Format};

/// The cells of one sheet.
#[derive(Default)]
struct Cells {
    /// By row and column, with whether the text is bold.
    texts: BTreeMap<(u32, u32), (String, bool)>,
    bytes: usize,
    is_from_1904: bool,
}

impl Cells {
    fn new(is_from_1904: bool) -> Self {
        Self {
            is_from_1904,
            ..Self::default()
        }
    }

    fn insert(
        &mut self,
        place: (u32, u32),
        value: &Data,
        style: Option<&Style>,
    ) -> Result<(), Error> {
        let plain = Style::default();
        let style = style.unwrap_or(&plain);
        let text = match value {
            Data::Empty => return Ok(()),
            Data::Int(number) => style.show(*number as f64, self.is_from_1904),
            Data::Float(number) => style.show(*number, self.is_from_1904),
            Data::DateTime(time) => style.show(time.as_f64(), self.is_from_1904),
            Data::Bool(value) => value.to_string().to_uppercase(),
            other => other.to_string(),
        };
        self.bytes += text.len();
        self.texts.insert(place, (text, style.is_bold));
        match self.bytes > CONVERTED_TEXT_BYTES_MAX {
            true => Err(Error::TextSize),
            false => Ok(()),
        }
    }

    fn write(self, name: &str, merged: &[Dimensions], writer: &mut Writer) {
        let merged = BTreeMap::from_iter(merged.iter().map(|it| (it.start, it.end)));
        let (mut table, mut current) = (Table::default(), 0);
        for ((row, column), (text, is_bold)) in self.texts {
            if row > current {
                table.end_row(false);
                table.skip_rows((row - current - 1) as usize);
                current = row;
            }
            let end = merged.get(&(row, column)).unwrap_or(&(0, 0));
            let shape = Shape {
                rows: end.0.saturating_sub(row) as usize + 1,
                columns: end.1.saturating_sub(column) as usize + 1,
                is_bold,
            };
            table.place(column as usize, &text, shape);
        }
        table.end_row(false);
        super::write(name, &mut table, writer);
    }
}

/// With the position of each among all sheets.
fn visible(sheets: &[Sheet]) -> Vec<(usize, String)> {
    let is_shown =
        |it: &Sheet| it.typ == SheetType::WorkSheet && it.visible == SheetVisible::Visible;
    let shown = sheets.iter().enumerate().filter(|(_, it)| is_shown(it));
    shown.map(|(at, it)| (at, it.name.clone())).collect()
}

pub(super) fn convert_xlsx(bytes: &[u8], title: &str) -> Result<Converted, Error> {
    let mut book = Xlsx::new(Cursor::new(bytes)).map_err(Error::damaged)?;
    let (mut writer, mut styles) = (Writer::default(), Vec::new());
    for (_, name) in visible(book.sheets_metadata()) {
        let mut cells = Cells::new(book.has_1904_epoch());
        let mut reader = match book.worksheet_cells_reader(&name) {
            Err(XlsxError::NotAWorksheet(_)) => continue,
            reader => reader.map_err(Error::damaged)?,
        };
        if styles.is_empty() {
            styles = reader.styles().iter().map(style_of).collect();
        }
        let mut has_empty_cells = false;
        while let Some((cell, style)) = reader.next_cell_with_style_id().map_err(Error::damaged)? {
            has_empty_cells |= *cell.get_value() == DataRef::Empty;
            let value = Data::from(cell.get_value().clone());
            cells.insert(cell.get_position(), &value, styles.get(style))?;
        }
        drop(reader);
        // A library that writes a formula does not compute it.
        if has_empty_cells {
            let mut reader = book.worksheet_cells_reader(&name).map_err(Error::damaged)?;
            while let Ok(Some(cell)) = reader.next_formula() {
                let (place, formula) = (cell.get_position(), cell.get_value());
                if !formula.is_empty() && !cells.texts.contains_key(&place) {
                    cells.insert(place, &Data::String(format!("={formula}")), None)?;
                }
            }
        }
        let merged = book.merge_cells_by_sheet_name(&name);
        cells.write(&name, &merged.map_err(Error::damaged)?, &mut writer);
    }
    writer.finish(title)
}

fn style_of(style: &calamine::Style) -> Style {
    let format = style.number_format.as_ref();
    Style::new(
        format.and_then(|it| it.format_id).unwrap_or(0),
        format.map(|it| it.format_code.as_str()),
        style.font.as_ref().is_some_and(calamine::Font::is_bold),
    )
}

pub(super) fn convert_xls(bytes: &[u8]) -> Result<Converted, Error> {
    let mut book = Xls::new(Cursor::new(bytes)).map_err(|error| match error {
        XlsError::Password => Error::Encrypted,
        XlsError::CellLimitExceeded { .. } => Error::Memory,
        other => Error::damaged(other),
    })?;
    let styles = biff::Styles::read(bytes).ok_or(Error::OtherFormat(Format::Spreadsheet))?;
    let mut writer = Writer::default();
    for (position, name) in visible(book.sheets_metadata()) {
        let range = book.worksheet_range(&name).map_err(Error::damaged)?;
        let (mut cells, ids) = (Cells::new(book.has_1904_epoch()), styles.of_sheet(position));
        let (top, left) = range.start().unwrap_or_default();
        for (row, column, value) in range.used_cells() {
            let place = (top + row as u32, left + column as u32);
            cells.insert(
                place,
                value,
                ids.get(&place).and_then(|id| styles.styles.get(*id)),
            )?;
        }
        let merged = book.merge_cells_by_sheet_name(&name);
        cells.write(&name, &merged.map_err(Error::damaged)?, &mut writer);
    }
    let title = book.workbook_properties().ok().and_then(|it| it.title);
    writer.finish(&title.unwrap_or_default())
}
