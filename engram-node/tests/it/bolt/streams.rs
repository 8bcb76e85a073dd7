//! Results that are streamed: their size, slow readers, and the ways to end them.

use engram_bolt::packstream::encode;
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_cypher::{Map, Value};
use engram_demo::harness::wait::until;

use super::replies::MEMORY;
use super::wire::{BEGIN, COMMIT, Node, PULL_ALL, PULL_ONE, RESET, Wire, run};
use crate::rig::LIMIT;

const DISCARD_ALL: &[u8] = &[0xB1, 0x2F, 0xA1, 0x81, b'n', 0xFF];
const ENDLESS: &str = "UNWIND range(1, 1000000000000) AS i RETURN i";
const MORE: &str = "SUCCESS {has_more: true}";

/// The numbers from 1 to `last`, each with a text of 16 KiB.
fn wide(last: usize) -> Vec<u8> {
    run(&format!(
        "WITH reduce(text = 'x', i IN range(1, 14) | text + text) AS text UNWIND range(1, {last}) AS i RETURN i, text"
    ))
}

/// Reads the records of a `PULL` without keeping them, and returns their number and the summary.
fn count(wire: &mut Wire) -> (usize, String) {
    let mut records = 0;
    loop {
        match wire.message().expect("the connection stays open") {
            message if message[1] == 0x71 => records += 1,
            summary => return (records, String::from_utf8_lossy(&summary).into_owned()),
        }
    }
}

/// Whether the node had room for another stream, which then waits for its reader.
fn begins(wire: &mut Wire) -> bool {
    let answers = wire.ask(&[&run(ENDLESS), PULL_ONE]);
    if answers[0].starts_with("FAILURE") {
        assert!(answers[0].contains("TooManyRequests"), "{answers:?}");
        wire.ask(&[RESET]);
        return false;
    }
    assert_eq!(answers[1], format!("[1] {MORE}"));
    true
}

#[tokio::test(flavor = "multi_thread")]
async fn a_result_may_exceed_the_memory_of_all_statements_and_ends_with_its_error() {
    let node = Node::start(&[MEMORY]).await;
    let mut wire = node.client();
    wire.ask(&[&wide(6_000)]);
    wire.send(&[PULL_ALL]);
    let (records, summary) = count(&mut wire);
    assert!(
        records == 6_000 && summary.contains("bookmark"),
        "{summary}"
    );

    wire.ask(&[&run("UNWIND range(50000, 0, -1) AS i RETURN 1 / i")]);
    wire.send(&[PULL_ALL]);
    let (records, summary) = count(&mut wire);
    assert!(
        records > 0 && summary.contains("ArithmeticError"),
        "{summary}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_timeout_of_a_driver_ends_a_stream_that_it_keeps_reading() {
    let node = Node::start(&[]).await;
    let mut wire = node.client();
    wire.query("RETURN 1");
    let limit = Value::Map(Map::from_iter([("tx_timeout", Value::Int(1_000))]));
    let mut statement = run(ENDLESS);
    statement.pop();
    statement.extend(encode(&limit));
    wire.send(&[&statement, PULL_ALL]);
    let answers = [count(&mut wire).1, count(&mut wire).1].concat();
    assert!(answers.contains("TransactionTimedOut"), "{answers}");
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_readers_hold_up_only_their_statements_and_each_way_of_leaving_ends_one() {
    let node = Node::start(&[MEMORY]).await;
    let (mut slow, mut next) = (Vec::new(), node.client());
    while begins(&mut next) {
        slow.push(std::mem::replace(&mut next, node.client()));
    }
    assert_eq!(slow.len(), 20, "80 MiB have room for so many");
    assert_eq!(next.query("RETURN 1"), "[1]");
    assert_eq!(slow[0].ask(&[PULL_ONE]), [format!("[2] {MORE}")]);

    let clock = os::seams(RocksOptions::default()).clock;
    for way in ["discard", "reset", "reset while pulling", "close"] {
        let mut leaving = slow.remove(0);
        match way {
            "discard" => assert!(leaving.ask(&[DISCARD_ALL])[0].contains("bookmark")),
            "reset" => assert_eq!(leaving.ask(&[RESET]), ["SUCCESS {}"]),
            "reset while pulling" => {
                leaving.send(&[PULL_ALL]);
                leaving.message();
                leaving.send(&[RESET]);
                assert!(count(&mut leaving).1.contains("Terminated"));
                assert_eq!(leaving.answer(), "SUCCESS {}");
            }
            _ => leaving.0.shutdown(std::net::Shutdown::Both).unwrap(),
        }
        let has_room = async || begins(&mut next).then_some(());
        until(&*clock, LIMIT, way, has_room).await.unwrap();
        slow.push(std::mem::replace(&mut next, node.client()));
        assert!(!begins(&mut next));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_outlives_the_results_that_it_leaves_unread() {
    let node = Node::start(&[MEMORY]).await;
    let (mut wire, create) = (node.client(), run("CREATE ()"));
    let pull_first = [
        0xB1, 0x3F, 0xA2, 0x81, b'n', 0xFF, 0x83, b'q', b'i', b'd', 0,
    ];
    wire.ask(&[BEGIN, &wide(300), PULL_ONE, &create, PULL_ALL]);
    wire.send(&[&pull_first]);
    assert_eq!(count(&mut wire).0, 299);
    let endless = run(ENDLESS);
    let answers = wire.ask(&[&endless, DISCARD_ALL, &create, PULL_ALL, &endless, COMMIT]);
    assert!(answers[5].contains("bookmark"), "{answers:?}");
    assert_eq!(wire.query("MATCH (n) RETURN count(n)"), "[2]");

    let answers = wire.ask(&[BEGIN, &wide(6_000), &create]);
    assert!(
        answers[2].contains("before the next statement"),
        "{answers:?}"
    );
    wire.ask(&[RESET]);
    let profile = run("PROFILE UNWIND range(1, 100000) AS i RETURN i");
    assert!(wire.ask(&[&profile, DISCARD_ALL])[1].contains("rows: 100000"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_grpc_stream_ends_its_statement_and_unread_ones_stall_no_other_call() {
    let node = Node::start(&[MEMORY]).await;
    node.client().query("RETURN 1");
    let space = node.cluster.client().unwrap().space("neo4j");
    let text = "WITH reduce(text = 'x', i IN range(1, 14) | text + text) AS text \
                UNWIND range(1, 1000000000000) AS i RETURN text";
    let mut unread = Vec::new();
    for _ in 0..3 {
        unread.push(space.query_stream(text).await.unwrap());
    }
    let (mut slow, mut next) = (Vec::new(), node.client());
    while begins(&mut next) {
        slow.push(std::mem::replace(&mut next, node.client()));
    }
    assert_eq!(slow.len() + unread.len(), 20);
    space.query("RETURN 1").await.unwrap();
    unread.remove(0).next().await.unwrap().unwrap();
    let clock = os::seams(RocksOptions::default()).clock;
    let has_room = async || begins(&mut next).then_some(());
    (until(&*clock, LIMIT, "it still runs", has_room).await).unwrap();
}
