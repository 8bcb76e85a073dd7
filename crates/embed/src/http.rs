//! What the download and the providers share of HTTP.

use std::net::IpAddr;
use std::time::Duration;

use reqwest::{Client, ClientBuilder, Url};

const CONNECT_WAIT: Duration = Duration::from_secs(10);

/// Uses the proxy of the environment, except to reach this machine.
pub fn client_for(url: &Url) -> ClientBuilder {
    // Fails only if a provider is installed already, which does as well.
    drop(rustls::crypto::ring::default_provider().install_default());
    let builder = Client::builder()
        .user_agent(concat!("engram/", env!("CARGO_PKG_VERSION")))
        .connect_timeout(CONNECT_WAIT);
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    match host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback()) {
        true => builder.no_proxy(),
        false => builder,
    }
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
