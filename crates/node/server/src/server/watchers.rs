//! Small tasks that keep a running node in step: addresses of the others, its own entry on the map,
//! lost leaderships, and what the HTTP port and the health service report.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::consensus::Consensus;
use engram_cluster::control::join::refresh;
use engram_cluster::control::{
    ClusterMap, ControlCommand, ControlPlane, NodeDescription, NodeRecord,
};
use engram_cluster::liveness::{BEAT_PERIOD, Heartbeats};
use engram_cluster::replica::Replicas;
use engram_cluster::seams::{Clock, Seams};
use engram_cluster::transport::Peers;
use engram_core::storage::Storage;
use engram_core::types::{GroupId, NodeId, PartitionId};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use crate::http::{Health, Subjects};
use crate::security::LiveTls;

/// Longest wait for the control plane to note this node's addresses, before the next attempt.
const REGISTER_WAIT: Duration = Duration::from_secs(5);
/// Pause between attempts to be noted.
const REGISTER_PAUSE: Duration = Duration::from_millis(500);
/// How often the health service is told how the node is.
const HEALTH_PERIOD: Duration = Duration::from_millis(400);
/// How long a group may be starting or electing before the node is unready.
const ELECTION_GRACE: Duration = Duration::from_secs(3);

/// Partitions of a group that a change of its leader is logged for.
const LOGGED_PARTITIONS: usize = 256;
/// In a cluster with more partitions, only those that are open have metrics of their own, and their spaces.
const LABELLED_PARTITIONS_MAX: usize = 16_384;

pub const LEFT: &str =
    "this node has left the cluster: stop it, or start it with an empty data directory";

/// Gives [`Peers`] the addresses that the map says, until `stop`.
pub async fn follow_addresses(plane: ControlPlane, peers: Peers, stop: CancellationToken) {
    let mut watch = plane.watch();
    loop {
        let map = watch.borrow_and_update().clone();
        for node in map.nodes.values() {
            peers.set_address(node.id, node.peer_address.clone());
        }
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            changed = watch.changed() => if changed.is_err() { return },
        }
    }
}

/// Sees to it that the map says of this node what is true now. `targets` are asked when the control
/// plane is not where it was.
pub async fn stay_registered(
    seams: Seams,
    plane: ControlPlane,
    peers: Peers,
    targets: Vec<String>,
    description: NodeDescription,
    stop: CancellationToken,
) {
    let (mut watch, local) = (plane.watch(), plane.local());
    // Index of the first map that has what this process said.
    let mut noted_at = 0;
    loop {
        // For ever: the map here may be behind, and what the process before said may come late.
        let is_wrong = |map: &Arc<ClusterMap>| {
            let said = map.nodes.get(&local).map(described);
            map.index >= noted_at && said.as_ref() != Some(&description)
        };
        let wrong = async { watch.wait_for(is_wrong).await.is_ok() };
        if stop.run_until_cancelled(wrong).await != Some(true) {
            return;
        }
        if plane.map().left.contains_key(&local) {
            tracing::warn!("{LEFT}");
            return;
        }
        let command = ControlCommand::RegisterNode(description.clone());
        let outcome = tokio::select! {
            biased;
            () = stop.cancelled() => return,
            outcome = plane.execute(command, REGISTER_WAIT) => outcome,
        };
        match outcome.map(|reply| reply.outcome.map(|_| reply.index)) {
            Ok(Ok(index)) => {
                tracing::info!(
                    peer_address = description.peer_address,
                    "addresses are registered"
                );
                noted_at = index;
            }
            Ok(Err(refusal)) => tracing::error!(%refusal, "the control plane refuses this node"),
            Err(error) => {
                tracing::debug!(%error, "addresses are not registered yet");
                refresh(&seams, &peers, &targets, &description, plane.cluster()).await;
            }
        }
        seams.clock.sleep(REGISTER_PAUSE).await;
    }
}

fn described(record: &NodeRecord) -> NodeDescription {
    NodeDescription {
        identity: record.identity,
        client_address: record.client_address.clone(),
        peer_address: record.peer_address.clone(),
        http_address: record.http_address.clone(),
        zone: record.zone.clone(),
        version: record.version.clone(),
    }
}

