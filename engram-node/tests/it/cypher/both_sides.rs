//! Relationships that both sides of a merge or a sync write at once.

use engram_client::SpaceClient;
use serde_json::json;

use super::support::{Ask as _, Node, associate, device_of, edge, evidence, merge, synced};

const PAIR: &str = "CREATE ({_id: 'a'}), ({_id: 'b'})";
const NUMBERS: &str = "MATCH ()-[r:R]->() RETURN r.n ORDER BY r.n";

/// Creates the first and the second relationship that this side knows of.
async fn create_two(side: &SpaceClient, first: usize) {
    for n in [first, first + 1] {
        let text =
            format!("MATCH (a {{_id: 'a'}}), (b {{_id: 'b'}}) CREATE (a)-[:R {{n: {n}}}]->(b)");
        side.run(&text).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_merge_keeps_the_relationships_of_each_side() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space.run(PAIR).await;
    for branch in ["one", "two"] {
        space.create_branch(branch).await.unwrap();
    }
    for (number, side) in ["s", "s@one", "s@two"].into_iter().enumerate() {
        create_two(&node.space(side), 2 * number).await;
    }
    let as_stored = "MATCH ()-[r:R]->() RETURN r.n";
    assert_eq!(node.space("s@two").column(as_stored).await, json!([4, 5]));
    for (source, target) in [("s@one", "s"), ("s@two", "s"), ("s", "s@one")] {
        merge(&node, source, target).await.unwrap();
    }
    assert_eq!(space.column(NUMBERS).await, json!([0, 1, 2, 3, 4, 5]));
    assert_eq!(node.space("s@one").graph().await, space.graph().await);
    assert_eq!(evidence(&space, "a", &["R"]).await[0], ("R".into(), 1.0));
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sync_keeps_the_relationships_of_each_side() {
    let hub = Node::open().await;
    hub.create("s").await.run(PAIR).await;
    let devices = [device_of(&hub, "one").await, device_of(&hub, "two").await];
    let sides = [&hub, &devices[0], &devices[1]].map(|it| it.space("s"));
    for (number, side) in sides.iter().enumerate() {
        create_two(side, 2 * number).await;
    }
    for number in [0, 1, 0] {
        synced(&devices[number], &hub).await;
    }
    for side in &sides {
        assert_eq!(side.column(NUMBERS).await, json!([0, 1, 2, 3, 4, 5]));
    }
    for node in devices.into_iter().chain([hub]) {
        node.close().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removing_a_property_on_several_sides_keeps_the_evidence() {
    let hub = Node::open().await;
    let create = "CREATE ({_id: 'a'})-[:R {x: 1, y: 1, z: 1}]->({_id: 'b'})";
    hub.create("s").await.run(create).await;
    let devices = [device_of(&hub, "one").await, device_of(&hub, "two").await];
    let sides = [&hub, &devices[0], &devices[1]].map(|it| it.space("s"));
    let sync_all = async || {
        for number in [0, 1, 0] {
            synced(&devices[number], &hub).await;
        }
    };
    associate(&sides[2], edge("a", "R", "b"), 1.0).await;
    sides[1].run("MATCH ()-[r]->() SET r.own = 1").await;
    for (side, change) in sides
        .iter()
        .zip(["SET r.z = 2", "REMOVE r.own", "REMOVE r.y"])
    {
        side.run(&format!("MATCH ()-[r]->() {change} REMOVE r.x"))
            .await;
    }
    sync_all().await;
    let properties = "MATCH ()-[r]->() RETURN properties(r)";
    for side in &sides {
        assert_eq!(evidence(side, "a", &[]).await, [("R".into(), 2.0)]);
        assert_eq!(side.one(properties).await, json!({"z": 2}));
    }

    // It does not weaken a deletion that follows it. Against another side's deletion, it is a conflict.
    sides[1].run("MATCH ()-[r]->() REMOVE r.z").await;
    sides[1].run("MATCH ()-[r]->() DELETE r").await;
    sync_all().await;
    for side in &sides {
        assert_eq!(side.column(properties).await, json!([]));
    }
    for node in devices.into_iter().chain([hub]) {
        node.close().await;
    }
}
