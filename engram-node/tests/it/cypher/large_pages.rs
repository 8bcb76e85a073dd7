//! Pages with enough rows to use mirrors, and to leave grouping to the statement's node, under the usual limits.

use engram_client::SpaceClient;
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_demo::harness::wait::until;

use super::support::Ask as _;
use crate::rig::LIMIT;

/// Each of 500 items leads to the next 50.
const GRAPH: [&str; 2] = [
    "UNWIND range(0, 499) AS n CREATE (:Item {n: n, score: n})",
    "MATCH (a:Item) WITH a ORDER BY a.n WITH collect(a) AS all
     UNWIND range(0, 499) AS n UNWIND range(1, 50) AS step
     WITH all[n] AS a, all[(n + step) % 500] AS b CREATE (a)-[:TO]->(b)",
];
const FAR_ENDS: &str = "MATCH (a:Item) OPTIONAL MATCH (a)-[:TO]->(b) RETURN sum(b.score)";

async fn assert_rows(space: &SpaceClient, text: &str, expected: &str) {
    let (found, expected) = (space.run(text).await, space.run(expected).await);
    assert_eq!(found.rows, expected.rows, "{text}");
}

/// The rounds and the bytes of an operator of a statement.
pub async fn traffic_of(space: &SpaceClient, text: &str, operator: &str) -> [u64; 2] {
    let plan = space.run(&format!("PROFILE {text}")).await.plan;
    let found = plan.iter().find(|it| it.name == operator).unwrap();
    let (rounds, bytes) = found.details.split_once(", bytes: ").unwrap();
    [rounds.trim_start_matches("rounds: "), bytes].map(|it| it.parse().unwrap())
}

/// The space has two partitions, each with one replica.
pub async fn fill(space: &SpaceClient) {
    for text in GRAPH {
        space.run(text).await;
    }
}

pub async fn far_ends_are_fetched_once_and_show_each_change(space: &SpaceClient) {
    // Each item is the far end of some edge in the other partition. A mirror needs the base that has these edges.
    let bytes = async || traffic_of(space, FAR_ENDS, "Network").await[1];
    let is_mirrored = async || (bytes().await < 500 * 16).then_some(());
    let clock = os::seams(RocksOptions::default()).clock;
    let mirrored = || until(&*clock, LIMIT, "the far ends still travel", &is_mirrored);
    mirrored().await.unwrap();
    assert_rows(space, FAR_ENDS, "RETURN 50 * 124750").await;
    space
        .run("MATCH (a:Item) WHERE a.n < 10 SET a.score = a.n + 1")
        .await;
    assert_rows(space, FAR_ENDS, "RETURN 50 * 124760").await;
    mirrored().await.unwrap();
    space
        .run("MATCH (a:Item) WHERE a.n < 10 REMOVE a.score")
        .await;
    assert_rows(space, FAR_ENDS, "RETURN 50 * 124705").await;
}

/// So few keys repeat that the partitions stop grouping. Item 498 has the first key of item 0.
pub async fn keys_that_repeat_late_are_counted_together(space: &SpaceClient) {
    let pairs = "MATCH (a:Item)-[:TO]->(b) WITH a.n * 500 + b.n AS pair";
    let text = format!("{pairs} RETURN count(DISTINCT pair), count(DISTINCT pair % (498 * 501))");
    let all = format!("{pairs} WITH collect(pair) AS all UNWIND all AS pair");
    assert_rows(space, &text, &text.replace(pairs, &all)).await;
    let text = format!("{pairs} RETURN pair % (498 * 501) AS key, count(*)");
    assert_rows(space, &text, &text.replace(pairs, &all)).await;
}

/// An id has no cell, so the projection runs row by row.
pub async fn subqueries_of_many_rows_share_their_rounds(space: &SpaceClient) {
    let rows = "MATCH (a:Item) WHERE a.n < 100 WITH a._id AS id, COUNT { (a)<--() } AS degree";
    let text = format!("{rows} RETURN count(id), sum(degree)");
    assert_rows(space, &text, "RETURN 100, 5000").await;
    // The index gives the rows in another order than that of their random ids.
    let [rounds, _] = traffic_of(space, &text, "Gather").await;
    assert!(rounds <= 3, "{rounds}");
}
