//! The values of a Parquet row as JSON.

use parquet::basic::{LogicalType, TimeUnit};
use parquet::record::Field;
use parquet::schema::types::Type;
use serde_json::{Map, Value};

use crate::formats::lines::LINE_BYTES_MAX;
use crate::formats::table::Cell;
use crate::formats::values::{Decimal, number};

/// Significant digits that a float always keeps.
const FLOAT_DIGITS: usize = 15;

/// The library's fields do not tell all logical types apart, so the type of the column is passed too.
pub(super) fn cell(field: &Field, of: &Type) -> Cell {
    match (field, value(field, of)) {
        (Field::Null, _) => Cell::Empty,
        (_, Ok(Value::Null)) => Cell::NotANumber,
        (_, Ok(value)) => Cell::Value(value),
        (_, Err(reason)) => Cell::Bad(reason),
    }
}

/// The leaf, or the group of several fields, below the lists and other groups of one field.
fn innermost(mut of: &Type) -> &Type {
    while of.is_group()
        && let [only] = of.get_fields()
    {
        of = only;
    }
    of
}

/// The type of one of the `count` fields of a struct or a map entry.
fn member(of: &Type, at: usize, count: usize) -> &Type {
    let fields = (count > 1 && of.is_group()).then(|| of.get_fields());
    fields.and_then(|it| it.get(at)).map_or(of, |it| &**it)
}

fn value(field: &Field, of: &Type) -> Result<Value, String> {
    let of = innermost(of);
    let logical = of.get_basic_info().logical_type_ref();
    let is_utc = !matches!(logical, Some(LogicalType::Timestamp(it)) if !it.is_adjusted_to_u_t_c);
    let nanos = |count: i64| format!("{:03}", count.rem_euclid(1_000));
    Ok(match field {
        Field::Null => Value::Null,
        Field::Bool(it) => (*it).into(),
        Field::Byte(it) => (*it).into(),
        Field::Short(it) => (*it).into(),
        Field::Int(it) => (*it).into(),
        Field::Long(count) => match logical {
            Some(LogicalType::Timestamp(it)) if it.unit == TimeUnit::NANOS => {
                let micros = Field::TimestampMicros(count.div_euclid(1_000));
                timestamp(&micros, &nanos(*count), is_utc)
            }
            Some(LogicalType::Time(it)) if it.unit == TimeUnit::NANOS => {
                let micros = Field::TimeMicros(count.div_euclid(1_000));
                format!("{micros}{}", nanos(*count)).into()
            }
            _ => (*count).into(),
        },
        Field::UByte(it) => (*it).into(),
        Field::UShort(it) => (*it).into(),
        Field::UInt(it) => (*it).into(),
        Field::ULong(it) => (*it).into(),
        Field::Float16(it) => finite(it.to_f64())?,
        // The shortest decimal, so that 0.1 does not become 0.10000000149011612.
        Field::Float(it) => finite(it.to_string().parse().unwrap_or(f64::NAN))?,
        Field::Double(it) => finite(*it)?,
        Field::Decimal(_) => decimal(field.to_string().trim_end_matches('.')),
        Field::Str(it) => text(it)?,
        Field::Bytes(bytes) if matches!(logical, Some(LogicalType::Uuid)) => {
            let uuid = uuid::Uuid::from_slice(bytes.data()).map_err(|error| error.to_string())?;
            uuid.to_string().into()
        }
        Field::Bytes(bytes) => text(
            std::str::from_utf8(bytes.data())
                .map_err(|_| "it holds binary data; leave it out with --column NAME=skip")?,
        )?,
        Field::Date(_) | Field::TimeMillis(_) | Field::TimeMicros(_) => field.to_string().into(),
        Field::TimestampMillis(_) | Field::TimestampMicros(_) => timestamp(field, "", is_utc),
        Field::ListInternal(list) => {
            let element = |element: &Field| match element {
                // Most often a component of an embedding, which is narrowed again.
                Field::Float(it) => finite(f64::from(*it)),
                other => value(other, of),
            };
            let elements = list.elements().iter().map(element);
            elements.collect::<Result<Value, _>>()?
        }
        Field::Group(row) => {
            let entries = row
                .get_column_iter()
                .enumerate()
                .map(|(at, (name, it))| Ok((name.clone(), value(it, member(of, at, row.len()))?)));
            entries.collect::<Result<Map<_, _>, String>>()?.into()
        }
        Field::MapInternal(map) => {
            let entries = map.entries().iter().map(|(key, it)| {
                let key = match value(key, member(of, 0, 2))? {
                    Value::String(text) => text,
                    other => other.to_string(),
                };
                Ok((key, value(it, member(of, 1, 2))?))
            });
            entries.collect::<Result<Map<_, _>, String>>()?.into()
        }
    })
}

fn text(text: &str) -> Result<Value, String> {
    match text.len() <= LINE_BYTES_MAX {
        true => Ok(text.into()),
        false => Err(format!("it is longer than {LINE_BYTES_MAX} bytes")),
    }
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
