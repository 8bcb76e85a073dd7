//! A node with `--initial-members` that is in no cluster yet: it answers the founder on the peer port and
//! probes on the HTTP port, until it has joined or may found the cluster.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use async_trait::async_trait;
use engram_cluster::bootstrap::join_or_found;
use engram_cluster::bootstrap::protocol::Candidate;
use engram_cluster::bootstrap::service::{BootstrapService, stored_pledge};
use engram_cluster::config::Config;
use engram_cluster::control::NodeDescription;
use engram_cluster::control::join::Joined;
use engram_cluster::seams::{Listener, Seams, Stream};
use engram_cluster::transport::Peers;
use engram_cluster::transport::connections::{Gate, Port};
use engram_core::storage::Storage;
use tokio::sync::{Mutex, OwnedMutexGuard, watch};
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

use super::entry::{EntryError, others};
use super::grpc::{self, Stops};
use super::ports::Ports;
use super::scope::scoped;
use crate::http::{self, Health, Metrics};

/// Stands for the cluster on the peer port, whose guard then refuses the requests of every real one.
const NO_CLUSTER: [u8; 16] = [0; 16];

/// What a node has before it has a place in a cluster.
pub(super) struct Waiting<'a> {
    pub seams: &'a Seams,
    pub config: &'a Config,
    pub storage: &'a Arc<dyn Storage>,
    pub peers: &'a Peers,
    pub description: &'a NodeDescription,
}

impl Waiting<'_> {
    /// Returns the ports, and the cluster that was joined or `None` if this node is to found it.
    pub async fn run(self, mut ports: Ports) -> Result<(Ports, Option<Joined>), EntryError> {
        let (config, node) = (self.config, self.description);
        let storage = Arc::clone(self.storage);
        let read = move || stored_pledge(storage.as_ref());
        let pledge = self.seams.blocking(read).await?;
        let (address, members) = (node.peer_address.clone(), config.initial_members.clone());
        if !members.contains(&address) {
            tracing::info!("{address} is not in --initial-members, so this node can only join");
        }
        tracing::info!(?members, "waiting for the initial members");
        let candidate = Candidate::new(node.identity, address, members, pledge);
        let founder = candidate.founder();

        let end = CancellationToken::new();
        let serving = end.clone().drop_guard();
        let seams = scoped(self.seams, tracing::Span::current(), end.clone());
        let (peer_port, http_port) = (Lender::new(ports.peer), Lender::new(ports.http));
        let gate = |listener, port| {
            Gate::new(&seams, listener, port, config.connections).cut_on(end.clone())
        };
        let metrics = Metrics::install();

        let storage = Arc::downgrade(self.storage);
        let service = BootstrapService::of_candidate(self.seams.clone(), storage, candidate);
        let stops = Stops {
            accepting: end.clone(),
            serving: end.clone(),
        };
        let peer_gate = gate(peer_port.lend().await, Port::Peer);
        let routes = (Routes::new(service), None);
        let served = grpc::peer_port(&seams, peer_gate, routes, NO_CLUSTER, &stops);
        seams.spawn("waiting-peer-port", served);

        let (status, reason) = watch::channel("waiting for the initial members".to_owned());
        let http_gate = Box::new(gate(http_port.lend().await, Port::Http));
        let (health, stop) = (Arc::new(NotReady(reason)), end.clone().cancelled_owned());
        let served = http::serve(seams.clone(), http_gate, health, metrics, stop);
        seams.spawn("waiting-http-port", served);

        let targets = others(config, node);
        let joined =
            join_or_found(self.seams, self.peers, &targets, node, founder, &status).await?;
        drop(serving);
        ports.peer = peer_port.lend().await;
        ports.http = http_port.lend().await;
        Ok((ports, joined))
    }
}

/// Says what the node is waiting for.
struct NotReady(watch::Receiver<String>);

impl Health for NotReady {
    fn ready(&self) -> Result<(), String> {
        Err(self.0.borrow().clone())
    }

    fn observe(&self) {
        metrics::gauge!("engram_ready").set(0.0);
    }
}

/// Lends a listener to one server after another, so that its port stays bound in between.
struct Lender(Arc<Mutex<Box<dyn Listener>>>);

impl Lender {
    fn new(listener: Box<dyn Listener>) -> Self {
        Self(Arc::new(Mutex::new(listener)))
    }

    /// Waits until the previous server has dropped the listener.
    async fn lend(&self) -> Box<dyn Listener> {
        Box::new(Lent(Arc::clone(&self.0).lock_owned().await))
    }
}

struct Lent(OwnedMutexGuard<Box<dyn Listener>>);

#[async_trait]
impl Listener for Lent {
    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    async fn accept(&mut self) -> io::Result<(Box<dyn Stream>, SocketAddr)> {
        self.0.accept().await
    }
}
