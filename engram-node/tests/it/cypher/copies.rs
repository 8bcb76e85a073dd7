//! Cypher's values and parallel relationships in every copy of a space.

use engram_client::{Registration, SpaceClient, types as v1};
use serde_json::json;

use super::support::{Ask as _, Node};

const CREATE: &str = "
    WITH {day: date('2024-02-29'), at: datetime('2024-03-31T03:30:00.000000001[Europe/Berlin]'),
          clock: localtime('23:59:59.5'), span: duration('P1M2DT3.5S'), place: point({x: 1.5, y: 2}),
          whole: 2.0, tenth: 0.1, tiny: 5e-324, infinite: -1.0 / 0.0, undefined: 0.0 / 0.0, large: 9223372036854775807,
          floats: [1.0, 0.30000000000000004], days: [date('2000-01-01')], none: [], text: '2024-02-29',
          map: {`$date`: '2024-02-29'}} AS values
    CREATE (a:A:B {_id: 'a', _content: 'first', _embedding: [1, 0], _confidence: 0.5}), (b {_id: 'b'}),
           (a)-[r:R]->(b), (a)-[s:R {_weight: 0.25}]->(b), (a)-[:R {n: 3}]->(b), (b)-[:R {_weight: 0}]->(b)
    SET a += values, s += values, r.n = 1";

/// Each kind of change, also of a relationship with an ordinal.
const CHANGES: [&str; 3] = [
    "MATCH (a:A)-[r {_weight: 0.25}]->() SET a.day = a.day + a.span, r.whole = 3.0 REMOVE r.tenth, a:B",
    "MATCH (a)-[r {n: 1}]->(b) DELETE r CREATE (a)-[:R {n: 4}]->(b), (b)-[:S]->(:C {_id: 'c'})",
    "MATCH ()-[r {n: 3}]->() SET r.n = 5",
];

async fn filled(node: &Node) -> SpaceClient {
    let space = node.create("s").await;
    space
        .run("CREATE CONSTRAINT one FOR (n:A) REQUIRE n.whole IS UNIQUE")
        .await;
    space.run(CREATE).await;
    space
}

async fn has_the_constraint(space: &SpaceClient) {
    let refused = space.error("CREATE (:A {whole: 2})").await;
    assert_eq!(refused.code, "CONSTRAINT_VIOLATED");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_past_a_branch_a_merge_and_a_restart_show_the_same() {
    let node = Node::open().await;
    let space = filled(&node).await;
    let first = space.graph().await;
    assert_eq!(first[0][0][2]["whole"].to_string(), "2.0");
    assert_eq!(first[0][0][2]["undefined"], json!({"$float": "NaN"}));
    assert_eq!(first[1].as_array().map(Vec::len), Some(4));
    let cursor = space.cursor().await.unwrap();
    space.create_branch("idea").await.unwrap();
    let branch = node.space("s@idea");
    has_the_constraint(&branch).await;
    for change in CHANGES {
        branch.run(change).await;
        assert_eq!(space.graph().await, first);
    }
    let changed = branch.graph().await;
    let request = v1::MergeRequest {
        source: "s@idea".into(),
        target: "s".into(),
        ..Default::default()
    };
    node.merge(request).await.unwrap();
    assert_eq!(space.graph().await, changed);
    let past = space.as_of(&cursor);
    assert_eq!(past.graph().await, first);
    assert_eq!(past.error("CREATE ()").await.code, "READ_ONLY_REVISION");

    let node = node.restart().await;
    for name in ["s", "s@idea"] {
        assert_eq!(node.space(name).graph().await, changed);
        has_the_constraint(&node.space(name)).await;
    }
    assert_eq!(node.space("s").as_of(&cursor).graph().await, first);
    node.command(&format!("revert s --to {cursor}"));
    assert_eq!(node.space("s").graph().await, first);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sync_carries_each_change_both_ways() {
    let (hub, device) = (Node::open().await, Node::open().await);
    let sides = [filled(&hub).await, device.space("s")];
    let sync = sides[1].sync();
    let registered = Box::pin(sync.register(&hub, Registration::new("laptop"))).await;
    registered.unwrap();
    Box::pin(sync.all(&hub)).await.unwrap();
    has_the_constraint(&sides[1]).await;
    let more = [
        "MATCH ()-[r {n: 5}]->() SET r.n = 6, r.day = date('2001-01-01')",
        "MATCH ()-[r {n: 6}]->() REMOVE r.day",
        "MATCH (b {_id: 'b'}) DETACH DELETE b",
    ];
    for (number, change) in CHANGES.into_iter().chain(more).enumerate() {
        let (writer, reader) = (&sides[number % 2], &sides[1 - number % 2]);
        assert!(!writer.run(change).await.changes.is_empty(), "{change}");
        let expected = writer.graph().await;
        Box::pin(sync.all(&hub)).await.unwrap();
        assert_eq!(reader.graph().await, expected, "{change}");
        assert_eq!(writer.graph().await, expected, "{change}");
    }
    device.close().await;
    hub.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_and_an_export_in_each_format_give_the_same_graph() {
    let node = Node::open().await;
    let expected = filled(&node).await.graph().await;
    for format in ["jsonl", "csv", "parquet", "graphml"] {
        node.command(&format!("export s --output-dir {format} --format {format}"));
        node.command(&format!("import {format} --create --from {format}"));
        assert_eq!(node.space(format).graph().await, expected, "{format}");
        has_the_constraint(&node.space(format)).await;
    }
    node.space("s").create_branch("idea").await.unwrap();
    let branch = node.space("s@idea");
    for change in CHANGES {
        branch.run(change).await;
    }
    let changed = branch.graph().await;
    let place = node.db.at("backups");
    node.command(&format!("backup create {} --space s", place.display()));
    node.drop_space("s@idea").await.unwrap();
    node.drop_space("s").await.unwrap();
    node.command(&format!("restore {} --space s", place.display()));
    assert_eq!(node.space("s").graph().await, expected);
    has_the_constraint(&node.space("s")).await;
    assert_eq!(branch.graph().await, changed);
    node.command("merge s@idea --into s");
    assert_eq!(node.space("s").graph().await, changed);
    node.close().await;
}
