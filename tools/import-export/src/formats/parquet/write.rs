//! Writes a sheet as Parquet, with the list layout that Arrow uses.

use std::io::{self, Write};
use std::sync::Arc;

use parquet::basic::{Compression, LogicalType, Repetition, Type as Physical};
use parquet::data_type::{
    BoolType, ByteArray, ByteArrayType, DataType, DoubleType, FloatType, Int64Type,
};
use parquet::errors::Result;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::{SerializedColumnWriter, SerializedFileWriter};
use parquet::schema::types::Type as Schema;
use serde_json::Value;

use crate::formats::header::{Role, Type};
use crate::formats::sheet::{Sheet, SheetColumn};

/// Memory for the rows of one row group.
const ROW_GROUP_BYTES_MAX: usize = 128 << 20;

pub(in crate::formats) fn write(sheet: &mut Sheet, out: impl Write + Send) -> io::Result<()> {
    let columns = sheet.columns();
    let fields = columns.iter().map(|it| field(it).map(Arc::new));
    let schema = Schema::group_type_builder("schema").with_fields(fields.collect::<Result<_>>()?);
    let properties = WriterProperties::builder().set_compression(Compression::SNAPPY);
    let mut writer =
        SerializedFileWriter::new(out, Arc::new(schema.build()?), Arc::new(properties.build()))?;
    let (mut rows, mut bytes) = (Vec::new(), 0);
    for row in sheet.rows(&columns)? {
        let row = row?;
        bytes += row.iter().map(size).sum::<usize>();
        rows.push(row);
        if bytes >= ROW_GROUP_BYTES_MAX {
            row_group(&mut writer, &columns, &std::mem::take(&mut rows))?;
            bytes = 0;
        }
    }
    if !rows.is_empty() {
        row_group(&mut writer, &columns, &rows)?;
    }
    writer.close()?;
    Ok(())
}

fn size(value: &Value) -> usize {
    size_of::<Value>()
        + match value {
            Value::String(text) => text.len(),
            Value::Array(items) => items.iter().map(size).sum(),
            Value::Object(fields) => fields.iter().map(|(key, it)| key.len() + size(it)).sum(),
            Value::Null | Value::Bool(_) | Value::Number(_) => 0,
        }
}

fn is_list(column: &SheetColumn) -> bool {
    matches!(column.role, Role::Labels | Role::Embedding)
}

fn physical(column: &SheetColumn) -> Physical {
    match column.of {
        _ if column.role == Role::Embedding => Physical::FLOAT,
        Type::Text | Type::Json => Physical::BYTE_ARRAY,
        Type::Integer => Physical::INT64,
        Type::Float => Physical::DOUBLE,
        Type::Boolean => Physical::BOOLEAN,
    }
}

fn field(column: &SheetColumn) -> Result<Schema> {
    let scalar = |name: &str, repetition| {
        let of = physical(column);
        Schema::primitive_type_builder(name, of)
            .with_logical_type((of == Physical::BYTE_ARRAY).then_some(LogicalType::String))
            .with_repetition(repetition)
            .build()
    };
    if !is_list(column) {
        return scalar(&column.name, Repetition::OPTIONAL);
    }
    let list = Schema::group_type_builder("list")
        .with_repetition(Repetition::REPEATED)
        .with_fields(vec![Arc::new(scalar("element", Repetition::REQUIRED)?)]);
    Schema::group_type_builder(&column.name)
        .with_logical_type(Some(LogicalType::List))
        .with_repetition(Repetition::OPTIONAL)
        .with_fields(vec![Arc::new(list.build()?)])
        .build()
}

fn row_group(
    writer: &mut SerializedFileWriter<impl Write + Send>,
    columns: &[SheetColumn],
    rows: &[Vec<Value>],
) -> Result<()> {
    let mut group = writer.next_row_group()?;
    for (at, column) in columns.iter().enumerate() {
        let Some(mut out) = group.next_column()? else {
            break;
        };
        let levels = Levels::of(rows.iter().map(|row| &row[at]), is_list(column));
        match physical(column) {
            Physical::FLOAT => {
                levels.write::<FloatType>(&mut out, |it| it.as_f64().map(|it| it as f32))
            }
            Physical::DOUBLE => levels.write::<DoubleType>(&mut out, Value::as_f64),
            Physical::INT64 => levels.write::<Int64Type>(&mut out, Value::as_i64),
            Physical::BOOLEAN => levels.write::<BoolType>(&mut out, Value::as_bool),
            _ => levels.write::<ByteArrayType>(&mut out, |it| {
                let text = it.as_str().map_or_else(|| it.to_string(), str::to_owned);
                Some(ByteArray::from(text.into_bytes()))
            }),
        }?;
        out.close()?;
    }
    group.close().map(drop)
}

/// A column as Parquet stores it: the values that are present, and levels that place them.
#[derive(Default)]
struct Levels<'a> {
    values: Vec<&'a Value>,
    definitions: Vec<i16>,
    repetitions: Vec<i16>,
    is_list: bool,
}

impl<'a> Levels<'a> {
    fn of(cells: impl Iterator<Item = &'a Value>, is_list: bool) -> Self {
        let mut levels = Self {
            is_list,
            ..Self::default()
        };
        for cell in cells {
            match cell {
                Value::Null => levels.push(None, 0, 0),
                Value::Array(items) if items.is_empty() => levels.push(None, 1, 0),
                Value::Array(items) => {
                    for (at, item) in items.iter().enumerate() {
                        levels.push(Some(item), 2, i16::from(at > 0));
                    }
                }
                other => levels.push(Some(other), 1, 0),
            }
        }
        levels
    }

    fn push(&mut self, value: Option<&'a Value>, definition: i16, repetition: i16) {
        self.values.extend(value);
        self.definitions.push(definition);
        self.repetitions.push(repetition);
    }

    fn write<T: DataType>(
        &self,
        out: &mut SerializedColumnWriter<'_>,
        convert: impl Fn(&Value) -> Option<T::T>,
    ) -> Result<()> {
        let values: Vec<T::T> = self.values.iter().filter_map(|it| convert(it)).collect();
        assert_eq!(values.len(), self.values.len(), "a column has one type");
        let repetitions = self.is_list.then_some(self.repetitions.as_slice());
        let written = out
            .typed::<T>()
            .write_batch(&values, Some(&self.definitions), repetitions);
        written.map(drop)
    }
}
