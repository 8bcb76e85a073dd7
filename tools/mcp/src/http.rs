//! The streamable HTTP transport. It has no sessions: every request stands alone.
//!
//! rmcp checks `Host` and `Origin`, which keeps web pages away from a server on loopback. A server
//! that other machines can reach must also have a token.

use std::future::IntoFuture as _;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::response::{IntoResponse as _, Response};
use futures::{StreamExt as _, stream};
use http::header::{AUTHORIZATION, WWW_AUTHENTICATE};
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderMap, StatusCode};
use rmcp::ErrorData;
use rmcp::model::ErrorCode;
use rmcp::transport::streamable_http_server::session::never::NeverSessionManager;
use rmcp::transport::{StreamableHttpServerConfig, StreamableHttpService};
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::oneshot;

use crate::error::Error;
use crate::handler::Handler;
use crate::limits::{CALLS_MAX, REFUSED_BODY_BYTES_MAX};
use crate::message::{Frame, Item, refusal};

type Service = StreamableHttpService<Handler, NeverSessionManager>;

const PATH: &str = "/mcp";
const LOOPBACK_HOSTS: [&str; 3] = ["localhost", "127.0.0.1", "::1"];
/// How long a server that stops waits for the requests in flight.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);

/// Where to listen, and whom to answer.
#[derive(Clone)]
#[non_exhaustive]
pub struct HttpOptions {
    /// Default: any free port on loopback.
    pub address: SocketAddr,
    /// The bearer token that every request must have.
    pub token: Option<String>,
    /// Values of `Host` to accept, besides loopback names and the address.
    pub hosts: Vec<String>,
    /// Values of `Origin` to accept. A request without that header always passes.
    pub origins: Vec<String>,
}

impl Default for HttpOptions {
    fn default() -> Self {
        Self {
            address: (Ipv4Addr::LOCALHOST, 0).into(),
            token: None,
            hosts: Vec::new(),
            origins: Vec::new(),
        }
    }
}

impl HttpOptions {
    fn check(&self) -> Result<(), Error> {
        // Another host name means that a proxy passes on the requests of other machines.
        let is_private =
            self.address.ip().is_loopback() && self.hosts.iter().all(|host| is_loopback(host));
        let problem = match &self.token {
            None if !is_private => {
                "a server that other machines can reach needs a token; pass --http-token-file, or \
                 listen on 127.0.0.1 without --allow-host"
            }
            Some(token) if token.is_empty() || !token.bytes().all(|it| it.is_ascii_graphic()) => {
                "the HTTP token must be one word of printable ASCII characters"
            }
            _ => return Ok(()),
        };
        Err(Error::Invalid(problem.to_owned()))
    }
}

/// A bound socket whose options are safe.
pub struct HttpListener {
    socket: TcpListener,
    options: HttpOptions,
}

impl HttpListener {
    /// # Errors
    /// If the options would let other machines in without a token, or the address cannot be bound.
    pub async fn bind(mut options: HttpOptions) -> Result<Self, Error> {
        options.check()?;
        let address = options.address;
        let failed = |error: std::io::Error| {
            Error::Invalid(format!(
                "cannot listen on {address}: {error}; choose another address with --http"
            ))
        };
        let socket = TcpListener::bind(address).await.map_err(failed)?;
        options.address = socket.local_addr().map_err(failed)?;
        Ok(Self { socket, options })
    }

    /// The URL of the endpoint, with the port that was bound.
    #[must_use]
    pub fn url(&self) -> String {
        format!("http://{}{PATH}", self.options.address)
    }

    #[allow(clippy::disallowed_methods, reason = "no simulation runs this server")]
    pub(crate) async fn serve(
        self,
        handler: Handler,
        shutdown: impl Future<Output = ()>,
    ) -> Result<(), Error> {
        let (stop, stopped) = oneshot::channel::<()>();
        let serving = axum::serve(self.socket, router(handler, self.options))
            .with_graceful_shutdown(async move {
                let _ = stopped.await;
            });
        let overdue = async move {
            shutdown.await;
            drop(stop);
            tokio::time::sleep(SHUTDOWN_GRACE).await;
        };
        tokio::select! {
            ended = serving.into_future() => ended.map_err(|it| Error::Transport(it.to_string())),
            () = overdue => Ok(()),
        }
    }
}

fn router(handler: Handler, options: HttpOptions) -> Router {
    let mut hosts = options.hosts;
    hosts.extend(LOOPBACK_HOSTS.map(String::from));
    if !options.address.ip().is_unspecified() {
        hosts.push(options.address.to_string());
    }
    let config = StreamableHttpServerConfig::default()
        .with_legacy_session_mode(false)
        .with_json_response(true)
        .with_allowed_hosts(hosts)
        .with_allowed_origins(options.origins)
        .enforce_origin_validation()
        // `Frame` has applied the limit, and a message can grow when it is written again.
        .with_max_request_body_bytes(usize::MAX);
    let sessions = Arc::new(NeverSessionManager::default());
    let service = StreamableHttpService::new(move || Ok(handler.clone()), sessions, config);
    let token = options.token.map(|token| blake3::hash(token.as_bytes()));
    let answer = move |request: Request| {
        let service = service.clone();
        async move {
            if token.is_some_and(|token| !has_token(request.headers(), token)) {
                let challenge = [(WWW_AUTHENTICATE, "Bearer")];
                let text = "send the server's token in the header Authorization: Bearer TOKEN\n";
                return (StatusCode::UNAUTHORIZED, challenge, text).into_response();
            }
            Box::pin(respond(&service, request)).await
        }
    };
    Router::new()
        .route(PATH, axum::routing::any(answer))
        .fallback(|| async { (StatusCode::NOT_FOUND, format!("the endpoint is {PATH}\n")) })
}

