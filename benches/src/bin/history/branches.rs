//! Fork, diff and merge in a small and a large space: their cost must not follow its size.

use anyhow::{Context as _, ensure};
use engram_benches::processor::written_bytes_of;
use engram_benches::program::Nodes;
use engram_benches::report::{Figure, median};
use engram_benches::spaces::{self, BATCH, LIMIT, timed};
use engram_client::{Client, SpaceClient, types as v1};
use engram_cluster::seams::Seams;

use crate::{Args, Part};

/// The larger branch has this many times the changes.
pub const MORE_CHANGES: u64 = 10;

struct Filled {
    space: SpaceClient,
    memories: u64,
}

pub async fn measure(args: &Args, nodes: &Nodes, seams: &Seams) -> anyhow::Result<Vec<Figure>> {
    let small = fill(nodes, "small", args.small, seams).await?;
    let large = fill(nodes, "large", args.large, seams).await?;
    let mut figures = Vec::new();
    if args.wants(Part::Fork) {
        figures.extend(forks(args, nodes, [&small, &large], seams).await?);
    }
    if args.wants(Part::Merge) {
        let client = nodes.client.with_deadline(LIMIT);
        figures.extend(merges(args, &client, [&small, &large], seams).await?);
    }
    Ok(figures)
}

fn memory(number: u64, version: &str) -> v1::Memory {
    let content = format!("memory {number}, as written by {version}");
    spaces::memory(format!("m{number}"), content)
}

async fn fill(nodes: &Nodes, name: &str, memories: u64, seams: &Seams) -> anyhow::Result<Filled> {
    let space = spaces::create(nodes, spaces::settings(name), seams).await?;
    let mut id = [0; 16];
    seams.entropy.fill(&mut id);
    let offer = v1::LoadOffer {
        id: id.to_vec().into(),
        ..Default::default()
    };
    let mut load = space.importer();
    load.offer(offer).await?;
    for first in (0..memories).step_by(BATCH) {
        let batch = (first..memories).take(BATCH).map(|it| memory(it, "load"));
        load.send(batch.collect(), Vec::new()).await?;
    }
    let partitions = load.commit(|_| {}).await?;
    let failed = partitions.iter().find(|it| !it.failure.is_empty());
    ensure!(failed.is_none(), "the load failed: {failed:?}");
    spaces::settle(&nodes.client, name, seams).await?;
    Ok(Filled { space, memories })
}

fn written_bytes(nodes: &Nodes) -> anyhow::Result<u64> {
    let each = nodes
        .cluster
        .process_ids()
        .into_iter()
        .map(written_bytes_of);
    each.sum::<Option<u64>>()
        .context("this system has no /proc/PID/io")
}

async fn forks(
    args: &Args,
    nodes: &Nodes,
    sizes: [&Filled; 2],
    seams: &Seams,
) -> anyhow::Result<Vec<Figure>> {
    let client = nodes.client.with_deadline(LIMIT);
    let (mut millis, mut bytes) = ([vec![], vec![]], [vec![], vec![]]);
    for round in 0..2 * args.rounds - 1 {
        for (index, Filled { space, .. }) in sizes.iter().enumerate() {
            let before = written_bytes(nodes)?;
            let fork = async {
                let name = space.create_branch(&format!("fork-{round}")).await?.name;
                let found = client.space(&name).get("m0").await?;
                found.map(|_| name).context("a branch lacks a memory")
            };
            let (name, time) = timed(seams, fork).await?;
            spaces::settle(&client, &name, seams).await?;
            millis[index].push(time);
            bytes[index].push((written_bytes(nodes)? - before) as f64 / 1e6);
        }
    }
    let [small, large] = sizes.map(|it| it.memories);
    let (millis, bytes) = (millis.map(|it| median(&it)), bytes.map(|it| median(&it)));
    let time = format!("fork: time at {large} / at {small} memories");
    let size = format!("fork: MB written by three nodes at {large}");
    Ok(vec![
        Figure::time_ratio(time, millis[1], millis[0]).at_most(2.0),
        Figure::new(size, bytes[1], format!("{:.3} MB at {small}", bytes[0])).at_most(1.0),
    ])
}

async fn merges(
    args: &Args,
    client: &Client,
    [small, large]: [&Filled; 2],
    seams: &Seams,
) -> anyhow::Result<Vec<Figure>> {
    let (few, many) = (args.changes, args.changes * MORE_CHANGES);
    let cases = [(small, few), (large, few), (large, many)];
    let (mut diffs, mut merges) = ([vec![], vec![], vec![]], [vec![], vec![], vec![]]);
    for round in 0..args.rounds {
        for (index, (parent, changes)) in cases.into_iter().enumerate() {
            let name = format!("merge-{round}-{index}");
            let branch = parent.space.create_branch(&name).await?.name;
            let stride = parent.memories / changes;
            let changed = Vec::from_iter((0..changes).map(|it| memory(it * stride, &name)));
            spaces::import(&client.space(&branch), &changed, &[]).await?;
            spaces::settle(client, &branch, seams).await?;
            let sides = (parent.space.name(), branch.as_str());
            let (differences, diff_time) = timed(seams, diff(client, sides)).await?;
            let (merged, merge_time) = timed(seams, merge(client, sides)).await?;
            ensure!(
                (differences, merged) == (changes, changes),
                "of {changes} changes, the diff had {differences} and the merge {merged}"
            );
            spaces::settle(client, parent.space.name(), seams).await?;
            diffs[index].push(diff_time);
            merges[index].push(merge_time);
        }
    }
    let figures = [("diff", diffs), ("merge", merges)].map(|(what, times)| {
        let [in_small, in_large, of_many] = times.map(|it| median(&it));
        let by_size = format!(
            "{what}: {few} changes in {} / in {}",
            large.memories, small.memories
        );
        let by_changes = format!("{what}: {many} / {few} changes in {}", large.memories);
        [
            Figure::time_ratio(by_size, in_large, in_small).at_most(2.0),
            Figure::time_ratio(by_changes, of_many, in_large).at_most(2.0 * MORE_CHANGES as f64),
        ]
    });
    Ok(figures.into_iter().flatten().collect())
}

/// Returns the number of differences.
async fn diff(client: &Client, (parent, branch): (&str, &str)) -> anyhow::Result<u64> {
    let request = v1::DiffRequest {
        base: parent.into(),
        target: branch.into(),
        ..Default::default()
    };
    let (mut stream, mut count) = (client.diff(request).await?, 0);
    while let Some(differences) = stream.next().await? {
        count += differences.len() as u64;
    }
    Ok(count)
}

/// Returns the number of memories that were written.
async fn merge(client: &Client, (parent, branch): (&str, &str)) -> anyhow::Result<u64> {
    let request = v1::MergeRequest {
        source: branch.into(),
        target: parent.into(),
        ..Default::default()
    };
    let merged = client.merge(request).await?;
    let state = merged.state();
    ensure!(
        state == v1::merge_response::State::Merged,
        "the merge ended as {state:?}"
    );
    Ok(merged.memories)
}
