//! All groups of this node: starting, removing, finding and stopping them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use engram_core::storage::{Batch, Storage};
use engram_core::types::{GroupId, NodeId};
use engram_proto::peer::RaftVote;
use engram_proto::peer::raft_server::RaftServer;
use parking_lot::{Mutex, RwLock};

use super::compaction::renew_snapshots;
use super::config::ConsensusConfig;
use super::damage::Damages;
use super::deletion::{Absent, Deletions, groups_on_disk};
use super::group::{Group, Opened};
use super::log::{Fences, LogStore, LogWriter, Marks};
use super::network::Networks;
use super::receive::Parts;
use super::recovery::Recovery;
use super::rest::Pulses;
use super::runtime::Raft;
use super::snapshot::SnapshotStore;
use super::state::StateMachine;
use super::{
    BarrierError, GroupSpec, Leadership, MachineError, MachineFactory, ProposeError, StartError,
    founding, wire,
};
use crate::seams::Seams;
use crate::transport::{Link, Links, LocalNode, Pace, Peers, Pulse, RaftService};

/// How long a node that shuts down waits for what its replicas still do.
const STOP_WAIT: Duration = Duration::from_secs(30);

/// All Raft groups of this node. Cheap to clone.
#[derive(Clone)]
pub struct Consensus {
    pub(super) inner: Arc<Inner>,
}

pub(super) struct Inner {
    pub config: ConsensusConfig,
    pub seams: Seams,
    pub snapshots: SnapshotStore,
    pub damages: Damages,
    pub(super) rebuild: Mutex<Option<super::rebuild::RebuildRequest>>,
    pub(super) fences: Fences,
    pub(super) ample_room: super::room::AmpleRoom,
    /// Snapshots of which a part was received.
    pub parts: Arc<Parts>,
    /// Once the heartbeats run.
    pub(super) pulses: OnceLock<Arc<dyn Pulses>>,
    /// Nodes that were reported lost and not heard from since.
    pub lost: Mutex<BTreeSet<NodeId>>,
    raft_config: Arc<openraft::Config>,
    pub(super) storage: Arc<dyn Storage>,
    pub(super) machines: Arc<dyn MachineFactory>,
    pub(super) writer: LogWriter,
    pub(super) links: Links,
    pub(super) groups: RwLock<BTreeMap<GroupId, Arc<Group>>>,
    pub deletions: Deletions,
    /// Replicas opened since the process started.
    openings: AtomicU64,
    pub(super) absent: Mutex<Absent>,
    /// Why the last attempt to start a group failed.
    pub(super) failed: Mutex<BTreeMap<GroupId, String>>,
    /// Held while a group is started or removed: one at a time.
    pub(super) admin: tokio::sync::Mutex<()>,
}

