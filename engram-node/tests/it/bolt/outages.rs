//! What each door of a node says while other nodes are down. `jepsen` does the same for cut links.

use std::process::Command;
use std::time::{Duration, Instant};

use engram_bolt::packstream::encode;
use engram_client::{Client, Outcome, types as v1};
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_core::types::HashSlot;
use engram_cypher::{Map, Value};
use engram_demo::harness::wait::until;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::wire::{BEGIN, COMMIT, Node, PULL_ALL, run};
use crate::hosts::http_get;
use crate::rig::LIMIT;

const PROMPT: Duration = Duration::from_secs(5);
const UNAVAILABLE: &str = "Neo.TransientError.General.DatabaseUnavailable";
const SPACE: &str = "neo4j";

async fn wait(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let clock = os::seams(RocksOptions::default()).clock;
    let held = until(&*clock, LIMIT, what, async || holds().await.then_some(()));
    held.await.unwrap();
}

async fn is_ready(node: &Node, index: usize) -> bool {
    let address = &node.cluster.addresses(index).unwrap().http;
    http_get(address, "/readyz").await.contains(" 200 ")
}

/// Three nodes that all vote, with a space of three partitions.
async fn start(replicas: u32) -> Node {
    let node = Node::first_of(3, &[]).await;
    let client = node.cluster.client().unwrap().with_deadline(LIMIT);
    wait("not all nodes voted", async || {
        let serves = |it: &v1::Node| it.votes && it.liveness() == v1::node::Liveness::Alive;
        (client.nodes().await).is_ok_and(|all| all.len() == 3 && all.iter().all(serves))
    })
    .await;
    let create = format!("space create {SPACE} --dimension 2 --partitions 3 --replicas {replicas}");
    engram(&node, 0, &create).unwrap();
    for index in 0..3 {
        wait("a node was unready", async || is_ready(&node, index).await).await;
    }
    node
}

/// Runs the command line against one node. Returns what it printed.
fn engram(node: &Node, index: usize, line: &str) -> Result<String, String> {
    let output = Command::new(env!("CARGO_BIN_EXE_engram"))
        .args(line.split(' '))
        .args(["--endpoint", &node.cluster.addresses(index).unwrap().client])
        .output()
        .unwrap();
    match output.status.success() {
        true => Ok(String::from_utf8(output.stdout).unwrap()),
        false => Err(String::from_utf8(output.stderr).unwrap()),
    }
}

/// A client of the first node that makes one long attempt.
fn patient_client(node: &Node) -> Client {
    let builder = Client::builder().endpoint(&node.cluster.addresses(0).unwrap().client);
    let builder = builder.routing(false).retry_budget(0).deadline(LIMIT);
    builder.attempt_timeout(LIMIT).build().unwrap()
}

async fn promptly<T>(what: &str, call: impl Future<Output = T>) -> T {
    let began = Instant::now();
    let answer = Box::pin(call).await;
    assert!(began.elapsed() < PROMPT, "{what}: {:?}", began.elapsed());
    answer
}

fn routing_table(node: &Node) -> String {
    let extra = Map::from_iter([("db", Value::from(SPACE))]);
    let message = [&[0xB3, 0x66, 0xA0, 0x90], &*encode(&Value::Map(extra))].concat();
    node.client().ask(&[&message]).remove(0)
}

