//! A reply that holds a value while it is sent, and passes each of its frames through a function.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};

pub struct Mapped<B, T> {
    body: B,
    held: T,
    map: fn(&T, Frame<Bytes>) -> Frame<Bytes>,
}

impl<B, T> Mapped<B, T> {
    /// `map` must keep the length of data, since the size hint is that of `body`.
    pub fn new(body: B, held: T, map: fn(&T, Frame<Bytes>) -> Frame<Bytes>) -> Self {
        Self { body, held, map }
    }
}

impl<B: Body<Data = Bytes> + Unpin, T: Unpin> Body for Mapped<B, T> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(context);
        polled.map_ok(|frame| (self.map)(&self.held, frame))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