/// Tells the heartbeats of every leadership and replica that this node loses, and the log of every
/// leadership that comes or goes, until `stop`.
pub async fn count_losses(
    seams: Seams,
    plane: ControlPlane,
    consensus: Consensus,
    beats: Heartbeats,
    stop: CancellationToken,
) {
    let mut held: BTreeMap<GroupId, u64> = BTreeMap::new();
    let (mut troubles, mut stopped) = (0, BTreeSet::new());
    loop {
        let stopped_now: BTreeSet<GroupId> = consensus
            .stopped()
            .into_iter()
            .map(|(group, _)| group)
            .collect();
        let now = led(&consensus, plane.local(), &stopped_now);
        let troubles_now = consensus.troubles();
        if troubles_now != troubles || !stopped_now.is_subset(&stopped) {
            beats.count_lost_replica();
        }
        (troubles, stopped) = (troubles_now, stopped_now);
        for (group, epoch) in &now {
            if held.get(group) != Some(epoch) {
                log_leadership(&plane, *group, *epoch, "primary here");
            }
        }
        for (group, epoch) in held.iter().filter(|(group, _)| !now.contains_key(group)) {
            beats.count_lost_replica();
            log_leadership(&plane, *group, *epoch, "no longer primary here");
        }
        held = now;
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            () = seams.until_next_look(BEAT_PERIOD) => {}
        }
    }
}

/// The groups that `local` leads, with their terms; those that have stopped lead nothing.
fn led(
    consensus: &Consensus,
    local: NodeId,
    stopped: &BTreeSet<GroupId>,
) -> BTreeMap<GroupId, u64> {
    let running = consensus
        .groups()
        .into_iter()
        .filter(|group| !stopped.contains(group));
    running
        .map(|group| (group, consensus.leadership(group)))
        .filter(|(_, leadership)| leadership.leader == Some(local))
        .map(|(group, leadership)| (group, leadership.epoch))
        .collect()
}

fn log_leadership(plane: &ControlPlane, group: GroupId, epoch: u64, what: &'static str) {
    if group == GroupId::CONTROL {
        tracing::info!(epoch, "control plane: {what}");
    }
    for (space, partition) in plane.map().partitions_of(group).take(LOGGED_PARTITIONS) {
        let (space, partition) = (space.config.name.as_str(), partition.id.0);
        tracing::info!(space, partition, epoch, "{what}");
    }
}

/// How this node is, for `/readyz`, `/metrics` and the health service.
pub struct NodeHealth {
    pub plane: ControlPlane,
    pub consensus: Consensus,
    pub storage: Arc<dyn Storage>,
    pub replicas: Arc<Replicas>,
    pub tls: Option<LiveTls>,
    pub clock: Arc<dyn Clock>,
    /// Since when each group here is not started, or has no known leader.
    pub unserved: Mutex<BTreeMap<GroupId, Duration>>,
    /// What the first catch-up is waiting for, until it has ended.
    pub starting: Mutex<Option<String>>,
}

impl NodeHealth {
    /// Fails if a group here has not been started, or has had no known leader, for as long as `grace`.
    fn check_groups(&self, map: &ClusterMap, grace: Duration) -> Result<(), String> {
        let mut unserved = self.unserved.lock();
        let (local, now) = (self.plane.local(), self.clock.monotonic());
        let here = map
            .groups
            .values()
            .filter(|it| it.replicas.contains(&local));
        let groups = here.map(|it| it.id).chain([GroupId::CONTROL]);
        let leaderless = groups.filter(|it| self.consensus.leadership(*it).leader.is_none());
        *unserved = leaderless
            .map(|it| (it, unserved.get(&it).copied().unwrap_or(now)))
            .collect();
        match unserved.iter().find(|(_, since)| now >= **since + grace) {
            None => Ok(()),
            Some((group, _)) if self.consensus.groups().contains(group) => {
                Err(format!("group {group} has no known leader"))
            }
            Some((group, _)) => Err(format!("the replica of group {group} is not started yet")),
        }
    }

    /// The partitions that have metrics of their own, with the bytes and the counts of their vector indexes.
    fn labelled(&self, map: &ClusterMap) -> BTreeMap<PartitionId, (u64, [u64; 3])> {
        let open = self.replicas.open_partitions().into_iter().map(|(_, it)| {
            let index = it.status().index;
            let counts = [
                index.tail.into(),
                index.jobs_waiting,
                index.generations.into(),
            ];
            (it.id(), (index.bytes, counts))
        });
        let all = labels_all(map).then(|| self.replicas.ids());
        let closed = all.into_iter().flatten().filter_map(|id| {
            let summary = self.replicas.summary(id)?;
            Some((id, (summary.index_bytes, summary.index_counts)))
        });
        open.chain(closed).collect()
    }

