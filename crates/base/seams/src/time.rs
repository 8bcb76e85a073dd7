//! Times as users read them.

use std::time::{Duration, SystemTime};

/// The last second of the year 9999, the latest time that RFC 3339 can express.
const LAST_SECOND: u64 = 253_402_300_799;

/// A time in milliseconds since the Unix epoch, as RFC 3339 in UTC.
#[must_use]
pub fn timestamp(millis: u64) -> String {
    let time = SystemTime::UNIX_EPOCH + Duration::from_secs((millis / 1_000).min(LAST_SECOND));
    humantime::format_rfc3339_seconds(time).to_string()
}
