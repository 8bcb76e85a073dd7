//! Settings of traces and of the slow-query log.

use std::time::Duration;

use clap::Args;
use http::Uri;
use serde::Deserialize;

use super::{ConfigError, invalid};

const SLOW_QUERY_DEFAULT: Duration = Duration::from_secs(1);
const TRACES_PATH: &str = "/v1/traces";

/// Options of traces and of the slow-query log; `[telemetry]` in the file.
#[derive(Args, Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct TelemetryArgs {
    /// Log client calls that take at least this many milliseconds; 0 turns that off. [default: 1000]
    #[arg(long, env = "ENGRAM_SLOW_QUERY_MILLIS", value_name = "MILLIS")]
    pub slow_query_millis: Option<u64>,
    /// Base URL of an OpenTelemetry collector that accepts traces by OTLP over HTTP, usually on port 4318.
    /// [default: OTEL_EXPORTER_OTLP_ENDPOINT, else no traces]
    #[arg(long, env = "ENGRAM_OTLP_ENDPOINT", value_name = "URL")]
    pub otlp_endpoint: Option<String>,
    /// Trace one in N of the calls that bring no traceparent header; 0 traces none of them. [default: 100]
    #[arg(long, env = "ENGRAM_TRACE_ONE_IN", value_name = "N")]
    pub trace_one_in: Option<u32>,
}

/// The settings that a node runs with. By default everything is off.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TelemetryConfig {
    pub slow_query: Option<Duration>,
    /// Where spans are posted.
    pub traces_url: Option<Uri>,
    pub trace_one_in: Option<u32>,
}

impl TelemetryArgs {
    pub(super) fn over(&self, file: &Self) -> Result<TelemetryConfig, ConfigError> {
        let slow_query = self.slow_query_millis.or(file.slow_query_millis);
        let slow_query = slow_query.map_or(SLOW_QUERY_DEFAULT, Duration::from_millis);
        let endpoint = self.otlp_endpoint.as_ref().or(file.otlp_endpoint.as_ref());
        let url = endpoint.map(|base| parse_url("--otlp-endpoint", &below(base)));
        Ok(TelemetryConfig {
            slow_query: Some(slow_query).filter(|it| !it.is_zero()),
            traces_url: url.transpose()?,
            trace_one_in: self.trace_one_in.or(file.trace_one_in),
        })
    }
}

impl TelemetryConfig {
    /// Applies OpenTelemetry's variables that say whether traces are sent, and where. The SDK reads the others.
    ///
    /// # Errors
    /// When they name a collector that cannot be used. The settings are unchanged then.
    pub fn apply_environment(
        &mut self,
        lookup: impl Fn(&str) -> Option<String>,
    ) -> Result<(), ConfigError> {
        let get = |name: &'static str| Some((name, lookup(name).filter(|it| !it.is_empty())?));
        let is = |name, word: &str| get(name).is_some_and(|(_, it)| it.eq_ignore_ascii_case(word));
        if is("OTEL_SDK_DISABLED", "true") || is("OTEL_TRACES_EXPORTER", "none") {
            self.traces_url = None;
            return Ok(());
        }
        let general =
            || get("OTEL_EXPORTER_OTLP_ENDPOINT").map(|(name, base)| (name, below(&base)));
        let endpoint = get("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT").or_else(general);
        let Some((name, url)) = endpoint.filter(|_| self.traces_url.is_none()) else {
            return Ok(());
        };
        let protocol = get("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL");
        if let Some((name, protocol)) = protocol.or_else(|| get("OTEL_EXPORTER_OTLP_PROTOCOL"))
            && protocol != "http/protobuf"
        {
            let reason =
                "only http/protobuf is supported; set --otlp-endpoint to the collector's HTTP port";
            return Err(invalid(name, protocol, reason));
        }
        self.traces_url = Some(parse_url(name, &url)?);
        Ok(())
    }
}

fn below(base: &str) -> String {
    let base = base.trim_end_matches('/');
    format!("{}{TRACES_PATH}", base.trim_end_matches(TRACES_PATH))
}

/// The error does not quote the URL, which may hold a secret.
fn parse_url(option: &'static str, url: &str) -> Result<Uri, ConfigError> {
    let is_usable = |uri: &Uri| {
        matches!(uri.scheme_str(), Some("http" | "https"))
            && uri.host().is_some_and(|host| !host.is_empty())
            && !url.contains(['@', '?', '#'])
    };
    let reason = "expected http://HOST:PORT or https://HOST:PORT, without user or query; put credentials in \
                  OTEL_EXPORTER_OTLP_HEADERS";
    let parsed = url.parse::<Uri>().ok().filter(is_usable);
    parsed.ok_or_else(|| invalid(option, "...", reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url_with(flag: Option<&str>, variables: &[(&str, &str)]) -> Result<String, ConfigError> {
        let args = TelemetryArgs {
            otlp_endpoint: flag.map(str::to_owned),
            ..TelemetryArgs::default()
        };
        let mut config = args.over(&TelemetryArgs::default())?;
        config.apply_environment(|name| {
            let found = variables.iter().find(|(it, _)| *it == name);
            found.map(|(_, value)| (*value).to_owned())
        })?;
        Ok(config
            .traces_url
            .map(|it| it.to_string())
            .unwrap_or_default())
    }

    #[test]
    fn the_flag_precedes_the_standard_variables() {
        let general = ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://127.0.0.1:2/");
        let exact = ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "http://127.0.0.1:3/x");
        let flag = Some("http://127.0.0.1:1");
        assert_eq!(url_with(None, &[]).unwrap(), "");
        assert_eq!(
            url_with(flag, &[exact]).unwrap(),
            "http://127.0.0.1:1/v1/traces"
        );
        assert_eq!(
            url_with(None, &[general]).unwrap(),
            "http://127.0.0.1:2/v1/traces"
        );
        assert_eq!(url_with(None, &[general, exact]).unwrap(), exact.1);
        assert_eq!(
            url_with(flag, &[("OTEL_SDK_DISABLED", "TRUE")]).unwrap(),
            ""
        );
        assert!(url_with(None, &[general, ("OTEL_EXPORTER_OTLP_PROTOCOL", "grpc")]).is_err());
    }

    #[test]
    fn an_unusable_url_is_refused_without_being_quoted() {
        for url in [
            "",
            "127.0.0.1:4318",
            "ftp://127.0.0.1",
            "http://me:hunter2@127.0.0.1",
        ] {
            let error = url_with(Some(url), &[]).unwrap_err().to_string();
            assert!(error.contains("--otlp-endpoint") && !error.contains("hunter2"));
        }
    }
}
