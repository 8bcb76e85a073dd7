//! Accepted connections, in the form in which tonic's servers take them.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::{Connected, TcpConnectInfo};

use crate::seams::{Listener, Stream};

/// One accepted connection.
pub struct Incoming {
    stream: Box<dyn Stream>,
    info: TcpConnectInfo,
}

/// The connections of a listener, without bounds, for servers in tests. A failed accept does not end it.
pub fn incoming(
    listener: Box<dyn Listener>,
) -> impl futures::Stream<Item = io::Result<Incoming>> + Send {
    let local_addr = listener.local_addr().ok();
    futures::stream::unfold(listener, move |mut listener| async move {
        let accepted = listener.accept().await;
        let accepted = accepted.map(|(stream, remote)| Incoming::new(stream, local_addr, remote));
        Some((accepted, listener))
    })
}

impl Incoming {
    #[must_use]
    pub fn new(stream: Box<dyn Stream>, local: Option<SocketAddr>, remote: SocketAddr) -> Self {
        let info = TcpConnectInfo {
            local_addr: local,
            remote_addr: Some(remote),
        };
        Self { stream, info }
    }

    #[must_use]
    pub fn remote(&self) -> Option<SocketAddr> {
        self.info.remote_addr
    }
}

impl Connected for Incoming {
    type ConnectInfo = TcpConnectInfo;

    fn connect_info(&self) -> TcpConnectInfo {
        self.info.clone()
    }
}

impl AsyncRead for Incoming {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

/// Implements `AsyncWrite` for a wrapper that changes nothing about writing to its `stream`.
macro_rules! forward_writes {
    ($wrapper:ty) => {
        impl AsyncWrite for $wrapper {
            fn poll_write(
                mut self: Pin<&mut Self>,
                context: &mut Context<'_>,
                bytes: &[u8],
            ) -> Poll<io::Result<usize>> {
                Pin::new(&mut self.stream).poll_write(context, bytes)
            }

            fn poll_write_vectored(
                mut self: Pin<&mut Self>,
                context: &mut Context<'_>,
                slices: &[io::IoSlice<'_>],
            ) -> Poll<io::Result<usize>> {
                Pin::new(&mut self.stream).poll_write_vectored(context, slices)
            }

            fn is_write_vectored(&self) -> bool {
                self.stream.is_write_vectored()
            }

            fn poll_flush(
                mut self: Pin<&mut Self>,
                context: &mut Context<'_>,
            ) -> Poll<io::Result<()>> {
                Pin::new(&mut self.stream).poll_flush(context)
            }

            fn poll_shutdown(
                mut self: Pin<&mut Self>,
                context: &mut Context<'_>,
            ) -> Poll<io::Result<()>> {
                Pin::new(&mut self.stream).poll_shutdown(context)
            }
        }
    };
}

pub(super) use forward_writes;

forward_writes!(Incoming);
