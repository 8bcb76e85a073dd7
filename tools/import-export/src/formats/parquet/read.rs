//! A Parquet file as a table. It is read page by page, however large its row groups are.

use std::io;
use std::panic::{self, AssertUnwindSafe};
use std::sync::{Arc, Once};

use parquet::basic::{ConvertedType, LogicalType};
use parquet::errors::ParquetError;
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::record::reader::RowIter;
use parquet::schema::types::{Type, TypePtr};

use super::cells::cell;
use super::sizes::{check_footer, check_group, refusal};
use crate::formats::decode::invalid;
use crate::formats::graph_values::Tagged;
use crate::formats::header::{Column, Role, choose};
use crate::formats::options::ReadOptions;
use crate::formats::source::Source;
use crate::formats::table::{Cell, Layout, Row, Rows, Table, check_width};

pub(in crate::formats) fn table(source: Source, options: &ReadOptions) -> io::Result<Table> {
    let file = source.file()?;
    check_footer(&file)?;
    let reader = guarded(|| SerializedFileReader::new(file.try_clone()?))?;
    let schema = reader.metadata().file_metadata().schema_descr();
    check_width(schema.num_columns())?;
    let root = schema.root_schema_ptr();
    let column = |field: &TypePtr| {
        let mut column = Column::parse(field.name());
        column.tagged = column.tagged.or(temporal_type(field));
        column
    };
    let columns = Vec::from_iter(root.get_fields().iter().map(column));
    let mut chosen = columns.clone();
    choose(&mut chosen, &options.columns);
    let is_read = Vec::from_iter(chosen.iter().map(|it| it.role != Some(Role::Skip)));
    let leaves = (0..schema.num_columns()).filter(|at| is_read[schema.get_column_root_idx(*at)]);
    let leaves = Vec::from_iter(leaves);
    for number in 0..reader.num_row_groups() {
        let group = guarded(|| reader.get_row_group(number))?;
        let mut chunks = leaves.iter().map(|at| group.metadata().column(*at));
        let interval =
            chunks.find(|it| it.column_descr().converted_type() == ConvertedType::INTERVAL);
        if let Some(chunk) = interval {
            let reason = "has the type INTERVAL, which cannot be imported";
            return Err(refusal(chunk, reason, "write it as a number or as text"));
        }
        check_group(&file, &*group, &leaves)?;
    }
    Ok(Table {
        layout: Layout::Parquet,
        description: "Parquet".to_owned(),
        columns,
        rows: Box::new(move || rows(&source, Arc::clone(&root), is_read.clone())),
    })
}

fn temporal_type(field: &Type) -> Option<Tagged> {
    let info = field.get_basic_info();
    match (info.logical_type_ref(), info.converted_type()) {
        (Some(LogicalType::Timestamp(it)), _) if !it.is_adjusted_to_u_t_c => {
            Some(Tagged::LocalDateTime)
        }
        (Some(LogicalType::Timestamp(_)), _)
        | (_, ConvertedType::TIMESTAMP_MILLIS | ConvertedType::TIMESTAMP_MICROS) => {
            Some(Tagged::DateTime)
        }
        (Some(LogicalType::Time(_)), _)
        | (_, ConvertedType::TIME_MILLIS | ConvertedType::TIME_MICROS) => Some(Tagged::LocalTime),
        (_, ConvertedType::DATE) => Some(Tagged::Date),
        _ => None,
    }
}

/// A column that is not read has empty cells.
fn rows(source: &Source, root: TypePtr, is_read: Vec<bool>) -> io::Result<Rows> {
    let fields = root.get_fields().iter().zip(&is_read);
    let kept = Vec::from_iter(fields.filter(|it| *it.1).map(|it| Arc::clone(it.0)));
    let file = source.file()?;
    let mut rows = guarded(|| {
        let mut rows = RowIter::from_file_into(Box::new(SerializedFileReader::new(file)?));
        if is_read.contains(&false) {
            let projection = Type::group_type_builder(root.name()).with_fields(kept);
            rows = rows.project(Some(projection.build()?))?;
        }
        // The limits are those of one row.
        Ok(rows.with_batch_size(1))
    })?;
    let mut line = 0;
    Ok(Box::new(std::iter::from_fn(move || {
        line += 1;
        let row = |row: parquet::record::Row| {
            let mut values = row.get_column_iter();
            let cells = root.get_fields().iter().zip(&is_read).map(|(of, is_read)| {
                let value = is_read.then(|| values.next()).flatten();
                value.map_or(Cell::Empty, |(_, field)| cell(field, of))
            });
            Row {
                line,
                cells: cells.collect(),
                ..Row::default()
            }
        };
        guarded(|| Ok(rows.next().transpose()?.map(row))).transpose()
    })))
}

thread_local! {
    static IS_GUARDED: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

/// The library panics on some damaged files, and on types that it does not support. Such a panic
/// becomes an error, and is not printed.
pub(super) fn guarded<T>(read: impl FnOnce() -> Result<T, ParquetError>) -> io::Result<T> {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let print = panic::take_hook();
        panic::set_hook(Box::new(move |info| {
            if !IS_GUARDED.get() {
                print(info);
            }
        }));
    });
    IS_GUARDED.set(true);
    let result = panic::catch_unwind(AssertUnwindSafe(read));
    IS_GUARDED.set(false);
    let cause = match result {
        Ok(Ok(value)) => return Ok(value),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "it is damaged, or has a type that is not supported".to_owned(),
    };
    Err(invalid(format!(
        "cannot read it as Parquet: {cause:.200}; write the file again"
    )))
}