async fn count_over_http(node: &Node) -> String {
    let address = &node.cluster.addresses(0).unwrap().client;
    let body = format!(r#"{{"space":"{SPACE}","text":"MATCH (n) RETURN count(n)"}}"#);
    let request = format!(
        "POST /engram.v1.Cypher/Query HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n\
         content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = tokio::net::TcpStream::connect(address).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}

async fn every_door_refuses_promptly(node: &Node) {
    let (client, memory) = (patient_client(node), v1::Memory::default());
    let (space, id) = (client.space(SPACE), "c".to_owned());
    let other = v1::CreateSpaceRequest {
        name: "other".into(),
        dimension: 2,
        replicas: 1,
        ..Default::default()
    };
    let written = promptly("a write", space.remember(v1::Memory { id, ..memory })).await;
    let read = promptly("a read", space.get("a")).await;
    let created = promptly("a new space", client.create_space(other)).await;
    for error in [
        written.unwrap_err(),
        read.unwrap_err(),
        created.unwrap_err(),
    ] {
        assert!(error.retryable && error.leader_hint.is_none(), "{error:?}");
        assert_eq!(error.outcome, Outcome::NotApplied, "{error:?}");
    }
    let answer = promptly("HTTP", count_over_http(node)).await;
    assert!(
        answer.contains(" 503 ") && answer.contains(r#""retryable":true"#),
        "{answer}"
    );
    for text in ["MATCH (n) RETURN count(n)", "CREATE ()"] {
        let asked = async { node.client().ask(&[BEGIN, &run(text), PULL_ALL, COMMIT]) };
        let answers = promptly(text, asked).await.concat();
        assert!(answers.contains(UNAVAILABLE), "{answers}");
    }
    assert!(routing_table(node).contains(UNAVAILABLE));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_a_majority_says_so_within_seconds_on_every_door() {
    let mut node = start(3).await;
    node.client().query("CREATE ({_id: 'a'}), ({_id: 'b'})");
    engram(&node, 0, "get neo4j a b").unwrap();

    node.cluster.kill(1).unwrap();
    node.cluster.kill(2).unwrap();
    // It begins before the node knows.
    let early = async { node.client().ask(&[&run("MATCH (n) RETURN n"), PULL_ALL]) };
    let unready = async {
        assert!(early.await.concat().contains(UNAVAILABLE));
        wait("it stayed ready", async || !is_ready(&node, 0).await).await;
    };
    promptly("becoming unready", unready).await;
    every_door_refuses_promptly(&node).await;
    engram(&node, 0, "get neo4j a --stale").unwrap();
    engram(
        &node,
        0,
        "associate neo4j a b --relation r --durability local",
    )
    .unwrap();

    node.cluster.restart(1).await.unwrap();
    wait("it stayed unready", async || is_ready(&node, 0).await).await;
    let table = routing_table(&node);
    assert!(table.contains(&node.address), "{table}");
    assert_eq!(node.client().query("MATCH (n) RETURN count(n)"), "[2]");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_association_needs_a_majority_unless_its_writer_or_its_space_asks_for_less() {
    let node = start(3).await;
    let at_first = |line: &str| engram(&node, 0, line);
    at_first("space create open --dimension 2 --replicas 3 --allow-local-fallback").unwrap();
    for space in [SPACE, "open"] {
        for id in ["a", "b"] {
            at_first(&format!("remember {space} --id {id}")).unwrap();
        }
        at_first(&format!("associate {space} a b --relation r")).unwrap();
        at_first(&format!("get {space} a b")).unwrap();
    }
    let reinforce = "spread neo4j --seed a --reinforce 0.5 --stale --output json";
    let reinforced = || {
        let answer: serde_json::Value =
            serde_json::from_str(&at_first(reinforce).unwrap()).unwrap();
        answer["reinforced"].clone()
    };
    assert_eq!(reinforced(), 1);

    node.cluster.pause(1).unwrap();
    node.cluster.pause(2).unwrap();
    wait("it stayed ready", async || !is_ready(&node, 0).await).await;
    assert_eq!(reinforced(), 0);
    for line in [
        "associate neo4j a b --relation s",
        "strengthen neo4j a b --relation s",
        "dissociate neo4j a b --relation r",
        "associate neo4j{ann} a b --relation s",
        "associate open a b --relation s --durability majority",
    ] {
        let error = at_first(&format!("{line} --deadline 1s")).unwrap_err();
        // Which cause it names depends on where the primary was, and on whether the deadline
        // cuts off the client's last try.
        let causes = ["cannot reach a majority", "(NO_PRIMARY)", "It is unknown"];
        assert!(
            causes.iter().any(|it| error.contains(it)),
            "{line}: {error}"
        );
    }
    for line in [
        "associate neo4j a b --relation s --durability local",
        "associate open a b --relation s",
    ] {
        let answer = at_first(line).unwrap();
        assert!(answer.contains("on one replica"), "{line}: {answer}");
    }
    node.cluster.resume(1).unwrap();
    node.cluster.resume(2).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_is_found_by_id_or_key_while_another_partition_is_down() {
    let mut node = start(1).await;
    let client = node.cluster.client().unwrap().with_deadline(LIMIT);
    let mut wire = node.client();
    wire.query("CREATE CONSTRAINT FOR (p:Person) REQUIRE p.number IS UNIQUE");
    wire.query("UNWIND range(1, 24) AS i CREATE (:Person {_id: 'p' + i, number: i})");
    // A bulk load does not examine its rows, and the property takes the place of the id.
    engram(
        &node,
        0,
        "space create loaded --dimension 2 --partitions 3 --replicas 1",
    )
    .unwrap();
    let row = |it| v1::Memory {
        id: format!("m{it}"),
        properties: [("_id".to_owned(), serde_json::json!(format!("p{it}")).into())].into(),
        ..Default::default()
    };
    let mut load = crate::load::held(&client.space("loaded"), 1).await.unwrap();
    load.send((1..=24).map(row).collect(), Vec::new())
        .await
        .unwrap();
    load.commit(|_| {}).await.unwrap();

    let partitions = client.partitions(Some(SPACE)).await.unwrap();
    let lost = node.cluster.addresses(2).unwrap().node;
    let down = partitions.iter().find(|it| it.replicas[0].node == lost);
    let down = down.map(|it| it.slot_start..it.slot_end).unwrap();
    let is_down = |it: &u32| down.contains(&u32::from(HashSlot::of(&format!("p{it}")).0));
    let (lost, kept): (Vec<u32>, Vec<u32>) = (1..=24).partition(is_down);
    node.cluster.kill(2).unwrap();

    for index in [0, 1] {
        node.address = Node::bolt_address(&node.cluster, index);
        let mut wire = node.client();
        for number in &kept {
            let by_id = format!("MATCH (p {{_id: 'p{number}'}}) RETURN p.number");
            let by_key = format!("MATCH (p:Person {{number: {number}}}) RETURN p.number");
            for text in [by_id, by_key] {
                assert_eq!(wire.query(&text), format!("[{number}]"));
                let answers = wire.ask(&[BEGIN, &run(&text), PULL_ALL, COMMIT]);
                assert!(
                    answers[2].starts_with(&format!("[{number}]")),
                    "{answers:?}"
                );
                assert!(answers[3].starts_with("SUCCESS"), "{answers:?}");
            }
            let merge =
                format!("MERGE (p:Person {{number: {number}}}) SET p.seen = {index} RETURN p._id");
            assert_eq!(wire.query(&merge), format!("['p{number}']"));
        }
    }
    // What the lost partition has is never reported as absent, or created again.
    for text in [
        format!("MATCH (p {{_id: 'p{}'}}) RETURN p", lost[0]),
        format!("MERGE (p:Person {{number: {}}})", lost[0]),
    ] {
        let answers = node.client().ask(&[&run(&text), PULL_ALL]).concat();
        assert!(answers.contains(UNAVAILABLE), "{answers}");
    }
    let loaded = patient_client(&node).space("loaded");
    for number in 1..=3 {
        let query = engram_client::Query::new(format!("MATCH (p {{_id: 'p{number}'}}) RETURN p"));
        let error = Box::pin(loaded.query(query)).await.unwrap_err();
        assert_eq!(error.code, "PARTITION_UNAVAILABLE");
    }
}