impl Consensus {
    /// Starts the node's log writer and message links; no group runs yet.
    ///
    /// # Errors
    /// When the settings contradict each other, or the staging directory cannot be cleared.
    pub async fn open(
        config: ConsensusConfig,
        seams: Seams,
        storage: Arc<dyn Storage>,
        peers: Peers,
        machines: Arc<dyn MachineFactory>,
    ) -> Result<Self, StartError> {
        let group = GroupId::CONTROL;
        let raft_config = config.raft();
        let raft_config = raft_config.map_err(|reason| StartError::Raft { group, reason })?;
        let snapshots = SnapshotStore::new(&seams, &config);
        let (staging, store) = (snapshots.clone(), Arc::clone(&storage));
        let (reading, dir, before_ack) = (
            seams.clone(),
            config.data_dir.clone(),
            config.marks_before_ack,
        );
        let cleared = seams.blocking(move || {
            staging.clear_staging()?;
            let marks = Marks::open(&reading, &dir, before_ack);
            let fences = Fences::open(&reading, &dir)?;
            Ok::<_, std::io::Error>((groups_on_disk(&*store), marks, fences))
        });
        let (absent, marks, fences) = cleared.await.map_err(|error| StartError::Storage {
            group,
            reason: error.to_string(),
        })?;
        let local = LocalNode {
            node: config.node,
            cluster: config.cluster,
        };
        marks.start();
        let inner = Arc::new(Inner {
            raft_config,
            snapshots,
            damages: Damages::default(),
            rebuild: Mutex::default(),
            fences,
            ample_room: Default::default(),
            parts: Arc::default(),
            writer: LogWriter::start(&seams, Arc::clone(&storage), marks),
            links: Links::new(seams.clone(), peers, local),
            config,
            seams,
            storage,
            machines,
            pulses: OnceLock::new(),
            lost: Mutex::default(),
            groups: RwLock::default(),
            deletions: Deletions::default(),
            openings: AtomicU64::default(),
            absent: Mutex::new(absent),
            failed: Mutex::default(),
            admin: tokio::sync::Mutex::default(),
        });
        let watch = stop_when_poisoned(inner.writer.poisoned(), Arc::downgrade(&inner));
        inner.seams.spawn("log-poison", watch);
        let renewing = renew_snapshots(inner.seams.clone(), Arc::downgrade(&inner));
        inner.seams.spawn("snapshot-renewal", renewing);
        Ok(Self { inner })
    }

    /// The peer port's Raft service, to be added to its server. `pulse` answers heartbeats.
    #[must_use]
    pub fn raft_service(&self, pulse: Arc<dyn Pulse>) -> RaftServer<RaftService> {
        let inner = Arc::clone(&self.inner);
        let local = inner.links.local();
        RaftService::new(inner.seams.clone(), local, inner, pulse)
            .reporting_on(Arc::clone(&self.inner.storage))
            .into_server()
    }

    /// The stream to a node that all groups share.
    #[must_use]
    pub fn link(&self, node: NodeId) -> Link {
        self.inner.links.to(node)
    }

    pub(crate) fn peers(&self) -> &Peers {
        self.inner.links.peers()
    }

    /// Starts the group here, from disk when it was here before. Idempotent. A group that runs
    /// without ever having had a member is bootstrapped when `spec` says so.
    ///
    /// # Errors
    /// When its log or state cannot be read.
    pub async fn start_group(&self, spec: &GroupSpec) -> Result<(), StartError> {
        let _admin = self.inner.admin.lock().await;
        if let Some(running) = self.inner.group(spec.group) {
            let founds = spec.bootstrap && running.recovery.is_none();
            if !founds || founding::initialize(&running.raft, spec).await? {
                return Ok(());
            }
            drop(running);
            let reason = "it is founded by this node";
            self.inner.take_down(spec.group, reason).await?;
        }
        let opened = Box::pin(self.inner.open_group(spec)).await;
        let group = opened.inspect_err(|error| {
            let mut failed = self.inner.failed.lock();
            failed.insert(spec.group, error.to_string());
        })?;
        self.inner.failed.lock().remove(&spec.group);
        // In this order, so that it is always known to be here.
        self.inner.groups.write().insert(spec.group, group);
        let mut absent = self.inner.absent.lock();
        absent.remains.remove(&spec.group);
        absent.left.remove(&spec.group);
        drop(absent);
        metrics::gauge!("engram_groups").set(self.inner.groups.read().len() as f64);
        Ok(())
    }

    /// Proposes an entry here and answers with what its application returned on this node.
    ///
    /// # Errors
    /// See [`ProposeError`]; each variant says whether the entry may have been applied.
    pub async fn propose(
        &self,
        group: GroupId,
        entry: Bytes,
        wait: Duration,
    ) -> Result<Bytes, ProposeError> {
        let running = self
            .inner
            .group(group)
            .ok_or(ProposeError::NoReplica { group })?;
        running.propose(entry, wait).await
    }

