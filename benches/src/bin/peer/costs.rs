//! Processor time of all nodes together for one write, recall and spread, by the size of the cluster.

use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use engram_benches::processor::seconds_of;
use engram_node::harness::processes::{Fate, LocalCluster};
use engram_node::seams::Seams;

use super::{Args, all_alive, load};

#[path = "../../../../simulation/src/scale/workload.rs"]
mod workload;

/// For followers to apply what the calls left, which is part of their cost.
const DRAIN: Duration = Duration::from_millis(300);

pub async fn print(args: &Args, seams: &Seams, directory: &Path) -> anyhow::Result<()> {
    println!("Microseconds of processor time per call, all nodes together.\n");
    println!("| Nodes | Partitions | Write | Recall | Spread |");
    println!("| --- | --- | --- | --- | --- |");
    for &nodes in &args.costs {
        let (place, clock) = (directory.join(nodes.to_string()), seams.clock.clone());
        std::fs::create_dir_all(&place)?;
        let size = nodes as usize;
        let mut cluster = LocalCluster::new(&args.binary, &place, size, Fate::Bound, clock);
        cluster.start().await?;
        let client = cluster.client()?;
        all_alive(&client, seams, nodes).await?;
        let spent = || -> anyhow::Result<f64> {
            let all: Option<f64> = cluster.process_ids().into_iter().map(seconds_of).sum();
            all.context("the system does not tell the processor time of a node")
        };
        for partitions in [1, nodes] {
            let space = workload::prepare(&client, partitions).await?;
            let mut row = format!("| {nodes} | {partitions} |");
            for operation in workload::Operation::ALL {
                let (space, before) = (space.clone(), spent()?);
                let call = move |_, number| {
                    let space = space.clone();
                    async move { Ok(operation.perform(&space, number).await?) }
                };
                let calls = load(args, seams, call).await?.latencies.percentiles().count;
                seams.clock.sleep(DRAIN).await;
                row += &format!(" {:.0} |", (spent()? - before) * 1e6 / calls as f64);
            }
            println!("{row}");
        }
    }
    Ok(())
}
