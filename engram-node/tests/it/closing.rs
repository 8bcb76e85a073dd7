//! Partitions that are closed: they answer, take writes and do their work as open ones do.

use std::time::{SystemTime, UNIX_EPOCH};

use engram_client::types as v1;
use futures::StreamExt as _;

use crate::hosts::http_get;
use crate::rig::{LIMIT, Rig, SPACE, rig};

/// More than stay open in the least memory.
const SPACES: usize = 160;

pub async fn metric(rig: &Rig, node: usize, name: &str) -> f64 {
    let text = http_get(&rig.cluster.addresses(node).unwrap().http, "/metrics").await;
    let value = |line: &str| line.strip_prefix(name)?.strip_prefix(' ')?.parse().ok();
    text.lines().find_map(value).unwrap_or_default()
}

/// Restarts the only node. It listens before its groups have registered their partitions, and is ready after.
pub async fn restart(rig: &mut Rig) {
    rig.cluster.stop(0).await.unwrap();
    rig.cluster.restart(0).await.unwrap();
    rig.client = rig.cluster.client().unwrap().with_deadline(LIMIT);
    let rig = &*rig;
    let is_ready = async || (metric(rig, 0, "engram_ready").await == 1.0).then_some(());
    rig.wait("the node was not ready", is_ready).await;
}

fn memory(id: &str) -> v1::Memory {
    v1::Memory {
        id: id.into(),
        content: format!("about {id}"),
        embedding: vec![1.0; crate::rig::DIMENSION],
        ..Default::default()
    }
}

async fn recalled(space: &engram_client::SpaceClient) -> Vec<String> {
    let components = memory("").embedding;
    let request = v1::RecallRequest {
        query: Some(v1::recall_request::Query::Vector(v1::Vector { components })),
        ..Default::default()
    };
    let hits = space.recall(request).await.unwrap().hits;
    hits.into_iter().map(|it| it.id).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn spaces_that_were_closed_for_room_serve_and_stay_equal() {
    let mut rig = rig(3, 3, &["--memory-limit-bytes", "134217728"]).await;
    let client = rig.client.with_deadline(LIMIT);
    let names = || futures::stream::iter(0..SPACES).map(|it| format!("user{it}"));
    let create = async |name: String| {
        let request = v1::CreateSpaceRequest {
            name: name.clone(),
            dimension: crate::rig::DIMENSION as u32,
            ..Default::default()
        };
        client.create_space(request).await.unwrap();
        client.space(name).remember(memory("first")).await.unwrap();
    };
    names().for_each_concurrent(16, create).await;
    for node in 0..3 {
        let has_closed =
            async || (metric(&rig, node, "engram_partitions_closed").await > 10.0).then_some(());
        rig.wait("no partition was closed", has_closed).await;
    }

    rig.kill(0);
    let write = async |name: String| {
        client.space(name).remember(memory("second")).await.unwrap();
    };
    names().for_each_concurrent(16, write).await;
    rig.cluster.restart(0).await.unwrap();
    rig.whole(3).await;
    let check = async |name: String| {
        assert_eq!(recalled(&client.space(&name)).await, ["first", "second"]);
        let is_equal = async || client.verify(&name, false).await.ok()?.equal.then_some(());
        rig.wait("the replicas were not equal", is_equal).await;
    };
    names().for_each_concurrent(16, check).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_opens_no_partition_before_it_is_used_or_has_work() {
    let mut rig = rig(1, 1, &[]).await;
    let space = rig.client.space(SPACE);
    space.remember(memory("stays")).await.unwrap();
    let branch = format!("{SPACE}@idea");
    space.create_branch("idea").await.unwrap();
    restart(&mut rig).await;
    let has_closed_all = async || {
        let open = metric(&rig, 0, "engram_partitions_open").await;
        let closed = metric(&rig, 0, "engram_partitions_closed").await;
        (open == 0.0 && closed == 6.0).then_some(())
    };
    rig.wait("a partition stayed open", has_closed_all).await;
    assert_eq!(recalled(&rig.client.space(&branch)).await, ["stays"]);

    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    let expiring = v1::Memory {
        expires_at_millis: Some(now.as_millis() as i64 + 4_000),
        ..memory("goes")
    };
    rig.client.space(SPACE).remember(expiring).await.unwrap();
    restart(&mut rig).await;
    // A survey opens no partition.
    let is_swept = async || {
        let partitions = rig.partitions().await;
        let counts = partitions.iter().map(|it| it.replicas[0].memories);
        (counts.sum::<u64>() == 1).then_some(())
    };
    rig.wait("the expired memory stayed", is_swept).await;

    // Only the changed map tells the partitions of the branch.
    restart(&mut rig).await;
    let sequences = async || {
        let partitions = rig.client.partitions(Some(&branch)).await.unwrap();
        Vec::from_iter(partitions.iter().map(|it| it.replicas[0].sequence))
    };
    rig.whole(1).await;
    let before = sequences().await;
    rig.client
        .space(SPACE)
        .set_codes(v1::Codes::Int4)
        .await
        .unwrap();
    let has_switched = async || {
        (sequences().await.iter().zip(&before))
            .all(|(now, then)| now > then)
            .then_some(())
    };
    rig.wait("the branch kept its codes", has_switched).await;
    assert_eq!(recalled(&rig.client.space(&branch)).await, ["stays"]);
}
