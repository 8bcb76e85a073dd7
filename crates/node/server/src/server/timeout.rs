//! Ends requests at the node's request timeout, with an error that states the outcome.
//!
//! tonic's own timer answers CANCELLED without details. Here the request's deadline is shortened to the timeout,
//! so that its service answers in time and says what happened. A timer covers what has no deadline, such as a
//! request whose message never arrives.

use std::time::Duration;

use engram_api::base::admission::parse_timeout;
use engram_api::base::status::request_timed_out;
use engram_api::{WAIT_DEFAULT, WAIT_MAX};
use engram_cluster::seams::Seams;
use http::HeaderValue;
use tonic::body::Body;

const GRPC_TIMEOUT: &str = "grpc-timeout";
/// The header holds eight digits.
const LONGEST_HEADER_MILLIS: u128 = 99_999_999;
/// How much later than the deadline the timer fires, so that the service's own answer comes first.
const GRACE: Duration = Duration::from_millis(500);
/// Its reply begins at once and goes on until its deadline; the timeout is for the beginning of a reply.
const SPREAD: &str = "/engram.v1.Memories/Spread";
/// A statement that commits batches can outlast the longest deadline.
const QUERY: &str = "/engram.v1.Cypher/Query";
/// Most gRPC clients apply a deadline to a whole stream, so they give none. Its statement then gets the longest.
const STREAM_QUERY: &str = "/engram.v1.CypherStreams/StreamQuery";

pub async fn within<F: Future<Output = http::Response<Body>>>(
    seams: &Seams,
    limit: Duration,
    mut request: http::Request<Body>,
    call: impl FnOnce(http::Request<Body>) -> F,
) -> http::Response<Body> {
    let given = request.headers().get(GRPC_TIMEOUT);
    let given = given.and_then(|value| parse_timeout(value.to_str().ok()?));
    if given.is_some_and(|given| given <= limit) {
        // tonic runs a timer for the client's own deadline.
        return call(request).await;
    }
    let needs_deadline = match request.uri().path() {
        SPREAD => false,
        STREAM_QUERY => true,
        QUERY => given.unwrap_or(WAIT_DEFAULT) > limit,
        _ => given.unwrap_or(WAIT_DEFAULT).min(WAIT_MAX) > limit,
    };
    let millis = limit.as_millis().min(LONGEST_HEADER_MILLIS);
    if needs_deadline && let Ok(wait) = HeaderValue::try_from(format!("{millis}m")) {
        request.headers_mut().insert(GRPC_TIMEOUT, wait);
    }
    let response = seams.timeout(limit.saturating_add(GRACE), call(request));
    (response.await).unwrap_or_else(|_| request_timed_out(limit).into_http())
}
