//! One accepted connection: records its activity, and closes it on request.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::sync::{CancellationToken, WaitForCancellationFutureOwned};

use super::policy::{Phase, Stage, Usage};
use super::{Port, Slot};
use crate::seams::{Clock, Stream};

/// HTTP/2 writes up to this size are taken for pings, which are not activity.
const PING_BYTES_MAX: usize = 128;

/// A handle to an accepted connection. Every gRPC request has one in its extensions.
#[derive(Clone)]
pub struct Connection(Arc<Shared>);

struct Shared {
    port: Port,
    clock: Arc<dyn Clock>,
    usage: Mutex<Usage>,
    closing: CancellationToken,
    cut: CancellationToken,
}

/// Keeps a connection from expiring, and for a call also from being evicted, until it is dropped.
pub struct InUse {
    connection: Connection,
    calls: usize,
}

impl Connection {
    pub(super) fn new(port: Port, clock: Arc<dyn Clock>, stop: &CancellationToken) -> Self {
        let usage = Mutex::new(Usage {
            stage: Stage::Silent,
            phase: Phase::Open,
            streams: 0,
            calls: 0,
            since: clock.monotonic(),
        });
        let cut = stop.child_token();
        let closing = cut.child_token();
        Self(Arc::new(Shared {
            port,
            clock,
            usage,
            closing,
            cut,
        }))
    }

    /// Marks a call as under way.
    #[must_use]
    pub fn call(&self) -> InUse {
        self.in_use(1)
    }

    /// Marks a stream as open that its client can open again without loss.
    #[must_use]
    pub fn stream(&self) -> InUse {
        self.in_use(0)
    }

    /// Cancelled when the connection is to take no new calls, or has ended.
    #[must_use]
    pub fn closing(&self) -> &CancellationToken {
        &self.0.closing
    }

    /// Cancelled when the connection was cut, or has ended.
    pub(super) fn ended(&self) -> &CancellationToken {
        &self.0.cut
    }

    pub(super) fn usage(&self) -> Usage {
        *self.0.usage.lock()
    }

    /// Closes with GOAWAY where the other end can understand one, else at once.
    pub(super) fn close(&self) {
        if self.0.port == Port::Http || self.usage().stage == Stage::Silent {
            return self.cut();
        }
        let mut usage = self.0.usage.lock();
        if usage.phase == Phase::Open {
            usage.phase = Phase::Closing(self.0.clock.monotonic());
        }
        drop(usage);
        self.0.closing.cancel();
    }

    pub(super) fn cut(&self) {
        self.0.usage.lock().phase = Phase::Cut;
        self.0.cut.cancel();
    }

    fn in_use(&self, calls: usize) -> InUse {
        self.record(|usage| {
            usage.streams += 1;
            usage.calls += calls;
        });
        InUse {
            connection: self.clone(),
            calls,
        }
    }

    /// Records activity of a request.
    fn record(&self, change: impl FnOnce(&mut Usage)) {
        let now = self.0.clock.monotonic();
        let mut usage = self.0.usage.lock();
        (usage.stage, usage.since) = (Stage::Used, now);
        change(&mut usage);
    }

    fn wrote(&self, bytes: usize) {
        let is_reply = match self.0.port {
            Port::Http => true,
            // A large reply is still being written after its call has ended.
            Port::Client | Port::Peer | Port::Bolt => {
                bytes > PING_BYTES_MAX && self.usage().stage == Stage::Used
            }
        };
        if is_reply {
            self.record(|_| {});
        }
    }
}

impl Drop for InUse {
    fn drop(&mut self) {
        self.connection.record(|usage| {
            usage.streams -= 1;
            usage.calls -= self.calls;
        });
    }
}

/// The bytes of a connection. Once it is cut they fail, whatever the other end does.
pub struct Socket {
    stream: Box<dyn Stream>,
    connection: Connection,
    cut: Pin<Box<WaitForCancellationFutureOwned>>,
    is_silent: bool,
    /// After `stream`: the descriptor is closed before its slot is free.
    _slot: Slot,
}

impl Socket {
    pub(super) fn new(stream: Box<dyn Stream>, connection: Connection, slot: Slot) -> Self {
        Self {
            stream,
            cut: Box::pin(connection.ended().clone().cancelled_owned()),
            connection,
            is_silent: true,
            _slot: slot,
        }
    }

    #[must_use]
    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    fn after_write(
        &mut self,
        context: &mut Context<'_>,
        written: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        let Poll::Ready(written) = written? else {
            return self.poll_cut(context);
        };
        self.connection.wrote(written);
        Poll::Ready(Ok(written))
    }

    fn poll_cut<T>(&mut self, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        ready!(self.cut.as_mut().poll(context));
        let cause = "the node closed the connection";
        Poll::Ready(Err(io::Error::new(io::ErrorKind::ConnectionAborted, cause)))
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.connection.cut();
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Poll::Ready(cut) = self.poll_cut(context) {
            return Poll::Ready(cut);
        }
        ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
        if std::mem::take(&mut self.is_silent) {
            let mut usage = self.connection.0.usage.lock();
            usage.stage = usage.stage.max(Stage::Handshaking);
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.after_write(context, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.after_write(context, written)
    }

    /// HTTP/2 then sends a large message in one write with its header. It also sends the trailers of a medium one in a
    /// second write, so this pays only between nodes, whose streams have no trailers for each message.
    fn is_write_vectored(&self) -> bool {
        self.connection.0.port == Port::Peer && self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
