//! Assembles the rooms, and starts the tasks that run beside the calls.

mod peers;
#[cfg(test)]
#[cfg(feature = "rocksdb")]
mod repair_tests;
pub(crate) mod tickets;

use std::sync::Arc;
use std::time::Duration;

use engram_api::admin::AdminRoom;
use engram_api::base::access::Access;
use engram_api::base::{Base, Shared, budget};
use engram_api::embedding::Embedders;
use engram_api::graph::{GraphRoom, spread};
use engram_api::history::HistoryRoom;
use engram_api::memories::MemoriesRoom;
use engram_api::pack::PackRoom;
use engram_api::text::TextRoom;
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
use engram_query::QueryRoom;
use tokio_util::sync::CancellationToken;

pub(crate) use self::peers::peer_services;
use self::tickets::Tickets;

/// All operations of a node.
pub struct Services {
    pub(crate) base: Arc<Base>,
    pub(crate) graph: Arc<GraphRoom>,
    pub(crate) memories: Arc<MemoriesRoom>,
    pub(crate) text: Arc<TextRoom>,
    pub(crate) history: Arc<HistoryRoom>,
    pub(crate) admin: Arc<AdminRoom>,
    pub(crate) pack: Arc<PackRoom>,
    pub(crate) query: Arc<QueryRoom>,
    for_peers: ForPeers,
}

/// What the services for other nodes are made of.
struct ForPeers {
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
    pub fn assemble(parts: Parts) -> Arc<Self> {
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
        )
        .with_readers(engram_api::operations::READERS);
        let router = Router::new(seams, plane.watch(), groups, remote, here);
        let spreads =
            spread::Registry::new(router.clone(), Arc::clone(&links), spread_attempt_wait);
        let overlay = OverlayService::new(router.clone(), plane.cluster().0, fold_after);
        let shared = Shared {
            router,
            controls: plane,
            membership,
            beats,
            links,
            staging,
            room,
            embedders,
            telemetry,
            stops,
        };
        let base = Arc::new(Base::new(shared, access));
        let graph = Arc::new(GraphRoom::new(base.clone(), spreads.clone()));
        let memories = Arc::new(MemoriesRoom::new(base.clone(), graph.clone()));
        let text = Arc::new(TextRoom::new(base.clone(), graph.clone(), memories.clone()));
        let history = Arc::new(HistoryRoom::new(
            base.clone(),
            graph.clone(),
            memories.clone(),
        ));
        let admin = Arc::new(AdminRoom::new(
            base.clone(),
            memories.clone(),
            text.clone(),
            replicas,
            reclaimer,
        ));
        let pack = Arc::new(PackRoom::new(base.clone(), admin.clone()));
        let query = QueryRoom::new(
            base.clone(),
            graph.clone(),
            memories.clone(),
            text.clone(),
            admin.clone(),
            memory,
        );
        Arc::new(Self {
            base,
            graph,
            memories,
            text,
            history,
            admin,
            pack,
            query,
            for_peers: ForPeers {
                overlay,
                spreads,
                clocks,
                pace,
                tickets: Tickets::default(),
            },
        })
    }

    /// What placement brings to other replicas.
    #[must_use]
    pub fn overlays(&self) -> Arc<dyn Overlays> {
        let (overlay, links) = (&self.for_peers.overlay, &self.base.inner.links);
        Arc::new(Handover::new(overlay, Arc::clone(links)))
    }

    /// Starts what runs beside the calls: the exchange, adoption and folding of edge changes, the
    /// expiry sweep, the keyword backfill, changes of model, splits, the upkeep of history, the recovery of
    /// transactions, and closing partitions.
    pub fn start(&self) {
        let overlay = &self.for_peers.overlay;
        let Shared {
            links, membership, ..
        } = &*self.base.inner;
        engram_cluster::overlay::start(overlay, Arc::clone(links), membership.clone());
        self.base.start_access();
        self.memories.start_expiry();
        self.base.start_schema_copies();
        self.base.start_searching_ids();
        self.text.start_keyword_backfill();
        self.text.start_reembeds();
        self.history.start_history_upkeep();
        self.admin.start_transaction_recovery();
        self.base.start_closing_for_scopes();
        self.base.start_preparing_lookups();
        self.admin.start_closing_after_repair();
        self.admin.start_splits();
        self.admin.start_automatic_splits();
        self.memories.start_schedules();
        self.admin.start_residency();
    }
}
