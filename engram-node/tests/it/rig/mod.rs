//! What tests with real processes share: a cluster with a space, writers, and the questions that are
//! asked of it after each fault.

#![allow(dead_code, reason = "each test uses its part")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use engram_client::{Client, types as v1};
use engram_cluster::os;
use engram_cluster::seams::Seams;
use engram_core::storage::RocksOptions;
use engram_demo::harness::ledger::{Ledger, Writers};
use engram_demo::harness::processes::{Fate, LocalCluster};
use engram_demo::harness::wait::until;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

pub const LIMIT: Duration = Duration::from_secs(120);
pub const SPACE: &str = "test";
pub const DIMENSION: usize = 8;
pub const PARTITIONS: u32 = 3;
/// Acknowledged writes per partition in each phase.
pub const WRITES: usize = 20;
/// Between two reads.
const READ_PAUSE: Duration = Duration::from_millis(5);

pub struct Rig {
    /// Dropped before the directory: its processes have files open there.
    pub cluster: LocalCluster,
    pub seams: Seams,
    pub client: Client,
    pub directory: tempfile::TempDir,
}

/// A cluster with one space, and nothing in it yet.
pub async fn rig(nodes: usize, replicas: u32, options: &[&str]) -> Rig {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let seams = os::seams(RocksOptions::default());
    let binary = Path::new(env!("CARGO_BIN_EXE_engram"));
    let cluster = LocalCluster::new(
        binary,
        directory.path(),
        nodes,
        Fate::Bound,
        seams.clock.clone(),
    );
    let cluster = cluster.with_options(options);
    let rig = start(cluster, directory, seams, replicas).await;
    // Until the others have their votes, the control plane does not survive the founder.
    if matches!(nodes, 3 | 4) {
        rig.voters(&[]).await;
    }
    rig
}

/// As [`rig`], of a cluster whose directories were prepared.
pub async fn start(
    mut cluster: LocalCluster,
    directory: tempfile::TempDir,
    seams: Seams,
    replicas: u32,
) -> Rig {
    let nodes = cluster.size();
    cluster
        .start()
        .await
        .unwrap_or_else(|error| panic!("the nodes start: {error}"));
    let client = cluster.client().expect("endpoints are known");
    let rig = Rig {
        cluster,
        seams,
        client,
        directory,
    };
    rig.alive(nodes).await;
    rig.space(replicas).await;
    rig.whole(replicas as usize).await;
    rig
}

/// The command line, addressed to the cluster and answering in JSON.
pub fn command(cluster: &LocalCluster, arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_engram"));
    command
        .args(arguments)
        .args(["--endpoint", &cluster.endpoints().join(",")])
        .args(["--output", "json", "--deadline", "60s"]);
    command
}

/// Reads under way.
pub struct Readers {
    stop: CancellationToken,
    read: oneshot::Receiver<Vec<String>>,
}

impl Readers {
    /// What became of those that were not answered as they should.
    pub async fn stop(self) -> Vec<String> {
        self.stop.cancel();
        self.read.await.expect("it read")
    }
}

impl Rig {
    pub async fn wait<T>(&self, what: &str, look: impl AsyncFnMut() -> Option<T>) -> T {
        let late = match until(&*self.seams.clock, LIMIT, what, look).await {
            Ok(found) => return found,
            Err(late) => late,
        };
        let moves = self.client.moves().await;
        let nodes = self.client.nodes().await;
        let partitions = self.client.partitions(None).await;
        panic!("{late}\nmoves {moves:#?}\nnodes {nodes:#?}\npartitions {partitions:#?}");
    }

    /// Makes sure that there is the space.
    pub async fn space(&self, replicas: u32) {
        let request = v1::CreateSpaceRequest {
            name: SPACE.into(),
            dimension: DIMENSION as u32,
            partitions: PARTITIONS,
            replicas,
            if_not_exists: true,
            ..Default::default()
        };
        self.client
            .create_space(request)
            .await
            .expect("it is there");
    }

    pub async fn alive(&self, nodes: usize) {
        self.wait("not all nodes were alive", async || {
            let all = self.client.nodes().await.ok()?;
            let alive = |it: &&v1::Node| it.liveness() == v1::node::Liveness::Alive;
            (all.iter().filter(alive).count() == nodes && all.len() == nodes).then_some(())
        })
        .await;
    }

