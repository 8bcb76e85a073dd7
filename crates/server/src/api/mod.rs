//! The operations of `engram.v1`, one file each. Every door reaches this code.
//!
//! A call is admitted ([`admission`]), its input checked ([`input`]), carried out through [`Router`],
//! and its failure given a code in one place ([`status`]). Operations hold no state of the data:
//! everything they answer comes from partitions and the cluster map.
//!
//! What must hold: bad input changes nothing; an error says what may have happened; whatever is
//! held for a call (permits, running spreads) is released at its deadline.

pub(crate) mod access;
mod add;
mod admission;
mod backup;
mod cluster;
mod conflicts;
mod consolidate;
mod context;
mod controls;
mod count;
mod detach;
mod edges;
mod expiry;
mod export;
mod extensions;
pub(crate) mod failure;
mod forget;
mod forget_where;
mod get;
mod history;
mod import;
mod index_keywords;
mod input;
mod list;
mod load;
mod missing;
mod names;
mod neighbors;
mod peers;
mod placement;
mod probe;
mod put_edge;
mod reach;
mod reads;
mod recall;
mod reembed;
mod releases;
mod remember;
mod replace_edges;
pub(crate) mod replies;
mod search;
mod spaces;
mod split;
mod spread;
pub(crate) mod status;
mod survey;
mod sync;
mod text_reads;
mod text_writes;
mod token;
mod update;
mod vectors;
pub(crate) mod verification;
mod verify;
mod walk;
mod writes;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::config::BackupCuts;
use engram_cluster::consensus::Consensus;
use engram_cluster::control::plane::ControlPlane;
use engram_cluster::liveness::{Clocks, Heartbeats};
use engram_cluster::membership::{LivenessView, Membership};
use engram_cluster::overlay::{Handover, OverlayService};
use engram_cluster::placement::mover::Overlays;
use engram_cluster::replica::Replicas;
use engram_cluster::routing::{Dialer, Groups, Here, Links, Router};
use engram_cluster::seams::Seams;
use engram_cluster::staging::Staging;
use engram_cluster::telemetry::Telemetry;
use engram_cluster::transport::{Pace, Peers};
use engram_core::types::NodeId;
use futures::Stream;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::embedding::Embedders;

pub use access::Access;
pub(crate) use admission::parse_timeout;
pub use controls::{ControlFailure, Controls};
pub use peers::peer_services;
pub(crate) use status::request_timed_out;

/// How long a call may take that names no deadline.
pub const WAIT_DEFAULT: Duration = Duration::from_secs(10);
pub use engram_cluster::routing::WAIT_MAX;

/// Calls of clients that a node works on at once.
pub const REQUESTS_IN_FLIGHT_MAX: usize = 1_024;

/// A stream of answers.
pub(crate) type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// Everything the services work with. Cheap to clone.
#[derive(Clone)]
pub struct Services {
    inner: Arc<Inner>,
}

struct Inner {
    access: Access,
    router: Router,
    controls: Arc<dyn Controls>,
    membership: Membership,
    beats: Heartbeats,
    links: Arc<dyn Links>,
    overlay: OverlayService,
    requests: Arc<Semaphore>,
    own: admission::OwnRequests,
    loads: Semaphore,
    watches: Arc<Semaphore>,
    feeds: history::Feeds,
    consolidations: consolidate::Consolidations,
    reach_indexes: reach::Indexes,
    room: Arc<load::Room>,
    staging: Staging,
    /// What bulk transfers to other nodes keep to.
    pace: Pace,
    spreads: spread::Registry,
    clocks: Arc<dyn Clocks>,
    embedders: Arc<dyn Embedders>,
    telemetry: Telemetry,
    stops: CancellationToken,
}

/// The parts of a node that the services are made of.
pub struct Parts {
    pub seams: Seams,
    pub node: NodeId,
    pub consensus: Consensus,
    pub replicas: Arc<Replicas>,
    pub peers: Peers,
    pub plane: ControlPlane,
    pub membership: Membership,
    pub beats: Heartbeats,
    /// See [`engram_cluster::config::Config::spread_attempt_wait`].
    pub spread_attempt_wait: Duration,
    pub backup_cuts: BackupCuts,
    /// See [`engram_cluster::config::Config::fold_after`].
    pub fold_after: Duration,
    pub memory: engram_cluster::memory::MemoryBudget,
    pub embedders: Arc<dyn Embedders>,
    pub telemetry: Telemetry,
    pub access: Access,
    /// Cancelled when the node takes no new calls.
    pub stops: CancellationToken,
}

