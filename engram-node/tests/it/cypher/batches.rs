//! `CALL { .. } IN TRANSACTIONS` gives what one transaction gives, also when rows share what they delete.

use serde_json::{Value, json};

use super::support::{Ask as _, Node};

const CHATS: &str = "UNWIND ['a', 'b'] AS chat CREATE (c:Chat {_id: chat}) WITH c, chat UNWIND range(1, 5) AS i \
                     CREATE (c)-[:HAS]->(:Message {_id: chat + i})";
const GRAPH: &str = "MATCH (n) OPTIONAL MATCH (n)-[r]->(m) RETURN n._id, labels(n), type(r), m._id \
                     ORDER BY n._id, m._id";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_later_batch_sees_what_an_earlier_one_deleted_as_deleted() {
    let node = Node::open().await;
    let whole = node.create("s").await;
    for space in [whole.clone(), whole.scope("ann")] {
        for (body, end) in [
            ("DETACH DELETE c, m", ""),
            ("DETACH DELETE p", "RETURN count(*)"),
            (
                "DETACH DELETE c",
                "RETURN c, m, r, elementId(c), c:Chat ORDER BY m._id",
            ),
            ("DETACH DELETE c", "MATCH (c)--(other) RETURN count(other)"),
            ("MATCH (c)-->(other) DETACH DELETE c, other", ""),
            ("DETACH DELETE c MERGE (:Chat {_id: 'a'})", ""),
            ("DELETE r", "RETURN type(r)"),
            ("UNWIND links AS it DELETE it", ""),
            (
                "FOREACH (it IN links | DELETE it) CREATE (c)-[:HAS]->(m)",
                "",
            ),
        ] {
            let mut outcomes: Vec<Value> = Vec::new();
            for batches in ["", "IN TRANSACTIONS OF 1 ROW", "IN TRANSACTIONS OF 2 ROWS"] {
                space.run("MATCH (n) DETACH DELETE n").await;
                space.run(CHATS).await;
                let text = format!(
                    "MATCH ()-[r]->() WITH collect(r) AS links MATCH p = (c:Chat)-[r:HAS]->(m) \
                     WITH * ORDER BY m._id CALL (links, p, c, r, m) {{ {body} }} {batches} {end}"
                );
                let answer = space.run(&text).await;
                let rows = format!("{:?}", answer.rows);
                outcomes.push(json!([answer.changes, rows, space.rows(GRAPH).await]));
                assert_eq!(outcomes.last(), outcomes.first(), "{text}");
            }
        }
        let late = "MATCH (c:Chat)-->(m) CALL (c) { SET c.n = 1 DETACH DELETE c } IN TRANSACTIONS OF 1 ROW";
        let error = space.error(late).await;
        assert!(error.message.contains("before the DELETE"), "{error:?}");
        space.run("MATCH (n) DETACH DELETE n").await;
    }
    node.close().await;
}
