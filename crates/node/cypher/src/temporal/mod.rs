//! The six temporal types: construction, text, components, truncation and arithmetic.
//!
//! The calendar and the grammar are those of `engram_types::time`, which filters use too. `jiff` supplies the time
//! zones from its bundled database, so every node of a cluster gives the same answer.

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
pub(crate) use components::{cell_component, component};
pub(crate) use construct::{Kind, construct, current};
pub use date::Date;
pub use duration::Duration;
pub(crate) use engram_types::time::calendar::NANOS_PER_SECOND;
use engram_types::time::calendar::{
    self, NANOS_PER_DAY, NANOS_PER_HOUR, NANOS_PER_MINUTE, Refusal,
};
pub use time::{DateTime, LocalDateTime, LocalTime, Time};
pub(crate) use truncate::truncate;
pub use zone::Zone;

use crate::error::invalid;
use crate::{Error, ErrorKind, Result};

const SECONDS_PER_DAY: i64 = 86_400;
pub(crate) const NANOS_PER_MILLI: i64 = 1_000_000;

fn in_range(name: &str, value: i64, min: i64, max: i64) -> Result<i64> {
    calendar::in_range(name, value, min, max).map_err(refused)
}

fn overflow() -> Error {
    refused(Refusal::Overflow)
}

fn refused(refusal: Refusal) -> Error {
    match refusal {
        Refusal::Malformed => invalid("the text is not in ISO 8601"),
        Refusal::OutOfRange(message) => {
            Error::new(ErrorKind::Argument, "NumberOutOfRange", message)
        }
        Refusal::Overflow => Error::new(
            ErrorKind::Arithmetic,
            "TemporalOverflow",
            "the result is outside the range of its temporal type; use a smaller duration",
        ),
    }
}
