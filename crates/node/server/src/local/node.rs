//! The node that a holder runs.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use engram_client::Direct;
use engram_cluster::config::{Config, EmbeddingConfig, StartArgs, VerificationArgs};
use engram_cluster::control::ClusterMap;
use engram_cluster::migrate;
use engram_cluster::os;
use engram_cluster::repair::STORE;
use engram_cluster::seams::{Seams, Stream};
use engram_core::storage::Storage;
use engram_core::types::{GroupId, NodeId, PartitionId, Sequence};
use engram_pack::Pack;

use super::OpenError;
use super::net::NoNetwork;
use super::no_disk::NoDisk;
use super::socket::Socket;
use crate::embedding::Configured;
use crate::server::attached::{Attached, Connections, NO_ADDRESS};
use crate::server::{self, Server, ServerError, resources};

/// Buffer of an in-process connection, in each direction.
const PIPE_BYTES: usize = 256 << 10;
/// Pause between two checks whether the groups have their leader.
const READY_PAUSE: Duration = Duration::from_millis(1);
/// How long running groups may be without a leader before calls are let in, to fail with the cause.
const READY_WAIT: Duration = Duration::from_secs(5);
/// How long a closing holder serves guests that are connected. One-shot commands end well within it.
const GUEST_LINGER: Duration = Duration::from_secs(1);
/// How long it then waits for their calls in flight, such as an export.
const GUEST_GRACE: Duration = Duration::from_secs(60);
/// How long a closing holder works on the purges that it accepted.
const PURGE_WAIT: Duration = Duration::from_secs(600);
/// How long it works on those that an earlier holder left unfinished. Every command would wait for one that is stuck.
const EARLIER_PURGE_WAIT: Duration = Duration::from_secs(10);
const PURGE_PAUSE: Duration = Duration::from_millis(20);

pub struct Node {
    /// Dropped before the server, which releases the lock.
    socket: Option<Socket>,
    server: Server,
    connections: Connections,
    seams: Seams,
    /// Those that were here when the node started.
    partitions: Vec<PartitionId>,
    /// The last purge of each partition when the node started.
    earlier_purges: BTreeMap<PartitionId, Sequence>,
    /// Its start has converted the directory of an earlier release.
    pub has_upgraded: bool,
}

impl Node {
    /// Starts the node and waits until it can answer. `None` if another process has the store's lock.
    pub async fn start(path: &Path) -> Result<Option<Self>, OpenError> {
        let mut config = config(path)?;
        let seams = Seams {
            net: Arc::new(NoNetwork),
            ..os::seams(resources::plan(&mut config))
        };
        let (opening, directory) = (seams.clone(), path.to_owned());
        let opened = seams.blocking(move || open_store(&opening, &directory));
        let Some(storage) = opened.await? else {
            return Ok(None);
        };
        let embedders = Arc::new(Configured::with_any_model(&config.embedding, seams.clone()));
        let mut node = Box::pin(Self::run(path, (config, seams), storage, embedders)).await?;
        node.socket = Socket::serve(path, node.connections.clone(), &node.seams);
        Ok(Some(node))
    }

    /// A node in memory that answers from a pack. `place` is for messages.
    pub async fn of_pack(place: &Path, pack: Arc<Pack>) -> Result<Self, OpenError> {
        let mut config = config(place)?;
        let machine = os::seams(resources::plan(&mut config));
        let embedders = Arc::new(Configured::with_any_model(
            &config.embedding,
            machine.clone(),
        ));
        let seams = Seams {
            net: Arc::new(NoNetwork),
            disk: Arc::new(NoDisk),
            ..machine
        };
        let storage = seams.disk.open_store(place).map_err(OpenError::start)?;
        let node = Box::pin(Self::run(place, (config, seams), storage, embedders)).await?;
        if let Err(failure) = node.server.services.pack.serve_pack(pack).await {
            Box::pin(node.server.stop()).await;
            return Err(OpenError::Pack {
                place: place.to_owned(),
                reason: failure.to_string(),
            });
        }
        Ok(node)
    }

