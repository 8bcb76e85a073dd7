//! The three processes that a batch of sequences shares: a hub and two devices, each a cluster of one node.

use std::fs;
use std::path::{Path, PathBuf};

use engram_client::Client;
use engram_cluster::os;
use engram_cluster::seams::Seams;
use engram_core::storage::RocksOptions;
use engram_demo::harness::processes::{Fate, LocalCluster};
use engram_demo::harness::wait::until;

use super::Checked;
use super::oracle::Place;
use crate::rig::LIMIT;
use crate::sync::copy_directory;

pub struct Nodes {
    /// In the order of [`Place::ROOTS`]. Dropped before the directory.
    nodes: Vec<(LocalCluster, Client)>,
    seams: Seams,
    directory: tempfile::TempDir,
}

/// A new client, which remembers nothing of an earlier run of the node.
fn connect(cluster: &LocalCluster) -> Client {
    cluster.client().expect("an endpoint").with_deadline(LIMIT)
}

impl Nodes {
    pub async fn start(binary: &Path) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let (seams, mut nodes) = (os::seams(RocksOptions::default()), Vec::new());
        for place in Place::ROOTS {
            let (path, clock) = (directory.path().join(format!("{place:?}")), &seams.clock);
            let mut cluster = LocalCluster::new(binary, &path, 1, Fate::Bound, clock.clone());
            cluster.start().await.expect("it starts");
            let client = connect(&cluster);
            nodes.push((cluster, client));
        }
        Self {
            nodes,
            seams,
            directory,
        }
    }

    pub fn client(&self, place: Place) -> &Client {
        &self.nodes[place.root() as usize].1
    }

    pub fn data_dir(&self, place: Place) -> &Path {
        self.nodes[place.root() as usize].0.data_dir(0)
    }

    pub async fn pack(
        &self,
        space: &engram_client::SpaceClient,
        seed: u64,
    ) -> Result<engram_node::Local, Box<dyn std::error::Error>> {
        let path = self.scratch(&format!("{seed}.pack"));
        engram_server::commands::pack::write(space, &path, &self.seams, &drop).await?;
        Ok(engram_node::open_pack(path).await?)
    }

    /// A path outside every node's directory.
    pub fn scratch(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub async fn wait(&self, what: &str, look: impl AsyncFnMut() -> Option<()>) -> Checked {
        Ok(until(&*self.seams.clock, LIMIT, what, look).await?)
    }

    /// Runs the command line against the hub.
    pub async fn command(&self, arguments: &[&str]) -> Checked {
        let command = crate::rig::command(&self.nodes[0].0, arguments);
        let output = tokio::process::Command::from(command).output().await?;
        if !output.status.success() {
            fail!("command: {arguments:?} gave {output:?}");
        }
        Ok(())
    }

    /// A node that stops closes its partitions, and opens each at its next use.
    pub async fn close_partitions(&mut self) {
        for (node, client) in &mut self.nodes {
            node.stop(0).await.expect("it stops");
            node.restart(0).await.expect("it starts");
            *client = connect(node);
        }
    }

    pub async fn copy_hub(&mut self) {
        self.with_hub_stopped(copy_directory).await;
    }

    pub async fn roll_hub_back(&mut self) {
        self.with_hub_stopped(|data, copy| {
            fs::remove_dir_all(data).expect("removed");
            fs::rename(copy, data).expect("renamed");
        })
        .await;
    }

    async fn with_hub_stopped(&mut self, work: impl FnOnce(&Path, &Path)) {
        let copy = self.scratch("copy");
        let (hub, client) = &mut self.nodes[0];
        hub.stop(0).await.expect("it stops");
        work(hub.data_dir(0), &copy);
        hub.restart(0).await.expect("it starts");
        *client = connect(hub);
    }
}
