//! Tells a connection which of its requests are under way, from their headers to the end of their replies.

use std::task::{Context, Poll};

use engram_cluster::seams::BoxFuture;
use engram_cluster::transport::connections::{Connection, InUse};
use tower::Service;

use super::mapped::Mapped;

/// Methods whose streams stay open while nothing happens, or that need no token. They must not be able to
/// occupy the port. A pipeline reports its own calls.
const EVICTABLE: [&str; 4] = [
    "/engram.v1.Memories/Pipeline",
    "/grpc.health.",
    "/grpc.reflection.",
    "/openapi.json",
];

/// The services of a port, on one connection.
#[derive(Clone)]
pub struct Tracked<S> {
    pub inner: S,
    pub connection: Connection,
}

impl<S, Q, B> Service<http::Request<Q>> for Tracked<S>
where
    S: Service<http::Request<Q>, Response = http::Response<B>>,
    S::Future: Send + 'static,
{
    type Response = http::Response<Mapped<B, InUse>>;
    type Error = S::Error;
    type Future = BoxFuture<Result<Self::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: http::Request<Q>) -> Self::Future {
        let path = request.uri().path();
        let in_use = match EVICTABLE.iter().any(|prefix| path.starts_with(prefix)) {
            true => self.connection.stream(),
            false => self.connection.call(),
        };
        request.extensions_mut().insert(self.connection.clone());
        let (connection, response) = (self.connection.clone(), self.inner.call(request));
        Box::pin(async move {
            let response = response.await?;
            // An HTTP/JSON error has a body, which a caller without a token could leave unread for ever.
            let in_use = match response.status().is_success() {
                true => in_use,
                false => connection.stream(),
            };
            // The reply keeps its connection in use.
            Ok(response.map(|body| Mapped::new(body, in_use, |_, frame| frame)))
        })
    }
}
