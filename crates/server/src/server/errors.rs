//! Puts the errors of the client port into the form that each client can read.
//!
//! Services attach a bare `ErrorDetail` to a status. gRPC clients expect it inside a `google.rpc.Status`: Go's
//! reports anything else as INTERNAL. The Rust client of release 0.1 can read only the bare form, and no encoding
//! suits both (`engram_proto::errors`). That client sends tonic's default user agent, which is how it is told
//! apart; later releases send their own.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use engram_cluster::seams::BoxFuture;
use http::HeaderMap;
use http_body::{Frame, SizeHint};
use tonic::Status;
use tonic::body::Body;
use tower::Service;

use crate::doors::message::abbreviated;

/// The start of the user agent of every build of the 0.1 client.
const RELEASE_0_1_AGENT: &[u8] = b"tonic/0.14.";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    RpcStatus,
    Bare,
}

impl Format {
    fn for_request(headers: &HeaderMap) -> Self {
        match headers.get(http::header::USER_AGENT) {
            Some(agent) if agent.as_bytes().starts_with(RELEASE_0_1_AGENT) => Self::Bare,
            Some(_) | None => Self::RpcStatus,
        }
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

#[derive(Clone)]
pub struct ClientErrors<S>(pub S);

impl<S, Q> Service<http::Request<Q>> for ClientErrors<S>
where
    S: Service<http::Request<Q>, Response = http::Response<Body>>,
    S::Future: Send + 'static,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: http::Request<Q>) -> Self::Future {
        let format = Format::for_request(request.headers());
        let response = self.0.call(request);
        Box::pin(async move {
            let mut response = response.await?;
            // A call that fails before its first message has its status in the headers.
            format.apply(response.headers_mut());
            Ok(response.map(|body| Body::new(Reply { body, format })))
        })
    }
}

struct Reply {
    body: Body,
    format: Format,
}

impl http_body::Body for Reply {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let mut frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(Ok(frame)) = &mut frame
            && let Some(trailers) = frame.trailers_mut()
        {
            self.format.apply(trailers);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
