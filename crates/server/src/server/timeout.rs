//! Ends requests at the node's request timeout, with an error that states the outcome.
//!
//! tonic's own timer answers CANCELLED without details. Here the request's deadline is shortened to the timeout,
//! so that its service answers in time and says what happened. A timer covers what has no deadline, such as a
//! request whose message never arrives.

use std::task::{Context, Poll};
use std::time::Duration;

use engram_cluster::seams::{BoxFuture, Seams};
use http::HeaderValue;
use tonic::body::Body;
use tower::Service;

use crate::api::{WAIT_DEFAULT, WAIT_MAX, parse_timeout, request_timed_out};

const GRPC_TIMEOUT: &str = "grpc-timeout";
/// How much later than the deadline the timer fires, so that the service's own answer comes first.
const GRACE: Duration = Duration::from_millis(500);
/// Its reply begins at once and goes on until its deadline; the timeout is for the beginning of a reply.
const SPREAD: &str = "/engram.v1.Memories/Spread";

#[derive(Clone)]
pub struct Timeout<S> {
    pub inner: S,
    pub seams: Seams,
    pub limit: Duration,
}

impl<S, Q> Service<http::Request<Q>> for Timeout<S>
where
    S: Service<http::Request<Q>, Response = http::Response<Body>>,
    S::Future: Send + 'static,
    S::Error: Send,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: http::Request<Q>) -> Self::Future {
        let given = request.headers().get(GRPC_TIMEOUT);
        let given = given.and_then(|value| parse_timeout(value.to_str().ok()?));
        let limit = self.limit;
        if given.is_some_and(|given| given <= limit) {
            // tonic runs a timer for the client's own deadline.
            return Box::pin(self.inner.call(request));
        }
        if given.unwrap_or(WAIT_DEFAULT).min(WAIT_MAX) > limit
            && request.uri().path() != SPREAD
            && let Ok(shorter) = HeaderValue::try_from(format!("{}m", limit.as_millis()))
        {
            request.headers_mut().insert(GRPC_TIMEOUT, shorter);
        }
        let (seams, response) = (self.seams.clone(), self.inner.call(request));
        Box::pin(async move {
            let response = seams.timeout(limit.saturating_add(GRACE), response).await;
            response.unwrap_or_else(|_| Ok(request_timed_out(limit).into_http()))
        })
    }
}
