//! Replies count towards the memory of statements, over Bolt, gRPC and HTTP/JSON alike.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use engram_client::Outcome;
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_demo::harness::wait::until;
use serde_json::{Value, json};

use super::wire::Node;
use crate::rig::LIMIT;

/// One statement may then take 40 MiB, and all together 80.
pub const MEMORY: &str = "--memory-limit-bytes=536870912";

/// Sends a statement over HTTP, and reads the reply up to its status.
fn send(node: &Node, text: &str) -> (TcpStream, String) {
    let address = &node.cluster.addresses(0).unwrap().client;
    let body = json!({"space": "neo4j", "text": text}).to_string();
    let request = format!(
        "POST /engram.v1.Cypher/Query HTTP/1.0\r\nhost: {address}\r\ncontent-type: application/json\r\n\
         content-length: {}\r\n\r\n{body}",
        body.len()
    );
    let (mut stream, mut start) = (TcpStream::connect(address).unwrap(), *b"HTTP/1.0 200");
    stream.write_all(request.as_bytes()).unwrap();
    stream.read_exact(&mut start).unwrap();
    (stream, String::from_utf8_lossy(&start[9..]).into_owned())
}

fn post(node: &Node, text: &str) -> Value {
    let mut reply = String::new();
    send(node, text).0.read_to_string(&mut reply).unwrap();
    serde_json::from_str(reply.split_once("\r\n\r\n").unwrap().1).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reply_that_exceeds_the_memory_of_its_statement_is_refused_and_changes_nothing() {
    let node = Node::start(&[MEMORY]).await;
    let mut wire = node.client();
    // Bolt encodes a date in a few bytes.
    let dates = wire.query("WITH date('1970-01-01') AS d RETURN [i IN range(1, 400000) | d]");
    assert!(dates.len() > 400_000);
    let space = node.cluster.client().unwrap().space("neo4j");
    for result in [
        "RETURN [i IN range(1, 400000) | date()]",
        "UNWIND range(1, 100000) AS i RETURN {i: i}",
        "RETURN [i IN range(1, 50000) | n]",
        // JSON writes six bytes for each of these characters.
        "RETURN reduce(text = '\\u0001', i IN range(1, 23) | text + text)",
    ] {
        let text = format!("CREATE (n) WITH n {result}");
        let error = space.query(text.as_str()).await.expect_err(result);
        assert!(error.message.contains("the reply needs"), "{error:?}");
        assert_eq!(error.outcome, Outcome::NotApplied);
        let refusal = post(&node, &text);
        assert_eq!(refusal["error"]["code"], "QUERY_LIMIT", "{result}");
    }
    assert_eq!(wire.query("MATCH (n) RETURN count(n)"), "[0]");

    let text = "RETURN [i IN range(1, 20000) | date('2030-01-01')], {a: [[], {}, null, ''], ``: -0.5}, true";
    let dates = vec![json!({"$date": "2030-01-01"}); 20_000];
    let values = json!([dates, {"a": [[], {}, null, ""], "": -0.5}, true]);
    assert_eq!(post(&node, text)["rows"], json!([{"values": values}]));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unread_reply_keeps_its_memory_until_its_client_goes() {
    let node = Node::start(&[MEMORY]).await;
    node.client().query("RETURN 1");
    let large = "WITH reduce(text = 'x', i IN range(1, 17) | text + text) AS text \
                 UNWIND range(1, 100) AS i RETURN text";
    let unread = (0..8).map(|_| send(&node, large));
    let unread = Vec::from_iter(unread.take_while(|(_, status)| status == "200"));
    assert!((1..8).contains(&unread.len()), "{}", unread.len());
    assert_eq!(node.client().query("RETURN 1"), "[1]");
    drop(unread);
    let clock = os::seams(RocksOptions::default()).clock;
    let is_served = async || (send(&node, large).1 == "200").then_some(());
    (until(&*clock, LIMIT, "the memory is still held", is_served).await).unwrap();
}
