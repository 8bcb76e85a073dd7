//! Bounds the connections of a port, and closes those that are idle.
//!
//! A [`Gate`] stands between a listener and its server. When the port is full, a new connection evicts an idle
//! one; it is refused only if all have calls under way. `policy` decides, `connection` observes and acts.
//!
//! What must hold: a port never has more descriptors than `descriptors_for` its bound; a connection with a
//! call under way is not cut before the node stops; a gRPC client gets GOAWAY first, so that it reconnects
//! without an error.

mod connection;
mod policy;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use self::policy::{Stage, Step};
use crate::config::ConnectionLimits;
use crate::seams::{Listener, Seams, Stream};

pub use connection::{Connection, InUse, Socket};

/// Pause after a failed accept, which fails again at once while the process is out of descriptors.
pub const ACCEPT_PAUSE: Duration = Duration::from_millis(50);
/// A port that could make no room for this long refuses new connections until it can.
const ADMISSION_WAIT: Duration = Duration::from_secs(1);
/// Pause between two attempts to make room.
const ADMISSION_PAUSE: Duration = Duration::from_millis(10);
/// Time that a closing connection has to finish if it never sent a request. Others may still be receiving a
/// reply: HTTP/2 closes them when it has been sent, or when they miss a keepalive ping.
const CLOSE_GRACE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Port {
    Client,
    Peer,
    Http,
    Bolt,
}

impl Port {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Peer => "peer",
            Self::Http => "http",
            Self::Bolt => "bolt",
        }
    }

    fn closed(self, reason: &'static str) -> metrics::Counter {
        metrics::counter!("engram_connections_closed_total", "port" => self.name(), "reason" => reason)
    }

    fn accept_errors(self) -> metrics::Counter {
        metrics::counter!("engram_accept_errors_total", "port" => self.name())
    }
}

/// A listener whose connections are bounded and expire.
pub struct Gate {
    listener: Box<dyn Listener>,
    seams: Seams,
    limits: ConnectionLimits,
    max: usize,
    table: Arc<Table>,
    stop: CancellationToken,
    admitted: u64,
    /// Since when new connections have found no room.
    full_since: Option<Duration>,
    /// Whether a failure was logged since the last admission.
    has_warned: bool,
}

/// The connections of a port that hold a descriptor.
struct Table {
    port: Port,
    connections: Mutex<BTreeMap<u64, Connection>>,
    released: Notify,
}

/// A connection's entry in the [`Table`], removed on drop.
struct Slot {
    table: Arc<Table>,
    number: u64,
}

impl Table {
    fn change(&self, change: impl FnOnce(&mut BTreeMap<u64, Connection>) -> Option<Connection>) {
        let mut connections = self.connections.lock();
        change(&mut connections);
        metrics::gauge!("engram_connections", "port" => self.port.name())
            .set(connections.len() as f64);
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.table.change(|all| all.remove(&self.number));
        self.table.released.notify_one();
    }
}

impl Gate {
    #[must_use]
    pub fn new(
        seams: &Seams,
        listener: Box<dyn Listener>,
        port: Port,
        limits: ConnectionLimits,
    ) -> Self {
        let max = match port {
            Port::Client => limits.client_max,
            Port::Peer => limits.peer_max,
            Port::Http => limits.http_max,
            Port::Bolt => limits.bolt_max,
        };
        metrics::gauge!("engram_connections_max", "port" => port.name()).set(max as f64);
        metrics::gauge!("engram_connections", "port" => port.name()).set(0.0);
        // Counters start at 0, or Prometheus would miss their first increase.
        port.accept_errors().increment(0);
        for reason in ["handshake", "idle", "evicted", "refused"] {
            port.closed(reason).increment(0);
        }
        Self {
            listener,
            seams: seams.clone(),
            limits,
            max,
            table: Arc::new(Table {
                port,
                connections: Mutex::default(),
                released: Notify::new(),
            }),
            stop: CancellationToken::new(),
            admitted: 0,
            full_since: None,
            has_warned: false,
        }
    }

