//! A flipped bit in synced data. The remedy is `engram repair`, or else a new node.
//!
//! A run damages only one node, because the guarantees need a majority that keeps its data.

use std::fs::File;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use anyhow::{Context as _, Result};

use super::{Context, Layer, Nemesis, Proof};
use crate::cluster::Cluster;
use crate::{process, shim};

/// Parts of the names of the files to damage; each kind has its turn.
const KINDS: [&str; 5] = [".log", ".sst", "MANIFEST-", "log-marks", ".snap"];

pub const BIT_FLIP: Nemesis = Nemesis {
    name: "bit-flip",
    summary: "a flipped bit in one node's write-ahead log, tables, manifest, marks or snapshots",
    layer: Layer::Processes,
    needs: &[],
    inject: |context| Box::pin(flip(context)),
};

async fn flip(context: &Context<'_>) -> Result<Proof> {
    let cluster = context.cluster;
    let victim = cluster.settings.seed as usize % cluster.settings.nodes;
    let node = &cluster.nodes[victim];
    context.begin(&format!("flip a bit on {}", node.name));
    cluster.kill(&[victim])?;
    let flipped = flip_in(context, &node.data)?;
    let reaction = match cluster.try_start(victim).await? {
        Ok(()) => "started",
        Err(_) => "refused to start",
    };
    context.hold().await;
    let remedy = remedy(cluster, victim).await?;
    cluster.wait_healthy().await?;
    Ok(Some(format!("{flipped}; the node {reaction}; {remedy}")))
}

fn flip_in(context: &Context<'_>, data: &Path) -> Result<String> {
    let mut files = Vec::new();
    for path in shim::files(data)? {
        let name = path.strip_prefix(data)?.to_string_lossy().into_owned();
        let length = path.metadata()?.len();
        if length > 0 && !name.contains("before-repair") {
            files.push((name, length));
        }
    }
    let mut kinds = KINDS.iter().cycle().skip(context.round()).take(KINDS.len());
    let chosen = kinds.find_map(|kind| {
        let of_kind: Vec<_> = files.iter().filter(|it| it.0.contains(kind)).collect();
        context.choose(&of_kind).copied()
    });
    let (name, length) = chosen.context("the node has no data file")?;
    let path = data.join(name);
    let file = File::options().read(true).write(true).open(path)?;
    let (offset, mut byte) = (context.random(0..*length), [0]);
    file.read_exact_at(&mut byte, offset)?;
    file.write_all_at(&[byte[0] ^ (1 << context.random(0..8))], offset)?;
    Ok(format!("byte {offset} of {name} changed"))
}

/// Also for a node that started, since damage may lie in a block that it has not read yet.
async fn remedy(cluster: &Cluster, victim: usize) -> Result<&'static str> {
    let node = &cluster.nodes[victim];
    node.kill();
    let mut repair = process::command(&cluster.binary);
    repair.args(["repair", "--apply", "--output", "json", "--data-dir"]);
    repair.arg(&node.data);
    if let Ok(report) = process::output(repair).await
        && cluster.try_start(victim).await?.is_ok()
    {
        let report: serde_json::Value = serde_json::from_str(&report)?;
        return Ok(match report["needs_repair"].as_bool() {
            Some(true) => "repair salvaged the store",
            _ => "repair found no damage",
        });
    }
    cluster.replace(victim).await?;
    Ok("it had to be replaced")
}
