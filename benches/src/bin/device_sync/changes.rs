//! A sync of a few changes, in a small and in a large space.

use anyhow::ensure;
use engram_benches::program::Nodes;
use engram_benches::report::{Figure, median};
use engram_benches::spaces::{self, timed};
use engram_client::{SpaceClient, types as v1};
use engram_cluster::seams::Seams;

use crate::Args;
use crate::device::{self, Device, idle};
use crate::workload::Workload;

/// Half of them are the device's, and half the hub's.
pub const CHANGES: u64 = 10;
/// Shortens the setup. No timed step searches the index or waits for it.
const EF_CONSTRUCTION: u32 = 32;

/// A space that the hub and a device both hold.
struct Synced {
    size: u64,
    remote: SpaceClient,
    device: Device,
    millis: Vec<f64>,
}

pub async fn measure(args: &Args, seams: &Seams) -> anyhow::Result<Vec<Figure>> {
    let hub = Nodes::start("sync-changes", &args.binary, 1, &[], seams).await?;
    let measured = Box::pin(compare(args, &hub, seams)).await;
    hub.end()?;
    measured
}

async fn compare(args: &Args, hub: &Nodes, seams: &Seams) -> anyhow::Result<Vec<Figure>> {
    let mut workload = Workload::new();
    let mut small = Synced::fill(hub, "small", args.small, &mut workload, seams).await?;
    let mut large = Synced::fill(hub, "large", args.large, &mut workload, seams).await?;
    for round in 0..args.change_rounds {
        for space in [&mut small, &mut large] {
            space
                .change_and_sync(hub, round, &mut workload, seams)
                .await?;
        }
    }
    let name = format!(
        "{CHANGES} changes among {} / among {}",
        args.large, args.small
    );
    let figure = Figure::time_ratio(name, median(&large.millis), median(&small.millis));
    small.device.end().await?;
    large.device.end().await?;
    Ok(vec![figure.at_most(1.5)])
}

impl Synced {
    async fn fill(
        hub: &Nodes,
        name: &str,
        size: u64,
        workload: &mut Workload,
        seams: &Seams,
    ) -> anyhow::Result<Self> {
        let settings = v1::CreateSpaceRequest {
            ef_construction: EF_CONSTRUCTION,
            ..device::settings(name)
        };
        let remote = spaces::create(hub, settings, seams).await?;
        spaces::import(&remote, &workload.memories(0..size), &[]).await?;
        let device = Device::register(hub, name, "").await?;
        Box::pin(device.space.sync().all(&hub.client)).await?;
        device.expect_memories(size).await?;
        spaces::settle(&hub.client, name, seams).await?;
        device.settle(seams).await?;
        Ok(Self {
            size,
            remote,
            device,
            millis: Vec::new(),
        })
    }

    async fn change_and_sync(
        &mut self,
        hub: &Nodes,
        round: u64,
        workload: &mut Workload,
        seams: &Seams,
    ) -> anyhow::Result<()> {
        let spread = (0..CHANGES).map(|step| (round + step * (self.size / CHANGES)) % self.size);
        let changed = workload.memories(spread);
        let (ours, theirs) = changed.split_at(changed.len() / 2);
        spaces::import(&self.device.space, ours, &[]).await?;
        spaces::import(&self.remote, theirs, &[]).await?;
        idle(hub, seams).await?;
        let sync = self.device.space.sync();
        let (report, millis) = timed(seams, Box::pin(sync.all(&hub.client))).await?;
        let moved = (report.pushed_memories, report.pulled_memories);
        ensure!(moved == (CHANGES / 2, CHANGES / 2), "synced {report:?}");
        self.millis.push(millis);
        Ok(())
    }
}
