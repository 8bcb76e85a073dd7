//! The handshake, pipelining, `RESET`, and the ends of a connection.

use std::io::Write as _;

use engram_bolt::packstream::encode;
use engram_cypher::{Map, Value};

use super::wire::{BEGIN, CLOSED, COMMIT, ENDLESS, HELLO, Node, PULL_ALL, PULL_ONE, RESET, run};

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_that_breaks_the_protocol_is_closed() {
    let node = Node::start(&[]).await;
    assert_eq!(node.socket().offer([0, 0, 0, 3]), Some([0; 4]));
    let mut http = node.socket();
    http.0.write_all(b"POST / HTTP/1.1\r\n\r\n").unwrap();
    assert_eq!(http.answer(), CLOSED);

    let answers = (node.anonymous()).ask(&[HELLO, &run("CREATE ()"), PULL_ALL]);
    assert!(answers[1].contains("Request.Invalid") && answers[2] == CLOSED);
    let answers = node.client().ask(&[COMMIT, RESET]);
    assert_eq!(answers, ["IGNORED", "SUCCESS {}"]);
    let answers = node.client().ask(&[COMMIT, BEGIN]);
    assert!(answers[0].contains("Request.Invalid") && answers[1] == CLOSED);

    let mut old = node.socket();
    assert_eq!(old.offer([0, 0, 0, 5]), Some([0, 0, 0, 5]));
    assert!(old.ask(&[HELLO])[0].contains("Neo4j/5.26.0 compatible (Engram)"));
    assert_eq!(old.query("MATCH (n) RETURN count(n)"), "[0]");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pipelined_transaction_ends_at_its_first_failure() {
    let node = Node::start(&[]).await;
    let (mut wire, create) = (node.client(), run("CREATE ()"));
    let answers = wire.ask(&[
        BEGIN,
        &create,
        PULL_ALL,
        &run("RETURN 1 / 0"),
        PULL_ALL,
        COMMIT,
    ]);
    assert!(answers[3].contains("ArithmeticError"), "{answers:?}");
    assert_eq!(answers[4..], ["IGNORED", "IGNORED"]);
    wire.ask(&[RESET]);
    let answers = wire.ask(&[BEGIN, &create, PULL_ALL, COMMIT]);
    assert!(
        answers[3].starts_with("SUCCESS {bookmark: 'engram:"),
        "{answers:?}"
    );
    assert_eq!(wire.query("MATCH (n) RETURN count(n)"), "[1]");
}

#[tokio::test(flavor = "multi_thread")]
async fn reset_and_a_closed_socket_end_a_running_statement() {
    let node = Node::start(&[]).await;
    let mut wire = node.client();
    // A `RESET` that arrives with the statement overtakes it.
    loop {
        wire.ask(&[BEGIN, &run("CREATE ()"), PULL_ALL]);
        wire.send(&[&run(ENDLESS), PULL_ALL]);
        node.client().query("RETURN 1");
        wire.send(&[RESET]);
        let answers = [wire.answer(), wire.answer(), wire.answer()];
        assert_eq!(answers[1..], ["IGNORED", "SUCCESS {}"]);
        if answers[0] != "IGNORED" {
            assert!(answers[0].contains("Transaction.Terminated"), "{answers:?}");
            break;
        }
    }
    // More than the node runs at once. Unless they are ended, they keep their places for longer than these wait.
    let limit = Value::Map(Map::from_iter([("tx_timeout", Value::Int(45_000))]));
    let begin = [&BEGIN[..2], &encode(&limit)].concat();
    for _ in 0..70 {
        let mut vanishing = node.client();
        vanishing.send(&[&run(ENDLESS), PULL_ALL]);
        // The statement has started by the time that another has run.
        wire.ask(&[&begin]);
        wire.query("RETURN 1");
        wire.ask(&[COMMIT]);
    }
    assert_eq!(wire.query("MATCH (n) RETURN count(n)"), "[0]");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopping_node_closes_its_connections_and_commits_none_of_their_transactions() {
    let mut node = Node::start(&[]).await;
    let [mut idle, mut writing, mut reading] = [(); 3].map(|()| node.client());
    writing.ask(&[BEGIN, &run("CREATE ()"), PULL_ALL]);
    reading.ask(&[&run("UNWIND [1, 2] AS n RETURN n"), PULL_ONE]);
    let mut silent = node.socket();
    node.cluster.stop(0).await.unwrap();
    for wire in [&mut idle, &mut writing, &mut reading, &mut silent] {
        assert_eq!(wire.answer(), CLOSED);
    }
    node.cluster.restart(0).await.unwrap();
    let count = [
        "query",
        "neo4j",
        "MATCH (n) RETURN count(n) = 0 AS is_empty",
    ];
    let output = crate::rig::command(&node.cluster, &count).output().unwrap();
    assert!(
        String::from_utf8_lossy(&output.stdout).contains("true"),
        "{output:?}"
    );
}
