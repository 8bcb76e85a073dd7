//! Real processes: a bulk load during which a replica is killed, beside the same graph through the log.

use engram_client::types::load_progress::Phase;
use engram_client::{Client, Importer, SpaceClient, types as v1};
use tokio::sync::watch;

use crate::rig::{DIMENSION, PARTITIONS, Rig, SPACE, rig};

const MEMORIES: u64 = 30_000;
const EDGES_EACH: u64 = 4;
/// The space that gets its rows through the log.
const OTHER: &str = "other";
/// So slow that a node can be killed while tables are copied.
const RATE: &[&str] = &["--snapshot-bytes-per-second", "1000000"];
const LOAD: u8 = 7;

/// An importer whose batches the node holds, however few they are. `None` if they would take the log.
pub(crate) async fn held(space: &SpaceClient, id: u8) -> Option<Importer> {
    let offer = v1::LoadOffer {
        id: vec![id; 16].into(),
        ..Default::default()
    };
    let mut importer = space.importer();
    let partitions = Box::pin(importer.offer(offer)).await.expect("answered");
    partitions.map(|_| importer)
}

pub(crate) async fn memories(space: &SpaceClient) -> u64 {
    let counted = space.count(v1::CountRequest::default()).await;
    counted.expect("counted").count
}

fn memory(number: u64) -> v1::Memory {
    v1::Memory {
        id: format!("m{number}"),
        content: format!("memory {number}"),
        labels: vec![format!("l{}", number % 3)],
        ..Default::default()
    }
}

/// Edges of different weights; every tenth is said twice.
fn edges(number: u64) -> impl Iterator<Item = v1::ImportEdge> {
    (1..=EDGES_EACH).flat_map(move |step| {
        let to = (number * 7 + step * step * 31) % MEMORIES;
        let edge = v1::ImportEdge {
            from: format!("m{number}"),
            to: format!("m{to}"),
            relation: format!("r{}", step % 2),
            weight: Some((1 + (number + step) % 8) as f64 / 8.0),
            confidence: Some(0.5),
        };
        let times = if number.is_multiple_of(10) { 2 } else { 1 };
        std::iter::repeat_n(edge, times)
    })
}

fn parts() -> impl Iterator<Item = (Vec<v1::Memory>, Vec<v1::ImportEdge>)> {
    (0..MEMORIES).step_by(500).map(|first| {
        let numbers = first..first + 500;
        let memories = numbers.clone().map(memory).collect();
        (memories, numbers.flat_map(edges).collect())
    })
}

/// Loads the rows through one node, and says how far it is.
async fn load(
    client: Client,
    phase: &watch::Sender<Phase>,
) -> Result<Vec<v1::LoadPartition>, engram_client::Error> {
    let mut load = held(&client.space(SPACE), LOAD).await.expect("it is held");
    for (memories, edges) in parts() {
        load.send(memories, edges).await?;
    }
    load.commit(|progress| {
        // Nobody may be waiting for this phase any more.
        let _heard = phase.send(progress.phase());
    })
    .await
}

async fn import(rig: &Rig) {
    let request = v1::CreateSpaceRequest {
        name: OTHER.into(),
        dimension: DIMENSION as u32,
        partitions: PARTITIONS,
        replicas: 3,
        ..Default::default()
    };
    rig.client.create_space(request).await.expect("created");
    let mut importer = rig.client.space(OTHER).importer();
    let mut reports = Vec::new();
    for (memories, edges) in parts() {
        reports.extend(importer.send(memories, edges).await.expect("sent"));
    }
    reports.extend(importer.finish().await.expect("acknowledged"));
    assert!(reports.iter().all(|report| report.rejected.is_empty()));
}

async fn spread(rig: &Rig, space: &str, seed: u64) -> Vec<(String, u64)> {
    let request = v1::SpreadRequest {
        seeds: vec![v1::Seed {
            id: format!("m{seed}"),
            activation: None,
        }],
        hops: 3,
        limit: 50,
        ..Default::default()
    };
    let answer = rig.client.space(space).spread(request).await;
    let activated = answer.expect("a spread").activated.into_iter();
    activated.map(|one| (one.id, one.activation)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_bulk_load_survives_a_replica_and_equals_an_import() {
    let mut rig = rig(3, 3, RATE).await;
    let (phase, mut phases) = watch::channel(Phase::Unspecified);
    let loader = rig.cluster.client_of(0).expect("its address is known");
    let loading = tokio::spawn(async move { load(loader, &phase).await });
    let copying = phases.wait_for(|phase| *phase == Phase::Copying);
    copying.await.expect("the load got so far");
    rig.cluster.kill(2).expect("killed");
    let done = loading.await.expect("no panic").expect("loaded");
    assert!(done.iter().all(|it| it.failure.is_empty()), "{done:#?}");
    assert_eq!(memories(&rig.client.space(SPACE)).await, MEMORIES);

    rig.cluster.restart(2).await.expect("started again");
    // The other space needs three nodes, and gossip may still take this one for dead.
    rig.alive(3).await;
    rig.equal(3).await;
    import(&rig).await;
    for seed in [0, 17, 4_242, MEMORIES - 1] {
        let (loaded, imported) = (
            spread(&rig, SPACE, seed).await,
            spread(&rig, OTHER, seed).await,
        );
        assert!(loaded.len() > 10, "{loaded:?}");
        assert_eq!(loaded, imported);
    }

    // The same again changes nothing, another one would take the log, and the space takes writes.
    let (again, _) = watch::channel(Phase::Unspecified);
    assert_eq!(load(rig.client.clone(), &again).await.expect("known"), done);
    assert_eq!(spread(&rig, SPACE, 0).await, spread(&rig, OTHER, 0).await);
    assert!(held(&rig.client.space(SPACE), 8).await.is_none());
    let writers = rig.writers().await;
    rig.writes_flow(&writers.ledger).await;
    writers.stop().await;
    rig.equal(3).await;
}
