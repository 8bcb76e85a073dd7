//! A small spread involves only the nodes that it reaches, and answers as one partition does.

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
    let mut sum = 0.0;
    for node in 0..NODES {
        let text = http_get(&rig.cluster.addresses(node).unwrap().http, "/metrics").await;
        let lines = text.lines();
        let mut values = lines.filter_map(|it| it.strip_prefix("engram_spread_sent_messages_sum "));
        sum += values.next().map_or(0.0, |it| it.parse().unwrap());
    }
    sum
}

#[tokio::test(flavor = "multi_thread")]
async fn a_spread_asks_only_the_nodes_that_it_reaches() {
    let mut rig = rig(NODES, 1, &[]).await;
    let client = rig.client.with_deadline(LIMIT);
    let request = v1::CreateSpaceRequest {
        name: "whole".into(),
        partitions: 1,
        replicas: 1,
        ..Default::default()
    };
    client.create_space(request).await.unwrap();
    let (space, whole) = (client.space(SPACE), client.space("whole"));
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
