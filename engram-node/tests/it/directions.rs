//! Real processes: spreads in direction `in` and `both` against `out` spreads on the graphs that they follow.

use std::time::{SystemTime, UNIX_EPOCH};

use engram_client::types::neighbors_request::Direction;
use engram_client::{SpaceClient, types as v1};

use crate::rig::{Rig, command, rig};

const MEMORIES: u32 = 40;
/// Memories from here on are ends of associations, and do not exist.
const EXISTING: u32 = 37;

fn edge(from: u32, to: u32, relation: &str, weight: f64) -> v1::ImportEdge {
    v1::ImportEdge {
        from: format!("m{from}"),
        to: format!("m{to}"),
        relation: relation.into(),
        weight: Some(weight),
        confidence: None,
    }
}

/// Has cycles and loops. Opposite associations differ in their relation, so a space can hold the union.
fn graph() -> Vec<v1::ImportEdge> {
    let pairs = (0..MEMORIES).flat_map(|from| (0..MEMORIES).map(move |to| (from, to)));
    let joined = pairs.filter(|(from, to)| (from * 7 + to * to + from * to) % 11 == 0);
    let edges = joined.map(|(from, to)| {
        let relation = if from < to { "up" } else { "down" };
        edge(from, to, relation, f64::from(1 + (from + 3 * to) % 8) / 8.0)
    });
    edges.collect()
}

fn transposed() -> impl Iterator<Item = v1::ImportEdge> {
    graph().into_iter().map(|edge| v1::ImportEdge {
        from: edge.to.clone(),
        to: edge.from.clone(),
        ..edge
    })
}

async fn space(rig: &Rig, name: &str, partitions: u32, edges: Vec<v1::ImportEdge>) -> SpaceClient {
    let request = v1::CreateSpaceRequest {
        name: name.into(),
        dimension: 2,
        partitions,
        replicas: 1,
        ..Default::default()
    };
    rig.client.create_space(request).await.expect("created");
    let memory = |number: u32| v1::Memory {
        id: format!("m{number}"),
        embedding: vec![1.0, number as f32],
        labels: vec![format!("l{}", number % 5)],
        ..Default::default()
    };
    let space = rig.client.space(name);
    let mut importer = space.importer();
    let memories = (0..EXISTING).map(memory).collect();
    let mut reports = importer.send(memories, edges).await.expect("sent");
    reports.extend(importer.finish().await.expect("acknowledged"));
    assert!(reports.iter().all(|report| report.rejected.is_empty()));
    space
}

fn request(seeds: &[&str], direction: Direction) -> v1::SpreadRequest {
    let seed = |id: &&str| v1::Seed {
        id: (*id).to_owned(),
        activation: None,
    };
    v1::SpreadRequest {
        seeds: seeds.iter().map(seed).collect(),
        direction: direction.into(),
        explain: true,
        ..Default::default()
    }
}

fn variants() -> [v1::SpreadRequest; 4] {
    let plain = || request(&["m1", "m3", "m4", "m38"], Direction::Out);
    [
        plain(),
        v1::SpreadRequest {
            filter: r#"not label = "l2""#.into(),
            relations: vec!["down".into()],
            ..plain()
        },
        v1::SpreadRequest {
            hops: 5,
            threshold: 0.001,
            fan_limit: 2,
            refractory_hops: 1,
            relation_factors: [("down".to_owned(), 0.5)].into(),
            ..plain()
        },
        v1::SpreadRequest {
            nearest: Some(v1::NearestSeeds {
                query: Some(v1::nearest_seeds::Query::Like("m2".into())),
                count: 2,
                ..Default::default()
            }),
            ..plain()
        },
    ]
}

