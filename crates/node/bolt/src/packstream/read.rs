//! Reads values that a client has sent. No size is believed before the bytes for it are there.

use std::sync::Arc;

use engram_cypher::temporal::{Date, DateTime, Duration, LocalDateTime, LocalTime, Time, Zone};
use engram_cypher::value::{Crs, Point};
use engram_cypher::{Map, Value};

use super::{NANOS_PER_SECOND, marker, tag};
use crate::failure::Failure;
use crate::limits::{BOLT_DECODED_BYTES_MAX, BOLT_NESTING_MAX};

/// What a string, list, map or structure takes beyond its contents.
const ALLOCATION_BYTES: usize = 64;

pub struct Reader<'a> {
    rest: &'a [u8],
    decoded_bytes: usize,
}

fn malformed(what: impl std::fmt::Display) -> Failure {
    Failure::invalid(format!("the message is not valid PackStream: {what}"))
}

impl<'a> Reader<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        Self {
            rest: bytes,
            decoded_bytes: 0,
        }
    }

    /// The next value.
    pub fn value(&mut self) -> Result<Value, Failure> {
        self.within(BOLT_NESTING_MAX)
    }

    /// The tag and the fields of the structure that takes up all of the bytes.
    pub fn message(mut self) -> Result<(u8, Vec<Value>), Failure> {
        let [first, tag] = self.array()?;
        if first & 0xF0 != marker::STRUCTURE {
            return Err(malformed("it is no structure"));
        }
        let fields = self.values(usize::from(first & 0x0F), BOLT_NESTING_MAX + 1)?;
        match self.rest.is_empty() {
            true => Ok((tag, fields)),
            false => Err(malformed("bytes follow its last field")),
        }
    }

    fn take(&mut self, count: usize) -> Result<&'a [u8], Failure> {
        let taken = self.rest.split_off(..count);
        taken.ok_or_else(|| malformed("it ends within a value"))
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Failure> {
        let mut array = [0; N];
        array.copy_from_slice(self.take(N)?);
        Ok(array)
    }

    /// Reserves memory for `count` items, each of which has at least one byte in the message.
    fn reserve(&mut self, count: usize, item_bytes: usize) -> Result<(), Failure> {
        if count > self.rest.len() {
            return Err(malformed("it ends within a value"));
        }
        self.charge(count.saturating_mul(item_bytes))
    }

    fn charge(&mut self, bytes: usize) -> Result<(), Failure> {
        self.decoded_bytes = (self.decoded_bytes + ALLOCATION_BYTES).saturating_add(bytes);
        match self.decoded_bytes <= BOLT_DECODED_BYTES_MAX {
            true => Ok(()),
            false => Err(Failure::invalid(format!(
                "the values of the message need more than {BOLT_DECODED_BYTES_MAX} bytes of memory; send them in \
                 several statements"
            ))),
        }
    }

    /// `width`: 0, 1 or 2 for a size of 1, 2 or 4 bytes.
    fn size(&mut self, width: u8) -> Result<usize, Failure> {
        let bytes = self.take(1 << width)?.iter();
        Ok(bytes.fold(0, |size, byte| size << 8 | usize::from(*byte)))
    }

    fn within(&mut self, levels: usize) -> Result<Value, Failure> {
        let [first] = self.array()?;
        let (tiny, width) = (usize::from(first & 0x0F), first & 0x03);
        match (first, first & 0xF0, first & 0xFC) {
            (0x00..=0x7F | 0xF0..=0xFF, ..) => Ok(Value::Int(first.cast_signed().into())),
            (marker::NULL, ..) => Ok(Value::Null),
            (marker::FALSE, ..) => Ok(false.into()),
            (marker::TRUE, ..) => Ok(true.into()),
            (marker::FLOAT, ..) => Ok(f64::from_be_bytes(self.array()?).into()),
            (marker::INT_8, ..) => Ok(Value::Int(i8::from_be_bytes(self.array()?).into())),
            (marker::INT_16, ..) => Ok(Value::Int(i16::from_be_bytes(self.array()?).into())),
            (marker::INT_32, ..) => Ok(Value::Int(i32::from_be_bytes(self.array()?).into())),
            (marker::INT_64, ..) => Ok(Value::Int(i64::from_be_bytes(self.array()?))),
            (_, marker::TINY_STRING, _) => self.sized(marker::STRING, tiny, levels),
            (_, marker::TINY_LIST, _) => self.sized(marker::LIST, tiny, levels),
            (_, marker::TINY_MAP, _) => self.sized(marker::MAP, tiny, levels),
            (_, marker::STRUCTURE, _) => {
                let [tag] = self.array()?;
                match (tag, &self.values(tiny, levels)?[..]) {
                    (tag::VECTOR, [Value::Bytes(kind), Value::Bytes(data)]) => {
                        self.vector(kind, data)
                    }
                    (_, fields) => structure(tag, fields),
                }
            }
            (.., kind @ (marker::BYTES | marker::STRING | marker::LIST | marker::MAP))
                if width < 3 =>
            {
                let size = self.size(width)?;
                self.sized(kind, size, levels)
            }
            _ => Err(malformed(format_args!("no value begins with {first:#04x}"))),
        }
    }

    /// A vector as the list of its components.
    fn vector(&mut self, kind: &[u8], data: &[u8]) -> Result<Value, Failure> {
        match kind {
            [marker::INT_8] => self.components(data, |it| Value::Int(i8::from_be_bytes(it).into())),
            [marker::INT_16] => {
                self.components(data, |it| Value::Int(i16::from_be_bytes(it).into()))
            }
            [marker::INT_32] => {
                self.components(data, |it| Value::Int(i32::from_be_bytes(it).into()))
            }
            [marker::INT_64] => self.components(data, |it| Value::Int(i64::from_be_bytes(it))),
            [marker::FLOAT_32] => {
                self.components(data, |it| Value::Float(f32::from_be_bytes(it).into()))
            }
            [marker::FLOAT] => self.components(data, |it| Value::Float(f64::from_be_bytes(it))),
            _ => Err(malformed("a vector has an unknown type of components")),
        }
    }

    fn components<const N: usize>(
        &mut self,
        data: &[u8],
        read: fn([u8; N]) -> Value,
    ) -> Result<Value, Failure> {
        let (components, []) = data.as_chunks::<N>() else {
            return Err(malformed("a vector ends within a component"));
        };
        self.charge(components.len().saturating_mul(size_of::<Value>()))?;
        Ok(Vec::from_iter(components.iter().copied().map(read)).into())
    }

    fn sized(&mut self, kind: u8, size: usize, levels: usize) -> Result<Value, Failure> {
        match kind {
            marker::LIST => Ok(self.values(size, levels)?.into()),
            marker::MAP => Ok(self.map(size, levels)?.into()),
            marker::BYTES => {
                self.reserve(size, 1)?;
                Ok(Value::Bytes(self.take(size)?.into()))
            }
            _ => {
                self.reserve(size, 1)?;
                let text = str::from_utf8(self.take(size)?);
                Ok(text.map_err(|_| malformed("a string is not UTF-8"))?.into())
            }
        }
    }

    fn values(&mut self, count: usize, levels: usize) -> Result<Vec<Value>, Failure> {
        let levels = below(levels)?;
        self.reserve(count, size_of::<Value>())?;
        let mut values = Vec::with_capacity(count);
        for _ in 0..count {
            values.push(self.within(levels)?);
        }
        Ok(values)
    }

    fn map(&mut self, count: usize, levels: usize) -> Result<Map, Failure> {
        let levels = below(levels)?;
        self.reserve(count, size_of::<(Arc<str>, Value)>())?;
        let mut entries = Vec::with_capacity(count);
        for _ in 0..count {
            let Value::String(key) = self.within(levels)? else {
                return Err(malformed("the key of a map is no string"));
            };
            entries.push((key, self.within(levels)?));
        }
        Ok(entries.into_iter().collect())
    }
}

