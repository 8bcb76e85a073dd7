//! Puts the errors of the client port into the form that each client can read.
//!
//! Services attach a bare `ErrorDetail` to a status. gRPC clients expect it inside a `google.rpc.Status`: Go's
//! reports anything else as INTERNAL. The Rust client of release 0.1 can read only the bare form, and no encoding
//! suits both (`engram_proto::errors`). That client sends tonic's default user agent, which is how it is told
//! apart; later releases send their own.

use http::HeaderMap;
use tonic::Status;
use tonic::body::Body;

use super::mapped::Mapped;
use crate::doors::message::abbreviated;

/// The start of the user agent of every build of the 0.1 client.
const RELEASE_0_1_AGENT: &[u8] = b"tonic/0.14.";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    RpcStatus,
    Bare,
}

impl Format {
    pub fn for_request(headers: &HeaderMap) -> Self {
        match headers.get(http::header::USER_AGENT) {
            Some(agent) if agent.as_bytes().starts_with(RELEASE_0_1_AGENT) => Self::Bare,
            Some(_) | None => Self::RpcStatus,
        }
    }

    pub fn rewrite(self, mut response: http::Response<Body>) -> http::Response<Body> {
        // A call that fails before its first message has its status in the headers.
        self.apply(response.headers_mut());
        response.map(|body| {
            Body::new(Mapped::new(body, self, |format, mut frame| {
                if let Some(trailers) = frame.trailers_mut() {
                    format.apply(trailers);
                }
                frame
            }))
        })
    }

    /// Rewrites the error in these headers or trailers, if there is one.
    fn apply(self, headers: &mut HeaderMap) {
        if headers.get("grpc-status").is_none_or(|code| code == "0") {
            return;
        }
        let Some(status) = Status::from_header_map(headers) else {
            return;
        };
        let (code, message) = (status.code(), abbreviated(status.message()));
        let details = match (self, status.details()) {
            (Self::Bare, detail) | (_, detail @ []) => detail.to_vec(),
            (Self::RpcStatus, detail) => engram_proto::errors::rpc_status(code, &message, detail),
        };
        let status = Status::with_details(code, message, details.into());
        if let Err(error) = status.add_header(headers) {
            tracing::warn!(%error, "cannot encode an error for the client");
        }
    }
}
