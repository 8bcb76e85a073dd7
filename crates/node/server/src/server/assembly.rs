//! Putting a node together, in the order of its parts' needs.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use engram_api::embedding::Embedders;
use engram_cluster::config::{BoltConfig, Config, LogMarks};
use engram_cluster::consensus::{
    Consensus, ConsensusConfig, GroupSpec, MachineFactory, RepairError,
};
use engram_cluster::control::identity::{ClusterMember, NodeIdentity};
use engram_cluster::control::join::refresh;
use engram_cluster::control::{
    ClusterMap, ControlCommand, ControlMachine, ControlPlane, NodeDescription,
};
use engram_cluster::liveness::Heartbeats;
use engram_cluster::membership::addresses::{is_host_local, own_address};
use engram_cluster::membership::{ClusterKey, Membership, MembershipOptions, SwimTiming};
use engram_cluster::migrate;
use engram_cluster::placement::leaders::Leaders;
use engram_cluster::placement::manager::Manager;
use engram_cluster::placement::mover::Mover;
use engram_cluster::placement::reconciler::{Reconciler, control_spec};
use engram_cluster::placement::{LocalPartitions, members};
use engram_cluster::replica::Replicas;
use engram_cluster::routing::Purging;
use engram_cluster::seams::routes::Routed;
use engram_cluster::seams::{Datagrams, Listener, Seams};
use engram_cluster::staging::{self, Staging};
use engram_cluster::telemetry::Telemetry;
use engram_cluster::transport::Peers;
use engram_cluster::transport::connections::Port;
use engram_core::storage::Storage;
use engram_core::types::{GroupId, PartitionId};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::attached::Attached;
use super::catch_up::CatchUp;
use super::entry::{Entry, enter, others, settle};
use super::grpc::Stops;
use super::machines::Machines;
use super::ports::{Advertised, BoltPort, Ports};
use super::scope::scoped;
use super::waiting::Waiting;
use super::watchers::{self, NodeHealth};
use super::{Server, ServerError};
use crate::http::{self, Metrics};
use crate::security::{LiveTls, Secrets, Security, SecurityOptions, check_exposure, check_tokens};
use crate::services::{self, Services};

/// One attempt of a founder to write the first entry of its cluster.
const FOUND_WAIT: Duration = Duration::from_secs(2);
/// How long one look for this node on the map takes before the log says that it is waiting.
const MAP_WAIT: Duration = Duration::from_secs(10);
/// Between two questions for a leader of the control group whose replica here is damaged.
const REPAIR_PAUSE: Duration = Duration::from_secs(1);

/// An `async fn` is compiled in every crate that polls it, with all that it awaits or spawns: here, the whole server.
/// Behind a trait object it is compiled once (ADR 0056).
pub(super) fn assemble(
    config: Config,
    seams: Seams,
    embedders: Arc<dyn Embedders>,
    attached: Option<Attached>,
) -> BoxFuture<'static, Result<Server, ServerError>> {
    Box::pin(start_parts(config, seams, embedders, attached))
}

