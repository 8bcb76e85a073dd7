//! Periods in milliseconds, as people write and read them.

use std::time::Duration;

pub(crate) fn parse_millis(text: &str) -> Result<u64, String> {
    let time = humantime::parse_duration(text).ok();
    time.and_then(|time| u64::try_from(time.as_millis()).ok())
        .ok_or_else(|| "expected a duration such as 500ms, 24h or 30d".into())
}

/// A positive number of milliseconds, or 0 for `off`.
pub(crate) fn parse_period(text: &str) -> Result<u64, String> {
    match (text, parse_millis(text)) {
        ("off", _) => Ok(0),
        (_, Ok(millis @ 1..)) => Ok(millis),
        _ => Err("expected a duration of at least 1ms such as 30s or 24h, or off".into()),
    }
}

pub(crate) fn shown(millis: u64) -> String {
    const DAY_MILLIS: u64 = 86_400_000;
    match millis {
        1.. if millis.is_multiple_of(DAY_MILLIS) => format!("{}d", millis / DAY_MILLIS),
        _ => humantime::format_duration(Duration::from_millis(millis)).to_string(),
    }
}