/// Without what depends on the space or names the direction.
async fn activations(space: &SpaceClient, request: v1::SpreadRequest) -> v1::SpreadResult {
    let mut result = space.spread(request).await.expect("a spread");
    (result.token, result.direction) = (None, 0);
    for memory in &mut result.activated {
        memory.path_reversed.clear();
    }
    result
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_direction_gives_the_bits_of_the_graph_that_it_follows_on_any_layout() {
    let rig = rig(2, 1, &[]).await;
    let layouts = [
        space(&rig, "one", 1, graph()).await,
        space(&rig, "five", 5, graph()).await,
    ];
    let added = transposed().filter(|edge| edge.from != edge.to);
    for (direction, name, edges) in [
        (Direction::In, "transposed", transposed().collect()),
        (Direction::Both, "union", added.chain(graph()).collect()),
    ] {
        let followed = space(&rig, name, 2, edges).await;
        for outward in variants() {
            let expected = activations(&followed, outward.clone()).await;
            assert!(expected.activated_total > 3, "{outward:?}");
            for layout in &layouts {
                let mut directed = outward.clone();
                directed.set_direction(direction);
                assert_eq!(activations(layout, directed).await, expected);
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paths_reinforcement_and_decay_use_the_stored_association() {
    let rig = rig(1, 1, &[]).await;
    let edges = vec![edge(1, 0, "calls", 0.5), edge(1, 2, "uses", 0.5)];
    let space = space(&rig, "code", 3, edges).await;

    let words = "spread code --seed m0 --direction both --explain";
    let words: Vec<&str> = words.split(' ').collect();
    let output = command(&rig.cluster, &words).output().expect("it runs");
    let shown: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let last = shown["activated"][2]["path"].as_array().expect("a path");
    let reversed: Vec<_> = last.iter().map(|step| &step["reversed"]).collect();
    assert_eq!(reversed, [false, true, false]);

    let mut aged = request(&["m0"], Direction::In);
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .expect("a time");
    aged.now_millis = Some(now.as_millis() as i64 + 1_000_000_000);
    let half_life_millis = 1_000;
    let law = v1::decay::Law::Exponential(v1::decay::Exponential { half_life_millis });
    assert_eq!(activations(&space, aged.clone()).await.activated_total, 2);
    aged.edge_decay = Some(v1::Decay { law: Some(law) });
    assert_eq!(activations(&space, aged).await.activated_total, 1);

    let mut reinforcing = request(&["m0"], Direction::In);
    reinforcing.reinforcement = Some(v1::Reinforcement::default());
    assert_eq!(activations(&space, reinforcing).await.reinforced, 1);
    let around = v1::NeighborsRequest {
        id: "m0".into(),
        direction: Direction::Both.into(),
        ..Default::default()
    };
    let edges = space.neighbors(around).await.expect("neighbors").edges;
    let is_stronger = |edge: &v1::Edge| edge.from == "m1" && edge.weight > 0.5;
    assert!(matches!(&*edges, [one] if is_stronger(one)), "{edges:?}");

    let mut pushed = request(&["m0"], Direction::In);
    pushed.set_mode(v1::SpreadMode::Async);
    let refused = space.spread(pushed).await.expect_err("refused");
    assert!(refused.message.contains("exact mode"), "{refused}");
}

async fn reaches(space: &SpaceClient, from: u32, to: u32) -> v1::ReachesResponse {
    let request = v1::ReachesRequest {
        from: format!("m{from}"),
        to: format!("m{to}"),
        relations: vec!["up".into()],
        ..Default::default()
    };
    space.reaches(request).await.expect("an answer")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_reachability_index_agrees_with_the_walk_and_is_never_stale() {
    let rig = rig(3, 3, &[]).await;
    drop(space(&rig, "reach", 4, graph()).await);
    let space = rig.cluster.client_of(0).expect("a client").space("reach");
    let indexed = async |from, to| {
        let look = async || Some(reaches(&space, from, to).await).filter(|it| it.indexed);
        rig.wait("no index was built", look).await
    };
    // Each association of this relation leads to a greater number.
    let mut reached = vec![std::collections::BTreeSet::new(); MEMORIES as usize];
    for from in (0..EXISTING).rev() {
        let targets = graph()
            .into_iter()
            .filter(|it| it.relation == "up" && it.from == format!("m{from}"));
        let targets = targets.map(|it| it.to[1..].parse::<usize>().expect("a number"));
        reached[from as usize] = targets
            .flat_map(|to| reached[to].clone())
            .chain([from])
            .collect();
    }
    for (from, to) in (0..MEMORIES)
        .step_by(6)
        .flat_map(|from| (0..MEMORIES).map(move |to| (from, to)))
    {
        let answer = indexed(from, to).await;
        assert_eq!(
            answer.reaches,
            reached[from as usize].contains(&to),
            "{from} to {to}"
        );
        assert_eq!(answer.missing.is_empty(), to < EXISTING);
    }

    let back = v1::EdgeRef {
        from: "m36".into(),
        to: "m0".into(),
        relation: "up".into(),
    };
    let request = v1::AssociateRequest {
        edge: Some(back),
        ..Default::default()
    };
    let before = space.cursor().await.expect("a cursor");
    space.associate(request).await.expect("stored");
    let walked = reaches(&space, 36, 0).await;
    assert_eq!((walked.reaches, walked.indexed), (true, false));
    assert!(indexed(36, 0).await.reaches);
    assert!(!reaches(&space.as_of(&before), 36, 0).await.reaches);
    space.forget("m0").await.expect("forgotten");
    assert_eq!(reaches(&space, 36, 0).await.missing, ["m0"]);
    for (to, exit) in [("m36", 0), ("m0", 1)] {
        let output = command(&rig.cluster, &["reaches", "reach", "m36", to]).output();
        assert_eq!(output.expect("it runs").status.code(), Some(exit));
    }
}
