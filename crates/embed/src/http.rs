//! What the download and the providers share of HTTP.

use std::net::IpAddr;
use std::time::{Duration, SystemTime};

use reqwest::header::{HeaderMap, RETRY_AFTER};
use reqwest::{Client, ClientBuilder, Url};

const CONNECT_WAIT: Duration = Duration::from_secs(10);

/// Blocks while it reads the system's certificates. An error names the cause and the next step.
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

/// The pause that a refusal asks for.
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