async fn start_parts(
    config: Config,
    mut seams: Seams,
    embedders: Arc<dyn Embedders>,
    mut attached: Option<Attached>,
) -> Result<Server, ServerError> {
    if !config.peer_routes.is_empty() {
        seams.net = Arc::new(Routed::new(seams.net, config.peer_routes.clone()));
    }
    let bolt = config.bolt.clone();
    let csv_sources = attached
        .as_ref()
        .map(|it| it.csv_sources.clone())
        .unwrap_or_default();
    let mut security = load_security(&config, bolt.as_ref(), &seams)?;
    let tls = security.take_tls(&seams)?;
    let local_store = attached.as_mut().and_then(|it| it.local_store.take());
    let is_local = local_store.is_some();
    if !is_local {
        // Before the store is opened, which can raise alarms.
        drop(Metrics::install());
        let started = seams.clock.wall_millis() / 1_000;
        metrics::gauge!("engram_start_timestamp_seconds").set(started as f64);
    }
    let (storage, identity) = open_store(&config, &seams, tls.as_ref(), local_store).await?;
    let mut ports = Ports::bind(seams.net.as_ref(), &config).await?;
    let mut bolt = match bolt {
        Some(bolt) => Some(BoltPort::bind(seams.net.as_ref(), &config, bolt).await?),
        None => None,
    };
    let gossip_address = gossip_address(&seams, &*ports.datagrams, &ports.advertised.peer).await?;
    if let Some(tls) = &tls {
        ports.client = tls.client_port(ports.client);
        bolt = bolt.map(|port| BoltPort {
            listener: tls.client_port(port.listener),
            ..port
        });
        ports.peer = tls.peer_port(ports.peer);
        seams.net = tls.peer_net(seams.net);
    }
    if let Some(attached) = attached {
        ports.client = attached.merge(ports.client);
    }
    let description = describe(&config, seams.version, &identity, &ports.advertised);
    let incarnation = identity.incarnation;
    // Before it has an id, a node only asks; nobody answers to this one.
    let strangers = Peers::new(seams.clone(), Default::default(), None);
    let (ports, entry) = if identity.member.is_none() && !config.initial_members.is_empty() {
        let waiting = Waiting {
            seams: &seams,
            config: &config,
            storage: &storage,
            peers: &strangers,
            description: &description,
        };
        let (ports, joined) = Box::pin(waiting.run(ports)).await?;
        (ports, settle(&seams, &storage, identity, joined).await?)
    } else {
        let entry = enter(
            &seams,
            &storage,
            identity,
            &config,
            &strangers,
            &description,
        );
        (ports, entry.await?)
    };
    let end = CancellationToken::new();
    let span = tracing::info_span!("node", node = entry.member.node.0);
    let seams = scoped(&seams, span.clone(), end.clone());
    let parts = Parts {
        config,
        seams,
        embedders,
        security,
        tls,
        storage,
        description,
        gossip_address,
        incarnation,
        is_local,
        csv_sources,
        entry,
        end: end.drop_guard(),
    };
    tracing::Instrument::instrument(Box::pin(parts.run(ports, bolt)), span).await
}

fn load_security(
    config: &Config,
    bolt: Option<&BoltConfig>,
    seams: &Seams,
) -> Result<Security, ServerError> {
    let options = SecurityOptions {
        tls_dir: config.tls_dir.clone(),
        token_file: config.token_file.clone(),
        cluster_key_file: config.cluster_key_file.clone(),
        insecure: config.insecure,
    };
    let security = Security::load(&options, seams.disk.as_ref())?;
    check_tokens(security.protection())?;
    let addresses = [&config.listen, &config.peer_listen, &config.http_listen];
    let addresses = addresses.into_iter().chain(bolt.map(|it| &it.listen));
    check_exposure(
        &Vec::from_iter(addresses.map(String::as_str)),
        security.protection(),
    )?;
    Ok(security)
}

async fn open_store(
    config: &Config,
    seams: &Seams,
    tls: Option<&LiveTls>,
    already_open: Option<Arc<dyn Storage>>,
) -> Result<(Arc<dyn Storage>, NodeIdentity), ServerError> {
    let (inner, directory) = (seams.clone(), config.data_dir.join("store"));
    let open = move || already_open.map_or_else(|| inner.disk.open_store(&directory), Ok);
    let storage = seams.blocking(open).await?;
    let mut inner = seams.clone();
    if let Some(tls) = tls {
        inner.net = tls.peer_net(inner.net);
    }
    Box::pin(migrate::convert(&inner, &storage, &config.data_dir)).await?;
    let opened = seams.blocking(move || {
        let identity = NodeIdentity::open(storage.as_ref(), &inner)?;
        Ok((storage, identity))
    });
    opened.await.map_err(ServerError::Storage)
}

/// The address that membership announces for this node.
async fn gossip_address(
    seams: &Seams,
    socket: &dyn Datagrams,
    name: &str,
) -> Result<SocketAddr, ServerError> {
    let unusable = |source| ServerError::Unresolvable {
        address: name.to_owned(),
        source,
    };
    let bound = socket.local_addr().map_err(unusable)?;
    let resolved = seams.net.resolve_all(name).await.map_err(unusable)?;
    let address = own_address(bound, &resolved).map_err(unusable)?;
    if is_host_local(address.ip()) && !bound.ip().is_loopback() {
        tracing::warn!(
            "the advertised address {name} resolves to {address} on this machine; nodes on other \
             machines can reach this node only if the name resolves to its network address there"
        );
    }
    Ok(address)
}