fn below(levels: usize) -> Result<usize, Failure> {
    levels.checked_sub(1).ok_or_else(|| {
        Failure::invalid(format!(
            "the message is nested deeper than {BOLT_NESTING_MAX} levels; flatten its parameters"
        ))
    })
}

fn structure(tag: u8, fields: &[Value]) -> Result<Value, Failure> {
    use Value::{Float, Int};
    let nanos =
        |seconds: &i64, nanos: &i64| i128::from(*seconds) * NANOS_PER_SECOND + i128::from(*nanos);
    Ok(match (tag, fields) {
        (tag::DATE, [Int(days)]) => Date::from_epoch_days(*days)?.into(),
        (tag::LOCAL_TIME, [Int(nanos)]) => LocalTime::from_nanos_of_day(*nanos)?.into(),
        (tag::TIME, [Int(nanos), Int(offset)]) => {
            Time::new(LocalTime::from_nanos_of_day(*nanos)?, *offset)?.into()
        }
        (tag::LOCAL_DATE_TIME, [Int(seconds), Int(part)]) => {
            LocalDateTime::from_epoch_nanos(nanos(seconds, part))?.into()
        }
        (tag::DATE_TIME, [Int(seconds), Int(part), Int(offset)]) => {
            DateTime::from_epoch_nanos(nanos(seconds, part), Zone::from_offset(*offset)?)?.into()
        }
        (tag::ZONED_DATE_TIME, [Int(seconds), Int(part), Value::String(zone)]) => {
            DateTime::from_epoch_nanos(nanos(seconds, part), Zone::from_name(zone)?)?.into()
        }
        (tag::OLD_DATE_TIME, [Int(seconds), Int(part), Int(offset)]) => DateTime::from_local(
            LocalDateTime::from_epoch_nanos(nanos(seconds, part))?,
            Zone::from_offset(*offset)?,
            None,
        )?
        .into(),
        (tag::OLD_ZONED_DATE_TIME, [Int(seconds), Int(part), Value::String(zone)]) => {
            DateTime::from_local(
                LocalDateTime::from_epoch_nanos(nanos(seconds, part))?,
                Zone::from_name(zone)?,
                None,
            )?
            .into()
        }
        (tag::DURATION, [Int(months), Int(days), Int(seconds), Int(nanos)]) => {
            Duration::new(*months, *days, *seconds, *nanos)?.into()
        }
        (tag::POINT_2D, [Int(srid), Float(x), Float(y)]) => {
            Point::new(Crs::from_srid(*srid)?, &[*x, *y])?.into()
        }
        (tag::POINT_3D, [Int(srid), Float(x), Float(y), Float(z)]) => {
            Point::new(Crs::from_srid(*srid)?, &[*x, *y, *z])?.into()
        }
        (tag::UNSUPPORTED, [Value::String(name), Int(major), Int(minor), _]) => {
            return Err(Failure::invalid(format!(
                "a value of type {name} needs Bolt {major}.{minor}"
            )));
        }
        (tag::NODE | tag::RELATIONSHIP | tag::PATH_RELATIONSHIP | tag::PATH, _) => {
            let message =
                "a parameter cannot be a node, a relationship or a path; pass its element id";
            return Err(Failure::new("Neo.ClientError.Statement.TypeError", message));
        }
        _ => {
            return Err(malformed(format_args!(
                "no value of Bolt has the tag {tag:#04x} and these fields"
            )));
        }
    })
}