    async fn run(
        path: &Path,
        (config, seams): (Config, Seams),
        storage: Arc<dyn Storage>,
        embedders: Arc<Configured>,
    ) -> Result<Self, OpenError> {
        let has_upgraded = migrate::is_old(&*storage).map_err(OpenError::start)?;
        let (connections, attached) = Attached::local(storage);
        let starting = Box::pin(server::start_attached_with_embedders(
            config,
            seams.clone(),
            attached,
            embedders,
        ));
        let server = starting.await.map_err(OpenError::start)?;
        if !lead_all_groups(&server, &seams).await {
            Box::pin(server.stop()).await;
            return Err(OpenError::Clustered(path.to_owned()));
        }
        // A one-shot command ends before the jobs would begin.
        Box::pin(server.services.admin.leave_old_release()).await;
        server.services.memories.finish_repairs().await;
        Box::pin(server.sweep_expired()).await;
        Ok(Self {
            partitions: server.replicas().ids(),
            earlier_purges: last_purges(&server),
            has_upgraded,
            socket: None,
            server,
            connections,
            seams,
        })
    }

    pub async fn connect(&self) -> Box<dyn Stream> {
        let (client, server) = tokio::io::duplex(PIPE_BYTES);
        self.connections.add(Box::new(server)).await;
        Box::new(client)
    }

    pub fn direct(&self) -> Arc<dyn Direct> {
        self.server.direct()
    }

    pub async fn stop(mut self: Box<Self>) {
        self.finish_purges(EARLIER_PURGE_WAIT).await;
        if let Some(socket) = self.socket.take() {
            if !socket.close(&self.seams, GUEST_LINGER).await {
                self.server.set_shutdown_grace(GUEST_GRACE);
            }
            // A guest may have asked for one meanwhile.
            self.finish_purges(Duration::ZERO).await;
        }
        self.finish_drops().await;
        Box::pin(self.server.stop()).await;
    }

    /// A one-shot command ends before the node would free the space of what it has dropped.
    async fn finish_drops(&mut self) {
        let (server, clock) = (&mut self.server, &self.seams.clock);
        let map = server.plane().map();
        self.partitions.retain(|id| map.group_of(*id).is_none());
        if self.partitions.is_empty() || server.is_store_gone() {
            return;
        }
        let end = clock.monotonic() + READY_WAIT;
        while (self.partitions.iter()).any(|id| server.replicas().group_of(*id).is_some())
            && clock.monotonic() < end
        {
            clock.sleep(PURGE_PAUSE).await;
        }
        Box::pin(server.free_space()).await;
    }

    /// A purge goes on in the background, and no process may open the directory again for a long time.
    async fn finish_purges(&mut self, earlier_wait: Duration) {
        let (server, earlier) = (&mut self.server, &mut self.earlier_purges);
        let clock = &self.seams.clock;
        let began = clock.monotonic();
        loop {
            let waited = clock.monotonic().saturating_sub(began);
            let purges = last_purges(server);
            let is_done = |(id, last): (&PartitionId, &Sequence)| {
                earlier.get(id) == Some(last) && waited >= earlier_wait
                    || server.replicas().cleared().of(*id) >= *last
            };
            let is_dropping =
                server.replicas().has_abandoned_purge() && waited < EARLIER_PURGE_WAIT;
            if purges.iter().all(is_done) && !is_dropping
                || server.is_store_gone()
                || waited > PURGE_WAIT
            {
                *earlier = purges;
                return;
            }
            clock.sleep(PURGE_PAUSE).await;
        }
    }
}

/// Those of a closed partition are done.
fn last_purges(server: &Server) -> BTreeMap<PartitionId, Sequence> {
    let partitions = server.replicas().open_partitions().into_iter();
    partitions
        .map(|(_, it)| (it.id(), it.purges().last))
        .collect()
}

fn config(path: &Path) -> Result<Config, OpenError> {
    let nowhere = || Some(NO_ADDRESS.to_string());
    let args = StartArgs {
        data_dir: Some(path.to_owned()),
        listen: nowhere(),
        peer_listen: nowhere(),
        http_listen: nowhere(),
        ..StartArgs::default()
    };
    let resolved = VerificationArgs::of_local_mode().and_then(|verification| {
        let config = StartArgs {
            verification,
            ..args
        }
        .resolve()?;
        let embedding = EmbeddingConfig::of_directory(path)?;
        Ok(Config {
            embedding,
            telemetry: Default::default(),
            ..config
        })
    });
    let resolved = resolved.map_err(std::io::Error::other);
    resolved.map_err(OpenError::io(path))
}

