//! Options for the fields of a memory that `remember` and `update` share.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use clap::Args;
use serde_json::Value;

use crate::formats::record::check_exact;
use crate::terminal::failure::Failure;

#[derive(Clone, Debug, Default, Args)]
#[non_exhaustive]
pub struct ExpiryArgs {
    /// Forget the memory after this time, for example 90s, 12h or 30d
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    pub expires_in: Option<Duration>,
    /// Forget the memory at this time in UTC, for example 2030-01-31T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_rfc3339, conflicts_with = "expires_in")]
    pub expires_at: Option<SystemTime>,
}

impl ExpiryArgs {
    /// In milliseconds since the Unix epoch.
    #[allow(
        clippy::disallowed_methods,
        reason = "a duration on the command line counts from the user's own clock"
    )]
    pub(crate) fn millis(&self) -> Option<i64> {
        let from = self
            .expires_at
            .or(self.expires_in.map(|_| SystemTime::now()))?;
        let since = from
            .duration_since(SystemTime::UNIX_EPOCH)
            .unwrap_or_default();
        let at = since.saturating_add(self.expires_in.unwrap_or_default());
        Some(i64::try_from(at.as_millis()).unwrap_or(i64::MAX))
    }
}

/// `KEY=VALUE`, where the value is JSON if it is valid and text otherwise.
pub(crate) fn parse_property(text: &str) -> Result<(String, Value), String> {
    let (key, text) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    let Ok(value) = serde_json::from_str(text) else {
        return Ok((key.to_owned(), text.into()));
    };
    check_exact(key, text).map_err(|bad| bad.reason)?;
    Ok((key.to_owned(), value))
}

/// The properties of `--property`, `--property-text` and `--property-json`.
pub(crate) fn all_properties(
    parsed: &[(String, Value)],
    texts: &[String],
    jsons: &[String],
) -> Result<BTreeMap<String, Value>, Failure> {
    let mut properties: BTreeMap<String, Value> = parsed.iter().cloned().collect();
    for [key, text] in texts.as_chunks().0 {
        properties.insert(key.clone(), text.as_str().into());
    }
    for [key, json] in jsons.as_chunks().0 {
        let refuse = |message: String| Failure::usage(message, "--property-text KEY TEXT");
        let value = serde_json::from_str(json).map_err(|error| {
            refuse(format!(
                "the value of property {key:?} is not JSON: {error}"
            ))
        })?;
        check_exact(key, json).map_err(|bad| refuse(bad.reason))?;
        properties.insert(key.clone(), value);
    }
    Ok(properties)
}
