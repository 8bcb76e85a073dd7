//! Keeps the reply of a statement counted in the memory of statements until its last byte is written.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::{Frame, SizeHint};
use tonic::Status;
use tonic::body::Body;

use crate::api::query::ReplyMemory;

/// Moves the memory of a reply from the extensions of its response to the bytes of its body.
pub fn count_until_sent(mut response: http::Response<Body>) -> http::Response<Body> {
    match response.extensions_mut().remove::<ReplyMemory>() {
        Some(memory) => response.map(|body| Body::new(CountedBody { body, memory })),
        None => response,
    }
}

struct CountedBody {
    body: Body,
    memory: ReplyMemory,
}

/// A connection drops a body before it has written the body's bytes.
struct CountedBytes {
    bytes: Bytes,
    _memory: ReplyMemory,
}

impl AsRef<[u8]> for CountedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl http_body::Body for CountedBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        let count = |bytes: Bytes| {
            // The reply is one frame, and the message that it encodes has been freed.
            self.memory.shrink(bytes.len());
            let _memory = self.memory.clone();
            Bytes::from_owner(CountedBytes { bytes, _memory })
        };
        Poll::Ready(frame.map(|frame| frame.map(|it| it.map_data(count))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
