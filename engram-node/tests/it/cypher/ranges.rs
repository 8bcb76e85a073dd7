//! Ranges, distances and boxes from declared indexes. Each answer is compared with that of a scan.

use engram_client::{SpaceClient, types as v1};
use serde_json::Value;

use super::support::{Ask, Node, create};

/// Enough for an index, with points on both sides of the 180th meridian.
const FILL: &str = "
    UNWIND range(0, 1199) AS k
    WITH k, {k: k, text: 'item ' + k, day: date('2024-01-01') + duration({days: k}),
             at: datetime({epochSeconds: 3600 * k, timezone: ['+14:00', 'America/Lima'][k % 2]}),
             place: point({longitude: 178 + k % 40 / 10.0, latitude: k / 40 / 10.0})} AS values
    CREATE (n:Event {_id: 'n' + k})-[r:SEEN]->(n) SET n += values, r = values";

/// Conditions on a node or a relationship `x`, in which `k` is a number of the row.
const CONDITIONS: [&str; 7] = [
    "datetime({epochSeconds: 3600 * k}) <= x.at < datetime({epochSeconds: 3600 * (k + 3)})",
    "x.day = date('2024-01-01') + duration({days: k})",
    "x.day > date('2024-01-01') + duration({days: 1190 - k % 5})",
    "k < x.k <= k + 2.5",
    "x.text STARTS WITH 'item ' + (100 + k % 10)",
    "point.distance(point({longitude: 180, latitude: k % 3}), x.place) < 12000",
    "point.withinBBox(x.place, point({longitude: 179.85, latitude: 0}), point({longitude: -179.85, latitude: k % 2 / 5.0}))",
];

const PATTERNS: [&str; 2] = ["(x:Event)", "()-[x:SEEN]->()"];

fn cases() -> impl Iterator<Item = (&'static str, &'static str)> {
    (PATTERNS.into_iter()).flat_map(|pattern| CONDITIONS.map(|it| (pattern, it)))
}

pub async fn fill(space: &SpaceClient) {
    for on in ["(x:Event)", "()-[x:SEEN]-()"] {
        for key in ["k", "text", "day", "at"] {
            space
                .run(&format!("CREATE INDEX FOR {on} ON x.{key}"))
                .await;
        }
        space
            .run(&format!("CREATE POINT INDEX FOR {on} ON x.place"))
            .await;
    }
    space.run(FILL).await;
}

/// The rows in the order in which they come, which must be the same on any layout.
pub async fn answers(reader: &impl Ask) -> Vec<Value> {
    let mut answers = Vec::new();
    for (pattern, condition) in cases() {
        let matches = |condition: &str| {
            format!("UNWIND range(0, 990, 99) AS k MATCH {pattern} WHERE {condition} RETURN k, x.k")
        };
        let rows = reader.rows(&matches(condition)).await;
        let scanned = format!(
            "{} ORDER BY k, x.k",
            matches(&format!("coalesce({condition})"))
        );
        let mut sorted = rows.as_array().unwrap().clone();
        sorted.sort_by_key(|it| (it[0].as_i64(), it[1].as_i64()));
        assert!(!sorted.is_empty(), "{pattern} {condition}");
        assert_eq!(
            Value::from(sorted),
            reader.rows(&scanned).await,
            "{pattern} {condition}"
        );
        answers.push(rows);
    }
    answers
}

/// The rows that the first lookup or scan of a statement yields.
async fn candidates(space: &impl Ask, statement: &str) -> u64 {
    let plan = space.run(&format!("PROFILE {statement}")).await.plan;
    let is_source = |it: &&v1::PlanOperator| it.name.ends_with("Seek") || it.name.ends_with("Scan");
    plan.iter().find(is_source).and_then(|it| it.rows).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_index_finds_what_a_scan_finds_in_every_state() {
    let node = Node::open().await;
    let (space, split) = (node.create("s").await, create(&node, "split", 3, 1).await);
    fill(&space).await;
    fill(&split).await;
    let first = answers(&space).await;
    assert_eq!(answers(&split).await, first);
    for (pattern, condition) in cases() {
        let statement = format!("UNWIND [99] AS k MATCH {pattern} WHERE {condition} RETURN x");
        assert!(candidates(&space, &statement).await < 200, "{statement}");
    }
    let wide = "MATCH ()-[x:SEEN]->() WHERE x.k > 5 RETURN x";
    let narrow = wide.replace('5', "1195");
    assert_eq!(
        (
            candidates(&space, wide).await,
            candidates(&space, &narrow).await
        ),
        (1_200, 5)
    );

    // Each statement of a transaction decides anew, so none of them builds a table.
    let reader = space.begin().await.unwrap();
    let unindexed = "MATCH (x) WHERE x.day > date('2027-04-01') RETURN x";
    for _ in 0..10 {
        assert_eq!(candidates(&reader, unindexed).await, 1_200);
    }

    let past = space.as_of(&space.cursor().await.unwrap());
    let change = "MATCH (n:Event {k: 700})-[r]->(), (m:Event {k: 0}), (gone:Event {k: 1})
                  SET n.at = m.at, r.at = m.at, r.day = null REMOVE n.place DETACH DELETE gone";
    let writer = space.begin().await.unwrap();
    writer.run(change).await;
    assert_ne!(answers(&writer).await, first);
    writer.commit().await.unwrap();
    assert_ne!(answers(&space).await, first);
    assert_eq!(answers(&past).await, first);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_value_that_enters_a_range_conflicts_with_its_reader() {
    let node = Node::open().await;
    let space = node.create("s").await;
    fill(&space).await;
    answers(&space).await;
    for pattern in PATTERNS {
        let early = format!("UNWIND [date('2000-01-01')] AS d MATCH {pattern} WHERE x.day < d");
        assert_eq!(candidates(&space, &format!("{early} RETURN x")).await, 0);
        let overtaken = space.begin().await.unwrap();
        overtaken
            .run(&format!(
                "{early} WITH count(x) AS n CREATE (:Total {{n: n}})"
            ))
            .await;
        space
            .run(&format!(
                "MATCH {pattern} WHERE x.k = 9 SET x.day = date('1999-01-01')"
            ))
            .await;
        assert_eq!(
            overtaken.commit().await.unwrap_err().code,
            "TRANSACTION_CONFLICT"
        );
    }
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_update_of_many_hits_loses_no_other_write() {
    let node = Node::open().await;
    let space = node.create("s").await;
    fill(&space).await;
    answers(&space).await;
    for pattern in PATTERNS {
        let many = format!("MATCH {pattern} WHERE x.day < date('2024-08-01')");
        assert!(candidates(&space, &format!("{many} RETURN x")).await < 256);
        let overtaken = space.begin().await.unwrap();
        overtaken.run(&format!("{many} SET x.k = x.k + 1")).await;
        space
            .run(&format!("MATCH {pattern} WHERE x.k = 9 SET x.k = 5000"))
            .await;
        assert_eq!(
            overtaken.commit().await.unwrap_err().code,
            "TRANSACTION_CONFLICT"
        );
    }
    node.close().await;
}
