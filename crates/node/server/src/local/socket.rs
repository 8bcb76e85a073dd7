//! The socket through which other processes reach the node that holds a data directory.
//!
//! Only the process that has the store's lock creates or removes it, so one that it finds is stale.

use std::io;
use std::path::Path;
use std::time::Duration;

use engram_cluster::seams::Seams;
use engram_cluster::transport::connections::ACCEPT_PAUSE;
use engram_platform::socket::{self, Listener, SocketFile, Stream};
use tokio::sync::mpsc;
use tokio_util::io::InspectReader;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::server::attached::Connections;

/// Name of the socket in a data directory.
pub const SOCKET_FILE: &str = "engram.sock";

/// Connects to the process that holds `directory`.
pub async fn connect(directory: &Path) -> io::Result<Stream> {
    socket::connect(directory, SOCKET_FILE).await
}

/// A socket that is being served.
pub struct Socket {
    file: SocketFile,
    accepting: DropGuard,
    /// Ends when the accepting task and all of its connections have.
    guests: mpsc::Receiver<()>,
}

impl Socket {
    /// Passes the socket's connections to `node`. `None` where the file system has no sockets: other processes then
    /// wait for their turn.
    pub fn serve(directory: &Path, node: Connections, seams: &Seams) -> Option<Self> {
        let (listener, file) = socket::bind(directory, SOCKET_FILE)
            .inspect_err(|error| tracing::warn!(%error, "cannot create {SOCKET_FILE}"))
            .ok()?;
        let stop = CancellationToken::new();
        let (connected, guests) = mpsc::channel(1);
        let acceptor = Acceptor { node, connected };
        let accepting = acceptor.run(listener, seams.clone(), stop.clone());
        seams.spawn("local-socket", accepting);
        Some(Self {
            file,
            accepting: stop.drop_guard(),
            guests,
        })
    }

    /// Takes no new connections, and gives the open ones `linger` to end. Returns whether they all did.
    pub async fn close(mut self, seams: &Seams, linger: Duration) -> bool {
        drop(self.file);
        drop(self.accepting);
        seams.timeout(linger, self.guests.recv()).await.is_ok()
    }
}

struct Acceptor {
    node: Connections,
    connected: mpsc::Sender<()>,
}

impl Acceptor {
    async fn run(self, listener: Listener, seams: Seams, stop: CancellationToken) {
        while let Some(accepted) = stop.run_until_cancelled(listener.accept()).await {
            match accepted {
                Ok(stream) => self.admit(stream).await,
                Err(_) => seams.clock.sleep(ACCEPT_PAUSE).await,
            }
        }
        // A guest in the backlog may have sent its request. After a reset it could not tell whether that was applied.
        for stream in listener.into_backlog() {
            self.admit(stream).await;
        }
    }

    async fn admit(&self, stream: Stream) {
        // The closure keeps the sender for as long as the stream lives.
        let connected = self.connected.clone();
        let stream = InspectReader::new(stream, move |_: &[u8]| {
            let _keep = &connected;
        });
        self.node.add(Box::new(stream)).await;
    }
}
