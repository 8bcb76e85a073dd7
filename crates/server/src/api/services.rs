//! Assembles the rooms, and starts the tasks that run beside the calls.

use std::sync::Arc;
use std::time::Duration;

use engram_cluster::config::BackupCuts;
use engram_cluster::consensus::Consensus;
use engram_cluster::control::plane::ControlPlane;
use engram_cluster::liveness::{Clocks, Heartbeats};
use engram_cluster::membership::Membership;
use engram_cluster::overlay::{Handover, OverlayService};
use engram_cluster::placement::mover::Overlays;
use engram_cluster::replica::{Reclaimer, Replicas};
use engram_cluster::routing::{Dialer, Groups, Here, Links, Router};
use engram_cluster::seams::Seams;
use engram_cluster::telemetry::Telemetry;
use engram_cluster::transport::{Pace, Peers};
use engram_core::types::NodeId;
use tokio_util::sync::CancellationToken;

use super::admin::AdminRoom;
use super::base::{Base, Shared, budget};
use super::graph::{GraphRoom, spread};
use super::history::HistoryRoom;
use super::memories::MemoriesRoom;
use super::pack::PackRoom;
use super::query::QueryRoom;
use super::text::TextRoom;
use super::tickets::Tickets;
use super::{Access, stands_on};
use crate::embedding::Embedders;

/// All operations of a node. Cheap to clone.
#[derive(Clone)]
pub struct Services {
    below: Arc<PackRoom>,
    pub(super) for_peers: Arc<ForPeers>,
}

stands_on!(Services, PackRoom);

/// What the services for other nodes are made of.
pub(super) struct ForPeers {
    pub overlay: OverlayService,
    pub spreads: spread::Registry,
    pub clocks: Arc<dyn Clocks>,
    /// What bulk transfers to other nodes keep to.
    pub pace: Pace,
    pub tickets: Tickets,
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
        let room = Arc::new(budget::Room::new(memory, Arc::clone(&replicas)));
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
        let shared = Shared {
            router,
            controls: Arc::new(plane),
            membership,
            beats,
            links,
            staging,
            room,
            embedders,
            telemetry,
            stops,
        };
        let graph = GraphRoom::new(Base::new(shared, access), spreads.clone());
        let text = TextRoom::new(MemoriesRoom::new(graph));
        let admin = AdminRoom::new(HistoryRoom::new(text), replicas, reclaimer);
        Self {
            below: Arc::new(PackRoom::new(QueryRoom::new(admin, memory))),
            for_peers: Arc::new(ForPeers {
                overlay,
                spreads,
                clocks,
                pace,
                tickets: Tickets::default(),
            }),
        }
    }

    /// The handlers. On `Services` itself, the methods of the gRPC traits hide those of the same name.
    pub(crate) fn rooms(&self) -> &PackRoom {
        &self.below
    }

    /// What placement brings to other replicas.
    #[must_use]
    pub fn overlays(&self) -> Arc<dyn Overlays> {
        let (overlay, links) = (&self.for_peers.overlay, &self.inner.links);
        Arc::new(Handover::new(overlay, Arc::clone(links)))
    }

    /// Starts what runs beside the calls: the exchange, adoption and folding of edge changes, the
    /// expiry sweep, the keyword backfill, changes of model, splits, the upkeep of history, the recovery of
    /// transactions, and closing partitions.
    pub fn start(&self) {
        let overlay = &self.for_peers.overlay;
        let Shared {
            links, membership, ..
        } = &*self.inner;
        engram_cluster::overlay::start(overlay, Arc::clone(links), membership.clone());
        self.start_access();
        self.start_expiry();
        self.start_schema_copies();
        self.start_keyword_backfill();
        self.start_reembeds();
        self.start_history_upkeep();
        self.start_transaction_recovery();
        self.start_closing_for_scopes();
        self.start_preparing_lookups();
        self.start_closing_after_repair();
        self.start_splits();
        self.start_automatic_splits();
        self.start_schedules();
        self.start_residency();
    }
}
