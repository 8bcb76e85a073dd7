//! HTTP/JSON on the client port (ADR 0021).
//!
//! A request is converted to a gRPC call by the protobuf descriptors and passed to the gRPC routes, so it meets
//! the same tokens, limits and deadlines, and a new RPC needs no code here.

mod body;
mod browser;
mod call;
mod catalog;
mod console;
mod errors;
mod frames;
mod limits;
mod openapi;
mod reply;
mod request;
mod rows;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::Either;
use http::header::CONTENT_TYPE;
use tonic::body::Body;
use tower::Service;

use self::call::Gateway;
pub use self::console::{CONSOLE_PATH, console_file};
pub use self::openapi::openapi;
use crate::services::Services;
use engram_cluster::config::Config;
use engram_cluster::seams::{BoxFuture, Seams};

type Request = http::Request<Body>;
type Response = http::Response<Body>;

const JSON: &str = "application/json";
const JSON_LINES: &str = "application/x-ndjson";
const GRPC: &str = "application/grpc";
/// The request header that sets a deadline.
const TIMEOUT_HEADER: &str = "engram-timeout-millis";

/// Passes gRPC requests to `grpc` unchanged, and serves all others as HTTP/JSON.
#[derive(Clone)]
pub(crate) struct HttpDoor<S> {
    grpc: S,
    gateway: Arc<Gateway>,
}

impl<S> HttpDoor<S> {
    /// `local` is the address on which the port listens.
    pub(crate) fn new(
        grpc: S,
        seams: &Seams,
        services: &Arc<Services>,
        config: &Config,
        local: Option<SocketAddr>,
    ) -> Self {
        let gateway = Arc::new(Gateway::new(seams, services, config, local));
        Self { grpc, gateway }
    }
}

impl<S> Service<Request> for HttpDoor<S>
where
    S: Service<Request, Response = Response, Error = Infallible> + Clone + Send + 'static,
    S::Future: Send,
{
    type Response = Response;
    type Error = Infallible;
    type Future = Either<S::Future, BoxFuture<Result<Response, Infallible>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.grpc.poll_ready(context)
    }

    fn call(&mut self, request: Request) -> Self::Future {
        if is_grpc(&request) {
            return Either::Left(self.grpc.call(request));
        }
        let (gateway, grpc) = (Arc::clone(&self.gateway), self.grpc.clone());
        Either::Right(Box::pin(
            async move { Ok(gateway.serve(grpc, request).await) },
        ))
    }
}

/// Browsers speak HTTP/2 only over TLS, and send this content type to another origin only after a preflight.
fn is_grpc(request: &Request) -> bool {
    let content_type = request.headers().get(CONTENT_TYPE);
    request.version() == http::Version::HTTP_2
        && content_type.is_some_and(|it| it.as_bytes().starts_with(GRPC.as_bytes()))
}

fn response(content_type: &'static str, body: impl Into<axum::body::Body>) -> Response {
    let mut response = Response::new(Body::new(body.into()));
    for (name, value) in [
        (CONTENT_TYPE, content_type),
        (http::header::CACHE_CONTROL, "no-store"),
        (http::header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ] {
        let value = http::HeaderValue::from_static(value);
        response.headers_mut().insert(name, value);
    }
    response
}
