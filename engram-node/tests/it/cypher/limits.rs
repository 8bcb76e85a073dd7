//! Statements that would take too long or too much.

use std::time::Duration;

use engram_client::Outcome;
use futures::future::select_all;

use super::support::{Ask as _, Node};

const ENDLESS: [&str; 3] = [
    "MATCH (a:A), (b:B), (c:C), (d:A) WHERE a.n + b.n + c.n + d.n < 0 RETURN count(*)",
    "MATCH (a:Dense)-[r*]->() WHERE size(r) % 1000 = 999 RETURN count(*)",
    "CREATE (:Lost) WITH 1 AS one MATCH (a:A), (b:B), (c:C), (d:A) WHERE a.n + b.n + c.n + d.n < 0 RETURN count(*)",
];
/// As many as a node executes at once.
const STATEMENTS: usize = 64;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_endless_statement_ends_at_its_deadline_or_with_its_call() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space
        .run("UNWIND range(1, 500) AS n CREATE (:A:B:C {n: n})")
        .await;
    space.run("UNWIND range(1, 12) AS n CREATE (:Dense)").await;
    space
        .run("MATCH (a:Dense), (b:Dense) CREATE (a)-[:R]->(b)")
        .await;
    let hasty = node.with_deadline(Duration::from_millis(400)).space("s");
    for text in ENDLESS {
        let (error, _) = tokio::join!(hasty.error(text), space.run("CREATE (:Served)"));
        assert_eq!(
            error.kind,
            engram_client::ErrorKind::DeadlineExceeded,
            "{error:?}"
        );
    }

    // They take every place, for longer than the statement after them would wait.
    let endless = (0..STATEMENTS).map(|it| Box::pin(space.run(ENDLESS[it % ENDLESS.len()])));
    let is_full = async { while hasty.query("RETURN 1").await.is_ok() {} };
    tokio::select! {
        _ = select_all(endless) => panic!("one has ended"),
        _ = async { is_full.await; space.get("m").await.expect("other calls are served") } => {}
    }
    let patient = node.with_deadline(Duration::from_secs(30)).space("s");
    assert_eq!(patient.one("MATCH (n:Lost) RETURN count(n)").await, 0);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_too_large_is_refused_as_a_whole() {
    let node = Node::open().await;
    let space = node.create("s").await;
    let text = "WITH reduce(text = 'x', n IN range(1, 17) | text + text) AS text";
    for (statement, words) in [
        (
            format!("{text} CREATE () WITH text UNWIND range(1, 200) AS n RETURN text"),
            "the result has more",
        ),
        (
            format!("{text} UNWIND range(1, 4200) AS n CREATE ({{x: text}})"),
            "in the log",
        ),
        (
            format!("{text} CREATE (), ({{x: text + text + text}})"),
            "bytes",
        ),
        (
            format!("{text} CREATE ()-[:R {{x: text + text + text}}]->()"),
            "bytes",
        ),
        (
            "CREATE () RETURN size(range(1, 10000000000))".into(),
            "memory",
        ),
        (
            "CREATE () RETURN reduce(list = [], n IN range(1, 40) | [list])".into(),
            "nested",
        ),
        (
            "UNWIND range(0, 2000000) AS n CREATE ()".into(),
            "IN TRANSACTIONS",
        ),
    ] {
        let error = space.error(&statement).await;
        assert!(error.message.contains(words), "{statement}: {error:?}");
        assert_eq!(
            (error.outcome, error.retryable),
            (Outcome::NotApplied, false)
        );
    }
    assert_eq!(space.one("MATCH (n) RETURN count(n)").await, 0);
    // More than the operations of any other request.
    space
        .run("UNWIND range(1, 2000) AS n CREATE ()-[:R]->()")
        .await;
    assert_eq!(space.one("MATCH ()-->() RETURN count(*)").await, 2000);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_beyond_one_log_entry_commits_whole_or_not_at_all() {
    let node = Node::open().await;
    node.create("s").await;
    let space = node.with_deadline(Duration::from_secs(60)).space("s");
    let text = "WITH reduce(text = 'x', n IN range(1, 17) | text + text) AS text";
    space.run("CREATE (:Small {x: 'x'})").await;
    // Only the partition sees that the last piece makes this node too large.
    let wide = format!("{text} UNWIND range(1, 200) AS n CREATE (:Wide {{x: text}})");
    let grown = format!("{text} MATCH (n:Small) SET n.y = text");
    space.run(&grown).await;
    let refused = format!("{wide} WITH DISTINCT text MATCH (n:Small) SET n.z = text");
    assert_eq!(space.error(&refused).await.outcome, Outcome::NotApplied);
    assert_eq!(space.one("MATCH (n:Wide) RETURN count(n)").await, 0);
    space.run(&wide).await;
    assert_eq!(
        space.one("MATCH (n:Wide) RETURN sum(size(n.x))").await,
        200 << 17
    );

    let spokes =
        "MATCH (a:Wide), (b:Wide) WITH b LIMIT 33000 MATCH (hub:Small) CREATE (hub)-[:R]->(b)";
    space.run(spokes).await;
    assert_eq!(space.one("MATCH ()-->() RETURN count(*)").await, 33_000);
    space.run("MATCH (hub:Small) DETACH DELETE hub").await;
    space.run("CREATE (:Small)").await;
    assert_eq!(space.one("MATCH ()-->() RETURN count(*)").await, 0);
    node.close().await;
}
