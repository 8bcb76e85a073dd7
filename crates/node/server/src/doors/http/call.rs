//! One HTTP/JSON call: check its headers, convert the request, call the gRPC route, convert the reply.

use std::convert::Infallible;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use engram_api::base::status::request_timed_out;
use engram_cluster::config::Config;
use engram_cluster::routing::MESSAGE_BYTES_MAX;
use engram_cluster::seams::Seams;
use futures::stream;
use http::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, EXPECT};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method};
use prost_reflect::{MessageDescriptor, MethodDescriptor};
use serde_json::json;
use tokio::sync::Semaphore;
use tonic::body::Body;
use tower::Service;

use super::browser::BrowserGuard;
use super::console::console_file;
use super::errors::{HttpError, Refusal, quoted};
use super::frames::{self, Messages};
use super::{GRPC, JSON, JSON_LINES, Request, Response, TIMEOUT_HEADER};
use super::{body, catalog, openapi, reply, request, response};
use crate::doors::grpc::guard::remote_address;
use crate::services::Services;
use crate::services::tickets::Ticket;

const OPENAPI_PATH: &str = "/openapi.json";
/// It looks like the path of a call, so a proxy that passes on the calls needs no further rule.
const TICKET_PATH: &str = "/engram.v1.Tickets/Issue";
const TICKET_HEADER: &str = "engram-ticket";
const GRPC_TIMEOUT: &str = "grpc-timeout";
/// `grpc-timeout` has at most eight digits.
const TIMEOUT_MILLIS_MAX: u64 = 99_999_999;
/// How much later than the deadline a call is abandoned, so that the service's own answer comes first.
const GRACE: Duration = Duration::from_secs(1);
/// How long the body of a refused request is still read. Closing a socket with unread data resets the
/// connection, and the client may then never see the error.
const DISCARD_TIME: Duration = Duration::from_secs(1);
/// Larger messages are converted off the async threads.
const INLINE_BYTES: usize = 64 << 10;
/// Larger messages that are converted at once. Each takes several times its size in memory.
const CONVERSIONS_MAX: usize = 4;

pub struct Gateway {
    seams: Seams,
    guard: BrowserGuard,
    services: Arc<Services>,
    request_timeout: Duration,
    conversions: Arc<Semaphore>,
}

/// What the headers of a request ask for.
enum Route {
    OpenApi,
    Ticket,
    Console(Box<Response>),
    Call(Call),
}

struct Call {
    method: &'static MethodDescriptor,
    timeout: Option<Duration>,
}

impl Gateway {
    pub fn new(
        seams: &Seams,
        services: &Arc<Services>,
        config: &Config,
        local: Option<SocketAddr>,
    ) -> Self {
        Self {
            seams: seams.clone(),
            guard: BrowserGuard::new(config, local),
            services: services.clone(),
            request_timeout: config.limits.request_timeout,
            conversions: Arc::new(Semaphore::new(CONVERSIONS_MAX)),
        }
    }

    pub async fn serve<S>(self: Arc<Self>, grpc: S, request: Request) -> Response
    where
        S: Service<Request, Response = Response, Error = Infallible>,
    {
        let (mut head, body) = request.into_parts();
        let route = self.route(&mut head).await;
        let answer = match route {
            Ok(Route::OpenApi) => Ok(response(JSON, openapi())),
            Ok(Route::Ticket) => {
                // An unread body would close the connection.
                let _ = self.seams.timeout(DISCARD_TIME, body::discard(body)).await;
                let reply = json!({ "ticket": self.services.issue_ticket().to_string() });
                Ok(response(JSON, format!("{reply}\n")))
            }
            Ok(Route::Console(file)) => Ok(*file),
            Ok(Route::Call(call)) => self.call(grpc, call, head, body).await,
            Err(error) => {
                // With the first header the body has not been sent; the second allows no delay.
                if !head.headers.contains_key(EXPECT) && !head.headers.contains_key(GRPC_TIMEOUT) {
                    let _ = self.seams.timeout(DISCARD_TIME, body::discard(body)).await;
                }
                Err(error)
            }
        };
        answer.unwrap_or_else(HttpError::into_response)
    }

