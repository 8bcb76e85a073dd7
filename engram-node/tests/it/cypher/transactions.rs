//! Transactions are serializable, and conflict only over what they read.

use engram_client::{Error, Outcome, SpaceClient};
use futures::future::join_all;
use serde_json::json;

use super::support::{Ask as _, Node, associate, create, dissociate, edge, memory};

const ACCOUNTS: &str = "
    CREATE (a:Account {_id: 'a', owner: 'Ann', balance: 50})-[:PAYS {sum: 1}]->(b:Account {_id: 'b', owner: 'Bob', balance: 50}),
           (:Bank {_id: 'c'})";

/// What a transaction does, what another commits meanwhile, and whether the first must then fail.
const RACES: &[(&str, &str, bool)] = &[
    // A lost update, of a node and of a relationship.
    (
        "MATCH (a {_id: 'a'}) SET a.balance = a.balance + 1",
        "MATCH (a {_id: 'a'}) SET a.balance = 0",
        true,
    ),
    (
        "MATCH ()-[r]->() SET r.sum = r.sum + 1",
        "MATCH ()-[r]->() SET r.sum = 5",
        true,
    ),
    (
        "MATCH ()-[r]->() SET r.sum = r._weight",
        "MATCH ()-[r]->() SET r._weight = 0.5",
        true,
    ),
    // Write skew.
    (
        "MATCH (n:Account) WITH sum(n.balance) AS all MATCH (a {_id: 'a'}) SET a.balance = all",
        "MATCH (b {_id: 'b'}) SET b.balance = 0",
        true,
    ),
    (
        "MATCH (c {_id: 'c'}) WHERE NOT c:Closed CREATE ()",
        "MATCH (c:Bank) SET c:Closed",
        true,
    ),
    // Phantoms.
    (
        "MERGE (:Account {owner: 'Cy'})",
        "MERGE (:Account {owner: 'Cy'})",
        true,
    ),
    (
        "MERGE (:Account {owner: 'Cy'})",
        "MATCH (c:Bank) SET c:Account, c.owner = 'Cy'",
        true,
    ),
    ("MERGE ({_id: 'd'})", "CREATE ({_id: 'd'})", true),
    ("CREATE ({_id: 'd'})", "CREATE ({_id: 'd'})", true),
    (
        "MATCH (n:Account) WITH count(n) AS n CREATE ({n: n})",
        "CREATE (:Account)",
        true,
    ),
    (
        "MATCH (n:Account WHERE n.balance > 90) WITH count(n) AS n CREATE ({n: n})",
        "CREATE (:Account {balance: 1.0 / 0.0})",
        true,
    ),
    (
        "MERGE (:Day {day: date('2024-01-01')})",
        "MERGE (:Day {day: date('2024-01-01')})",
        true,
    ),
    (
        "MATCH (a {_id: 'a'}), (c:Bank) MERGE (a)-[:AT]->(c)",
        "MATCH (a {_id: 'a'}), (c:Bank) MERGE (a)-[:AT]->(c)",
        true,
    ),
    (
        "MATCH (c:Bank) CREATE ({n: COUNT { (c)<--() }})",
        "MATCH (c:Bank) CREATE ()-[:AT]->(c)",
        true,
    ),
    (
        "CALL engram.weakComponents() YIELD component WITH max(component) AS n CREATE ({n: n})",
        "MATCH (a {_id: 'a'}), (c:Bank) CREATE (a)-[:AT]->(c)",
        true,
    ),
    // No relationship is left without an end, and none takes the place of another.
    (
        "MATCH (c:Bank) DELETE c",
        "MATCH (c:Bank) CREATE ()-[:AT]->(c)",
        true,
    ),
    (
        "MATCH (c:Bank) CREATE ()-[:AT]->(c)",
        "MATCH (c:Bank) DELETE c",
        true,
    ),
    (
        "MATCH ()-[r]->() SET r.x = 1",
        "MATCH ()-[r]->() DELETE r",
        true,
    ),
    (
        "MATCH (a)-->(b) CREATE (a)-[:OWES]->(b)",
        "MATCH (a)-->(b) CREATE (a)-[:OWES]->(b)",
        true,
    ),
    // A constraint and a duplicate, in both orders.
    (
        "CREATE (:Account {owner: 'Ann'})",
        "CREATE CONSTRAINT FOR (a:Account) REQUIRE a.owner IS UNIQUE",
        true,
    ),
    (
        "CREATE CONSTRAINT FOR (a:Account) REQUIRE a.owner IS UNIQUE",
        "CREATE (:Account {owner: 'Ann'})",
        true,
    ),
    // Independent.
    (
        "MATCH (a:Account {owner: 'Ann'}) SET a.balance = 1",
        "MATCH (b:Account {owner: 'Bob'}) SET b.balance = 2",
        false,
    ),
    (
        "MERGE (:Account {owner: 'Cy'})",
        "MERGE (:Account {owner: 'Di'})",
        false,
    ),
    ("CREATE (:Account)", "MATCH (n) DETACH DELETE n", false),
    (
        "MATCH (c:Bank) CREATE ()-[:AT]->(c)",
        "MATCH (c:Bank) CREATE ()-[:AT]->(c)",
        false,
    ),
    (
        "MATCH (a {_id: 'a'}), (c:Bank) MERGE (a)-[:AT]->(c)",
        "MATCH (b {_id: 'b'}), (c:Bank) MERGE (b)-[:AT]->(c)",
        false,
    ),
    (
        "MATCH ({_id: 'a'})-[r:PAYS]->() SET r.sum = 2",
        "MATCH (a {_id: 'a'}) CREATE (a)-[:AT]->()",
        false,
    ),
    ("MATCH (n) RETURN n", "MATCH (n) DETACH DELETE n", false),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_commit_fails_exactly_if_what_it_read_has_changed() {
    let node = Node::open().await;
    let whole = node.create("s").await;
    let four = create(&node, "four", 4, 1).await;
    let cases = RACES.iter().enumerate().flat_map(|(number, race)| {
        [
            (whole.scope(&number.to_string()), 1, race),
            (four.clone(), 4, race),
        ]
    });
    for (space, partitions, (first, second, conflicts)) in cases {
        if partitions > 1 {
            space
                .run("DROP CONSTRAINT constraint_Account_owner IF EXISTS")
                .await;
            space.run("MATCH (n) DETACH DELETE n").await;
        }
        space.run(ACCOUNTS).await;
        let transaction = space.begin().await.unwrap();
        transaction.run(first).await;
        space.run(second).await;
        let before = space.graph().await;
        let error = transaction.commit().await.err();
        let code = error.as_ref().map(|it| (it.code.as_str(), it.retryable));
        let expected = conflicts.then_some(("TRANSACTION_CONFLICT", true));
        assert_eq!(
            code, expected,
            "{first} | {second} | {partitions} partitions"
        );
        if *conflicts {
            assert_eq!(space.graph().await, before, "{first}");
        }
    }
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_keeps_its_snapshot_and_conflicts_with_other_calls() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space.run(ACCOUNTS).await;
    for call in 0..4 {
        let (transaction, before) = (space.begin().await.unwrap(), space.graph().await);
        match call {
            0 => associate(&space, edge("a", "PAYS", "b"), 0.5).await,
            1 => dissociate(&space, edge("a", "PAYS", "b")).await,
            2 => drop(space.remember(memory("c", &[], json!({}))).await.unwrap()),
            _ => drop(space.forget("c").await.unwrap()),
        }
        assert_eq!(transaction.graph().await, before);
        transaction.run("CREATE ()").await;
        let error = transaction.commit().await.expect_err("a conflict");
        assert_eq!(error.code, "TRANSACTION_CONFLICT", "call {call}");
    }
    node.close().await;
}

/// Runs racing statements and transactions through these clients of one space.
pub async fn racing_writers_lose_nothing(spaces: &[SpaceClient]) {
    const ROUNDS: usize = 5;
    spaces[0].run(ACCOUNTS).await;
    let writers = spaces.iter().map(|space| async move {
        for round in 0..ROUNDS {
            let merge =
                format!("MERGE (n:Round {{n: {round}}}) SET n.count = coalesce(n.count, 0) + 1");
            space.run(&merge).await;
            let transfer = space.transact(|transaction| async move {
                (transaction.query("MATCH (a {_id: 'a'}) SET a.balance = a.balance - 1")).await?;
                (transaction.query("MATCH (b {_id: 'b'}) SET b.balance = b.balance + 1")).await?;
                Ok::<_, Error>(())
            });
            Box::pin(transfer).await.unwrap();
            assert_eq!(
                space.one("MATCH (n:Account) RETURN sum(n.balance)").await,
                100
            );
        }
    });
    join_all(writers).await;
    let counts = spaces[0].column("MATCH (n:Round) RETURN n.count").await;
    assert_eq!(counts, json!(vec![spaces.len(); ROUNDS]));
    let balance = spaces[0].one("MATCH (b {_id: 'b'}) RETURN b.balance").await;
    assert_eq!(balance, 50 + ROUNDS * spaces.len());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn racing_writers_on_one_node_lose_nothing() {
    let node = Node::open().await;
    racing_writers_lose_nothing(&vec![node.create("s").await; 6]).await;
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn racing_statements_with_many_reads_lose_nothing() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space
        .run("UNWIND range(1, 100) AS i CREATE (:N {n: 0, gone: i, same: 1})-[:R {n: 0}]->()")
        .await;
    let step = "MATCH (a:N)-[r]->() SET a.n = a.n + 1, r.n = r.n + 1, a.gone = null, a.same = 2, a.same = 1";
    join_all([step; 6].map(|it| space.run(it))).await;
    let counts = space.rows("MATCH (a:N)-[r]->() RETURN properties(a), r.n, count(*)");
    assert_eq!(counts.await, json!([[{"n": 6, "same": 1}, 6, 100]]));
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollback_and_a_failed_statement_leave_nothing() {
    let node = Node::open().await;
    let space = node.create("s").await;
    let count = "MATCH (n) RETURN count(n)";
    let transaction = space.begin().await.unwrap();
    transaction.run("CREATE ()-[:R]->()").await;
    assert_eq!(transaction.one(count).await, 2);
    assert_eq!(space.one(count).await, 0);
    transaction.rollback().await.unwrap();
    for (wrong, code) in [
        ("RETURN (", "SYNTAX_ERROR"),
        ("UNWIND [1, 0] AS n CREATE ({x: 1 / n})", "ARITHMETIC_ERROR"),
        ("CREATE (a)-[:R]->() DELETE a", "CONSTRAINT_VIOLATED"),
    ] {
        assert_eq!(space.error(wrong).await.code, code);
        let transaction = space.begin().await.unwrap();
        transaction.run("CREATE ()").await;
        assert_eq!(transaction.error(wrong).await.code, code);
        assert!(transaction.commit().await.is_err());
    }
    assert_eq!(space.one(count).await, 0);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_commit_one_by_one() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space.run("CREATE (:Hub)").await;
    let chain = "MATCH (hub:Hub) UNWIND range(1, 10) AS n
                 CALL (hub, n) { MERGE (k:Kind {k: n % 2}) CREATE (hub)-[r:HAS]->(k) RETURN r } IN TRANSACTIONS OF 3 ROWS
                 RETURN count(DISTINCT r), count(DISTINCT endNode(r))";
    assert_eq!(space.rows(chain).await, json!([[10, 2]]));
    assert_eq!(
        space.one("MATCH (:Hub)-[r]->(:Kind) RETURN count(r)").await,
        10
    );

    let fails =
        "UNWIND [3, 2, 1, 0] AS n CALL (n) { CREATE (:N {x: 6 / n}) } IN TRANSACTIONS OF 2 ROWS";
    let error = space.error(fails).await;
    assert_eq!(error.code, "PARTLY_COMMITTED");
    assert_eq!((error.outcome, error.retryable), (Outcome::Unknown, false));
    let stored = space.column("MATCH (n:N) RETURN n.x ORDER BY n.x").await;
    assert_eq!(stored, json!([2, 3]));
    let transaction = space.begin().await.unwrap();
    assert_eq!(transaction.error(fails).await.outcome, Outcome::NotApplied);

    space
        .run("MATCH (n) CALL (n) { DETACH DELETE n } IN TRANSACTIONS OF 2 ROWS")
        .await;
    assert_eq!(space.graph().await, [json!([]), json!([])]);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn racing_batches_each_apply_once() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space.run("CREATE (:Counter {n: 0})").await;
    let count = "UNWIND range(1, 30) AS i
                 CALL (i) { MATCH (c:Counter) SET c.n = c.n + 1 CREATE (:Step {n: c.n}) } IN TRANSACTIONS OF 2 ROWS
                 RETURN count(i)";
    for response in join_all([count; 3].map(|it| space.run(it))).await {
        assert_eq!(response.changes["nodes_created"], 30);
    }
    let steps = space.column("MATCH (s:Step) RETURN s.n ORDER BY s.n").await;
    assert_eq!(steps, json!(Vec::from_iter(1..=90)));
    node.close().await;
}
