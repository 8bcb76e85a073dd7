//! TLS on the node's sockets.
//!
//! tonic fixes its TLS configuration when a server or channel is built, and hides failed handshakes. So
//! TLS is added below it: each handshake here uses the material that is current at that moment.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use async_trait::async_trait;
use engram_cluster::seams::{BoxFuture, Datagrams, Listener, Net, Stream};
use parking_lot::Mutex;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use super::peers::is_node;
use super::renewal::LiveTls;
use super::tls::{HANDSHAKE_LIMIT, PEER_NAME};

/// Least time between two warnings about failed handshakes of one kind.
const WARNING_PERIOD: Duration = Duration::from_secs(10);

/// Which of the node's connections a handshake belongs to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    ClientPort,
    PeerPort,
    Outgoing,
}

#[derive(Clone)]
struct Handshakes {
    tls: LiveTls,
    side: Side,
    /// When the last warning was logged, and the failures since then.
    warned: Arc<Mutex<(Option<Duration>, u64)>>,
}

impl LiveTls {
    /// The client port with TLS.
    pub fn client_port(&self, inner: Box<dyn Listener>) -> Box<dyn Listener> {
        let handshakes = Handshakes::new(self, Side::ClientPort);
        Box::new(TlsListener { inner, handshakes })
    }

    /// The peer port with TLS. Only connections that present a node's certificate deliver data.
    pub fn peer_port(&self, inner: Box<dyn Listener>) -> Box<dyn Listener> {
        let handshakes = Handshakes::new(self, Side::PeerPort);
        Box::new(TlsListener { inner, handshakes })
    }

    /// Sockets whose outgoing streams use TLS and reach only nodes.
    pub fn peer_net(&self, inner: Arc<dyn Net>) -> Arc<dyn Net> {
        let handshakes = Handshakes::new(self, Side::Outgoing);
        Arc::new(TlsNet { inner, handshakes })
    }
}

impl Handshakes {
    fn new(tls: &LiveTls, side: Side) -> Self {
        let (tls, warned) = (tls.clone(), Arc::default());
        Self { tls, side, warned }
    }

    async fn run(self, stream: Box<dyn Stream>, remote: String) -> io::Result<Box<dyn Stream>> {
        let handshake = Box::pin(self.handshake(stream));
        let outcome = self.tls.seams.timeout(HANDSHAKE_LIMIT, handshake).await;
        let outcome =
            outcome.unwrap_or_else(|late| Err(io::Error::new(io::ErrorKind::TimedOut, late)));
        outcome.inspect_err(|error| self.report(&remote, error))
    }

    async fn handshake(&self, stream: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
        let current = self.tls.current();
        let config = match self.side {
            Side::ClientPort => &current.client_server,
            Side::PeerPort => &current.peer_server,
            Side::Outgoing => {
                let name = ServerName::try_from(PEER_NAME).map_err(io::Error::other)?;
                let connector = TlsConnector::from(Arc::clone(&current.peer_client));
                return Ok(Box::new(connector.connect(name, stream).await?));
            }
        };
        let stream = match self.side {
            Side::ClientPort => super::plaintext::refuse(stream).await?,
            Side::PeerPort | Side::Outgoing => stream,
        };
        let stream = TlsAcceptor::from(Arc::clone(config)).accept(stream).await?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        // The cluster's CA also signs the certificates of clients.
        if self.side == Side::PeerPort && !chain.first().is_some_and(is_node) {
            let reason = "the peer port accepts only node certificates ('engram cert create-node')";
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, reason));
        }
        Ok(Box::new(stream))
    }

    fn report(&self, remote: &str, error: &io::Error) {
        use io::ErrorKind::{ConnectionReset, UnexpectedEof};
        let side = match self.side {
            Side::ClientPort => "client",
            Side::PeerPort => "peer",
            Side::Outgoing => "outgoing",
        };
        // A TCP health check connects and closes.
        if matches!(error.kind(), UnexpectedEof | ConnectionReset) {
            tracing::debug!(side, remote, "connection closed during the TLS handshake");
            return;
        }
        metrics::counter!("engram_tls_handshake_failures_total", "side" => side).increment(1);
        let now = self.tls.seams.clock.monotonic();
        let mut warned = self.warned.lock();
        if warned
            .0
            .is_some_and(|at| now.saturating_sub(at) < WARNING_PERIOD)
        {
            warned.1 += 1;
            return;
        }
        let (_, suppressed) = std::mem::replace(&mut *warned, (Some(now), 0));
        tracing::warn!(side, remote, %error, suppressed, "TLS handshake failed");
    }
}

struct TlsNet {
    inner: Arc<dyn Net>,
    handshakes: Handshakes,
}

#[async_trait]
impl Net for TlsNet {
    async fn listen(&self, address: &str) -> io::Result<Box<dyn Listener>> {
        Ok(self
            .handshakes
            .tls
            .peer_port(self.inner.listen(address).await?))
    }

    async fn connect(&self, address: &str) -> io::Result<Box<dyn Stream>> {
        let stream = self.inner.connect(address).await?;
        self.handshakes
            .clone()
            .run(stream, address.to_owned())
            .await
    }

    async fn datagrams(&self, address: &str) -> io::Result<Arc<dyn Datagrams>> {
        self.inner.datagrams(address).await
    }

    async fn resolve(&self, address: &str) -> io::Result<SocketAddr> {
        self.inner.resolve(address).await
    }

    async fn resolve_all(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        self.inner.resolve_all(address).await
    }
}

struct TlsListener {
    inner: Box<dyn Listener>,
    handshakes: Handshakes,
}

#[async_trait]
impl Listener for TlsListener {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.inner.local_addr()
    }

    async fn accept(&mut self) -> io::Result<(Box<dyn Stream>, SocketAddr)> {
        let (stream, remote) = self.inner.accept().await?;
        let handshake = self.handshakes.clone().run(stream, remote.to_string());
        Ok((Box::new(Accepted::Pending(Box::pin(handshake))), remote))
    }
}

/// A connection whose handshake runs on first use, in its own task, so that a slow one delays no other.
enum Accepted {
    Pending(BoxFuture<io::Result<Box<dyn Stream>>>),
    Established(Box<dyn Stream>),
    Failed,
}

impl Accepted {
    fn poll_stream(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<Pin<&mut Box<dyn Stream>>>> {
        if let Self::Pending(handshake) = self {
            let outcome = ready!(handshake.as_mut().poll(context));
            *self = outcome.map_or(Self::Failed, Self::Established);
        }
        Poll::Ready(match self {
            Self::Established(stream) => Ok(Pin::new(stream)),
            Self::Pending(_) | Self::Failed => Err(io::ErrorKind::ConnectionAborted.into()),
        })
    }
}

impl AsyncRead for Accepted {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_stream(context))?.poll_read(context, buffer)
    }
}

impl AsyncWrite for Accepted {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.get_mut().poll_stream(context))?.poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.get_mut().poll_stream(context))?.poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Established(stream) => Pin::new(stream).poll_shutdown(context),
            Self::Pending(_) | Self::Failed => Poll::Ready(Ok(())),
        }
    }
}