impl Services {
    /// The services of a node. [`Self::start`] starts what runs beside the calls.
    #[must_use]
    pub fn assemble(parts: Parts) -> Self {
        let Parts {
            seams,
            node,
            consensus,
            replicas,
            peers,
            plane,
            membership,
            beats,
            spread_attempt_wait,
            backup_cuts,
            fold_after,
            memory,
            embedders,
            telemetry,
            access,
            stops,
        } = parts;
        let clocks: Arc<dyn Clocks> = Arc::new(beats.clone());
        let pace = consensus.pace();
        let groups: Arc<dyn Groups> = Arc::new(consensus);
        let links: Arc<dyn Links> = Arc::new(peers);
        let remote = Arc::new(Dialer::new(
            seams.clone(),
            Arc::clone(&links),
            Arc::clone(&clocks),
        ));
        let staging = replicas.staging().clone();
        let room = Arc::new(load::Room::new(memory, Arc::clone(&replicas)));
        let here = Here::new(
            seams.clone(),
            node,
            plane.watch(),
            Arc::clone(&groups),
            replicas,
            backup_cuts,
        );
        let router = Router::new(seams, plane.watch(), groups, remote, here);
        let spreads =
            spread::Registry::new(router.clone(), Arc::clone(&links), spread_attempt_wait);
        let overlay = OverlayService::new(router.clone(), plane.cluster().0, fold_after);
        Self {
            inner: Arc::new(Inner {
                access,
                router,
                controls: Arc::new(plane),
                membership,
                beats,
                links,
                overlay,
                requests: Arc::new(Semaphore::new(REQUESTS_IN_FLIGHT_MAX)),
                own: admission::OwnRequests::default(),
                loads: Semaphore::new(load::LOADS_MAX),
                watches: Arc::new(Semaphore::new(history::WATCHES_MAX)),
                feeds: history::Feeds::default(),
                consolidations: consolidate::Consolidations::default(),
                reach_indexes: reach::Indexes::default(),
                room,
                staging,
                pace,
                spreads,
                clocks,
                embedders,
                telemetry,
                stops,
            }),
        }
    }

    /// Requests to partitions, wherever their leaders are.
    #[must_use]
    pub fn router(&self) -> &Router {
        &self.inner.router
    }

    /// The models and providers of this node.
    #[must_use]
    pub fn embedders(&self) -> &dyn Embedders {
        self.inner.embedders.as_ref()
    }

    pub(crate) fn telemetry(&self) -> &Telemetry {
        &self.inner.telemetry
    }

    /// Who lives, as far as new replicas are concerned.
    fn hosts(&self) -> LivenessView {
        self.inner
            .beats
            .without_failed(self.inner.membership.view())
    }

    /// Cancelled when the node takes no new calls: streams that live on have to end.
    #[must_use]
    pub fn stops(&self) -> &CancellationToken {
        &self.inner.stops
    }

    /// What placement brings to other replicas.
    #[must_use]
    pub fn overlays(&self) -> Arc<dyn Overlays> {
        let Inner { overlay, links, .. } = &*self.inner;
        Arc::new(Handover::new(overlay, Arc::clone(links)))
    }

    /// Starts what runs beside the calls: the exchange, adoption and folding of edge changes, the
    /// expiry sweep, the keyword backfill, changes of model, splits, and the upkeep of history.
    pub fn start(&self) {
        let Inner {
            overlay,
            links,
            membership,
            ..
        } = &*self.inner;
        engram_cluster::overlay::start(overlay, Arc::clone(links), membership.clone());
        self.start_access();
        let sweep = self.clone().sweep_expired();
        self.router().seams().spawn("expiry", sweep);
        let backfill = self.clone().backfill_keywords();
        self.router().seams().spawn("keyword-backfill", backfill);
        let reembeds = self.clone().drive_reembeds();
        self.router().seams().spawn("reembeds", reembeds);
        let upkeep = self.clone().keep_histories();
        self.router().seams().spawn("history", upkeep);
        let splits = self.clone().keep_splits();
        self.router().seams().spawn("splits", splits);
        let schedules = self.clone().run_schedules();
        self.router().seams().spawn("schedules", schedules);
    }
}
