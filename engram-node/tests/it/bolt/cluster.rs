//! Three nodes with one partition each: routing tables, contenders for a record, and a lock whose home is down.

use engram_bolt::packstream::encode;
use engram_client::{Client, types as v1};
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_core::types::HashSlot;
use engram_cypher::{Map, Value};
use engram_demo::harness::wait::until;

use super::wire::{BEGIN, COMMIT, Node, PULL_ALL, run};
use crate::hosts::http_get;
use crate::rig::LIMIT;

const NODES: usize = 3;

/// Sends the next client to this node.
fn turn_to(node: &mut Node, index: usize) {
    node.address = Node::bolt_address(&node.cluster, index);
}

fn id_in(partition: &v1::Partition) -> String {
    let slots = partition.slot_start..partition.slot_end;
    let mut ids = (0..1_000).map(|number| format!("n{number}"));
    ids.find(|id| slots.contains(&u32::from(HashSlot::of(id).0)))
        .unwrap()
}

fn every_node_with_a_replica_is_routed_to(node: &Node) {
    // Each node is a router. One with a replica is a reader and a writer too.
    for (database, expected) in [("neo4j", 3 * NODES), ("neo4j{ann}", NODES + 2)] {
        let extra = Map::from_iter([("db", Value::from(database))]);
        let message = [&[0xB3, 0x66, 0xA0, 0x90], &*encode(&Value::Map(extra))].concat();
        let table = node.client().ask(&[&message]).remove(0);
        assert_eq!(table.matches("127.0.0.1:").count(), expected, "{table}");
    }
}

fn contenders_on_all_nodes_lose_no_write(node: &mut Node) {
    node.client().query("CREATE (:Hub {_id: 'hub', n: 0})");
    std::thread::scope(|threads| {
        for index in 0..2 * NODES {
            turn_to(node, index % NODES);
            let mut wire = node.client();
            threads.spawn(move || {
                for _ in 0..4 {
                    wire.query("MATCH (h {_id: 'hub'}) SET h.n = h.n + 1 CREATE (h)-[:R]->()");
                }
            });
        }
    });
    let counts = node
        .client()
        .query("MATCH (h:Hub)-[r]->() RETURN h.n, count(r)");
    assert_eq!(counts, "[24, 24]");
}

/// The nodes must not have had a hold yet.
async fn a_repeated_transaction_pauses_the_writers_of_other_nodes(node: &Node) {
    let audit = run("MATCH (a:Account) WITH count(a) AS n
        UNWIND range(1, 30) AS i CREATE (:Audit {_id: 'audit' + i, n: n})");
    let mut wire = node.client();
    wire.ask(&[BEGIN, &audit, PULL_ALL]);
    node.client().query("CREATE (:Account)");
    let answers = wire.ask(&[COMMIT]);
    assert!(answers[0].contains("Outdated"), "{answers:?}");
    let answers = node.client().ask(&[BEGIN, &audit, PULL_ALL, COMMIT]);
    assert!(answers[3].starts_with("SUCCESS"), "{answers:?}");

    let text = http_get(&node.cluster.addresses(1).unwrap().http, "/metrics").await;
    let has_counted = |name: &str| {
        text.lines()
            .any(|it| it.starts_with(name) && !it.ends_with(" 0"))
    };
    assert!(has_counted("engram_holds_total"));
    assert!(
        !has_counted("engram_held_writes_total"),
        "its own commit was held"
    );
}

/// The sequence of the partition that has this id.
async fn sequence_at(client: &Client, id: &str) -> u64 {
    let request = v1::GetRequest {
        ids: vec![id.to_owned()],
        consistency: v1::Consistency::Stale.into(),
        ..Default::default()
    };
    let answer = Box::pin(client.space("neo4j").get_with(request))
        .await
        .unwrap();
    answer.token.unwrap().positions[0].sequence
}

/// Pauses the home of a transaction, and then its coordinator. Returns the overdue locks, of which there are none if the
/// coordinator has released its lock first.
async fn strand_a_lock(node: &mut Node, partitions: &[v1::Partition]) -> Vec<v1::OverdueLock> {
    let index_of = |at: usize| node.cluster.index_of(partitions[at].replicas[0].node);
    let [home, other, coordinator] = [0, 1, 2].map(index_of).map(Option::unwrap);
    turn_to(node, coordinator);
    let (mut wire, client) = (node.client(), node.cluster.client_of(other).unwrap());
    let (first, second) = (id_in(&partitions[0]), id_in(&partitions[1]));
    let create = format!("CREATE (:Part {{_id: '{first}'}}), (:Part {{_id: '{second}'}})");
    wire.ask(&[BEGIN, &run(&create), PULL_ALL]);
    let prepared = sequence_at(&client, &second).await + 1;
    node.cluster.pause(home).unwrap();
    wire.send(&[COMMIT]);
    let clock = os::seams(RocksOptions::default()).clock;
    let locked = async || (sequence_at(&client, &second).await >= prepared).then_some(());
    until(&*clock, LIMIT, "no part was prepared", locked)
        .await
        .unwrap();
    node.cluster.pause(coordinator).unwrap();
    let overdue = async || {
        let locks = client.overdue_locks().await.ok()?;
        (!locks.is_empty() || sequence_at(&client, &second).await > prepared).then_some(locks)
    };
    let locks = until(&*clock, LIMIT, "no lock was overdue", overdue)
        .await
        .unwrap();

    node.cluster.resume(home).unwrap();
    let recovered = async || client.overdue_locks().await.ok().filter(Vec::is_empty);
    until(&*clock, LIMIT, "the lock stayed", recovered)
        .await
        .unwrap();
    node.cluster.resume(coordinator).unwrap();
    let answer = wire.answer();
    let expected = if answer.starts_with("SUCCESS") {
        "[2]"
    } else {
        "[0]"
    };
    let parts = node
        .client()
        .query("MATCH (n:Part) DELETE n RETURN count(*)");
    assert_eq!(parts, expected, "{answer}");
    locks
}

async fn a_lock_is_listed_until_its_home_returns(node: &mut Node, partitions: &[v1::Partition]) {
    for _ in 0..5 {
        if let Some(lock) = Box::pin(strand_a_lock(node, partitions)).await.pop() {
            assert_eq!(lock.partition, partitions[1].id);
            assert_eq!(lock.deciding_partition, partitions[0].id);
            return;
        }
    }
    panic!("each lock ended without its home");
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_serve_one_graph() {
    let mut node = Node::first_of(NODES, &[]).await;
    let client = node.cluster.client().unwrap().with_deadline(LIMIT);
    let clock = os::seams(RocksOptions::default()).clock;
    let alive = async || (client.status().await.ok()?.nodes_alive == NODES as u32).then_some(());
    until(&*clock, LIMIT, "not all nodes were alive", alive)
        .await
        .unwrap();
    let request = v1::CreateSpaceRequest {
        name: "neo4j".into(),
        dimension: 2,
        partitions: NODES as u32,
        replicas: 1,
        ..Default::default()
    };
    client.create_space(request).await.unwrap();
    a_repeated_transaction_pauses_the_writers_of_other_nodes(&node).await;
    every_node_with_a_replica_is_routed_to(&node);
    let partitions = client.partitions(Some("neo4j")).await.unwrap();
    a_lock_is_listed_until_its_home_returns(&mut node, &partitions).await;
    contenders_on_all_nodes_lose_no_write(&mut node);
}