fn describe(
    config: &Config,
    version: &str,
    identity: &NodeIdentity,
    ports: &Advertised,
) -> NodeDescription {
    NodeDescription {
        identity: identity.identity,
        client_address: ports.client.clone(),
        peer_address: ports.peer.clone(),
        http_address: ports.http.clone(),
        zone: config.zone.clone(),
        version: version.to_owned(),
    }
}

/// What is there before the node's parts are.
pub(super) struct Parts {
    pub config: Config,
    pub seams: Seams,
    embedders: Arc<dyn Embedders>,
    security: Security,
    /// Already applied to the ports and to `seams.net`.
    tls: Option<LiveTls>,
    storage: Arc<dyn Storage>,
    description: NodeDescription,
    gossip_address: SocketAddr,
    incarnation: u64,
    is_local: bool,
    csv_sources: engram_query::CsvSources,
    entry: Entry,
    /// Dropped: every task of the node is.
    end: DropGuard,
}

/// The parts that all others hang on.
pub(super) struct Core {
    pub peers: Peers,
    pub consensus: Consensus,
    pub plane: ControlPlane,
    pub replicas: Arc<Replicas>,
}

/// The partitions that run here, for placement.
struct Local(Arc<Replicas>);

impl LocalPartitions for Local {
    fn by_group(&self) -> BTreeMap<GroupId, BTreeSet<PartitionId>> {
        self.0.by_group()
    }

    fn has(&self, group: GroupId, partition: PartitionId) -> bool {
        self.0.group_of(partition) == Some(group)
    }

    fn are_all_open(&self, group: GroupId) -> bool {
        self.0.are_all_open(group).unwrap_or_else(|error| {
            tracing::warn!(%group, %error, "the group's partitions cannot be read");
            false
        })
    }
}

