//! A local-mode directory that is registered with a hub, and the wait for background work.

use std::time::Duration;

use anyhow::{bail, ensure};
use engram_benches::processor;
use engram_benches::program::Nodes;
use engram_benches::spaces::{self, LIMIT};
use engram_client::{Registration, SpaceClient, types as v1};
use engram_cluster::seams::Seams;
use engram_node::Local;
use tempfile::TempDir;

use crate::workload::DIMENSION;

/// Processes are idle when they use less than [`IDLE_SHARE`] of one core for this long.
const IDLE_WINDOW: Duration = Duration::from_millis(200);
const IDLE_SHARE: f64 = 0.2;

/// The defaults of a space, for the workload's embeddings.
pub fn settings(name: &str) -> v1::CreateSpaceRequest {
    v1::CreateSpaceRequest {
        name: name.to_owned(),
        dimension: DIMENSION,
        ..Default::default()
    }
}

pub struct Device {
    pub space: SpaceClient,
    local: Local,
    directory: TempDir,
}

impl Device {
    /// `config` is the directory's `engram.toml`.
    pub async fn register(hub: &Nodes, space: &str, config: &str) -> anyhow::Result<Self> {
        let directory = TempDir::with_prefix("engram-sync-device-")?;
        std::fs::write(directory.path().join("engram.toml"), config)?;
        let local = Box::pin(engram_node::open(directory.path())).await?;
        let space = local.with_deadline(LIMIT).space(space);
        let registration = Registration::new("benchmark");
        Box::pin(space.sync().register(&hub.client, registration)).await?;
        Ok(Self {
            space,
            local,
            directory,
        })
    }

    /// Waits until the device has linked its index.
    pub async fn settle(&self, seams: &Seams) -> anyhow::Result<()> {
        spaces::settle(&self.local, self.space.name(), seams)
            .await
            .map(drop)
    }

    pub async fn expect_memories(&self, expected: u64) -> anyhow::Result<()> {
        let held = self.local.describe_space(self.space.name()).await?.memories;
        ensure!(
            held == expected,
            "the device has {held} of {expected} memories"
        );
        Ok(())
    }

    pub async fn end(self) -> std::io::Result<()> {
        self.local.close().await;
        self.directory.close()
    }
}

/// Waits until the nodes and this process, which runs the devices, have no background work.
pub async fn idle(hub: &Nodes, seams: &Seams) -> anyhow::Result<()> {
    let busy_seconds = || -> f64 {
        let processes = hub
            .cluster
            .process_ids()
            .into_iter()
            .chain([std::process::id()]);
        processes.filter_map(processor::seconds_of).sum()
    };
    let deadline = seams.clock.monotonic() + LIMIT;
    while seams.clock.monotonic() < deadline {
        let before = busy_seconds();
        seams.clock.sleep(IDLE_WINDOW).await;
        if busy_seconds() - before < IDLE_WINDOW.as_secs_f64() * IDLE_SHARE {
            return Ok(());
        }
    }
    bail!("the processes did not become idle")
}