    /// Returns once this node is known to lead `group` now (ReadIndex) and has applied all that
    /// was committed when the call began.
    ///
    /// # Errors
    /// See [`BarrierError`].
    pub(crate) async fn read_barrier(
        &self,
        group: GroupId,
        wait: Duration,
    ) -> Result<(), BarrierError> {
        let running = self
            .inner
            .group(group)
            .ok_or(BarrierError::NoReplica { group })?;
        running.read_barrier(wait).await
    }

    /// Whom the replica here follows, for [`Self::read_position`] on that node.
    ///
    /// # Errors
    /// See [`BarrierError`].
    pub fn followed(&self, group: GroupId) -> Result<RaftVote, BarrierError> {
        let running = self.inner.group(group);
        running.ok_or(BarrierError::NoReplica { group })?.followed()
    }

    /// How far a follower must have applied the log to answer a read that began before it said whom
    /// it follows.
    ///
    /// # Errors
    /// See [`BarrierError`].
    pub(crate) async fn read_position(
        &self,
        group: GroupId,
        follower: NodeId,
        vote: RaftVote,
        wait: Duration,
    ) -> Result<u64, BarrierError> {
        let running = self.inner.group(group);
        let running = running.ok_or(BarrierError::NoReplica { group })?;
        let vote = wire::vote_of(vote);
        running.read_position(follower, vote, wait).await
    }

    /// Waits until the replica here has applied the log up to an index.
    ///
    /// # Errors
    /// See [`BarrierError`].
    pub async fn applied(
        &self,
        group: GroupId,
        position: u64,
        wait: Duration,
    ) -> Result<(), BarrierError> {
        let running = self.inner.group(group);
        running
            .ok_or(BarrierError::NoReplica { group })?
            .applied(position, wait)
            .await
    }

    /// Waits until this node knows a leader of the group.
    pub(crate) async fn wait_for_leader(&self, group: GroupId, wait: Duration) -> Option<NodeId> {
        self.inner.group(group)?.wait_for_leader(wait).await
    }

    #[must_use]
    pub fn leadership(&self, group: GroupId) -> Leadership {
        self.inner
            .group(group)
            .map(|group| group.leadership())
            .unwrap_or_default()
    }

    /// Messages of leaders that a replica here has got whose log is empty; `None` of any other. Its vote
    /// names a leader for ever, also one that was lost before it had sent an entry.
    #[must_use]
    pub(crate) fn words_without_entries(&self, group: GroupId) -> Option<u64> {
        let group = self.inner.group(group)?;
        group.log_end().is_none().then(|| group.words_of_leaders())
    }

    /// Nodes that vote in the group, as far as the replica here knows.
    #[must_use]
    pub fn voters(&self, group: GroupId) -> BTreeSet<NodeId> {
        self.inner
            .group(group)
            .map(|group| group.voters())
            .unwrap_or_default()
    }

    /// Groups that run here.
    #[must_use]
    pub fn groups(&self) -> Vec<GroupId> {
        self.inner.groups.read().keys().copied().collect()
    }

