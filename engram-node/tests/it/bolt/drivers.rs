//! What drivers and their programs conclude from the node's answers: a statement's type, the node's health, and
//! whether a database exists.

use engram_bolt::KEEP_ALIVE;
use engram_bolt::packstream::encode;
use engram_cypher::{Map, Value};

use super::wire::{BEGIN, ENDLESS, HELLO, LOGON, Node, PULL_ALL, RESET, run};

#[tokio::test(flavor = "multi_thread")]
async fn explain_and_profile_report_the_type_of_their_statement() {
    let node = Node::start(&[]).await;
    let mut wire = node.client();
    let mut kind = |text: &str| {
        let answers = wire.ask(&[&run(text), PULL_ALL]);
        let kind = answers[1].rsplit_once("type: '");
        let (_, rest) = kind.unwrap_or_else(|| panic!("{text}: {answers:?}"));
        rest.split('\'').next().unwrap().to_owned()
    };
    for (text, expected) in [
        ("MATCH (n) RETURN n.x", "r"),
        ("CALL db.labels()", "r"),
        ("SHOW INDEXES", "r"),
        ("SHOW DATABASES", "r"),
        ("CREATE (n) RETURN n.x", "rw"),
        ("MERGE (:A)", "w"),
        ("MATCH (n) SET n.x = 1 REMOVE n:A", "w"),
        ("FOREACH (i IN [1] | CREATE ())", "w"),
        ("CALL () { CREATE () } RETURN 1", "rw"),
        ("CALL () { CREATE () } IN TRANSACTIONS", "w"),
        ("RETURN 1 AS x UNION CREATE () RETURN 2 AS x", "rw"),
        (
            "CALL apoc.merge.node(['B'], {x: 1}) YIELD node RETURN 1",
            "rw",
        ),
        (
            "MATCH (n) CALL db.create.setNodeVectorProperty(n, 'v', [1.0])",
            "w",
        ),
        ("MATCH (n) DETACH DELETE n", "w"),
        ("CREATE INDEX i IF NOT EXISTS FOR (n:A) ON n.x", "s"),
        ("DROP INDEX i IF EXISTS", "s"),
        (
            "CREATE CONSTRAINT c IF NOT EXISTS FOR (n:A) REQUIRE n.x IS UNIQUE",
            "s",
        ),
        ("DROP CONSTRAINT c IF EXISTS", "s"),
        ("CREATE DATABASE other IF NOT EXISTS", "s"),
        ("DROP DATABASE other IF EXISTS", "s"),
    ] {
        for mode in ["EXPLAIN", "PROFILE", ""] {
            assert_eq!(kind(&format!("{mode} {text}")), expected, "{mode} {text}");
        }
    }
    // A transaction that may only read can ask too, and nothing runs.
    wire.query("CREATE ()");
    let read_only = encode(&Value::Map(Map::from_iter([("mode", Value::from("r"))])));
    let begin = [&BEGIN[..2], &read_only].concat();
    let answers = wire.ask(&[&begin, &run("EXPLAIN MATCH (n) DETACH DELETE n"), PULL_ALL]);
    assert!(answers[2].contains("type: 'w'"), "{answers:?}");
    assert_eq!(wire.query("MATCH (n) RETURN count(n)"), "[1]");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_is_told_how_long_to_wait_and_hears_from_a_busy_node() {
    let node = Node::start(&[]).await;
    let mut wire = node.anonymous();
    let greeting = &wire.ask(&[HELLO, LOGON])[0];
    let hint = "hints: {`connection.recv_timeout_seconds`: 20}";
    assert!(greeting.contains(hint), "{greeting}");
    wire.send(&[&run(ENDLESS), PULL_ALL]);
    assert_eq!(wire.read(4), Some(KEEP_ALIVE.repeat(2)));
    wire.send(&[RESET]);
    let answers = [wire.answer(), wire.answer(), wire.answer()];
    assert!(answers[0].contains("Transaction.Terminated"), "{answers:?}");
    assert_eq!(wire.query("RETURN 1"), "[1]");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_database_that_exists_has_a_routing_table() {
    let node = Node::start(&[]).await;
    let route = |database: Option<&str>| {
        let extra = Map::from_iter(database.map(|it| ("db", Value::from(it))));
        let message = [&[0xB3, 0x66, 0xA0, 0x90], &*encode(&Value::Map(extra))].concat();
        node.client().ask(&[&message]).remove(0)
    };
    node.client().query("CREATE DATABASE notes");
    let known = ["neo4j", "neo4j{ann}", "system", "notes", "notes{ann}"];
    for database in known.map(Some).into_iter().chain([None]) {
        let answer = route(database);
        assert!(
            answer.starts_with("SUCCESS {rt: "),
            "{database:?}: {answer}"
        );
    }
    for database in ["nots", "nots{ann}", "notes@draft", "notes:v1", "notes{"] {
        let answer = route(Some(database));
        let code = "Neo.ClientError.Database.DatabaseNotFound";
        assert!(answer.contains(code), "{database}: {answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_id_finds_the_older_of_two_nodes_whose_hashes_give_it() {
    let node = Node::start(&[]).await;
    let mut wire = node.client();
    // The hashes of the two element ids agree in their first 53 bits.
    let lookup = "MATCH (n) WHERE id(n) = 4658671205120465 RETURN n._id";
    wire.query("CREATE ({_id: '0b1eda966db2ba'})");
    assert_eq!(wire.query(lookup), "['0b1eda966db2ba']");
    wire.query("CREATE ({_id: '0170a25672ce07'})");
    assert_eq!(wire.query(lookup), "['0b1eda966db2ba']");
}
