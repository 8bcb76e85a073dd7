//! A whole node: puts the parts together, starts and stops them.
//!
//! ```text
//! store -> identity -> ports -> a place in a cluster -> consensus (control group)
//!       -> peer port -> the cluster map -> membership, heartbeats, reconciler -> client port
//! ```
//!
//! [`start`] returns when the node serves clients. What must hold: nothing listens before the rule
//! on exposure was checked; the identity is durable before another node hears of it; a stop hands
//! leadership over before the peer port closes.

mod assembly;
pub mod attached;
mod catch_up;
pub mod entry;
mod grpc;
pub mod logging;
mod machines;
mod mapped;
pub mod ports;
mod reflection;
#[cfg(feature = "rocksdb")]
pub mod resources;
mod scope;
mod serving;
mod timeout;
mod together;
mod tracked;
mod unsent;
mod waiting;
mod watchers;

use std::sync::Arc;
use std::time::Duration;

use engram_api::REQUESTS_IN_FLIGHT_MAX;
use engram_api::embedding::Embedders;
use engram_cluster::config::Config;
use engram_cluster::consensus::{Consensus, RepairError, StartError};
use engram_cluster::control::ControlPlane;
use engram_cluster::replica::Replicas;
use engram_cluster::seams::Seams;
use engram_core::storage::{Batch, Durability, Storage, StorageError};
use engram_core::types::NodeId;
use futures::future::BoxFuture;
use tokio::sync::{Semaphore, mpsc};
use tokio_util::sync::{CancellationToken, DropGuard};

#[cfg(feature = "rocksdb")]
use crate::embedding::Configured;
use crate::security::{ExposureError, SecurityError, TokensAlone};
use crate::services::Services;
use grpc::Stops;
use ports::Advertised;
pub use scope::declare_only_node;

/// How long a stopping node waits for its tasks to let go of the store.
const CLOSE_WAIT: Duration = Duration::from_secs(5);
const CLOSE_PAUSE: Duration = Duration::from_millis(5);
/// How often a node checks whether its store should be opened again.
const REOPENING_PERIOD: Duration = Duration::from_secs(5);

