//! Reads on copies of other nodes' columns give the rows, the order and the errors of a node that has all data.

use engram_client::{Query, SpaceClient, types as v1};
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_demo::harness::wait::until;

use super::support::Ask as _;
use super::{layouts, pushdown};
use crate::rig::LIMIT;

const WALK: &str = "MATCH (a)<-[]-()-[]-(b) RETURN count(b.n)";

/// The reads that have run on copies so far.
pub trait Counter: AsyncFn() -> u64 {}

impl<F: AsyncFn() -> u64> Counter for F {}

async fn runs_on_copies(space: &SpaceClient, text: &str, reads: &impl Counter) -> bool {
    let before = reads().await;
    space.run(text).await;
    reads().await > before
}

async fn await_copies(space: &SpaceClient, reads: &impl Counter) {
    let has_them = async || runs_on_copies(space, WALK, reads).await.then_some(());
    let clock = os::seams(RocksOptions::default()).clock;
    let copied = until(&*clock, LIMIT, "no read ran on copies", has_them);
    copied.await.unwrap();
}

async fn compare(spaces: &[SpaceClient; 2], reads: &impl Counter) {
    await_copies(&spaces[1], reads).await;
    let before = reads().await;
    for text in pushdown::READS.trim().split("\n\n") {
        let ask = async |space: &SpaceClient| space.query(text).await.map(|it| it.rows);
        assert_eq!(ask(&spaces[1]).await, ask(&spaces[0]).await, "{text}");
    }
    assert!(reads().await > before + 20);
}

/// `open` gives the reference and the copied space, with a suffix to their names.
pub async fn copies_follow_writes_expiry_and_branches(
    open: impl Fn(&str) -> [SpaceClient; 2],
    reads: &impl Counter,
) {
    let spaces = open("");
    for space in &spaces {
        pushdown::fill(space).await;
    }
    assert!(!runs_on_copies(&spaces[1], WALK, reads).await);
    compare(&spaces, reads).await;
    for space in &spaces {
        space.create_branch("idea").await.unwrap();
        pushdown::change(space).await;
        space
            .run("MATCH (n:Item) WHERE n.n % 20 = 12 SET n._expires_at = 1")
            .await;
        space.run("MATCH (n:Item)-[r:NEXT]->() WHERE n.n % 30 = 5 SET n.kind = 'new', n:Even DELETE r").await;
    }
    compare(&spaces, reads).await;

    let branches = open("@idea");
    await_copies(&branches[1], reads).await;
    for branch in &branches {
        branch.run("MATCH (n:Item {n: 21}) DETACH DELETE n").await;
    }
    compare(&branches, reads).await;

    // No copy shows a purged node, also in a branch, which the purge changes without a command of its own.
    for space in &spaces {
        let purge = v1::ForgetRequest {
            id: "i9".into(),
            purge: true,
            ..Default::default()
        };
        space.forget_with(purge).await.unwrap();
    }
    let purged = "MATCH (n:Item) WHERE n.n + 0 = 9 RETURN count(n)";
    assert_eq!(spaces[1].one(purged).await, 0);
    let is_gone = async || (branches[1].one(purged).await == 0).then_some(());
    let clock = os::seams(RocksOptions::default()).clock;
    until(&*clock, LIMIT, "the branch kept the node", is_gone)
        .await
        .unwrap();
    await_copies(&branches[1], reads).await;
    assert_eq!(branches[1].one(purged).await, 0);

    // A scope, and a transaction that may write, read the partitions themselves.
    assert!(!runs_on_copies(&open("{ann}")[1], WALK, reads).await);
    let (before, transaction) = (reads().await, spaces[1].begin().await.unwrap());
    transaction.query(WALK).await.unwrap();
    assert_eq!(reads().await, before);
}

/// Columns have neither embeddings nor long values.
pub async fn what_copies_lack_comes_from_the_partitions(
    spaces: &[SpaceClient; 2],
    reads: &impl Counter,
) {
    let long = Query::new("MATCH (n:Even) WHERE n.n < 160 SET n.long = $text + n.n")
        .parameter("text", "x".repeat(40_000));
    for space in spaces {
        layouts::fill(space).await;
    }
    await_copies(&spaces[1], reads).await;
    layouts::compare(spaces).await;
    for space in spaces {
        space.query(long.clone()).await.unwrap();
    }
    await_copies(&spaces[1], reads).await;
    // The rows before the 33rd round would be enough to begin a stream.
    let streamed = spaces[1].query_stream("MATCH (n:Even) WHERE n.n < 160 RETURN n.long");
    let (mut stream, mut rows) = (Box::pin(streamed).await.unwrap(), 0);
    while let Some(part) = Box::pin(stream.next()).await.unwrap() {
        rows += part.rows.len();
    }
    assert_eq!(rows, 80);
    for (text, starts_again) in [
        (
            "MATCH (n:Even) WHERE n.n < 6 RETURN right(n.long, 3), n._embedding ORDER BY n.n",
            false,
        ),
        ("MATCH (n:Even) RETURN sum(size(n.long))", true),
        (
            "MATCH (n) RETURN max(vector.similarity.cosine(n._embedding, [1, 2]))",
            true,
        ),
    ] {
        assert_eq!(
            spaces[1].run(text).await.rows,
            spaces[0].run(text).await.rows,
            "{text}"
        );
        let plan = spaces[1].run(&format!("PROFILE {text}")).await.plan;
        assert_eq!(
            plan.iter().any(|it| it.name == "Network"),
            starts_again,
            "{text}"
        );
    }
}
