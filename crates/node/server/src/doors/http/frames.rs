//! gRPC's framing: a flag byte and a 32-bit length before each message, and the status after the last.

use std::future::poll_fn;
use std::pin::Pin;

use bytes::{Buf as _, Bytes, BytesMut};
use engram_query::ReplyMemory;
use http_body::Body as _;
use tonic::body::Body;
use tonic::{Code, Status};

use super::Response;

const PREFIX_BYTES: usize = 5;

pub fn request_body(message: &[u8]) -> Body {
    let length = (message.len() as u32).to_be_bytes();
    let frame = [&[0_u8][..], &length[..], message].concat();
    Body::new(axum::body::Body::from(frame))
}

/// The messages of a gRPC response.
pub struct Messages {
    body: Body,
    buffer: BytesMut,
    has_ended: bool,
    /// Of the reply to a statement.
    pub memory: Option<ReplyMemory>,
}

impl Messages {
    /// Fails if the call failed before its reply began.
    pub fn of(mut response: Response) -> Result<Self, Status> {
        match Status::from_header_map(response.headers()) {
            Some(status) if status.code() != Code::Ok => Err(status),
            status => Ok(Self {
                memory: response.extensions_mut().remove(),
                body: response.into_body(),
                buffer: BytesMut::new(),
                has_ended: status.is_some(),
            }),
        }
    }

    /// `None` only after the status OK.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            if let Some(message) = self.buffered() {
                return Ok(Some(message));
            }
            if self.has_ended {
                return Ok(None);
            }
            let frame = poll_fn(|context| Pin::new(&mut self.body).poll_frame(context)).await;
            let frame = frame.ok_or_else(|| Status::internal("the reply has no status"))??;
            if let Some(data) = frame.data_ref() {
                self.buffer.extend_from_slice(data);
            }
            match frame.trailers_ref().and_then(Status::from_header_map) {
                Some(status) if status.code() != Code::Ok => return Err(status),
                status => self.has_ended = status.is_some(),
            }
        }
    }

    /// The one message of a unary reply.
    pub async fn only(mut self) -> Result<Bytes, Status> {
        match (self.next().await?, self.next().await?) {
            (Some(message), None) => Ok(message),
            _ => Err(Status::internal("the reply is not exactly one message")),
        }
    }

    fn buffered(&mut self) -> Option<Bytes> {
        let length = self.buffer.get(1..PREFIX_BYTES)?.get_u32() as usize;
        if self.buffer.len() < PREFIX_BYTES + length {
            return None;
        }
        self.buffer.advance(PREFIX_BYTES);
        Some(self.buffer.split_to(length).freeze())
    }
}
