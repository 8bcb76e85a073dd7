//! Refuses requests that a web page makes through the browser of a user who can reach the node.
//!
//! A page of another origin is recognised by its `Origin`. A page whose own name was made to resolve to the node
//! (DNS rebinding) has the same origin, and is recognised by that name in `Host`.

use std::net::{IpAddr, SocketAddr};

use engram_cluster::config::Config;
use http::header::{HOST, ORIGIN};
use http::request::Parts;
use http::uri::Authority;

use super::errors::{HttpError, Refusal, quoted};

pub struct BrowserGuard {
    /// A rebound page has no token, and its name is not in the node's certificate.
    is_protected: bool,
    is_loopback: bool,
    advertised: Option<String>,
}

impl BrowserGuard {
    pub fn new(config: &Config, local: Option<SocketAddr>) -> Self {
        Self {
            is_protected: config.tls_dir.is_some() || config.token_file.is_some(),
            is_loopback: local.is_none_or(|it| it.ip().to_canonical().is_loopback()),
            advertised: config.advertise_host.clone(),
        }
    }

    pub fn check(&self, request: &Parts) -> Result<(), HttpError> {
        let authority = authority(request)?;
        for origin in request.headers.get_all(ORIGIN) {
            let origin = String::from_utf8_lossy(origin.as_bytes());
            let origin_authority = origin.strip_prefix("http://");
            let origin_authority = origin_authority.or_else(|| origin.strip_prefix("https://"));
            if !origin_authority.is_some_and(|it| it.eq_ignore_ascii_case(authority.as_str())) {
                let message = format!("web pages of {} may not call this node", quoted(&origin));
                return Err(Refusal::Origin.because(message));
            }
        }
        // Beyond loopback, programs reach a node under names that it cannot know. They send no `Origin`, and
        // browsers send one with every POST.
        let needs_known_host = self.is_loopback || request.headers.contains_key(ORIGIN);
        if needs_known_host && !self.is_protected && !self.is_own(authority.host()) {
            return Err(Refusal::Host.because(format!(
                "this node has neither TLS nor tokens, and does not answer to the name {}",
                quoted(authority.host())
            )));
        }
        Ok(())
    }

    /// Whether no outside DNS server decides what `host` stands for.
    fn is_own(&self, host: &str) -> bool {
        let address = host.trim_start_matches('[').trim_end_matches(']');
        address.parse::<IpAddr>().is_ok()
            || host.eq_ignore_ascii_case("localhost")
            || (self.advertised.as_ref()).is_some_and(|it| it.eq_ignore_ascii_case(host))
    }
}

fn authority(request: &Parts) -> Result<Authority, HttpError> {
    let from_header = || Authority::try_from(request.headers.get(HOST)?.as_bytes()).ok();
    let authority = request.uri.authority().cloned().or_else(from_header);
    authority.ok_or_else(|| Refusal::Request.because("the Host header is missing or malformed"))
}
