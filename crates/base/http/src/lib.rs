//! The HTTP client of the model download, embedding providers, packs, webhooks and traces, and how they read a refusal.
//!
//! What must hold: no message holds the path or query of a URL, which can be secret; an `http://` URL needs no CA
//! certificates; a request to this machine uses no proxy.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use reqwest::header::{HeaderMap, RETRY_AFTER};
use reqwest::{Client, ClientBuilder, StatusCode, Url};

const CONNECT_WAIT: Duration = Duration::from_secs(10);

/// Builds a client for `url`, with the settings that `adjust` adds. Blocks while it reads the system's certificates.
/// An error names the cause and the next step.
pub fn client(
    url: &Url,
    adjust: impl Fn(ClientBuilder) -> ClientBuilder,
) -> Result<Client, String> {
    let builder = || adjust(builder_for(url));
    let client = builder().build().or_else(|error| match url.scheme() {
        // Only a proxy or a redirect could need the certificates that this system lacks.
        "http" => builder().tls_certs_only([]).build(),
        _ => Err(error),
    });
    client.map_err(|error| {
        let cause = describe(error);
        if builder_for(url).build().is_ok() {
            // The fault is in the settings of the caller.
            return cause;
        }
        format!("{cause}; install the system's CA certificates, or set SSL_CERT_FILE")
    })
}

/// Uses the proxy of the environment, except to reach this machine.
fn builder_for(url: &Url) -> ClientBuilder {
    engram_platform::tls::install_provider();
    let builder = Client::builder()
        .user_agent(concat!("engram/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_WAIT);
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    match host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback()) {
        true => builder.no_proxy(),
        false => builder,
    }
}

/// Whether a repetition of a request that got this status may succeed.
pub fn is_transient(status: StatusCode) -> bool {
    matches!(status.as_u16(), 408 | 429 | 500 | 502..=504)
}

/// The pause that a refusal asks for.
#[allow(
    clippy::disallowed_methods,
    reason = "the simulation sends no HTTP request"
)]
pub fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let header = |name: &str| headers.get(name)?.to_str().ok();
    let number =
        |text: &str, unit: f64| Duration::try_from_secs_f64(text.parse::<f64>().ok()? * unit).ok();
    let date = || {
        let date = httpdate::parse_http_date(header(RETRY_AFTER.as_str())?).ok()?;
        date.duration_since(SystemTime::now()).ok()
    };
    // The model hub sends `RateLimit: "resolvers";r=0;t=55`.
    let reset = || {
        let mut parts = header("ratelimit")?.split([';', ',']);
        number(parts.find_map(|it| it.trim().strip_prefix("t="))?, 1.0)
    };
    (header("retry-after-ms").and_then(|it| number(it, 0.001)))
        .or_else(|| number(header(RETRY_AFTER.as_str())?, 1.0))
        .or_else(date)
        .or_else(reset)
}

/// Scheme, host and port. The rest of a URL can hold a secret.
pub fn origin(url: &Url) -> String {
    url.origin().ascii_serialization()
}

/// The error and its causes, without the URL.
pub fn describe(error: reqwest::Error) -> String {
    let error = error.without_url();
    let first: &dyn std::error::Error = &error;
    let causes = std::iter::successors(Some(first), |error| error.source());
    let causes: Vec<String> = causes.map(ToString::to_string).collect();
    causes.join(": ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pause(name: &'static str, value: &str) -> Option<Duration> {
        let mut headers = HeaderMap::new();
        headers.insert(name, value.parse().unwrap());
        retry_after(&headers)
    }

    #[test]
    fn every_form_of_a_pause_is_read() {
        let seconds = |it| Some(Duration::from_secs_f64(it));
        assert_eq!(pause("retry-after", "2"), seconds(2.0));
        assert_eq!(pause("retry-after", "0.5"), seconds(0.5));
        assert_eq!(pause("retry-after-ms", "250"), seconds(0.25));
        assert_eq!(pause("ratelimit", r#""api";r=0;t=55"#), seconds(55.0));
        assert!(pause("retry-after", "Fri, 31 Dec 9999 23:59:59 GMT") > seconds(1e9));
        for wrong in ["", "soon", "-1", "inf", "Thu, 01 Jan 1970 00:00:00 GMT"] {
            assert_eq!(pause("retry-after", wrong), None, "{wrong}");
        }
    }
}
