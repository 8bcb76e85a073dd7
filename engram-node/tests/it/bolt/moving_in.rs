//! What drivers in other languages need: Bolt 4, WebSocket, `USE` and small ids.

use std::io::{Read as _, Write as _};

use engram_bolt::handshake::MAGIC;

use super::wire::{BEGIN, COMMIT, HELLO, Node, PULL_ALL, RESET, run};

#[tokio::test(flavor = "multi_thread")]
async fn bolt_4_has_no_element_ids_and_counts_local_seconds() {
    let node = Node::start(&[]).await;
    let mut wire = node.socket();
    assert_eq!(wire.offer([0, 2, 4, 4]), Some([0, 0, 4, 4]));
    assert!(wire.ask(&[HELLO])[0].starts_with("SUCCESS"));
    let mut record = |text: &str| {
        wire.send(&[&run(text), PULL_ALL]);
        [wire.message(), wire.message(), wire.message()][1]
            .take()
            .unwrap()
    };
    let time = record("RETURN datetime('1970-01-01T00:00:01+00:01')");
    assert_eq!(time, [0xB1, 0x71, 0x91, 0xB3, b'F', 1, 0, 60]);
    let node = record("CREATE (n:A {_id: 'named'}) SET n = {k: 1} RETURN n, 2");
    assert!(
        node.starts_with(&[0xB1, 0x71, 0x92, 0xB3, b'N']),
        "{node:?}"
    );
    assert!(
        node.ends_with(&[0x91, 0x81, b'A', 0xA1, 0x81, b'k', 1, 2]),
        "{node:?}"
    );
    let long = "RETURN [n IN range(1, 30000) | datetime('2031-07-01T10:00[Europe/Paris]')][-1], size(range(1, 9))";
    assert_eq!(
        wire.query(long),
        "[datetime('2031-07-01T10:00+02:00[Europe/Paris]'), 9]"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_listed_origin_gets_a_websocket() {
    let node = Node::start(&["--bolt-origins=http://app.example"]).await;
    let upgraded = |origin: &str| {
        let mut wire = node.socket();
        let headers = "Host: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13";
        write!(wire.0, "GET / HTTP/1.1\r\n{headers}\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n{origin}\r\n").unwrap();
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.extend(wire.read(1).unwrap());
        }
        (String::from_utf8_lossy(&head[9..12]).into_owned(), wire)
    };
    for origin in [
        "",
        "Origin: null\r\n",
        "Origin: http://app.example.other.example\r\n",
    ] {
        assert_eq!(upgraded(origin).0, "403", "{origin}");
    }
    let (status, mut wire) = upgraded("Origin: http://app.example\r\n");
    assert_eq!(status, "101");
    // One binary frame, with a mask of zeros.
    let frame = [
        &[0x82, 0x80 | 20, 0, 0, 0, 0][..],
        &MAGIC,
        &[0, 0, 4, 5],
        &[0; 12],
    ]
    .concat();
    wire.0.write_all(&frame).unwrap();
    let mut answer = [0; 6];
    wire.0.read_exact(&mut answer).unwrap();
    assert_eq!(answer, [0x82, 4, 0, 0, 4, 5]);
}

#[tokio::test(flavor = "multi_thread")]
async fn use_names_the_database_of_a_statement_or_a_transaction() {
    let node = Node::start(&[]).await;
    let mut wire = node.client();
    wire.query("CREATE DATABASE other");
    wire.query("USE other CREATE (:A)");
    let create = run("USE other CREATE (:A)");
    assert!(wire.ask(&[BEGIN, &create, PULL_ALL, COMMIT])[3].starts_with("SUCCESS"));
    let answers = wire.ask(&[BEGIN, &create, PULL_ALL, &run("CREATE (:A)"), PULL_ALL]);
    assert!(answers[3].contains("stays in the database"), "{answers:?}");
    wire.ask(&[RESET]);
    let inner =
        run("MATCH (n) DELETE n WITH 1 AS one CALL { USE other RETURN 2 AS two } RETURN two");
    assert!(wire.ask(&[&inner, PULL_ALL])[0].contains("one database"));
    wire.ask(&[RESET]);
    assert_eq!(wire.query("USE other MATCH (n) RETURN count(n)"), "[2]");
    assert_eq!(wire.query("MATCH (n) RETURN count(n)"), "[0]");
}
