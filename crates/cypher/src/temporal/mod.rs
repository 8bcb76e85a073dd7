//! The six temporal types: construction, text, components, truncation and arithmetic.
//!
//! The calendar is the proleptic Gregorian one, computed here because Cypher's years reach ±999,999,999. `jiff`
//! supplies the time zones from its bundled database, so every node of a cluster gives the same answer.

mod arithmetic;
mod components;
mod construct;
mod date;
mod duration;
mod fields;
mod parse;
#[cfg(test)]
mod tests;
mod time;
mod truncate;
mod zone;

pub(crate) use arithmetic::{Span, between, shift};
pub(crate) use components::component;
pub(crate) use construct::{Kind, construct, current};
pub use date::Date;
pub use duration::Duration;
pub use time::{DateTime, LocalDateTime, LocalTime, Time};
pub(crate) use truncate::truncate;
pub use zone::Zone;

use crate::error::invalid;
use crate::{Error, ErrorKind, Result};

const SECONDS_PER_DAY: i64 = 86_400;
pub(crate) const NANOS_PER_MILLI: i64 = 1_000_000;
pub(crate) const NANOS_PER_SECOND: i64 = 1_000_000_000;
const NANOS_PER_MINUTE: i64 = 60 * NANOS_PER_SECOND;
const NANOS_PER_HOUR: i64 = 60 * NANOS_PER_MINUTE;
const NANOS_PER_DAY: i64 = 24 * NANOS_PER_HOUR;

fn in_range(name: &str, value: i64, min: i64, max: i64) -> Result<i64> {
    if (min..=max).contains(&value) {
        return Ok(value);
    }
    let message = format!("{name} must be from {min} to {max}, but is {value}");
    Err(Error::new(ErrorKind::Argument, "NumberOutOfRange", message))
}

fn overflow() -> Error {
    let message = "the result is outside the range of its temporal type; use a smaller duration";
    Error::new(ErrorKind::Arithmetic, "TemporalOverflow", message)
}
