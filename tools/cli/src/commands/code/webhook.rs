//! The HTTP client for the notices of a hooks file.

use std::net::IpAddr;

use engram_code::team::Post;
use futures::future::BoxFuture;
use reqwest::header::CONTENT_TYPE;
use reqwest::redirect::Policy;
use reqwest::{Client, Url};

pub(super) struct Webhooks;

impl Post for Webhooks {
    fn post<'a>(&'a self, url: &'a str, json: String) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            let url = Url::parse(url).map_err(|error| format!("its URL is invalid: {error}"))?;
            let request = client(&url).map_err(describe)?.post(url);
            let request = request.header(CONTENT_TYPE, "application/json").body(json);
            match request.send().await.map_err(describe)?.status() {
                status if status.is_success() => Ok(()),
                status => Err(format!("it answered {status}")),
            }
        })
    }
}

/// Uses the proxy of the environment, except to reach this machine.
fn client(url: &Url) -> reqwest::Result<Client> {
    engram_platform::tls::install_provider();
    let mut builder = Client::builder()
        .user_agent(concat!("engram/", env!("CARGO_PKG_VERSION")))
        .redirect(Policy::none());
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    if host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback()) {
        builder = builder.no_proxy();
    }
    if url.scheme() == "http" {
        // It then works on a system without certificates.
        builder = builder.tls_certs_only([]);
    }
    builder.build()
}

/// The error and its causes, without the URL.
fn describe(error: reqwest::Error) -> String {
    let error = error.without_url();
    let first: &dyn std::error::Error = &error;
    let causes = std::iter::successors(Some(first), |error| error.source());
    Vec::from_iter(causes.map(ToString::to_string)).join(": ")
}
