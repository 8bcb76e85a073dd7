//! Statements that run where the data is give the rows, the order and the errors of a node that has all of it.

use engram_client::{Query, SpaceClient};

use super::support::Ask as _;

const GRAPH: &str = include_str!("../../../../simulation/src/fragments/graph.cypher");
const READS: &str = include_str!("../../../../simulation/src/fragments/reads.cypher");
/// A scan of all items is not short, and one of the even ones is.
const ITEMS: i64 = 300;

pub async fn fill(space: &SpaceClient) {
    for text in GRAPH.split("\n\n") {
        let query = Query::new(text).parameter("size", ITEMS);
        space.query(query).await.expect(text);
    }
}

/// Leaves relationships without their targets, and gives the bases of the columns a delta.
pub async fn change(space: &SpaceClient) {
    for id in ["i4", "i21", "i28", "t2"] {
        space.forget(id).await.unwrap();
    }
    let back =
        "CREATE (a:Item {_id: 'i21', n: 21, kind: 'back'})-[:JUMP]->(b:Even {_id: 'new', n: -5})
                WITH a, b MATCH (hub:Item {n: 3}) CREATE (hub)-[:LIKES]->(b)-[:NEXT]->(a)";
    space.run(back).await;
}

/// The first space is the reference. `declined` counts the fragments that the partitions have left to a statement's node,
/// which would hide their faults.
pub async fn compare(spaces: &[SpaceClient], declined: impl AsyncFn() -> f64) {
    let (sound, failing) = READS.split_once("// Rows that may fail.").unwrap();
    let ask = async |space: &SpaceClient, text: &str| space.query(text).await.map(|it| it.rows);
    for (reads, may_fail) in [(sound, false), (failing, true)] {
        let before = declined().await;
        for text in reads.trim().split("\n\n") {
            let expected = ask(&spaces[0], text).await;
            assert!(
                may_fail || expected.as_ref().is_ok_and(|it| !it.is_empty()),
                "{text}: {expected:?}"
            );
            for (number, space) in spaces.iter().enumerate().skip(1) {
                assert_eq!(ask(space, text).await, expected, "{text} in space {number}");
            }
            assert!(
                may_fail || declined().await == before,
                "{text} was declined"
            );
        }
        assert_eq!(declined().await > before, may_fail);
    }
}

/// The rows of one node fill more pages than a partition computes for one seed.
pub async fn one_seed_gives_many_pages(space: &SpaceClient) {
    let text =
        "MATCH (a:Item {n: 3}) UNWIND range(1, 60) AS i WITH i, $text + toString(i + a.n) AS text
                WITH i, text SKIP 1 RETURN count(*), sum(i), min(size(text))";
    let query = Query::new(text).parameter("text", "x".repeat(800_000));
    let expected = space.run("RETURN 59, 1829, 800001").await.rows;
    assert_eq!(space.query(query).await.unwrap().rows, expected);
}

/// `space` has partitions on other nodes.
pub async fn profile_shows_the_traffic(space: &SpaceClient) {
    let plan = space
        .run("PROFILE MATCH (n:Item) WHERE n.n % 2 = 1 RETURN n.kind, count(*)")
        .await
        .plan;
    let of = |name: &str| plan.iter().rfind(|it| it.name == name).expect(name);
    assert_eq!(of("NodeByLabelScan").rows, Some(ITEMS as u64));
    assert_eq!(of("Filter").rows, Some(ITEMS as u64 / 2));
    assert_eq!(of("Count").rows, Some(7));
    assert!(
        of("Gather").details.starts_with("rounds: 1, bytes: "),
        "{plan:?}"
    );
    assert!(
        of("Network").details.starts_with("rounds: 2, bytes: "),
        "{plan:?}"
    );
}