    /// Whether a write to the logs has failed. No replica runs here from then on.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        self.inner.writer.check().is_err()
    }

    /// Data groups of which something is here, whether their replicas run or not.
    #[must_use]
    pub(crate) fn data_groups(&self) -> usize {
        let mut groups = self.groups();
        groups.extend(self.remains());
        groups.extend(self.damaged());
        groups.retain(|group| *group != GroupId::CONTROL);
        groups.sort_unstable();
        groups.dedup();
        groups.len()
    }

    /// Groups whose replica here has stopped by itself, or could not be started, and why.
    #[must_use]
    pub fn stopped(&self) -> Vec<(GroupId, String)> {
        let groups = self.inner.all_groups().into_iter();
        let stopped = groups.filter_map(|group| group.stopped().map(|reason| (group.id, reason)));
        stopped.chain(self.inner.failed.lock().clone()).collect()
    }

    /// Why the group's replica here is out of service, if it is.
    #[must_use]
    pub fn why_stopped(&self, group: GroupId) -> Option<String> {
        match self.inner.group(group) {
            Some(running) => running.stopped(),
            None => self.inner.failed.lock().get(&group).cloned(),
        }
    }

    /// Snapshots that this node has sent to others.
    #[must_use]
    #[cfg(test)]
    pub(crate) fn transfer_counts(&self) -> super::snapshot::TransferCounts {
        self.inner.snapshots.counts()
    }

    /// What all bulk transfers of this node keep to.
    #[must_use]
    pub fn pace(&self) -> Pace {
        self.inner.snapshots.pace().clone()
    }

    /// The node at `node` is presumed dead: every group that it led here, and whose chosen
    /// survivor this node is, campaigns now.
    pub(crate) fn on_node_lost(&self, node: NodeId) {
        self.inner.on_node_lost(node);
    }

    pub(super) fn inner(&self) -> &Inner {
        &self.inner
    }

    /// Stops all groups after handing over leadership where that is quick.
    pub async fn shutdown(&self) {
        // A replica that is being opened or deleted is found so when the node starts again.
        let admin = self.inner.admin.lock();
        let _admin = self.inner.seams.timeout(STOP_WAIT, admin).await;
        let groups = self.inner.all_groups();
        let (wait, local) = (self.inner.config.hand_over_timeout, self.inner.config.node);
        let led = groups
            .iter()
            .filter(|group| group.leadership().leader == Some(local));
        futures::future::join_all(led.map(|group| group.hand_over(wait))).await;
        self.inner.stop_all("the node is shutting down").await;
        self.inner.groups.write().clear();
    }
}

#[cfg(test)]
impl Consensus {
    /// Stops all groups at once, without handing anything over.
    pub(crate) async fn stop_groups_for_test(&self) {
        self.inner.stop_all("killed").await;
        self.inner.groups.write().clear();
    }
}

impl Inner {
    /// Stops all replicas, and waits for a while until nothing acts on their behalf: after that the process
    /// ends, and what it leaves half done is found when it starts again.
    async fn stop_all(&self, reason: &str) {
        let groups = self.all_groups();
        let stopping = futures::future::join_all(groups.iter().map(|group| group.stop(reason)));
        if self.seams.timeout(STOP_WAIT, stopping).await.is_err() {
            tracing::warn!("some replicas are still at work");
        }
    }

    pub fn storage(&self) -> &dyn Storage {
        self.storage.as_ref()
    }

    pub fn group(&self, group: GroupId) -> Option<Arc<Group>> {
        self.groups.read().get(&group).cloned()
    }

    pub fn all_groups(&self) -> Vec<Arc<Group>> {
        self.groups.read().values().cloned().collect()
    }