    /// All of the space. Some, or none, would let every question about all of them be answered with yes.
    pub async fn partitions(&self) -> Vec<v1::Partition> {
        let what = "the partitions were not told";
        let told = until(&*self.seams.clock, LIMIT, what, async || {
            let all = self.client.partitions(Some(SPACE)).await.ok()?;
            (all.len() == PARTITIONS as usize).then_some(all)
        });
        told.await.unwrap_or_else(|late| panic!("{late}"))
    }

    /// All of the space, once each has a primary.
    pub async fn led(&self) -> Vec<v1::Partition> {
        self.wait("not every partition had a primary", async || {
            let all = self.partitions().await;
            all.iter().all(|it| it.primary != 0).then_some(all)
        })
        .await
    }

    /// One that had died by itself would pass for killed.
    pub fn kill(&mut self, index: usize) {
        if let Some(ended) = self.cluster.ended(index) {
            panic!("it had ended by itself: {ended}");
        }
        self.cluster.kill(index).expect("killed");
    }

    /// After a fault, while writers go on: the replicas are back and equal, and what was acknowledged is
    /// there, once.
    pub async fn stands(&self, ledger: &Ledger, replicas: usize) {
        self.wait("the replicas were not back", async || {
            let serves = |it: &v1::Replica| it.reachable && it.stopped.is_empty();
            let back = |it: &v1::Partition| {
                it.primary != 0 && it.replicas.len() == replicas && it.replicas.iter().all(serves)
            };
            let moves = self.client.moves().await.ok()?;
            (moves.is_empty() && self.partitions().await.iter().all(back)).then_some(())
        })
        .await;
        let client = self.client.with_deadline(Duration::from_secs(30));
        self.wait("the replicas were not equal", async || {
            let answer = client.verify(SPACE, false).await.ok()?;
            let partitions = answer.partitions.iter();
            let all: Vec<_> = partitions.flat_map(|it| &it.replicas).collect();
            // One that is behind says so, and is asked again; one that differs does so for good.
            let differs = |it: &&v1::ReplicaDigests| !it.agrees && it.error.is_empty();
            assert!(!all.iter().any(differs), "{answer:#?}");
            (answer.equal && all.len() == replicas * PARTITIONS as usize).then_some(())
        })
        .await;
        self.holds(ledger).await;
    }

    /// All replicas are on other nodes than those `lost`.
    pub async fn replaced(&self, lost: &[u64], replicas: usize) {
        self.wait("the replicas were not created elsewhere", async || {
            let stays = |it: &v1::Replica| it.reachable && !lost.contains(&it.node);
            let elsewhere =
                |it: &v1::Partition| it.replicas.len() == replicas && it.replicas.iter().all(stays);
            self.partitions().await.iter().all(elsewhere).then_some(())
        })
        .await;
    }

    /// The three who vote in the control plane, once none of the `lost` does.
    pub async fn voters(&self, lost: &[u64]) -> Vec<u64> {
        let what = "lost nodes kept their votes";
        let told = until(&*self.seams.clock, LIMIT, what, async || {
            let nodes = self.client.nodes().await.ok()?;
            let voters = nodes.iter().filter(|it| it.votes).map(|it| it.id);
            let voters: Vec<u64> = voters.collect();
            (voters.len() == 3 && !lost.iter().any(|it| voters.contains(it))).then_some(voters)
        });
        told.await.unwrap_or_else(|late| panic!("{late}"))
    }

    /// Not a node of which nobody knows what it leads.
    pub async fn leads_nothing(&self, node: u64) {
        self.wait("the node still led", async || {
            let partitions = self.partitions().await;
            let others = |it: &v1::Partition| it.primary != 0 && it.primary != node;
            partitions.iter().all(others).then_some(())
        })
        .await;
    }

    /// Every partition has a primary and its replicas, at one sequence, and nothing is being moved.
    pub async fn whole(&self, replicas: usize) {
        self.wait("the partitions were not whole", async || {
            if !self.client.moves().await.ok()?.is_empty() {
                return None;
            }
            let partitions = self.partitions().await;
            let whole = |it: &v1::Partition| {
                let first = it.replicas.first().map(|replica| replica.sequence);
                let level = |it: &v1::Replica| it.reachable && Some(it.sequence) == first;
                it.primary != 0 && it.replicas.len() == replicas && it.replicas.iter().all(level)
            };
            (partitions.len() == PARTITIONS as usize && partitions.iter().all(whole)).then_some(())
        })
        .await;
    }

