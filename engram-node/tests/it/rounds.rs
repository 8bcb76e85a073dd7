//! A small spread involves only the nodes that it reaches, and a large one sends few bytes. Both answer as one partition
//! does.

use engram_client::{SpaceClient, types as v1};

use crate::hosts::http_get;
use crate::rig::{LIMIT, Rig, SPACE, rig};

const NODES: usize = 3;
const MEMORIES: usize = 60;

/// Each memory has two associations, and ids with a tag stay in one partition.
async fn fill(space: &SpaceClient, tag: &str) {
    let id = |number: usize| format!("{tag}m{}", number % MEMORIES);
    for number in 0..MEMORIES {
        let edge = |to| v1::OutEdge {
            to: id(to),
            relation: "near".into(),
            ..Default::default()
        };
        let request = v1::RememberRequest {
            memory: Some(v1::Memory {
                id: id(number),
                ..Default::default()
            }),
            edges: vec![edge(number + 1), edge(number * 7 + 3)],
            ..Default::default()
        };
        space.remember_with(request).await.unwrap();
    }
}

fn request_of(seed: &str, explain: bool) -> v1::SpreadRequest {
    v1::SpreadRequest {
        seeds: vec![v1::Seed {
            id: seed.into(),
            activation: None,
        }],
        hops: 3,
        explain,
        ..Default::default()
    }
}

async fn spread(space: &SpaceClient, seed: &str, explain: bool) -> v1::SpreadResult {
    let result = space.spread(request_of(seed, explain)).await.unwrap();
    v1::SpreadResult {
        token: None,
        ..result
    }
}

async fn messages(rig: &Rig) -> f64 {
    total(rig, "engram_spread_sent_messages_sum ").await
}

async fn total(rig: &Rig, metric: &str) -> f64 {
    let mut sum = 0.0;
    for node in 0..NODES {
        let text = http_get(&rig.cluster.addresses(node).unwrap().http, "/metrics").await;
        let lines = text.lines();
        let mut values = lines.filter_map(|it| it.strip_prefix(metric));
        sum += values.next().map_or(0.0, |it| it.parse().unwrap());
    }
    sum
}

/// The space with a partition on each node, and one with a single partition.
async fn spaces(rig: &Rig) -> (SpaceClient, SpaceClient) {
    let client = rig.client.with_deadline(LIMIT);
    let request = v1::CreateSpaceRequest {
        name: "whole".into(),
        partitions: 1,
        replicas: 1,
        ..Default::default()
    };
    client.create_space(request).await.unwrap();
    (client.space(SPACE), client.space("whole"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_spread_asks_only_the_nodes_that_it_reaches() {
    let mut rig = rig(NODES, 1, &[]).await;
    let (space, whole) = spaces(&rig).await;
    let tags = ["", "{a}", "{b}", "{c}", "{d}", "{e}", "{f}"];
    for tag in tags {
        tokio::join!(fill(&space, tag), fill(&whole, tag));
    }
    let mut answers = Vec::new();
    for (tag, explain) in tags.into_iter().zip([false, true].into_iter().cycle()) {
        let (seed, before) = (format!("{tag}m5"), messages(&rig).await);
        let answer = spread(&space, &seed, explain).await;
        // A request and a reply, in each of four rounds, for each other node that is reached.
        let most = if tag.is_empty() { 16.0 } else { 8.0 };
        assert!(messages(&rig).await - before <= most, "{tag}");
        assert_eq!(answer, spread(&whole, &seed, explain).await);
        assert!(answer.activated.len() > 8);
        answers.push((seed, explain, answer));
    }

    rig.kill(2);
    let space = rig.client.space(SPACE);
    let unharmed = answers.iter().skip(1).map(async |(seed, explain, before)| {
        let answer = space.spread(request_of(seed, *explain)).await;
        answer
            .is_ok_and(|it| it.activated == before.activated && it.accounting == before.accounting)
    });
    let unharmed = futures::future::join_all(unharmed).await;
    assert!(
        unharmed.contains(&true) && unharmed.contains(&false),
        "{unharmed:?}"
    );
}

/// Imports memories `m0`, `m1` and so on, and associations between such numbers.
async fn import(space: &SpaceClient, memories: std::ops::Range<usize>, edges: &[(usize, usize)]) {
    let memory = |number| v1::Memory {
        id: format!("m{number}"),
        ..Default::default()
    };
    let edge = |(from, to): &(usize, usize)| v1::ImportEdge {
        from: format!("m{from}"),
        to: format!("m{to}"),
        relation: "near".into(),
        ..Default::default()
    };
    let mut importer = space.importer();
    importer
        .send(memories.map(memory).collect(), Vec::new())
        .await
        .unwrap();
    for batch in edges.chunks(1_000) {
        importer
            .send(Vec::new(), batch.iter().map(edge).collect())
            .await
            .unwrap();
    }
    importer.finish().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_spread_learns_to_send_few_bytes_and_sees_later_writes() {
    const MEMORIES: usize = 1_000;
    const HOPS: u32 = 16;
    const SPREADS: usize = 10;
    let rig = rig(NODES, 1, &[]).await;
    let (space, whole) = spaces(&rig).await;
    let import_both = async |memories: std::ops::Range<usize>, edges: Vec<(usize, usize)>| {
        tokio::join!(
            import(&space, memories.clone(), &edges),
            import(&whole, memories, &edges)
        );
    };
    let agree = async || {
        let request = v1::SpreadRequest {
            hops: HOPS,
            limit: 2_000,
            ..request_of("m5", false)
        };
        let (split, whole) = tokio::join!(space.spread(request.clone()), whole.spread(request));
        let (split, whole) = (split.unwrap(), whole.unwrap());
        assert_eq!(split.activated, whole.activated);
        assert_eq!(split.activated_total, whole.activated_total);
        split.activated_total
    };
    // Some associations lead to the memory that is written later.
    let edges = (0..MEMORIES * 10).map(|it| (it / 10, it * 37 % (MEMORIES + 1)));
    import_both(0..MEMORIES, edges.collect()).await;

    // From hop 4 on, each node sends to nearly all memories of the other two. By hash, that takes 19 bytes or more each.
    let bytes_max = ((HOPS as usize - 3) * 2 * MEMORIES * 13) as f64;
    rig.wait("the spreads kept sending hashes", async || {
        let before = total(&rig, "engram_spread_sent_bytes_sum ").await;
        for _ in 0..SPREADS {
            assert_eq!(agree().await, MEMORIES as u64);
        }
        let sent = total(&rig, "engram_spread_sent_bytes_sum ").await - before;
        (sent / (SPREADS as f64) < bytes_max).then_some(())
    })
    .await;

    // First beside the arrays, and then enough to have them built again.
    for new in [MEMORIES..MEMORIES + 3, MEMORIES + 3..MEMORIES + 400] {
        let edges = new
            .clone()
            .flat_map(|it| [(it % MEMORIES, it), (it, it / 2)]);
        import_both(new.clone(), edges.collect()).await;
        for _ in 0..SPREADS {
            assert_eq!(agree().await, new.end as u64);
        }
    }
}
