//! What all calls share: access, admission, input, failures, and the way to the partitions.

pub mod access;
pub mod admission;
pub mod auth;
pub mod budget;
pub(super) mod claims;
pub(super) mod controls;
pub(super) mod cuts;
mod devices;
pub mod directory;
mod disks;
mod exists;
pub(super) mod extensions;
pub mod failure;
mod fitness;
pub mod input;
pub(super) mod kept;
pub(super) mod nearest;
pub(super) mod numbers;
pub mod packed;
pub(super) mod partition_read;
pub(super) mod past;
pub mod peer_method;
pub mod reads;
pub mod replies;
pub(super) mod schema_copies;
pub(super) mod schemas;
pub mod scopes;
pub(super) mod spaces;
mod splits;
pub mod status;
pub(super) mod survey;
pub mod token;
mod unpacking;
pub mod views;
pub mod writes;

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use engram_cluster::control::ControlPlane;
use engram_cluster::liveness::Heartbeats;
use engram_cluster::membership::{LivenessView, Membership};
use engram_cluster::routing::{Links, Router};
use engram_cluster::seams::Seams;
use engram_cluster::staging::Staging;
use engram_cluster::telemetry::Telemetry;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::REQUESTS_IN_FLIGHT_MAX;
use crate::embedding::Embedders;
use crate::jobs::Job;

/// The lowest room, which every other one reaches. Cheap to clone.
#[derive(Clone)]
pub struct Base {
    pub inner: Arc<Shared>,
    state: Arc<State>,
}

/// The parts of a node that several rooms use.
pub struct Shared {
    pub router: Router,
    pub controls: ControlPlane,
    pub membership: Membership,
    pub beats: Heartbeats,
    pub links: Arc<dyn Links>,
    pub staging: Staging,
    pub room: Arc<budget::Room>,
    pub embedders: Arc<dyn Embedders>,
    pub telemetry: Telemetry,
    pub stops: CancellationToken,
}

struct State {
    access: access::Access,
    requests: Arc<Semaphore>,
    own: admission::OwnRequests,
    cuts: cuts::Cuts,
    known: directory::Known,
    is_removed: AtomicBool,
    /// Set if the node serves a pack, and nothing else.
    pack: OnceLock<packed::ServedPack>,
}

impl Base {
    pub fn new(shared: Shared, access: access::Access) -> Self {
        let state = State {
            access,
            requests: Arc::new(Semaphore::new(REQUESTS_IN_FLIGHT_MAX)),
            own: Default::default(),
            cuts: cuts::Cuts::default(),
            known: directory::Known::default(),
            is_removed: AtomicBool::new(false),
            pack: OnceLock::new(),
        };
        Self {
            inner: Arc::new(shared),
            state: Arc::new(state),
        }
    }

    /// Requests to partitions, wherever their leaders are.
    #[must_use]
    pub fn router(&self) -> &Router {
        &self.inner.router
    }

    pub fn seams(&self) -> &Seams {
        self.router().seams()
    }

    pub fn telemetry(&self) -> &Telemetry {
        &self.inner.telemetry
    }

    /// Who lives, as far as new replicas are concerned.
    pub(super) fn hosts(&self) -> LivenessView {
        self.inner
            .beats
            .without_failed(self.inner.membership.view())
    }

    /// Cancelled when the node takes no new calls: streams that live on have to end.
    #[must_use]
    pub fn stops(&self) -> &CancellationToken {
        &self.inner.stops
    }

    /// A background job that ends when the node takes no new calls.
    pub fn job(&self, name: &'static str) -> Job {
        Job::new(name, self.router().seams()).until(self.stops())
    }

    /// The models and providers of this node.
    #[must_use]
    pub(crate) fn embedders(&self) -> &dyn Embedders {
        self.inner.embedders.as_ref()
    }
}
