//! Answers of a few kilobytes leave in one write, trailers included.
//!
//! HTTP/2 (the `h2` crate) gathers what is to be sent, but writes a data frame of a kilobyte and more by
//! itself. The other end would be woken for the first part of an answer, for the rest of it, and for the
//! trailers that say it was all: together as long as many an answer takes. So it gets such answers in
//! frames that it gathers.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http_body::{Frame, SizeHint};
use tonic::body::Body;

/// Bytes of a frame that are still gathered. `h2` draws the line at 1,024.
const PIECE_BYTES: usize = 1_000;
/// Longer frames are not gathered: `h2` gathers 16 KiB at most.
const TOGETHER_BYTES_MAX: usize = 12 << 10;
/// HTTP/1 copies each frame into a buffer that no memory limit counts, so a long answer leaves in such pieces.
const LONG_PIECE_BYTES: usize = 256 << 10;

/// An answer in pieces.
#[derive(Debug)]
pub struct Pieces {
    body: Body,
    /// Of the last frame.
    rest: Bytes,
}

impl Pieces {
    pub fn of(body: Body) -> Self {
        Self {
            body,
            rest: Bytes::new(),
        }
    }
}

impl http_body::Body for Pieces {
    type Data = Bytes;
    type Error = tonic::Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, tonic::Status>>> {
        if self.rest.is_empty() {
            let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
            let data = match frame.map(|frame| frame.map(Frame::into_data)) {
                Some(Ok(Ok(data))) => data,
                Some(Ok(Err(trailers))) => return Poll::Ready(Some(Ok(trailers))),
                Some(Err(error)) => return Poll::Ready(Some(Err(error))),
                None => return Poll::Ready(None),
            };
            self.rest = data;
        }
        let length = match self.rest.len() {
            short @ ..=TOGETHER_BYTES_MAX => short.min(PIECE_BYTES),
            long => long.min(LONG_PIECE_BYTES),
        };
        let piece = self.rest.split_to(length);
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        let (body, rest) = (self.body.size_hint(), self.rest.len() as u64);
        let mut hint = SizeHint::new();
        hint.set_lower(body.lower().saturating_add(rest));
        if let Some(upper) = body.upper().and_then(|upper| upper.checked_add(rest)) {
            hint.set_upper(upper);
        }
        hint
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;
    use std::convert::Infallible;

    use futures::future::poll_fn;
    use http_body::Body as _;

    use super::*;

    struct Given(VecDeque<Frame<Bytes>>);

    impl http_body::Body for Given {
        type Data = Bytes;
        type Error = Infallible;

        fn poll_frame(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
        ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
            Poll::Ready(self.0.pop_front().map(Ok))
        }
    }

    async fn pieces(frames: Vec<Frame<Bytes>>) -> Vec<Frame<Bytes>> {
        let mut body = Pieces::of(Body::new(Given(frames.into())));
        let mut pieces = Vec::new();
        while let Some(piece) = poll_fn(|context| Pin::new(&mut body).poll_frame(context)).await {
            pieces.push(piece.unwrap());
        }
        pieces
    }

    #[tokio::test]
    async fn answers_of_a_few_kilobytes_come_in_pieces_and_others_as_they_are() {
        let lengths = [
            0,
            PIECE_BYTES,
            4_500,
            TOGETHER_BYTES_MAX,
            TOGETHER_BYTES_MAX + 1,
        ];
        let data: Vec<Bytes> = lengths
            .iter()
            .map(|length| (0..*length).map(|at| at as u8).collect())
            .collect();
        let mut frames: Vec<_> = data.iter().cloned().map(Frame::data).collect();
        frames.push(Frame::trailers(http::HeaderMap::new()));
        let mut pieces = pieces(frames).await;
        assert!(pieces.pop().unwrap().is_trailers());
        let pieces: Vec<Bytes> = pieces
            .into_iter()
            .map(|it| it.into_data().unwrap())
            .collect();
        assert_eq!(pieces.concat(), data.concat());
        let whole = pieces.iter().filter(|it| it.len() > PIECE_BYTES).count();
        assert_eq!(whole, 1, "the longest");
        assert_eq!(
            pieces.len(),
            2 + 5 + TOGETHER_BYTES_MAX.div_ceil(PIECE_BYTES) + 1
        );
    }
}
