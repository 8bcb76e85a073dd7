//! Creating and filling spaces, and timing calls on them.

use std::time::Duration;

use anyhow::ensure;
use engram_client::{BatchReport, Client, SpaceClient, types as v1};
use engram_cluster::seams::Seams;
use engram_demo::harness::wait::until;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::program::Nodes;

/// Longest wait for anything.
pub const LIMIT: Duration = Duration::from_secs(600);
/// Memories or associations in one batch.
pub const BATCH: usize = 1_000;
/// A shorter tail of the index stays unlinked.
const TAIL_AT_REST: u64 = 1_024;
const CENTRES: u64 = 1_000;

/// A space of three partitions with the default history, for memories without embeddings.
pub fn settings(name: &str) -> v1::CreateSpaceRequest {
    v1::CreateSpaceRequest {
        name: name.into(),
        dimension: 1,
        partitions: 3,
        replicas: 3,
        ..Default::default()
    }
}

pub async fn create(
    nodes: &Nodes,
    settings: v1::CreateSpaceRequest,
    seams: &Seams,
) -> anyhow::Result<SpaceClient> {
    let client = nodes.client.with_deadline(LIMIT);
    let name = client.create_space(settings).await?.name;
    settle(&client, &name, seams).await?;
    Ok(client.space(name))
}

/// Waits until every replica has applied and indexed all writes. Returns the partitions.
pub async fn settle(
    client: &Client,
    space: &str,
    seams: &Seams,
) -> anyhow::Result<Vec<v1::Partition>> {
    let is_settled = |partition: &v1::Partition| {
        let replicas = &partition.replicas;
        let is_level = |it: &v1::Replica| {
            it.reachable && it.sequence == replicas[0].sequence && it.index_tail < TAIL_AT_REST
        };
        partition.primary != 0 && replicas.iter().all(is_level)
    };
    let look = async || {
        let partitions = client.describe_space(space).await.ok()?.partitions;
        partitions.iter().all(is_settled).then_some(partitions)
    };
    Ok(until(&*seams.clock, LIMIT, "the replicas did not catch up", look).await?)
}

pub fn memory(id: String, content: String) -> v1::Memory {
    v1::Memory {
        id,
        content,
        ..Default::default()
    }
}

/// Near one of a fixed set of centres, as embeddings are near their topics.
pub fn vector(rng: &mut StdRng, dimension: u32) -> Vec<f32> {
    let mut centre = StdRng::seed_from_u64(rng.random_range(0..CENTRES));
    let component = |_| centre.random_range(-1.0..1.0) + rng.random_range(-0.3..0.3);
    (0..dimension).map(component).collect()
}

pub async fn import(
    space: &SpaceClient,
    memories: &[v1::Memory],
    edges: &[v1::ImportEdge],
) -> anyhow::Result<()> {
    let mut importer = space.importer();
    for batch in memories.chunks(BATCH) {
        stored(&importer.send(batch.to_vec(), Vec::new()).await?)?;
    }
    for batch in edges.chunks(BATCH) {
        stored(&importer.send(Vec::new(), batch.to_vec()).await?)?;
    }
    stored(&importer.finish().await?).map(drop)
}

/// The memories that were written. Fails if an item was refused.
pub fn stored(reports: &[BatchReport]) -> anyhow::Result<u64> {
    let refused = reports.iter().flat_map(|it| &it.rejected).next();
    ensure!(refused.is_none(), "a write was refused: {refused:?}");
    Ok(reports.iter().map(|it| it.memories).sum())
}

/// The result of a call, and its time in milliseconds.
pub async fn timed<T, E>(
    seams: &Seams,
    call: impl Future<Output = Result<T, E>>,
) -> Result<(T, f64), E> {
    let began = seams.clock.monotonic();
    let result = call.await?;
    let time = seams.clock.monotonic() - began;
    Ok((result, time.as_secs_f64() * 1e3))
}