    /// Memory of the vector indexes here, by space, and how each partition's is doing.
    fn observe_indexes(&self) {
        let map = self.plane.map();
        let mut of_space: BTreeMap<&str, u64> = BTreeMap::new();
        if labels_all(&map) {
            // A space without a replica here any more goes back to nothing.
            of_space.extend(map.spaces.values().map(|it| (it.config.name.as_str(), 0)));
        }
        for (id, (bytes, [tail, jobs_waiting, generations])) in self.labelled(&map) {
            if let Some((space, _)) = map.partition(id) {
                *of_space.entry(space.config.name.as_str()).or_default() += bytes;
            }
            let set = |name: &'static str, value: u64| {
                metrics::gauge!(name, "partition" => id.to_string()).set(value as f64);
            };
            set("engram_index_tail", tail);
            set("engram_index_jobs_waiting", jobs_waiting);
            set("engram_index_generations", generations);
        }
        for (space, bytes) in of_space {
            metrics::gauge!("engram_index_bytes", "space" => space.to_owned()).set(bytes as f64);
        }
        let (open, closed) = self.replicas.counts();
        metrics::gauge!("engram_partitions_open").set(open as f64);
        metrics::gauge!("engram_partitions_closed").set(closed as f64);
    }
}

fn labels_all(map: &ClusterMap) -> bool {
    map.partition_count() <= LABELLED_PARTITIONS_MAX
}

impl Health for NodeHealth {
    fn ready(&self) -> Result<(), String> {
        self.tls.as_ref().map_or(Ok(()), LiveTls::ready)?;
        let (map, local) = (self.plane.map(), self.plane.local());
        if self.storage.is_gone() {
            return Err("the data directory was deleted, moved or replaced".into());
        }
        let starting = self.starting.lock().clone();
        if map.left.contains_key(&local) || starting.as_deref() == Some(LEFT) {
            return Err(LEFT.into());
        }
        if !map.nodes.contains_key(&local) {
            return Err("the cluster map is not known yet".into());
        }
        if let Some((group, reason)) = self.consensus.stopped().into_iter().next() {
            return Err(format!(
                "the replica of group {group} has stopped: {reason}"
            ));
        }
        let grace = match starting {
            Some(_) => Duration::ZERO,
            None => ELECTION_GRACE,
        };
        let groups = self.check_groups(&map, grace);
        if self.plane.is_cut_off() {
            return Err("this node cannot reach a majority of the cluster".into());
        }
        groups?;
        starting.map_or(Ok(()), Err)
    }

    fn observe(&self) {
        let (map, local) = (self.plane.map(), self.plane.local());
        let groups = self.consensus.groups();
        let led = groups
            .iter()
            .filter(|group| self.consensus.leadership(**group).leader == Some(local));
        metrics::gauge!("engram_groups_led").set(led.count() as f64);
        metrics::gauge!("engram_groups_stopped").set(self.consensus.stopped().len() as f64);
        metrics::gauge!("engram_cluster_nodes").set(map.nodes.len() as f64);
        metrics::gauge!("engram_cluster_spaces").set(map.spaces.len() as f64);
        metrics::gauge!("engram_cluster_partitions").set(map.partition_count() as f64);
        metrics::gauge!("engram_control_index").set(map.index as f64);
        metrics::gauge!("engram_store_bytes").set(self.storage.bytes_on_disk() as f64);
        self.observe_indexes();
        metrics::gauge!("engram_ready").set(f64::from(u8::from(self.ready().is_ok())));
    }

    fn subjects(&self) -> Subjects {
        let map = self.plane.map();
        let (partitions, spaces) = if labels_all(&map) {
            (self.replicas.ids(), Vec::from_iter(map.spaces.values()))
        } else {
            let ids = Vec::from_iter(
                self.replicas
                    .open_partitions()
                    .iter()
                    .map(|(_, it)| it.id()),
            );
            let spaces = Vec::from_iter(ids.iter().filter_map(|id| Some(map.partition(*id)?.0)));
            (ids, spaces)
        };
        Subjects {
            partitions: partitions.iter().map(PartitionId::to_string).collect(),
            spaces: spaces.iter().map(|it| it.config.name.clone()).collect(),
        }
    }
}

/// Keeps the gRPC health service in step with readiness, until `stop`.
pub async fn report_health(
    seams: Seams,
    health: Arc<NodeHealth>,
    reporter: HealthReporter,
    stop: CancellationToken,
) {
    let report = async |status| {
        reporter.set_service_status("", status).await;
        for service in crate::doors::grpc::API_SERVICES {
            reporter.set_service_status(service, status).await;
        }
    };
    while !stop.is_cancelled() {
        let status = match health.ready() {
            Ok(()) => ServingStatus::Serving,
            Err(_) => ServingStatus::NotServing,
        };
        report(status).await;
        tokio::select! {
            biased;
            () = stop.cancelled() => {}
            () = seams.until_next_look(HEALTH_PERIOD) => {}
        }
    }
    report(ServingStatus::NotServing).await;
}