impl Parts {
    async fn run(self, ports: Ports, bolt: Option<BoltPort>) -> Result<Server, ServerError> {
        let core = self.core().await?;
        let background = CancellationToken::new();
        let health = Arc::new(NodeHealth {
            plane: core.plane.clone(),
            consensus: core.consensus.clone(),
            storage: Arc::clone(&self.storage),
            replicas: Arc::clone(&core.replicas),
            tls: self.tls.clone(),
            clock: Arc::clone(&self.seams.clock),
            unserved: Mutex::default(),
            // Local mode lets no call in before its logs are applied.
            starting: Mutex::new((!self.is_local).then(|| "the node is starting".to_owned())),
        });
        if !self.is_local {
            self.serve_http(ports.http, &health, &background);
        }
        let beats = Heartbeats::new(
            self.seams.clone(),
            core.plane.clone(),
            core.consensus.clone(),
        );
        core.plane.go_by(beats.clocks());
        if let Some(tls) = self.tls.clone() {
            let (beats, node) = (beats.clone(), self.member().node);
            let report = move |millis| beats.set_certificate_expiry(node, millis);
            tls.watch(Box::new(report), &background);
        }
        let secrets = Secrets::watch(
            &self.security,
            self.member().cluster,
            &self.seams,
            &background,
        );
        let membership = self.start_membership((ports.datagrams, secrets.key), &core, &background);
        let stops = Stops::default();
        let services = Services::assemble(services::Parts {
            seams: self.seams.clone(),
            node: self.member().node,
            consensus: core.consensus.clone(),
            replicas: Arc::clone(&core.replicas),
            peers: core.peers.clone(),
            plane: core.plane.clone(),
            membership: membership.clone(),
            beats: beats.clone(),
            spread_attempt_wait: self.config.spread_attempt_wait,
            backup_cuts: self.config.backup_cuts,
            fold_after: self.config.fold_after,
            memory: self.config.memory.budget(),
            embedders: Arc::clone(&self.embedders),
            telemetry: Telemetry::new(&self.config.telemetry, &self.seams, self.member().node),
            access: engram_api::base::access::Access::new(
                engram_api::base::auth::Authenticator::new(secrets.tokens),
                self.config.audit,
                &self.config.data_dir,
            ),
            stops: stops.accepting.clone(),
        });
        services.query.allow_csv_from(self.csv_sources.clone());
        let (peer, peer_done) = self.serve_peers(ports.peer, &core, &beats, &services);
        self.start_control_group(&core).await?;
        self.wait_for_the_map(&core).await;
        self.start_background(&core, &membership, beats, &services, &background);
        services.memories.start_repairs(&self.config.data_dir);
        if !self.is_local {
            services.memories.resume_repairs().await;
        }
        services.start();
        if !self.is_local {
            let catch_up = CatchUp {
                services: services.clone(),
                health: Arc::clone(&health),
                peers: core.peers.clone(),
                description: self.description.clone(),
            };
            let until_stopped = background
                .clone()
                .run_until_cancelled_owned(Box::pin(catch_up.run()));
            self.seams.spawn("catch-up", until_stopped.map(drop));
        }
        let bolt_address = bolt.as_ref().map(|it| it.address.clone());
        let (direct, client_done) = self.serve_clients(
            (ports.client, bolt),
            &services,
            &health,
            &stops,
            &background,
        );
        if !self.is_local {
            self.write_addresses(&ports.advertised, bolt_address.clone())
                .await?;
        }
        tracing::info!(
            client = ports.advertised.client,
            peer = ports.advertised.peer,
            http = ports.advertised.http,
            bolt = bolt_address,
            cluster = %self.member().cluster,
            "the node serves"
        );
        Ok(Server {
            grace: self.config.limits.shutdown_grace,
            call_places: services.base.call_places(),
            services,
            seams: self.seams,
            advertised: ports.advertised,
            plane: core.plane,
            consensus: core.consensus,
            replicas: core.replicas,
            storage: self.storage,
            client: stops,
            peer,
            background,
            direct,
            client_done,
            peer_done,
            end: self.end,
        })
    }

    pub(super) fn member(&self) -> ClusterMember {
        self.entry.member
    }

    async fn core(&self) -> Result<Core, ServerError> {
        let ClusterMember { cluster, node, .. } = self.member();
        let peers = Peers::new(self.seams.clone(), node, Some(cluster.0));
        peers.set_address(node, self.description.peer_address.clone());
        let (storage, reads) = (Arc::clone(&self.storage), self.seams.release());
        let control = self
            .seams
            .blocking(move || ControlMachine::open(storage, reads))
            .await?;
        let stored = control.map();
        let known = self.entry.map.as_ref().unwrap_or(&stored);
        for other in known.nodes.values().filter(|other| other.id != node) {
            peers.set_address(other.id, other.peer_address.clone());
        }
        let staging = Staging::new(self.seams.clone(), Arc::clone(&self.storage), peers.clone());
        let replicas = Replicas::new(
            self.seams.clone(),
            Arc::clone(&self.storage),
            &self.config.data_dir,
            self.config.index_tail_max,
            staging,
        );
        let repaired = Arc::clone(&replicas);
        let loaded = self.seams.blocking(move || repaired.load_losses());
        loaded.await.map_err(ServerError::Storage)?;
        let data: Arc<dyn MachineFactory> = Arc::clone(&replicas) as _;
        let machines = Machines {
            control: Arc::clone(&control),
            data,
        };
        let directory = self.config.data_dir.clone();
        let mut settings = ConsensusConfig::new(node, cluster.0, directory, self.config.raft);
        settings.snapshot_bytes_per_second = self.config.snapshot_bytes_per_second;
        settings.marks_before_ack = self.config.log_marks == LogMarks::BeforeAck;
        let consensus = Consensus::open(
            settings,
            self.seams.clone(),
            Arc::clone(&self.storage),
            peers.clone(),
            Arc::new(machines),
        )
        .await?;
        consensus.keep_snapshots_below(self.config.verification.kept_snapshot_bytes);
        let plane = ControlPlane::new(
            node,
            cluster,
            self.seams.clone(),
            control,
            consensus.clone(),
            peers.clone(),
        );
        Ok(Core {
            peers,
            consensus,
            plane,
            replicas,
        })
    }

