//! Statements that run where the data is give the rows, the order and the errors of a node that has all of it.

use engram_client::{Query, SpaceClient, types as v1};

use super::support::Ask as _;

const GRAPH: &str = include_str!("../../../../simulation/src/fragments/graph.cypher");
pub const READS: &str = include_str!("../../../../simulation/src/fragments/reads.cypher");
/// A scan of all items is not short, and one of the even ones is.
const ITEMS: i64 = 300;

pub async fn fill(space: &SpaceClient) {
    fill_with(space, ITEMS).await;
}

async fn fill_with(space: &SpaceClient, items: i64) {
    for text in GRAPH.split("\n\n") {
        let query = Query::new(text).parameter("size", items);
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
pub async fn compare(spaces: &[SpaceClient], declined: impl AsyncFn() -> u64) {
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

/// The rounds that `PROFILE` shows for an operator.
fn rounds_of(plan: &[v1::PlanOperator], name: &str) -> Option<u64> {
    let details = &plan.iter().find(|it| it.name == name)?.details;
    details
        .strip_prefix("rounds: ")?
        .split_once(',')?
        .0
        .parse()
        .ok()
}

/// Compares the space `five` with `here`, which has one partition. `doors` gives a space through each node.
pub async fn compare_in_contexts(
    doors: impl Fn(&str) -> Vec<SpaceClient>,
    declined: impl AsyncFn() -> u64,
) {
    let both =
        |context: &str| ["here", "five"].map(|it| doors(&format!("{it}{context}")).remove(0));
    let compare_in = async |context: &str| {
        // The node of a scope's partition would send nothing.
        let mut remote = None;
        for space in doors(&format!("five{context}")) {
            let plan = space
                .run("PROFILE MATCH (n:Item) RETURN n.kind, count(*)")
                .await
                .plan;
            remote = remote.or((rounds_of(&plan, "Gather") > Some(0)).then_some(space));
        }
        let remote = remote.unwrap_or_else(|| panic!("no fragment runs in five{context}"));
        let [here, _] = both(context);
        compare(&[here, remote], &declined).await;
    };
    for space in both("") {
        fill(&space).await;
        space.create_tag("first").await.unwrap();
        space.create_branch("idea").await.unwrap();
        // The first time is far ahead. The second has passed, so its nodes are hidden until the sweep removes them.
        space
            .run("MATCH (n:Item) WHERE n.n < 9 SET n._expires_at = 4000000000000")
            .await;
        space
            .run("MATCH (n:Item) WHERE n.n % 20 = 12 SET n._expires_at = 1")
            .await;
    }
    for branch in both("@idea") {
        // It creates no relationship, whose id would name its branch.
        branch.forget("i4").await.unwrap();
        branch.run("MATCH (n:Item {n: 21}) DETACH DELETE n").await;
        branch
            .run("MATCH (n:Even)-[r:NEXT]->() WHERE n.n < 50 SET n.kind = 'new', r.cost = 7")
            .await;
    }
    for context in ["", "@idea", ":first"] {
        compare_in(context).await;
    }
    for (scope, items) in [("{ann}", 61), ("{bob}", 10)] {
        for space in both(scope) {
            fill_with(&space, items).await;
        }
    }
    for space in both("{ann}") {
        change(&space).await;
    }
    for space in both("") {
        // Neither scope shows these.
        let across = "MATCH (a {_id: '{ann}i3'}), (b {_id: '{bob}i3'}), (c {_id: 'i3'})
                      CREATE (a)-[:LIKES]->(b)-[:NEXT]->(a), (c)-[:JUMP]->(a)-[:JUMP]->(c)";
        space.run(across).await;
    }
    for context in ["{ann}", ""] {
        compare_in(context).await;
    }
}

/// Each row fills a page, and each page of a seed computes the earlier ones again. So the statement's node takes over.
pub async fn one_seed_gives_many_pages(space: &SpaceClient, declined: impl AsyncFn() -> u64) {
    const PAGES_MAX: u64 = 10;
    let text =
        "PROFILE MATCH (a:Item {n: 3}) UNWIND range(1, 60) AS i WITH i, $text + toString(i + a.n) AS text
                WITH i, text SKIP 1 RETURN count(*), sum(i), min(size(text))";
    let (query, before) = (
        Query::new(text).parameter("text", "x".repeat(800_000)),
        declined().await,
    );
    let answer = space.query(query).await.unwrap();
    assert_eq!(answer.rows, space.run("RETURN 59, 1829, 800001").await.rows);
    assert_eq!(declined().await, before + 1);
    let rounds = rounds_of(&answer.plan, "Network");
    assert!(
        rounds.is_some_and(|it| it <= PAGES_MAX + 4),
        "{:?}",
        answer.plan
    );
}

/// The seeks are no fragment, which would start again for each row. They share their rounds, as does what follows them.
pub async fn range_seeks_under_many_rows(here: &SpaceClient, space: &SpaceClient) {
    let text =
        "PROFILE UNWIND range(1, 100) AS n MATCH (a:Item) WHERE n <= a.n < n + 2 RETURN n, a.kind";
    let (expected, answer) = (here.run(text).await, space.run(text).await);
    assert_eq!((answer.rows.len(), &answer.rows), (200, &expected.rows));
    assert_eq!(
        rounds_of(&answer.plan, "Gather"),
        Some(1),
        "{:?}",
        answer.plan
    );
    let rounds = rounds_of(&answer.plan, "Network");
    assert!(rounds.is_some_and(|it| it <= 8), "{:?}", answer.plan);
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