async fn respond(service: &Service, request: Request) -> Response {
    let (head, body) = request.into_parts();
    // rmcp checks the method and the headers before it misses the body.
    let checked = handle(service, &head, String::new()).await;
    if checked.status() != StatusCode::BAD_REQUEST {
        return checked;
    }
    let frame = read(body).await;
    let is_too_large = frame.is_too_large();
    let mut received = frame.finish();
    let refused = match is_too_large {
        true => StatusCode::PAYLOAD_TOO_LARGE,
        false => StatusCode::BAD_REQUEST,
    };
    if received.is_batch {
        let answers = received
            .items
            .into_iter()
            .map(|item| answer_in_batch(service, &head, item));
        let answers = stream::iter(Vec::from_iter(answers)).buffered(CALLS_MAX);
        let answers: Vec<Option<Value>> = answers.collect().await;
        let answers = Vec::from_iter(answers.into_iter().flatten());
        return match is_too_large {
            true => (refused, Json(answers)).into_response(),
            false if answers.is_empty() => StatusCode::ACCEPTED.into_response(),
            false => Json(answers).into_response(),
        };
    }
    match received.items.pop() {
        Some(Item::Message(message)) => handle(service, &head, message.json.to_string()).await,
        Some(Item::Refusal(answer)) if answer["error"]["code"] == ErrorCode::INVALID_PARAMS.0 => {
            Json(answer).into_response()
        }
        Some(Item::Refusal(answer)) => (refused, Json(answer)).into_response(),
        None => {
            let error = ErrorData::invalid_request("send a request or a valid notification", None);
            (refused, Json(refusal(&Value::Null, &error))).into_response()
        }
    }
}

async fn read(body: Body) -> Frame {
    let (mut parts, mut frame, mut bytes) = (body.into_data_stream(), Frame::default(), 0);
    while bytes <= REFUSED_BODY_BYTES_MAX {
        let Some(Ok(part)) = parts.next().await else {
            break;
        };
        frame.push(&part);
        bytes += part.len();
    }
    frame
}

async fn handle(service: &Service, head: &Parts, body: String) -> Response {
    let request = Request::from_parts(head.clone(), Body::from(body));
    Box::pin(service.handle(request)).await.into_response()
}

/// `None` for a notification.
async fn answer_in_batch(service: &Service, head: &Parts, item: Item) -> Option<Value> {
    let json = match item {
        Item::Message(message) => message.json,
        Item::Refusal(answer) => return Some(answer),
    };
    let body = handle(service, head, json.to_string()).await.into_body();
    let id = json.get("id")?;
    let body = axum::body::to_bytes(body, usize::MAX)
        .await
        .unwrap_or_default();
    let answer = serde_json::from_slice::<Value>(&body).ok();
    // rmcp refuses some headers in plain text.
    Some(
        answer
            .filter(|it| it.get("id").is_some())
            .unwrap_or_else(|| {
                let cause = String::from_utf8_lossy(&body).into_owned();
                refusal(id, &ErrorData::invalid_request(cause, None))
            }),
    )
}

/// Hashes are compared in constant time.
fn has_token(headers: &HeaderMap, expected: blake3::Hash) -> bool {
    let value = headers.get(AUTHORIZATION).and_then(|it| it.to_str().ok());
    let credentials = value.and_then(|value| value.split_once(' '));
    credentials.is_some_and(|(scheme, token)| {
        scheme.eq_ignore_ascii_case("bearer") && blake3::hash(token.trim().as_bytes()) == expected
    })
}

fn is_loopback(host: &str) -> bool {
    let authority = Authority::try_from(host).ok();
    let name = authority.as_ref().map_or(host, Authority::host);
    let address = name.trim_matches(['[', ']']).parse::<IpAddr>();
    name.eq_ignore_ascii_case("localhost") || address.is_ok_and(|it| it.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_accepted(address: &str, hosts: &[&str], token: Option<&str>) -> bool {
        let options = HttpOptions {
            address: address.parse().unwrap(),
            token: token.map(String::from),
            hosts: hosts.iter().map(|host| (*host).to_owned()).collect(),
            origins: Vec::new(),
        };
        options.check().is_ok()
    }

    #[test]
    fn only_loopback_may_go_without_a_token() {
        assert!(HttpOptions::default().check().is_ok());
        assert!(is_accepted("[::1]:1", &["localhost:80", "[::1]:2"], None));
        assert!(!is_accepted("0.0.0.0:1", &[], None));
        assert!(!is_accepted("[::]:1", &[], None));
        assert!(!is_accepted("127.0.0.1:1", &["memory.example"], None));
        assert!(is_accepted("0.0.0.0:1", &["memory.example"], Some("t")));
    }

    #[test]
    fn a_token_must_fit_into_a_header() {
        for token in ["", "two words", "line\n", "é"] {
            assert!(!is_accepted("127.0.0.1:1", &[], Some(token)), "{token:?}");
        }
    }

    #[test]
    fn only_the_exact_token_passes() {
        let passes = |value: &str| {
            let headers = HeaderMap::from_iter([(AUTHORIZATION, value.parse().unwrap())]);
            has_token(&headers, blake3::hash(b"dummy"))
        };
        assert!(passes("Bearer dummy") && passes("bearer  dummy"));
        for value in ["dummy", "Bearer", "Bearer ", "Bearer Dummy", "Basic dummy"] {
            assert!(!passes(value), "{value}");
        }
        assert!(!has_token(&HeaderMap::new(), blake3::hash(b"dummy")));
    }
}