    async fn open_group(self: &Arc<Self>, spec: &GroupSpec) -> Result<Arc<Group>, StartError> {
        let group = spec.group;
        let storage_error = |reason: String| StartError::Storage { group, reason };
        self.writer
            .check()
            .map_err(|poisoned| storage_error(poisoned.to_string()))?;
        let (log, machine, gone) = self.open_state(group).await.map_err(storage_error)?;
        for (node, address) in spec.voters.iter().chain(&spec.hosts) {
            self.links.peers().suggest_address(*node, address);
        }
        let last = log.last().map(Into::into);
        let (marks, local) = (&self.writer.marks, self.config.node);
        let (mark, electors) = (marks.of(group), spec.electors.clone());
        let may_be_lost = last.is_none() && !spec.bootstrap;
        let recovery = match self.fences.covers(group, may_be_lost) {
            true => Some(Recovery::fenced(local, mark, electors)),
            false => Recovery::needed(local, mark, last, electors),
        };
        if let Some(mark) = recovery.as_ref().and_then(Recovery::mark) {
            marks.require(group, mark);
        }
        let returns = self.absent.lock().left.contains(&group);
        // A log that has lost everything is none that never was.
        let is_new = log.last().is_none() && machine.is_pristine() && recovery.is_none();
        // Who founds alone never needs it: its entry is on disk before its vote.
        let has_voted = log.saved_vote().is_some() && spec.voters.len() > 1;
        if spec.bootstrap && is_new && has_voted {
            founding::write_first_entry(&log, spec).await?;
        }
        let networks = Networks {
            group,
            links: self.links.clone(),
            seams: self.seams.clone(),
            snapshots: self.snapshots.clone(),
            append_timeout: self.config.append_timeout,
            snapshot_timeout: self.config.snapshot_timeout,
        };
        let (node, config) = (self.config.node.0, Arc::clone(&self.raft_config));
        let raft = Raft::new(node, config, networks, log.clone(), machine).await;
        let raft = raft.map_err(|fatal| StartError::Raft {
            group,
            reason: fatal.to_string(),
        })?;
        if spec.bootstrap && is_new {
            founding::initialize(&raft, spec).await?;
        }
        let opened = Opened {
            opening: self.openings.fetch_add(1, Ordering::Relaxed),
            hosts: spec.hosts.keys().copied().collect(),
            recovery,
            gone,
        };
        let (seams, config) = (&self.seams, &self.config);
        let group = Arc::new(Group::new(group, raft, log, opened, seams, config));
        if group.recovery.is_some() {
            let recovering = Arc::clone(self).recover(Arc::clone(&group), returns);
            self.seams.spawn("log-recovery", recovering);
        } else {
            group.allow_campaigns(true);
        }
        Ok(group)
    }

    async fn open_state(
        &self,
        group: GroupId,
    ) -> Result<(LogStore, StateMachine, tokio::sync::oneshot::Receiver<()>), String> {
        let (seams, storage) = (self.seams.clone(), Arc::clone(&self.storage));
        let (machines, snapshots) = (Arc::clone(&self.machines), self.snapshots.clone());
        let (writer, cache) = (self.writer.clone(), self.config.cache_bytes_max);
        let payload = self.config.payload_bytes_max;
        let damages = self.damages.clone();
        let work = move || {
            let machine_error = |error: MachineError| {
                if let MachineError::Storage(damage) = &error {
                    damages.note(group, damage);
                }
                error.to_string()
            };
            let sizes = (cache, payload);
            let noted = damages.clone();
            let opened = LogStore::open(group, &seams, Arc::clone(&storage), writer, sizes, noted);
            let log = opened.map_err(|error| machine_error(error.into()))?;
            let machine = machines.open(group).map_err(machine_error)?;
            let (read, noted) = (log.clone(), damages.clone());
            let opened =
                StateMachine::open(group, &seams, storage, machine, snapshots, read, noted);
            let (state, gone) = opened.map_err(machine_error)?;
            Ok((log, state, gone))
        };
        self.seams.blocking(work).await
    }

    /// Returns when all that a stopped group had queued for its log, a vote perhaps, is on disk: what
    /// is deleted or opened after it meets nothing that comes late.
    pub(super) async fn settle_log(&self, group: GroupId) -> Result<(), StartError> {
        let settled = self.writer.write(Batch::new()).await;
        settled.map_err(|poisoned| StartError::Storage {
            group,
            reason: poisoned.to_string(),
        })
    }
}

/// After a failed log write nothing may be acknowledged any more: every replica stops.
async fn stop_when_poisoned(
    poisoned: impl Future<Output = Option<super::log::Poisoned>>,
    inner: Weak<Inner>,
) {
    let Some(poisoned) = poisoned.await else {
        return;
    };
    let Some(inner) = inner.upgrade() else {
        return;
    };
    let groups = inner.all_groups();
    let stops = groups.iter().map(|group| {
        // The one that met the failure first knows best what it was.
        let reason = group.stopped().unwrap_or_else(|| poisoned.to_string());
        async move { group.stop(&reason).await }
    });
    futures::future::join_all(stops).await;
}