/// Why a node does not start.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    #[error(transparent)]
    Security(#[from] SecurityError),
    #[error(transparent)]
    Exposure(#[from] ExposureError),
    #[error(transparent)]
    Tokens(#[from] TokensAlone),
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error(transparent)]
    Port(#[from] ports::PortError),
    #[error(transparent)]
    Entry(#[from] entry::EntryError),
    #[error(transparent)]
    Start(#[from] StartError),
    #[error(transparent)]
    Repair(#[from] RepairError),
    #[error("the reflection service: {0}")]
    Reflection(#[from] tonic_reflection::server::Error),
    #[error("the state of the control plane cannot be read: {0}")]
    Control(#[from] engram_cluster::consensus::MachineError),
    #[error("cannot use the advertised address {address}: {source}")]
    Unresolvable {
        address: String,
        source: std::io::Error,
    },
    #[error(transparent)]
    Migration(#[from] engram_cluster::migrate::MigrationError),
    #[error("cannot write {what}: {source}")]
    Write {
        what: &'static str,
        source: std::io::Error,
    },
}

/// A running node.
pub struct Server {
    seams: Seams,
    grace: Duration,
    pub(crate) services: Arc<Services>,
    direct: Arc<dyn engram_client::Direct>,
    call_places: Arc<Semaphore>,
    advertised: Advertised,
    plane: ControlPlane,
    consensus: Consensus,
    replicas: Arc<Replicas>,
    storage: Arc<dyn Storage>,
    client: Stops,
    peer: Stops,
    /// Everything that runs beside the ports.
    background: CancellationToken,
    /// Closed when no task of the client port runs any more.
    client_done: mpsc::Receiver<()>,
    peer_done: mpsc::Receiver<()>,
    /// Dropped last, and with it every task of the node. A server that is dropped without
    /// [`Server::stop`] ends as in a crash.
    end: DropGuard,
}

/// Starts a node; it serves clients when this returns.
///
/// # Errors
/// See [`ServerError`]. A node that is to join waits for its peers and returns no error meanwhile.
#[cfg(feature = "rocksdb")]
pub async fn start(config: Config, seams: Seams) -> Result<Server, ServerError> {
    let embedders = Arc::new(Configured::new(&config.embedding, seams.clone()));
    assembly::assemble(config, seams, embedders, None).await
}

/// As `start`, with `embedders` in place of those of the configuration.
///
/// # Errors
/// See [`ServerError`].
pub async fn start_with_embedders(
    config: Config,
    seams: Seams,
    embedders: Arc<dyn Embedders>,
) -> Result<Server, ServerError> {
    assembly::assemble(config, seams, embedders, None).await
}

/// As [`start`], for a node that also serves the connections of `attached`, and has these `embedders`.
///
/// # Errors
/// As [`start`].
#[cfg(feature = "rocksdb")]
pub async fn start_attached_with_embedders(
    config: Config,
    seams: Seams,
    attached: attached::Attached,
    embedders: Arc<dyn Embedders>,
) -> Result<Server, ServerError> {
    assembly::assemble(config, seams, embedders, Some(attached)).await
}

impl Server {
    #[must_use]
    pub fn node(&self) -> NodeId {
        self.plane.local()
    }

    #[must_use]
    pub fn addresses(&self) -> &Advertised {
        &self.advertised
    }

    #[must_use]
    pub fn plane(&self) -> &ControlPlane {
        &self.plane
    }

    #[must_use]
    pub fn consensus(&self) -> &Consensus {
        &self.consensus
    }

    #[must_use]
    pub fn replicas(&self) -> &Replicas {
        &self.replicas
    }

    /// The door for reads from this process. It keeps the store open until it is dropped.
    #[cfg(feature = "rocksdb")]
    pub(crate) fn direct(&self) -> Arc<dyn engram_client::Direct> {
        Arc::clone(&self.direct)
    }

    #[cfg(feature = "rocksdb")]
    pub(crate) fn is_store_gone(&self) -> bool {
        self.storage.is_gone()
    }

    /// Calls that were admitted and have not ended.
    #[must_use]
    pub fn calls_under_way(&self) -> usize {
        REQUESTS_IN_FLIGHT_MAX - self.call_places.available_permits()
    }

    /// Removes one batch of expired memories from each partition that this node leads.
    pub(crate) async fn sweep_expired(&self) {
        self.services.admin.open_expired().await;
        self.services
            .memories
            .sweep_partitions(&mut Default::default())
            .await;
    }

    /// Frees the disk space of what was dropped, which otherwise happens within a minute.
    #[cfg(feature = "rocksdb")]
    pub(crate) fn free_space(&self) -> impl Future<Output = ()> + use<> {
        let reclaimer = self.services.admin.reclaimer().clone();
        async move { reclaimer.settle().await }
    }

    /// Returns when a write has failed on a full disk, and there is room to start the node again.
    pub async fn until_restart_helps(&self) {
        while !self.storage.room().is_some_and(|it| it.wants_reopening) {
            self.seams.until_next_look(REOPENING_PERIOD).await;
        }
    }

    /// Changes how long [`Self::stop`] waits for requests in flight.
    pub fn set_shutdown_grace(&mut self, grace: Duration) {
        self.grace = grace;
    }

    /// Stops in order: no new requests, a while for those in flight, leadership handed over, the
    /// replicas stopped, and last the port to the other nodes.
    pub async fn stop(self) {
        self.boxed_stop().await;
    }

    fn boxed_stop(self) -> BoxFuture<'static, ()> {
        Box::pin(self.stop_parts())
    }

    async fn stop_parts(mut self) {
        tracing::info!(node = self.node().0, "stopping");
        self.client.accepting.cancel();
        if self
            .seams
            .timeout(self.grace, self.client_done.recv())
            .await
            .is_err()
        {
            tracing::warn!(grace = ?self.grace, "requests were still in flight");
        }
        self.client.serving.cancel();
        self.background.cancel();
        self.consensus.shutdown().await;
        self.replicas.save_indexes().await;
        self.peer.accepting.cancel();
        self.peer.serving.cancel();
        self.peer_done.recv().await;
        self.services.admin.close_partitions().await;
        let last_spans = self
            .services
            .base
            .telemetry()
            .clone()
            .stop(self.seams.clone());
        futures::future::join(last_spans, Box::pin(self.close_store())).await;
    }

    /// Syncs the store and waits until the last task has let go of it, so that the data directory
    /// can be opened again.
    async fn close_store(self) {
        let Self {
            seams,
            services,
            direct,
            plane,
            consensus,
            replicas,
            storage,
            end,
            ..
        } = self;
        let node = plane.local().0;
        drop((services, direct, plane, consensus, replicas, end));
        let store = storage.clone();
        let synced = seams
            .blocking(move || store.write(Batch::new(), Durability::Sync))
            .await;
        if let Err(error) = synced {
            tracing::error!(%error, "the store was not synced");
        }
        let begun = seams.clock.monotonic();
        while Arc::strong_count(&storage) > 1 {
            if seams.clock.monotonic().saturating_sub(begun) > CLOSE_WAIT {
                tracing::warn!(node, "the store is still in use");
                break;
            }
            seams.clock.sleep(CLOSE_PAUSE).await;
        }
        // The last one to let go closes the store, which takes a while: here, where it is awaited.
        seams.blocking(move || drop(storage)).await;
        tracing::info!(node, "stopped");
    }
}

#[cfg(test)]
mod tests;
