//! Transactions whose first statement names one node by a unique key, on several partitions.

use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_demo::harness::wait::until;

use super::wire::{BEGIN, COMMIT, Node, PULL_ALL, Wire, run};
use crate::hosts::http_get;
use crate::rig::LIMIT;

const COUNTER: &str = "engram_point_statements_total ";
const TALLY: &str = "MATCH (t:Tally) RETURN count(t), sum(t.n)";

async fn point_statements(node: &Node) -> u64 {
    let text = http_get(&node.cluster.addresses(0).unwrap().http, "/metrics").await;
    let count = text.lines().find_map(|it| it.strip_prefix(COUNTER));
    count.map_or(0, |it| it.parse().unwrap())
}

/// Runs the statement as a transaction of its own until it needs no snapshot, and returns how often.
async fn make_lone(node: &Node, wire: &mut Wire, text: &str) -> usize {
    let (before, mut times) = (point_statements(node).await, 0);
    let is_point = async || {
        for _ in 0..8 {
            let answers = wire.ask(&[BEGIN, &run(text), PULL_ALL, COMMIT]);
            assert!(answers[3].starts_with("SUCCESS"), "{answers:?}");
            times += 1;
        }
        (point_statements(node).await > before).then_some(())
    };
    let clock = os::seams(RocksOptions::default()).clock;
    (until(&*clock, LIMIT, "it asks every partition", is_point).await).unwrap();
    times
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_that_began_on_an_excerpt_can_go_on() {
    let node = Node::start(&[]).await;
    let request = engram_client::types::CreateSpaceRequest {
        name: "neo4j".into(),
        dimension: 2,
        partitions: 4,
        replicas: 1,
        ..Default::default()
    };
    let client = node.cluster.client_of(0).unwrap().with_deadline(LIMIT);
    client.create_space(request).await.unwrap();
    let mut wire = node.client();
    wire.query("CREATE CONSTRAINT FOR (t:Tally) REQUIRE t.key IS UNIQUE");
    wire.query("UNWIND range(1, 20) AS i CREATE (:Tally {_id: 't' + i, key: i, n: 0})");

    let add = "MERGE (t:Tally {key: 1}) SET t.n = t.n + 1";
    let times = make_lone(&node, &mut wire, add).await;
    let answers = wire.ask(&[BEGIN, &run(add), PULL_ALL, &run(TALLY), PULL_ALL, COMMIT]);
    let expected = format!("[20, {}]", times + 1);
    assert!(answers[4].starts_with(&expected), "{answers:?}");
    assert_eq!(wire.query(TALLY), expected);

    // The second statement would see what the first has missed.
    let find = "MATCH (t:Tally {key: 21}) SET t.n = 1";
    make_lone(&node, &mut wire, find).await;
    wire.ask(&[BEGIN, &run(find), PULL_ALL]);
    node.client()
        .query("CREATE (:Tally {_id: 't21', key: 21, n: 0})");
    let answers = wire.ask(&[&run(TALLY), PULL_ALL]);
    assert!(answers.concat().contains("Outdated"), "{answers:?}");

    // A transaction that only reads keeps its snapshot, however often its first statement was alone.
    let (mut wire, read) = (node.client(), "MATCH (t:Tally {key: 2}) RETURN t.n");
    for _ in 0..20 {
        wire.ask(&[BEGIN, &run(read), PULL_ALL, COMMIT]);
    }
    wire.ask(&[BEGIN, &run(read), PULL_ALL]);
    node.client().query("MATCH (t:Tally {key: 2}) SET t.n = 5");
    let answers = wire.ask(&[&run(read), PULL_ALL, COMMIT]);
    assert!(answers[1].starts_with("[0]"), "{answers:?}");
}
