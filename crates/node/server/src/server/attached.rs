//! Client connections that reach a node without its TCP port: from a Unix socket, or from the same process.
//!
//! They skip TLS and nothing else: tokens, limits and timeouts are those of the client port.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;

use async_trait::async_trait;
use engram_cluster::seams::{Listener, Stream};
use engram_core::storage::Storage;
use engram_query::CsvSources;
use tokio::sync::mpsc;

/// Stands in for the address of a connection or a port that has none. The cluster map accepts no port 0.
pub const NO_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1);
/// Connections that wait for the client port to take them.
const QUEUED_MAX: usize = 64;

/// Passes connections to a node.
#[derive(Clone)]
pub struct Connections(mpsc::Sender<Box<dyn Stream>>);

impl Connections {
    /// The connection is closed if the node has stopped.
    pub async fn add(&self, stream: Box<dyn Stream>) {
        drop(self.0.send(stream).await);
    }
}

/// The node's end of [`Connections`], for [`super::start_attached_with_embedders`].
pub struct Attached {
    streams: mpsc::Receiver<Box<dyn Stream>>,
    /// The open store of a node in local mode.
    pub(super) local_store: Option<Arc<dyn Storage>>,
    pub(super) csv_sources: CsvSources,
}

impl Attached {
    /// For a node that also serves its ports.
    #[must_use]
    pub fn beside_ports() -> (Connections, Self) {
        Self::with(None)
    }

    /// For a node in local mode. It has no probe port, installs no metrics recorder and writes no `addresses.json`.
    #[must_use]
    pub fn local(store: Arc<dyn Storage>) -> (Connections, Self) {
        Self::with(Some(store))
    }

    /// `LOAD CSV` may read from there.
    #[must_use]
    pub fn with_csv_sources(self, csv_sources: CsvSources) -> Self {
        Self {
            csv_sources,
            ..self
        }
    }

    fn with(local_store: Option<Arc<dyn Storage>>) -> (Connections, Self) {
        let (sender, streams) = mpsc::channel(QUEUED_MAX);
        let attached = Self {
            streams,
            local_store,
            csv_sources: CsvSources::default(),
        };
        (Connections(sender), attached)
    }

    /// A listener for these connections and those of `port`.
    pub(super) fn merge(self, port: Box<dyn Listener>) -> Box<dyn Listener> {
        let streams = self.streams;
        Box::new(Merged { port, streams })
    }
}

struct Merged {
    port: Box<dyn Listener>,
    streams: mpsc::Receiver<Box<dyn Stream>>,
}

#[async_trait]
impl Listener for Merged {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.port.local_addr()
    }

    async fn accept(&mut self) -> io::Result<(Box<dyn Stream>, SocketAddr)> {
        tokio::select! {
            biased;
            Some(stream) = self.streams.recv() => Ok((stream, NO_ADDRESS)),
            accepted = self.port.accept() => accepted,
        }
    }
}
