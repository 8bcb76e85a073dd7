//! A Parquet file as a table. It is read page by page, however large its row groups are.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::panic::{AssertUnwindSafe, catch_unwind};

use parquet::basic::{Compression, LogicalType, TimeUnit};
use parquet::errors::ParquetError;
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::record::Field;
use parquet::record::reader::RowIter;
use serde_json::{Map, Value};

use crate::formats::decode::{PARQUET_MAGIC, invalid};
use crate::formats::header::Column;
use crate::formats::stored::Stored;
use crate::formats::table::{Cell, Layout, Row, Table, check_width};
use crate::formats::values::{Decimal, number, shown};

/// The schema and the index of row groups, which are held in memory.
const PARQUET_FOOTER_BYTES_MAX: u32 = 64 << 20;
/// Mean number of values in one row of one column. Long lists compress to almost nothing.
const PARQUET_LIST_VALUES_MAX: i64 = 65_536;
/// Significant digits that a float always keeps.
const FLOAT_DIGITS: usize = 15;

pub(in crate::formats) fn table(stored: Stored) -> io::Result<Table> {
    let reader = open(&stored)?;
    let schema = reader.metadata().file_metadata().schema_descr();
    check_width(schema.num_columns())?;
    let fields = schema.root_schema().get_fields();
    let column = |name: &str| match name.starts_with(['~', ':']) {
        true => Column::parse(name),
        false => Column::plain(name),
    };
    let types = fields
        .iter()
        .map(|it| it.get_basic_info().logical_type_ref().cloned());
    let types: Vec<Option<LogicalType>> = types.collect();
    Ok(Table {
        layout: Layout::Parquet,
        description: "Parquet".to_owned(),
        columns: fields.iter().map(|it| column(it.name())).collect(),
        rows: Box::new(move || {
            let mut rows = RowIter::from_file_into(Box::new(open(&stored)?));
            let (types, mut line) = (types.clone(), 0);
            Ok(Box::new(std::iter::from_fn(move || {
                line += 1;
                let row = |row: parquet::record::Row| {
                    let fields = row.get_column_iter().zip(&types);
                    let cells = fields
                        .map(|((_, field), of)| cell(field, of.as_ref()))
                        .collect();
                    Row {
                        line,
                        cells,
                        ..Row::default()
                    }
                };
                guarded(|| Ok(rows.next().transpose()?.map(row))).transpose()
            })))
        }),
    })
}

/// The library panics on some damaged files, and on types that it does not support.
fn guarded<T>(read: impl FnOnce() -> Result<T, ParquetError>) -> io::Result<T> {
    let cause = match catch_unwind(AssertUnwindSafe(read)) {
        Ok(Ok(value)) => return Ok(value),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "it is damaged, or has a type that is not supported".to_owned(),
    };
    Err(invalid(format!(
        "cannot read it as Parquet: {cause:.200}; write the file again"
    )))
}

fn open(stored: &Stored) -> io::Result<SerializedFileReader<File>> {
    let file = stored.rewound()?;
    let mut tail = [0; 8];
    let read = file.read_exact_at(&mut tail, file.metadata()?.len().saturating_sub(8));
    if read.is_err() || !tail.ends_with(PARQUET_MAGIC) {
        return Err(invalid("the Parquet file has no footer; it is truncated"));
    }
    if u32::from_le_bytes([tail[0], tail[1], tail[2], tail[3]]) > PARQUET_FOOTER_BYTES_MAX {
        return Err(invalid(format!(
            "its Parquet footer is larger than {PARQUET_FOOTER_BYTES_MAX} bytes; split the file"
        )));
    }
    let reader = guarded(|| SerializedFileReader::new(file))?;
    for group in reader.metadata().row_groups() {
        for chunk in group.columns() {
            let name = || shown(&chunk.column_path().string());
            if matches!(
                chunk.compression(),
                Compression::BROTLI(_) | Compression::LZO
            ) {
                return Err(invalid(format!(
                    "column {} is compressed with Brotli or LZO; write it with snappy, zstd, gzip or lz4",
                    name()
                )));
            }
            if chunk.num_values() > group.num_rows().saturating_mul(PARQUET_LIST_VALUES_MAX) {
                return Err(invalid(format!(
                    "column {} has more than {PARQUET_LIST_VALUES_MAX} values in a row; remove it",
                    name()
                )));
            }
        }
    }
    Ok(reader)
}

