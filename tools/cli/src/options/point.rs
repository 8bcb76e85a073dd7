//! Points in the past as people write them, and `--as-of`.

use std::time::{Duration, SystemTime};

use clap::Args;
use engram_client::{Client, SpaceClient};
use engram_types::scope::split_space;

use crate::terminal::failure::{Failure, TIME_FORMS};

/// The end of the year 9999, the latest time that RFC 3339 can express.
const LAST_TIME: Duration = Duration::from_secs(253_402_300_799);

#[derive(Clone, Debug, Default, Args)]
#[group(skip)]
pub struct AsOfArgs {
    /// Read the past: a tag, a cursor, a time, a date, or an age such as "2h ago"
    #[arg(long, value_name = "POINT", value_parser = parse_point)]
    pub as_of: Option<String>,
}

impl AsOfArgs {
    /// The space to read, for a command that makes one call.
    pub(crate) fn space(&self, client: &Client, name: &str) -> Result<SpaceClient, Failure> {
        Ok(client.space(revision(name, self.as_of.as_deref())?))
    }

    /// For a command that makes several calls, which must all see the same state.
    pub(crate) async fn fixed(&self, client: &Client, name: &str) -> Result<SpaceClient, Failure> {
        let space = self.space(client, name)?;
        Ok(match split_space(space.name()).0.contains(':') {
            true => space.as_of(&space.cursor().await?),
            false => space,
        })
    }
}

/// The space or branch of a revision, with its scope.
pub(crate) fn without_point(name: &str) -> String {
    let (revision, scope) = name.split_at(split_space(name).0.len());
    [revision.split(':').next().unwrap_or(revision), scope].concat()
}

/// The revision of a name, which may end in `:POINT`, and of the point that an option gave.
pub(crate) fn revision(name: &str, point: Option<&str>) -> Result<String, Failure> {
    let (name, scope) = name.split_at(split_space(name).0.len());
    match (name.split_once(':'), point) {
        (None, None) => Ok(format!("{name}{scope}")),
        (None, Some(point)) => Ok(format!("{name}:{point}{scope}")),
        (Some((space, text)), None) => match parse_point(text) {
            Ok(point) => Ok(format!("{space}:{point}{scope}")),
            Err(why) => Err(Failure::usage(format!("{name:?}: {why}"), "")),
        },
        (Some(_), Some(_)) => Err(Failure::usage(
            format!("{name:?} already names a point"),
            "the same command with only one point",
        )),
    }
}

/// A point as a node takes it: a tag, a cursor or a time in UTC.
pub(crate) fn parse_point(text: &str) -> Result<String, String> {
    point_at(text.trim(), now()).ok_or_else(|| format!("expected a tag, a cursor, {TIME_FORMS}"))
}

/// A point that is a time, in milliseconds since the Unix epoch.
pub(crate) fn parse_millis(text: &str) -> Result<u64, String> {
    let since = since_epoch(text.trim(), now()).ok_or_else(|| format!("expected {TIME_FORMS}"))?;
    Ok(since.as_secs() * 1_000 + u64::from(since.subsec_millis()))
}

#[allow(
    clippy::disallowed_methods,
    reason = "an age on the command line counts from the user's own clock"
)]
fn now() -> SystemTime {
    SystemTime::now()
}

fn point_at(text: &str, now: SystemTime) -> Option<String> {
    if text.starts_with(|first: char| first.is_ascii_alphabetic()) {
        return Some(text.to_owned());
    }
    let time = SystemTime::UNIX_EPOCH + since_epoch(text, now)?;
    Some(humantime::format_rfc3339_millis(time).to_string())
}

fn since_epoch(text: &str, now: SystemTime) -> Option<Duration> {
    let time = match text.strip_suffix("ago") {
        Some(age) => now.checked_sub(humantime::parse_duration(age.trim()).ok()?)?,
        None => time_of(&text.to_ascii_uppercase())?,
    };
    let since = time.duration_since(SystemTime::UNIX_EPOCH).ok()?;
    (since <= LAST_TIME).then_some(since)
}

/// A date is its beginning in UTC. A time needs its zone: a guess would read another state.
fn time_of(text: &str) -> Option<SystemTime> {
    let (date, rest) = text.split_once(['T', ' ']).unwrap_or((text, "00:00Z"));
    let (clock, zone) = rest.split_at(rest.find(['Z', 'U', '+', '-'])?);
    let clock = clock.trim().replace(',', ".");
    let seconds = if clock.len() == 5 { ":00" } else { "" };
    let time = humantime::parse_rfc3339(&format!("{date}T{clock}{seconds}Z")).ok()?;
    match zone.split_at(1) {
        ("Z", "") | ("U", "TC") => Some(time),
        ("+", offset) => time.checked_sub(offset_of(offset)?),
        ("-", offset) => time.checked_add(offset_of(offset)?),
        _ => None,
    }
}

/// `HH`, `HHMM` or `HH:MM`.
fn offset_of(text: &str) -> Option<Duration> {
    let number = |digits: &str, bound: u64| {
        let is_pair = digits.len() == 2 && digits.bytes().all(|it| it.is_ascii_digit());
        digits.parse().ok().filter(|it| is_pair && *it < bound)
    };
    let (hours, minutes) = text.split_at_checked(2)?;
    let minutes = match minutes {
        "" => 0,
        _ => number(minutes.strip_prefix(':').unwrap_or(minutes), 60)?,
    };
    Some(Duration::from_secs(
        number(hours, 24)? * 3_600 + minutes * 60,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_become_utc_and_unclear_ones_are_refused() {
        let now = humantime::parse_rfc3339("2026-05-01T14:00:00Z").unwrap();
        for text in [
            "2026-05-01T12:00:00Z",
            "2026-05-01t12:00z",
            "2026-05-01T14:00+02:00",
            "2026-05-01 06:30:00 -0530",
            "2026-05-01 13:00:00,000+01",
            "2026-05-01 12:00:00 UTC",
            "2h ago",
            "2 hours ago",
        ] {
            let point = point_at(text, now);
            assert_eq!(point.as_deref(), Some("2026-05-01T12:00:00.000Z"), "{text}");
        }
        let date = point_at("2026-05-01", now);
        assert_eq!(date.as_deref(), Some("2026-05-01T00:00:00.000Z"));
        assert_eq!(point_at("chicago", now).as_deref(), Some("chicago"));
        for text in [
            "",
            "2h",
            "2026-05-01T12:00:00",
            "2026-02-30",
            "2026-05-01T12:00+24:00",
            "2026-05-01T12:00+é",
            "9999-12-31T23:59:59-01:00",
            "500 years ago",
        ] {
            assert_eq!(point_at(text, now), None, "{text}");
        }
    }
}