/// Blocks. `None` if the store is locked.
fn open_store(seams: &Seams, path: &Path) -> Result<Option<Arc<dyn Storage>>, OpenError> {
    let storage = match seams.disk.open_store(&path.join(STORE)) {
        Err(error) if error.is_locked() => return Ok(None),
        opened => opened.map_err(OpenError::start)?,
    };
    match is_whole_cluster(&storage)? {
        true => Ok(Some(storage)),
        false => Err(OpenError::Clustered(path.to_owned())),
    }
}

/// Whether the stored state is that of a cluster of one node, or of none yet.
fn is_whole_cluster(storage: &Arc<dyn Storage>) -> Result<bool, Box<ServerError>> {
    let identity = migrate::read_identity(&**storage).map_err(ServerError::from)?;
    let Some(member) = identity.and_then(|identity| identity.member) else {
        return Ok(true);
    };
    let map = migrate::read_map(&**storage).map_err(ServerError::from)?;
    let map = map.unwrap_or_default();
    Ok(is_alone(&map, member.node) || (member.founder && map.nodes.is_empty()))
}

fn is_alone(map: &ClusterMap, node: NodeId) -> bool {
    map.nodes.keys().eq([&node])
}

/// Elects this node in each group without waiting for a timer, and waits until it has applied the logs and the map
/// names its version. False if the log turns out to know other nodes: after a crash the stored map can be behind.
async fn lead_all_groups(server: &Server, seams: &Seams) -> bool {
    let (node, consensus) = (server.node(), server.consensus());
    let mut all_running_since = seams.clock.monotonic();
    loop {
        let (running, now) = (consensus.status(), seams.clock.monotonic());
        let map = server.plane().map();
        let control = running.iter().find(|it| it.group == GroupId::CONTROL);
        let has_peers = control.is_some_and(|it| it.voters.iter().any(|voter| *voter != node));
        if has_peers || !is_alone(&map, node) {
            return false;
        }
        let mut broken = consensus.damaged();
        broken.extend(consensus.stopped().into_iter().map(|(group, _)| group));
        let hosted = map.groups.values().filter(|it| it.hosts().contains(&node));
        let mut groups: Vec<GroupId> = hosted.map(|it| it.id).collect();
        groups.push(GroupId::CONTROL);
        groups.retain(|group| !broken.contains(group));
        let mut is_ready = map.nodes.values().all(|it| it.version == seams.version);
        for group in groups {
            let Some(status) = running.iter().find(|it| it.group == group) else {
                (is_ready, all_running_since) = (false, now);
                continue;
            };
            is_ready &= status.leads && status.applied_index >= status.last_log_index;
        }
        if is_ready || now.saturating_sub(all_running_since) > READY_WAIT {
            return true;
        }
        seams.clock.sleep(READY_PAUSE).await;
    }
}

#[cfg(test)]
mod tests {
    use engram_proto::v1;

    use super::*;

    /// Unlike [`Node::start`], it makes no attempt to leave an old release.
    async fn start_as(version: &'static str, path: &Path) -> (Server, Connections) {
        let mut config = config(path).unwrap();
        let seams = Seams {
            net: Arc::new(NoNetwork),
            version,
            ..os::seams(resources::plan(&mut config))
        };
        let (connections, attached) = Attached::local(open_store(&seams, path).unwrap().unwrap());
        let embedders = Arc::new(Configured::with_any_model(&config.embedding, seams.clone()));
        let starting =
            server::start_attached_with_embedders(config, seams.clone(), attached, embedders);
        let server = Box::pin(starting).await.unwrap();
        assert!(lead_all_groups(&server, &seams).await);
        (server, connections)
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_space_that_is_created_at_once_after_an_upgrade_has_the_current_rules() {
        let directory = tempfile::tempdir().unwrap();
        Box::pin(start_as("0.3.0", directory.path()).await.0.stop()).await;
        let (server, _connections) = start_as(env!("CARGO_PKG_VERSION"), directory.path()).await;
        assert_eq!(server.plane().map().release.to_string(), "0.3");

        let request = v1::CreateSpaceRequest {
            name: "early".into(),
            dimension: 2,
            ..Default::default()
        };
        let deadline = (server.services.base.router()).deadline(Duration::from_secs(60));
        let creating = server.services.admin.create_space(request, deadline);
        Box::pin(creating).await.unwrap();
        let map = server.plane().map();
        let space = map.spaces.values().next().unwrap();
        assert!(space.extensions.numbering.is_short);
        Box::pin(server.stop()).await;
    }
}
