//! Options for the fields of a memory that several commands share.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use clap::Args;
use serde_json::Value;

use crate::terminal::failure::Failure;
use engram_import_export::formats::record::check_exact;

#[derive(Clone, Debug, Default, Args)]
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
fn parse_property(text: &str) -> Result<(String, Value), String> {
    let (key, text) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    let Ok(value) = serde_json::from_str(text) else {
        return Ok((key.to_owned(), text.into()));
    };
    check_exact(key, text).map_err(|bad| bad.reason)?;
    Ok((key.to_owned(), value))
}

#[derive(Clone, Debug, Args)]
#[group(skip)]
pub struct PropertyArgs {
    /// Property to set; the key ends at the first '=', and the value is JSON if valid, otherwise text.
    /// Repeatable
    #[arg(long = "property", value_name = "KEY=VALUE", value_parser = parse_property)]
    properties: Vec<(String, Value)>,
    /// Property with a text value; both are taken exactly as given. Repeatable
    #[arg(long, num_args = 2, value_names = ["KEY", "TEXT"], allow_hyphen_values = true)]
    property_text: Vec<String>,
    /// Property with a JSON value; the key is taken exactly as given. Repeatable
    #[arg(long, num_args = 2, value_names = ["KEY", "JSON"], allow_hyphen_values = true)]
    property_json: Vec<String>,
}

impl PropertyArgs {
    pub(crate) fn read(&self) -> Result<BTreeMap<String, Value>, Failure> {
        let mut properties: BTreeMap<String, Value> = self.properties.iter().cloned().collect();
        for [key, text] in self.property_text.as_chunks().0 {
            properties.insert(key.clone(), text.as_str().into());
        }
        for [key, json] in self.property_json.as_chunks().0 {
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
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn property_values_are_json_or_text() {
        assert_eq!(parse_property("a=1"), Ok(("a".into(), json!(1))));
        assert_eq!(parse_property("a=[\"x\"]"), Ok(("a".into(), json!(["x"]))));
        assert_eq!(
            parse_property("a=plain text"),
            Ok(("a".into(), json!("plain text")))
        );
        assert!(parse_property("a").is_err());
    }
}