    async fn route(&self, head: &mut Parts) -> Result<Route, HttpError> {
        self.guard.check(head)?;
        let path = head.uri.path();
        if let Some(file) = console_file(&head.method, path) {
            return Ok(Route::Console(Box::new(file)));
        }
        if path == OPENAPI_PATH {
            return match head.method == Method::GET || head.method == Method::HEAD {
                true => Ok(Route::OpenApi),
                false => Err(wrong_method("GET, HEAD")),
            };
        }
        if path == TICKET_PATH {
            return match head.method == Method::POST {
                true => Ok(Route::Ticket),
                false => Err(wrong_method("POST")),
            };
        }
        let method = catalog::CALLS.get(path).ok_or_else(|| {
            Refusal::UnknownPath.because(format!(
                "HTTP/JSON has no call {}; paths look like /engram.v1.Memories/Recall, and streams of \
                 requests need gRPC",
                quoted(path)
            ))
        })?;
        if head.method != Method::POST {
            return Err(wrong_method("POST"));
        }
        // Before authentication, or a rate limit would answer "not applied" to the copy of an applied request.
        if let Some(ticket) = ticket(&head.headers)? {
            self.services.redeem_ticket(ticket).await?;
        }
        // Here and not on the gRPC route, so that the body of a refused call is not parsed.
        let address = remote_address(&head.extensions);
        let principal = self
            .services
            .base
            .authenticate(path, &head.headers, address)
            .await?;
        head.extensions.insert(principal);
        check_media_type(&head.headers)?;
        if head.uri.query().is_some_and(|query| !query.is_empty()) {
            let message = "calls take no query parameters; put all fields in the body";
            return Err(Refusal::Request.because(message));
        }
        let timeout = timeout(&head.headers)?;
        Ok(Route::Call(Call { method, timeout }))
    }

    async fn call<S>(
        self: Arc<Self>,
        mut grpc: S,
        call: Call,
        head: Parts,
        body: Body,
    ) -> Result<Response, HttpError>
    where
        S: Service<Request, Response = Response, Error = Infallible>,
    {
        let message = self.read_message(call.method.input(), body).await?;
        let request = grpc_request(head, &message, call.timeout);
        drop(message);
        let messages = async move {
            let Ok(()) = poll_fn(|context| grpc.poll_ready(context)).await;
            let Ok(reply) = grpc.call(request).await;
            Messages::of(reply)
        };
        let limit = call.timeout.unwrap_or(Duration::MAX);
        let limit = limit.min(self.request_timeout);
        let (wait, late) = (limit.saturating_add(GRACE), |_| request_timed_out(limit));
        if catalog::answers_with_lines(call.method) {
            let messages = self.seams.timeout(wait, messages).await.map_err(late)??;
            return Ok(self.lines(call.method, messages));
        }
        let only = Box::pin(async move {
            let mut messages = messages.await?;
            let memory = messages.memory.take();
            messages.only().await.map(|message| (message, memory))
        });
        let (message, memory) = self.seams.timeout(wait, only).await.map_err(late)??;
        let mut response = response(JSON, self.line(call.method, message).await?);
        if let Some(memory) = memory {
            response.extensions_mut().insert(memory);
        }
        Ok(response)
    }

    async fn read_message(
        &self,
        descriptor: MessageDescriptor,
        body: Body,
    ) -> Result<Vec<u8>, HttpError> {
        let limit = self.request_timeout;
        let json = self.seams.timeout(limit, body::read(body)).await;
        let json = json.map_err(|_| {
            Refusal::SlowBody.because(format!(
                "the body did not arrive within {limit:?} (--request-timeout-millis)"
            ))
        })??;
        let size = json.len();
        let encode = move || request::encode(&descriptor, &json);
        let message = self.convert(size, encode).await?;
        if message.len() > MESSAGE_BYTES_MAX {
            return Err(Refusal::TooLarge.because(format!(
                "as protobuf, the request exceeds the limit of {MESSAGE_BYTES_MAX} bytes"
            )));
        }
        Ok(message)
    }