    fn serve_http(
        &self,
        listener: Box<dyn Listener>,
        health: &Arc<NodeHealth>,
        background: &CancellationToken,
    ) {
        let metrics = Metrics::install();
        let upkeep = http::upkeep(self.seams.clone(), metrics.clone(), background.clone());
        self.seams.spawn("metrics-upkeep", upkeep);
        let health: Arc<dyn http::Health> = Arc::clone(health) as _;
        let stop = background.clone().cancelled_owned();
        let listener = Box::new(self.gate(listener, Port::Http));
        let served = http::serve(self.seams.clone(), listener, health, metrics, stop);
        self.seams.spawn("http-port", served);
    }

    /// The control group as it is before this node has ever had a map.
    fn first_spec(&self) -> GroupSpec {
        let ClusterMember { node, founder, .. } = self.member();
        let voters = if founder {
            BTreeMap::from([(node, self.description.peer_address.clone())])
        } else {
            // They come with the log: the leader adds this node.
            BTreeMap::new()
        };
        GroupSpec {
            group: GroupId::CONTROL,
            electors: voters.keys().copied().collect(),
            hosts: voters.clone(),
            voters,
            bootstrap: founder,
        }
    }

    /// Starts the control group, and writes its first entry where this node founds the cluster.
    /// Where its records are damaged, it begins anew once another node has proved that it leads.
    async fn start_control_group(&self, core: &Core) -> Result<(), ServerError> {
        let Core {
            consensus, plane, ..
        } = core;
        let known = control_spec(&plane.map());
        let spec = match known.hosts.is_empty() {
            true => self.first_spec(),
            // A replica that began anew has a map and no members: these are whom it tells so.
            false => known.clone(),
        };
        let Err(error) = consensus.start_group(&spec).await else {
            return Ok(());
        };
        if !consensus.damaged().contains(&spec.group) || known.hosts.len() < 2 {
            return Err(error.into());
        }
        tracing::error!(%error, "the control group's records are damaged: asking the other nodes");
        loop {
            match consensus.repair_group(&known).await {
                Ok(()) => return Ok(()),
                Err(error @ RepairError::NoLeader(_)) => tracing::warn!(%error, "asking again"),
                Err(error) => return Err(error.into()),
            }
            self.seams.clock.sleep(REPAIR_PAUSE).await;
        }
    }

    /// Returns once this node is on its own map, or has left: it then starts, to tell its clients so.
    async fn wait_for_the_map(&self, core: &Core) {
        let Core { plane, peers, .. } = core;
        let ClusterMember {
            cluster,
            node,
            founder,
        } = self.member();
        let is_known =
            |map: &ClusterMap| map.nodes.contains_key(&node) || map.left.contains_key(&node);
        while !is_known(&plane.map()) {
            if founder {
                let founder = self.description.clone();
                let command = ControlCommand::InitCluster { cluster, founder };
                match plane
                    .execute(command, FOUND_WAIT)
                    .await
                    .map(|reply| reply.outcome)
                {
                    Ok(Ok(_)) => {}
                    Ok(Err(refusal)) => tracing::error!(%refusal, "the cluster is not founded"),
                    Err(error) => tracing::debug!(%error, "the cluster is not founded yet"),
                }
            } else if !plane.wait_for(MAP_WAIT, is_known).await {
                tracing::warn!("still waiting for the cluster map");
                // Those who have it may look for this node where it was.
                let targets = others(&self.config, &self.description);
                refresh(&self.seams, peers, &targets, &self.description, cluster).await;
            }
        }
    }

    fn start_membership(
        &self,
        (socket, key): (Arc<dyn Datagrams>, ClusterKey),
        core: &Core,
        background: &CancellationToken,
    ) -> Membership {
        let options = MembershipOptions {
            local: self.member().node,
            address: self.gossip_address,
            incarnation: self.incarnation,
            key,
            timing: SwimTiming::default(),
        };
        let (map, stop) = (core.plane.watch(), background.clone());
        Membership::start(options, &self.seams, socket, map, stop)
    }