    /// Cuts all connections when `stop` is cancelled. A gRPC server that shuts down waits for its streams,
    /// and those of Raft never end by themselves.
    #[must_use]
    pub fn cut_on(self, stop: CancellationToken) -> Self {
        Self { stop, ..self }
    }

    /// The next connection for which there is room.
    ///
    /// # Errors
    /// When the listener fails. The caller waits [`ACCEPT_PAUSE`] and calls again.
    ///
    /// # Cancel safety
    /// A connection that waits for room is closed.
    pub async fn admit(&mut self) -> io::Result<(Socket, SocketAddr)> {
        let port = self.table.port;
        loop {
            let (stream, remote) = match self.listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    port.accept_errors().increment(1);
                    if !std::mem::replace(&mut self.has_warned, true) {
                        tracing::warn!(port = port.name(), %error, "cannot accept a connection");
                    }
                    return Err(error);
                }
            };
            if self.make_room().await {
                (self.full_since, self.has_warned) = (None, false);
                return Ok((self.register(stream), remote));
            }
            port.closed("refused").increment(1);
            if !std::mem::replace(&mut self.has_warned, true) {
                let (port, max) = (port.name(), self.max);
                tracing::warn!(
                    "refusing connections: all {max} on the {port} port are in use; raise \
                     --{port}-connections-max and the open-file limit"
                );
            }
        }
    }

    async fn make_room(&mut self) -> bool {
        loop {
            let now = self.seams.clock.monotonic();
            let connections: Vec<Connection> = {
                let all = self.table.connections.lock();
                if all.len() < self.max {
                    return true;
                }
                all.values().cloned().collect()
            };
            let usages: Vec<_> = connections.iter().map(Connection::usage).collect();
            match policy::admission(&usages, self.max, now) {
                Step::Admit => return true,
                Step::Evict(at) => {
                    self.table.port.closed("evicted").increment(1);
                    connections[at].close();
                    self.full_since = None;
                }
                Step::Cut(at) => {
                    connections[at].cut();
                    self.full_since = None;
                }
                Step::Wait => {
                    if now.saturating_sub(*self.full_since.get_or_insert(now)) >= ADMISSION_WAIT {
                        return false;
                    }
                    let released = self.table.released.notified();
                    let _ = self.seams.timeout(ADMISSION_PAUSE, released).await;
                }
            }
        }
    }

    fn register(&mut self, stream: Box<dyn Stream>) -> Socket {
        let (table, number) = (Arc::clone(&self.table), self.admitted);
        self.admitted += 1;
        let connection = Connection::new(table.port, Arc::clone(&self.seams.clock), &self.stop);
        table.change(|all| all.insert(number, connection.clone()));
        let expiry = expire(
            self.seams.clone(),
            table.port,
            self.limits,
            connection.clone(),
        );
        self.seams.spawn("connection-expiry", expiry);
        Socket::new(stream, connection, Slot { table, number })
    }
}

/// Closes the connection when it has expired, and ends with it.
async fn expire(seams: Seams, port: Port, limits: ConnectionLimits, connection: Connection) {
    let (handshake, idle) = (limits.handshake_timeout, limits.idle_timeout);
    while !connection.closing().is_cancelled() {
        let usage = connection.usage();
        let left = policy::time_left(&usage, handshake, idle, seams.clock.monotonic());
        if left.is_zero() {
            let reason = match usage.stage {
                Stage::Silent | Stage::Handshaking => "handshake",
                Stage::Used => "idle",
            };
            port.closed(reason).increment(1);
            connection.close();
        }
        let _ = seams.timeout(left, connection.closing().cancelled()).await;
    }
    let ended = seams.timeout(CLOSE_GRACE, connection.ended().cancelled());
    if ended.await.is_err() && connection.usage().stage != Stage::Used {
        connection.cut();
    }
}

#[async_trait]
impl Listener for Gate {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }

    async fn accept(&mut self) -> io::Result<(Box<dyn Stream>, SocketAddr)> {
        let (socket, remote) = self.admit().await?;
        Ok((Box::new(socket), remote))
    }
}
