//! Puts the errors of the client port into the form that gRPC clients expect.
//!
//! Services attach a bare `ErrorDetail` to a status. It belongs inside a `google.rpc.Status`: Go's client reports
//! anything else as INTERNAL.

use http::HeaderMap;
use tonic::Status;
use tonic::body::Body;

use super::mapped::Mapped;
use crate::doors::message::abbreviated;

pub fn rewrite(mut response: http::Response<Body>) -> http::Response<Body> {
    // A call that fails before its first message has its status in the headers.
    apply(response.headers_mut());
    response.map(|body| {
        Body::new(Mapped::new(body, (), |(), mut frame| {
            if let Some(trailers) = frame.trailers_mut() {
                apply(trailers);
            }
            frame
        }))
    })
}

/// Rewrites the error in these headers or trailers, if there is one.
fn apply(headers: &mut HeaderMap) {
    if headers.get("grpc-status").is_none_or(|code| code == "0") {
        return;
    }
    let Some(status) = Status::from_header_map(headers) else {
        return;
    };
    let (code, message) = (status.code(), abbreviated(status.message()));
    let details = match status.details() {
        [] => Vec::new(),
        detail => engram_proto::errors::rpc_status(code, &message, detail),
    };
    let status = Status::with_details(code, message, details.into());
    if let Err(error) = status.add_header(headers) {
        tracing::warn!(%error, "cannot encode an error for the client");
    }
}