    pub async fn writers(&self) -> Writers {
        let partitions = self.partitions().await;
        Writers::start(&self.client, SPACE, DIMENSION, &partitions, &self.seams)
    }

    /// Reads what was acknowledged, one after the other, until it is stopped.
    pub fn readers(&self, ledger: &Arc<Ledger>) -> Readers {
        let (space, ledger) = (self.client.space(SPACE), Arc::clone(ledger));
        let (stop, clock) = (CancellationToken::new(), self.seams.clock.clone());
        let stopped = stop.clone();
        let (told, read) = oneshot::channel();
        self.seams.spawn("reader", async move {
            let (mut failed, mut reads) = (Vec::new(), 0);
            while !stopped.is_cancelled() {
                let ids = ledger.ids();
                let id = &ids[reads % ids.len()];
                match space.get(id).await {
                    Ok(Some(_)) => {}
                    Ok(None) => failed.push(format!("{id} is not there")),
                    Err(error) => failed.push(format!("{id}: {error}")),
                }
                reads += 1;
                clock.sleep(READ_PAUSE).await;
            }
            assert!(reads > 0, "nothing was read");
            told.send(failed).expect("somebody waits for it");
        });
        Readers { stop, read }
    }

    /// Writes that begin now are acknowledged on every partition.
    pub async fn writes_flow(&self, ledger: &Ledger) {
        let since = self.seams.clock.monotonic();
        let ids: Vec<u64> = self.partitions().await.iter().map(|it| it.id).collect();
        self.wait("writes did not flow on every partition", async || {
            let flows = |id: &u64| ledger.acknowledged_since(*id, since) >= WRITES;
            ids.iter().all(flows).then_some(())
        })
        .await;
    }

    pub async fn holds(&self, ledger: &Ledger) {
        // It may follow a kill at once, and then waits for an election.
        let space = self.client.with_deadline(LIMIT).space(SPACE);
        let audit = ledger.check(&space).await;
        let audit = audit.expect("an answer");
        assert!(audit.holds(), "{audit:#?}");
        assert!(audit.acknowledged > 0);
    }

    pub async fn equal(&self, replicas: usize) {
        self.whole(replicas).await;
        let client = self.client.with_deadline(LIMIT);
        let answer = client.verify(SPACE, true).await.expect("digests");
        assert!(answer.equal, "{answer:#?}");
        let counts: BTreeSet<usize> = answer
            .partitions
            .iter()
            .map(|it| it.replicas.len())
            .collect();
        assert_eq!(counts, BTreeSet::from([replicas]));
    }

    pub async fn hosts(&self) -> BTreeMap<u64, usize> {
        let mut counts = BTreeMap::new();
        for partition in self.partitions().await {
            for replica in partition.replicas {
                *counts.entry(replica.node).or_default() += 1;
            }
        }
        counts
    }

    /// Asks until it is done: a node that is late for one survey counts as dead, and is in the way.
    pub async fn set(&self, node: u64, state: v1::NodeState) {
        let request = v1::SetNodeStateRequest {
            node,
            state: state.into(),
            ..Default::default()
        };
        self.wait("the node's state was not set", async || {
            let answer = self.client.set_node_state(request).await.ok()?;
            answer.done.then_some(())
        })
        .await;
    }

    /// Asks until nothing is in the way, as [`Self::set`].
    pub async fn alter(&self, replicas: u32) -> v1::AlterSpaceResponse {
        self.wait("the space was not altered", async || {
            let request = v1::AlterSpaceRequest {
                name: SPACE.into(),
                replicas,
                dry_run: false,
            };
            let answer = self.client.alter_space(request).await.expect("an answer");
            answer.blocked.is_empty().then_some(answer)
        })
        .await
    }
}

/// Writers that were stopped without a single call that failed.
pub fn nothing_failed(ledger: &Ledger, audit: &engram_demo::harness::ledger::Audit) {
    assert_eq!(audit.unknown, 0, "calls failed: {audit:#?}");
    assert!(ledger.acknowledged() > 0);
}