/// The library's fields do not tell all logical types apart, so that of the column is passed too.
fn cell(field: &Field, of: Option<&LogicalType>) -> Cell {
    let value = match (field, of) {
        (Field::Null, _) => return Cell::Empty,
        // The shortest decimal, so that 0.1 does not become 0.10000000149011612.
        (Field::Float(float), _) => finite(float.to_string().parse().unwrap_or(f64::NAN)),
        (Field::Long(nanos), Some(LogicalType::Timestamp(it))) if it.unit == TimeUnit::NANOS => {
            let micros = Field::TimestampMicros(nanos.div_euclid(1_000));
            Ok(timestamp(
                &micros,
                &format!("{:03}", nanos.rem_euclid(1_000)),
                it.is_adjusted_to_u_t_c,
            ))
        }
        (
            Field::TimestampMillis(_) | Field::TimestampMicros(_),
            Some(LogicalType::Timestamp(it)),
        ) => Ok(timestamp(field, "", it.is_adjusted_to_u_t_c)),
        (Field::Bytes(bytes), Some(LogicalType::Uuid)) => uuid::Uuid::from_slice(bytes.data())
            .map(|it| it.to_string().into())
            .map_err(|error| error.to_string()),
        _ => value(field),
    };
    match value {
        Ok(Value::Null) => Cell::NotANumber,
        Ok(value) => Cell::Value(value),
        Err(reason) => Cell::Bad(reason),
    }
}

fn value(field: &Field) -> Result<Value, String> {
    Ok(match field {
        Field::Null => Value::Null,
        Field::Bool(it) => (*it).into(),
        Field::Byte(it) => (*it).into(),
        Field::Short(it) => (*it).into(),
        Field::Int(it) => (*it).into(),
        Field::Long(it) => (*it).into(),
        Field::UByte(it) => (*it).into(),
        Field::UShort(it) => (*it).into(),
        Field::UInt(it) => (*it).into(),
        Field::ULong(it) => (*it).into(),
        Field::Float16(it) => finite(it.to_f64())?,
        Field::Float(it) => finite(f64::from(*it))?,
        Field::Double(it) => finite(*it)?,
        Field::Decimal(_) => decimal(field.to_string().trim_end_matches('.')),
        Field::Str(text) => text.as_str().into(),
        Field::Bytes(bytes) => std::str::from_utf8(bytes.data())
            .map_err(|_| "it holds binary data; leave it out with --column NAME=skip")?
            .into(),
        Field::Date(_) | Field::TimeMillis(_) | Field::TimeMicros(_) => field.to_string().into(),
        Field::TimestampMillis(_) | Field::TimestampMicros(_) => timestamp(field, "", true),
        Field::ListInternal(list) => list
            .elements()
            .iter()
            .map(value)
            .collect::<Result<Value, _>>()?,
        Field::Group(row) => {
            let entries = row
                .get_column_iter()
                .map(|(name, it)| Ok((name.clone(), value(it)?)));
            entries.collect::<Result<Map<_, _>, String>>()?.into()
        }
        Field::MapInternal(map) => {
            let key = |key: &Field| match key {
                Field::Str(text) => text.clone(),
                other => other.to_string(),
            };
            let entries = map
                .entries()
                .iter()
                .map(|(name, it)| Ok((key(name), value(it)?)));
            entries.collect::<Result<Map<_, _>, String>>()?.into()
        }
    })
}

/// Null for NaN, which pandas writes for a missing value.
fn finite(float: f64) -> Result<Value, String> {
    match float.is_infinite() {
        true => Err(format!("{float} is not a finite number")),
        false => Ok(float.into()),
    }
}

/// A number, or the text if a float would round it.
fn decimal(text: &str) -> Value {
    let digits = text
        .trim_matches(['-', '0', '.'])
        .bytes()
        .filter(u8::is_ascii_digit)
        .count();
    let exact = number(text, Decimal::Point).filter(|it| !it.is_f64() || digits <= FLOAT_DIGITS);
    exact.map_or_else(|| text.into(), Value::Number)
}

/// ISO 8601, from the library's `2024-01-31 12:00:00.000 +00:00` and further digits of the second.
fn timestamp(field: &Field, digits: &str, is_utc: bool) -> Value {
    let text = field
        .to_string()
        .trim_end_matches(" +00:00")
        .replace(' ', "T")
        + digits;
    let text = text.trim_end_matches('0').trim_end_matches('.');
    format!("{text}{}", if is_utc { "Z" } else { "" }).into()
}