    fn start_background(
        &self,
        core: &Core,
        membership: &Membership,
        beats: Heartbeats,
        services: &Arc<Services>,
        background: &CancellationToken,
    ) {
        let (seams, stop) = (&self.seams, || background.clone());
        let (plane, consensus) = (|| core.plane.clone(), || core.consensus.clone());
        let addresses = watchers::follow_addresses(plane(), core.peers.clone(), stop());
        seams.spawn("addresses", addresses);
        let registered = watchers::stay_registered(
            seams.clone(),
            plane(),
            core.peers.clone(),
            others(&self.config, &self.description),
            self.description.clone(),
            stop(),
        );
        seams.spawn("registration", registered);
        let losses =
            watchers::count_losses(seams.clone(), plane(), consensus(), beats.clone(), stop());
        seams.spawn("losses", losses);
        let rest_after = self.config.raft.rest_after;
        let resting = consensus().rest_when_quiet(beats.pulses(), rest_after, stop());
        seams.spawn("resting-groups", resting);
        seams.spawn("heartbeats", beats.clone().run(stop()));
        let view = membership.clone();
        let keeper = members::keep_in_step(seams.clone(), plane(), consensus(), view, stop());
        seams.spawn("control-members", keeper);
        let reconciler = Reconciler {
            seams: seams.clone(),
            plane: plane(),
            consensus: consensus(),
            partitions: Arc::new(Local(Arc::clone(&core.replicas))),
            overlays: services.overlays(),
        };
        seams.spawn("reconciler", reconciler.run(stop()));
        let replicas = Arc::clone(&core.replicas);
        let purging = Purging::new(services.base.router().clone(), consensus(), replicas);
        seams.spawn("purging", purging.run(stop()));
        let replicas = Arc::clone(&core.replicas);
        engram_api::admin::verification::start(
            &services.admin,
            consensus(),
            replicas,
            &self.config,
        );
        let logs = consensus();
        let tables = staging::keep(
            core.replicas.staging().clone(),
            move |group| logs.log_cut(group),
            stop(),
        );
        seams.spawn("tables", tables);
        seams.spawn("reclaiming", services.admin.reclaimer().clone().run(stop()));
        self.start_placement(core, membership, beats, services, background);
    }

    /// What moves replicas and leaderships; each acts where it leads.
    fn start_placement(
        &self,
        core: &Core,
        membership: &Membership,
        heartbeats: Heartbeats,
        services: &Arc<Services>,
        background: &CancellationToken,
    ) {
        let (seams, stop) = (&self.seams, || background.clone());
        let manager = Manager {
            seams: seams.clone(),
            plane: core.plane.clone(),
            consensus: core.consensus.clone(),
            membership: membership.clone(),
            heartbeats: heartbeats.clone(),
            grace: self.config.replace_after,
        };
        seams.spawn("placement-manager", manager.run(stop()));
        let mover = Mover {
            seams: seams.clone(),
            plane: core.plane.clone(),
            consensus: core.consensus.clone(),
            membership: membership.clone(),
            heartbeats: heartbeats.clone(),
            overlays: services.overlays(),
            pushed: Default::default(),
            begun: Default::default(),
        };
        seams.spawn("mover", mover.run(stop()));
        let leaders = Leaders {
            seams: seams.clone(),
            plane: core.plane.clone(),
            consensus: core.consensus.clone(),
            membership: membership.clone(),
        };
        let full_nodes = move || heartbeats.full_nodes();
        seams.spawn("leaders", leaders.run(full_nodes, stop()));
    }

    async fn write_addresses(
        &self,
        advertised: &Advertised,
        bolt: Option<String>,
    ) -> Result<(), ServerError> {
        let (seams, advertised) = (self.seams.clone(), advertised.clone());
        let (directory, node) = (self.config.data_dir.clone(), self.member().node);
        let written = self
            .seams
            .blocking(move || advertised.write(seams.disk.as_ref(), &directory, node, bolt))
            .await;
        written.map_err(|source| ServerError::Write {
            what: "addresses.json",
            source,
        })
    }
}
