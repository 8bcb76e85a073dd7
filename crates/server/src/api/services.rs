//! What the operations work with, and the tasks that run beside them.

use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use engram_cluster::config::BackupCuts;
use engram_cluster::consensus::Consensus;
use engram_cluster::control::plane::ControlPlane;
use engram_cluster::liveness::{Clocks, Heartbeats};
use engram_cluster::membership::{LivenessView, Membership};
use engram_cluster::overlay::{Handover, OverlayService};
use engram_cluster::placement::mover::Overlays;
use engram_cluster::replica::{Reclaimer, Replicas};
use engram_cluster::routing::{Dialer, Groups, Here, Links, Router};
use engram_cluster::seams::Seams;
use engram_cluster::staging::Staging;
use engram_cluster::telemetry::Telemetry;
use engram_cluster::transport::{Pace, Peers};
use engram_core::types::NodeId;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::base::admission;
use super::graph::{reach, spread};
use super::memories::{consolidate, load};
use super::{Access, Controls, REQUESTS_IN_FLIGHT_MAX, history, query};
use crate::embedding::Embedders;

/// Everything the services work with. Cheap to clone.
#[derive(Clone)]
pub struct Services {
    pub(super) inner: Arc<Inner>,
    /// Whether the call comes from the Rust client or the command line of release 0.3.
    pub(super) serves_client_of_0_3: bool,
}

pub(super) struct Inner {
    pub access: Access,
    pub router: Router,
    pub controls: Arc<dyn Controls>,
    pub membership: Membership,
    pub beats: Heartbeats,
    pub links: Arc<dyn Links>,
    pub overlay: OverlayService,
    pub requests: Arc<Semaphore>,
    pub own: admission::OwnRequests,
    pub imports: super::memories::import_attempts::Attempts,
    pub loads: Semaphore,
    pub watches: Arc<Semaphore>,
    pub feeds: history::Feeds,
    pub consolidations: consolidate::Consolidations,
    pub reach_indexes: reach::Indexes,
    pub queries: query::Queries,
    pub room: Arc<load::Room>,
    pub replicas: Arc<Replicas>,
    pub staging: Staging,
    pub reclaimer: Reclaimer,
    /// What bulk transfers to other nodes keep to.
    pub pace: Pace,
    pub spreads: spread::Registry,
    pub clocks: Arc<dyn Clocks>,
    pub embedders: Arc<dyn Embedders>,
    pub telemetry: Telemetry,
    pub stops: CancellationToken,
    pub is_removed: AtomicBool,
    /// Set once the node serves Bolt.
    pub bolt_address: OnceLock<String>,
    /// Set if the node serves a pack, and nothing else.
    pub pack: OnceLock<Arc<engram_pack::Pack>>,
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
        let reclaimer = Reclaimer::new(seams.clone(), consensus.clone(), Arc::clone(&replicas));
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
            Arc::clone(&replicas) as _,
            backup_cuts,
        );
        let router = Router::new(seams, plane.watch(), groups, remote, here);
        let spreads =
            spread::Registry::new(router.clone(), Arc::clone(&links), spread_attempt_wait);
        let overlay = OverlayService::new(router.clone(), plane.cluster().0, fold_after);
        Self {
            serves_client_of_0_3: false,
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
                imports: Default::default(),
                reach_indexes: reach::Indexes::default(),
                queries: query::Queries::new(memory),
                room,
                replicas,
                staging,
                reclaimer,
                pace,
                spreads,
                clocks,
                embedders,
                telemetry,
                stops,
                is_removed: AtomicBool::new(false),
                bolt_address: OnceLock::new(),
                pack: OnceLock::new(),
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

    /// What placement brings to other replicas.
    #[must_use]
    pub fn overlays(&self) -> Arc<dyn Overlays> {
        let Inner { overlay, links, .. } = &*self.inner;
        Arc::new(Handover::new(overlay, Arc::clone(links)))
    }

    /// Starts what runs beside the calls: the exchange, adoption and folding of edge changes, the
    /// expiry sweep, the keyword backfill, changes of model, splits, the upkeep of history, and closing partitions.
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
        let large = self.clone().split_large_partitions();
        self.router().seams().spawn("automatic-splits", large);
        let schedules = self.clone().run_schedules();
        self.router().seams().spawn("schedules", schedules);
        let residency = self.clone().keep_residency();
        self.router().seams().spawn("residency", residency);
    }
}
