//! Keeps the reply of a statement counted in the memory of statements until its last byte is written.

use bytes::Bytes;
use engram_query::ReplyMemory;
use http_body::Frame;
use tonic::body::Body;

use super::mapped::Mapped;

/// Moves the memory of a reply from the extensions of its response to the bytes of its body.
pub fn count_until_sent(mut response: http::Response<Body>) -> http::Response<Body> {
    match response.extensions_mut().remove::<ReplyMemory>() {
        Some(memory) => response.map(|body| Body::new(Mapped::new(body, memory, count))),
        None => response,
    }
}

fn count(memory: &ReplyMemory, frame: Frame<Bytes>) -> Frame<Bytes> {
    frame.map_data(|bytes| {
        // The reply is one frame, and the message that it encodes has been freed.
        memory.shrink(bytes.len());
        let _memory = memory.clone();
        Bytes::from_owner(CountedBytes { bytes, _memory })
    })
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
