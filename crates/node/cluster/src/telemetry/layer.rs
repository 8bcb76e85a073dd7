//! Observes the gRPC requests of a port, from their headers to the end of their replies.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use futures::future::Either;
use http::{HeaderMap, Request, Response};
use http_body::{Frame, SizeHint};
use tonic::body::Body;
use tonic::{Code, Status};
use tower::Service;

use super::Telemetry;
use super::observation::{Call, Observation};
use super::trace_parent::{TRACE_PARENT_HEADER, TraceParent};
use crate::seams::BoxFuture;

/// A longer path names no method, and is not recorded.
const METHOD_BYTES_MAX: usize = 96;
/// Its calls are observed one by one.
const PIPELINE: &str = "engram.v1.Memories/Pipeline";

/// A service whose calls are traced and timed.
#[derive(Clone)]
pub struct Observed<S> {
    inner: S,
    telemetry: Telemetry,
}

impl<S> Observed<S> {
    #[must_use]
    pub fn new(inner: S, telemetry: &Telemetry) -> Self {
        let telemetry = telemetry.clone();
        Self { inner, telemetry }
    }

    fn observe(&self, request: &Request<Body>) -> Option<Observation> {
        let method = request.uri().path().strip_prefix('/')?;
        let is_name = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'/');
        if method.len() > METHOD_BYTES_MAX || !method.bytes().all(is_name) {
            return None;
        }
        let header = request.headers().get(TRACE_PARENT_HEADER);
        let caller = header.and_then(|value| TraceParent::parse(value.to_str().ok()?));
        if method.starts_with("engram.peer.") {
            self.telemetry.observe_peer(method, caller?)
        } else if method.starts_with("engram.v1.") && method != PIPELINE {
            self.telemetry.observe_client(method.to_owned(), caller)
        } else {
            None
        }
    }
}

impl<S> Service<Request<Body>> for Observed<S>
where
    S: Service<Request<Body>, Response = Response<Body>>,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = Either<S::Future, BoxFuture<Result<Response<Body>, S::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let Some(mut observation) = self.observe(&request) else {
            return Either::Left(self.inner.call(request));
        };
        let call = Arc::clone(&observation.call);
        let request = request.map(|body| Body::new(RequestBody { body, call }));
        let response = Observation::scope(Some(&observation), self.inner.call(request));
        Either::Right(Box::pin(async move {
            let response = response.await?;
            if let Some(status) = status_in(response.headers()) {
                observation.status = status;
                drop(observation);
                return Ok(response);
            }
            Ok(response.map(|body| Body::new(ReplyBody { body, observation })))
        }))
    }
}

fn status_in(headers: &HeaderMap) -> Option<Code> {
    Some(Code::from_bytes(headers.get("grpc-status")?.as_bytes()))
}

type Polled = Poll<Option<Result<Frame<Bytes>, Status>>>;

struct RequestBody {
    body: Body,
    call: Arc<Call>,
}

impl http_body::Body for RequestBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled {
        let next = ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(Ok(frame)) = &next {
            self.call
                .request_bytes
                .add(frame.data_ref().map_or(0, Bytes::len));
        }
        Poll::Ready(next)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

struct ReplyBody {
    body: Body,
    observation: Observation,
}

impl http_body::Body for ReplyBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Polled {
        let next = ready!(Pin::new(&mut self.body).poll_frame(context));
        let observation = &mut self.observation;
        match &next {
            Some(Ok(frame)) => {
                observation
                    .call
                    .reply_bytes
                    .add(frame.data_ref().map_or(0, Bytes::len));
                if let Some(status) = frame.trailers_ref().and_then(status_in) {
                    observation.status = status;
                }
            }
            Some(Err(status)) => observation.status = status.code(),
            None => {}
        }
        Poll::Ready(next)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