    /// One line per message. The status code has been sent by then, so an error becomes the last line.
    fn lines(self: Arc<Self>, method: &'static MethodDescriptor, messages: Messages) -> Response {
        let lines = stream::unfold(Some((self, messages)), move |state| async move {
            let (gateway, mut messages) = state?;
            let line = match messages.next().await.transpose()? {
                Ok(message) => gateway.line(method, message).await,
                Err(status) => Err(status.into()),
            };
            Some(match line {
                Ok(line) => (Ok::<_, Infallible>(line), Some((gateway, messages))),
                Err(error) => (Ok(error.to_line()), None),
            })
        });
        response(JSON_LINES, axum::body::Body::from_stream(lines))
    }

    async fn line(&self, method: &MethodDescriptor, message: Bytes) -> Result<Vec<u8>, HttpError> {
        let (size, output) = (message.len(), method.output());
        let to_line = move || reply::to_line(output, message);
        self.convert(size, to_line).await
    }

    async fn convert<T: Send + 'static>(
        &self,
        size: usize,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        if size <= INLINE_BYTES {
            return work();
        }
        let permit = Arc::clone(&self.conversions).acquire_owned().await;
        let work = move || {
            let _permit = permit;
            work()
        };
        self.seams.blocking(work).await
    }
}

fn wrong_method(allowed: &'static str) -> HttpError {
    Refusal::Method { allowed }.because(format!("this path accepts only {allowed}"))
}

/// A web page can send other content types to any origin without a preflight.
fn check_media_type(headers: &HeaderMap) -> Result<(), HttpError> {
    let given = headers.get(CONTENT_TYPE).and_then(|it| it.to_str().ok());
    let given = given.unwrap_or_default();
    let essence = given.split(';').next().unwrap_or_default().trim();
    if !essence.eq_ignore_ascii_case(JSON) {
        let message = format!("the content type is {}, not {JSON}", quoted(given));
        return Err(Refusal::MediaType.because(message));
    }
    if (headers.get(CONTENT_ENCODING)).is_some_and(|it| it != "identity") {
        return Err(Refusal::MediaType.because("compressed bodies are not supported"));
    }
    Ok(())
}

fn ticket(headers: &HeaderMap) -> Result<Option<Ticket>, HttpError> {
    let Some(given) = headers.get(TICKET_HEADER) else {
        return Ok(None);
    };
    match given.to_str().ok().and_then(Ticket::parse) {
        Some(ticket) => Ok(Some(ticket)),
        None => Err(Refusal::Request.because(format!(
            "the header {TICKET_HEADER} must be a ticket from POST {TICKET_PATH}"
        ))),
    }
}

fn timeout(headers: &HeaderMap) -> Result<Option<Duration>, HttpError> {
    // tonic runs a timer for this header and would answer in gRPC's form: status 200 and no body.
    if headers.contains_key(GRPC_TIMEOUT) {
        let message = format!("{GRPC_TIMEOUT} is for gRPC; send {TIMEOUT_HEADER} instead");
        return Err(Refusal::Request.because(message));
    }
    let Some(given) = headers.get(TIMEOUT_HEADER) else {
        return Ok(None);
    };
    match given.to_str().ok().and_then(|it| it.parse::<u64>().ok()) {
        Some(millis @ 1..=TIMEOUT_MILLIS_MAX) => Ok(Some(Duration::from_millis(millis))),
        _ => Err(Refusal::Request.because(format!(
            "the header {TIMEOUT_HEADER} must be an integer from 1 to {TIMEOUT_MILLIS_MAX}"
        ))),
    }
}

/// Keeps the caller's other headers and the extensions, which carry the token and the connection.
fn grpc_request(mut head: Parts, message: &[u8], timeout: Option<Duration>) -> Request {
    let headers = &mut head.headers;
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(GRPC));
    headers.remove(CONTENT_LENGTH);
    headers.remove("grpc-encoding");
    headers.remove("grpc-accept-encoding");
    if let Some(timeout) = timeout
        && let Ok(value) = HeaderValue::try_from(format!("{}m", timeout.as_millis()))
    {
        headers.insert(GRPC_TIMEOUT, value);
    }
    Request::from_parts(head, frames::request_body(message))
}
