//! Unique constraints against merges, syncs, restores and bulk loads: no success is silent about a broken one.

use engram_client::{Outcome, SpaceClient};
use serde_json::{Value, json};

use super::support::{Ask as _, Node, device_of, merge, synced};

const UNIQUE: &str = "CREATE CONSTRAINT one FOR (n:P) REQUIRE n.k IS UNIQUE";
const BOTH: &str = "CREATE CONSTRAINT one FOR (n:P) REQUIRE (n.k, n.l) IS UNIQUE";
const ON_EDGES: &str = "CREATE CONSTRAINT one FOR ()-[r:R]-() REQUIRE r.k IS UNIQUE";
const A: &str = "CREATE (:P {_id: 'a', k: 1})";
const B: &str = "CREATE (:P {_id: 'b', k: 1})";
const BROKEN: &str = r#""a" and "b" have k = 1, which the constraint one forbids"#;

/// Statements before the fork, on the parent and on the branch, and what a refusal of the merge names.
type Case = (
    &'static [&'static str],
    [&'static [&'static str]; 2],
    Option<&'static str>,
);

const MERGES: &[Case] = &[
    (&[UNIQUE], [&[A], &[B]], Some(r#""a" and "b""#)),
    (
        &[],
        [&[A, B], &[UNIQUE]],
        Some("have k = 1, which the constraint one"),
    ),
    (
        &[],
        [&[UNIQUE], &[A, B]],
        Some("have k = 1, which the constraint one"),
    ),
    (&[UNIQUE], [&[A], &["CREATE (:P {k: 1.0})"]], Some("k = 1")),
    (
        &[UNIQUE],
        [&["CREATE (:P {k: [1, 2]})"], &["CREATE (:P {k: [1.0, 2]})"]],
        Some("which the constraint one"),
    ),
    (
        &[UNIQUE],
        [&["CREATE (:P {k: [1, 2]})"], &["CREATE (:P {k: [1.5, 2]})"]],
        None,
    ),
    (
        &[UNIQUE],
        [&["CREATE (:P {k: date('2024-02-29')})"]; 2],
        Some("2024-02-29"),
    ),
    // Neither side has the pair of values by itself.
    (
        &[
            BOTH,
            "CREATE (:P {k: 1, l: 1}), (:P {_id: 'b', k: 2, l: 2})",
        ],
        [
            &["MATCH (b {_id: 'b'}) SET b.k = 1"],
            &["MATCH (b {_id: 'b'}) SET b.l = 1"],
        ],
        Some("k = 1 and l = 1"),
    ),
    (
        &[ON_EDGES],
        [
            &["CREATE ({_id: 'a'})-[:R {k: 1}]->({_id: 'b'})"],
            &["CREATE ({_id: 'c'})-[:R {k: 1}]->({_id: 'd'})"],
        ],
        Some(r#""a -> b" and "c -> d""#),
    ),
    (&[UNIQUE], [&[A], &[A]], None),
    (
        &[UNIQUE],
        [&[A], &["CREATE (:Q {k: 1}), (:P {k: 2}), (:P)"]],
        None,
    ),
    (&[UNIQUE], [&[A], &["DROP CONSTRAINT one", B]], None),
    (&[UNIQUE, A], [&[], &["MATCH (a:P) DELETE a", B]], None),
    (
        &[UNIQUE, A, "CREATE (:P {k: 2})"],
        [&[], &["MATCH (n:P) SET n.k = 3 - n.k"]],
        None,
    ),
    (
        &[ON_EDGES, "CREATE ()-[:R {k: 1}]->()"],
        [
            &[],
            &["MATCH ()-[r]->() DELETE r", "CREATE ()-[:R {k: 1}]->()"],
        ],
        None,
    ),
];

async fn run_all(space: &SpaceClient, statements: &[&str]) {
    for text in statements {
        space.run(text).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_merge_that_would_break_a_constraint_applies_nothing() {
    let node = Node::open().await;
    let cases = [1, 2]
        .into_iter()
        .flat_map(|partitions| MERGES.iter().map(move |it| (partitions, it)));
    for (number, (partitions, (shared, [ours, theirs], named))) in cases.enumerate() {
        let (name, branch) = (format!("s{number}"), format!("s{number}@idea"));
        let space = super::support::create(&node, &name, partitions, 1).await;
        run_all(&space, shared).await;
        space.create_branch("idea").await.unwrap();
        run_all(&space, ours).await;
        run_all(&node.space(&branch), theirs).await;
        let before = space.graph().await;
        let merged = merge(&node, &branch, &name).await;
        let Some(named) = named else {
            merged.unwrap_or_else(|error| panic!("case {number}: {error:?}"));
            continue;
        };
        for refused in [merged, merge(&node, &name, &branch).await] {
            let error = refused.expect_err(&name);
            assert_eq!(error.code, "CONSTRAINT_VIOLATED", "{error:?}");
            assert_eq!(error.outcome, Outcome::NotApplied);
            assert!(error.message.contains(named), "{error:?}");
        }
        assert_eq!(space.graph().await, before);
    }
    node.space("s0@idea").run("MATCH (b:P) SET b.k = 2").await;
    merge(&node, "s0@idea", "s0").await.unwrap();
    let values = "MATCH (n:P) RETURN n.k ORDER BY n.k";
    assert_eq!(node.space("s0").column(values).await, json!([1, 2]));
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_merge_checks_each_scope_against_its_own_constraints() {
    let node = Node::open().await;
    let space = super::support::create(&node, "s", 2, 1).await;
    space.scope("ann").run(UNIQUE).await;
    space.create_branch("idea").await.unwrap();
    let branch = node.space("s@idea");
    for scope in ["ann", "bob"] {
        space.scope(scope).run(A).await;
    }
    branch.scope("bob").run(B).await;
    merge(&node, "s@idea", "s").await.unwrap();
    branch.scope("ann").run(B).await;
    let error = merge(&node, "s@idea", "s").await.expect_err("refused");
    let named = r#""a" and "b" in the scope "ann""#;
    assert!(error.message.contains(named), "{error:?}");
    node.close().await;
}

fn answer(node: &Node, line: &str, exit: i32) -> Value {
    tokio::task::block_in_place(|| node.db.answer(line, exit))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sync_tells_of_duplicates_and_so_does_whatever_copies_them() {
    let hub = Node::open().await;
    let space = hub.create("s").await;
    space.run(UNIQUE).await;
    let device = device_of(&hub, "laptop").await;
    space.run(A).await;
    device.space("s").run(B).await;
    let pushed = Box::pin(device.space("s").sync().push(&hub)).await.unwrap();
    assert_eq!(pushed.duplicates, [BROKEN]);
    for _ in 0..2 {
        assert_eq!(synced(&device, &hub).await.duplicates, [BROKEN]);
    }
    let listed = "CALL engram.duplicates() YIELD constraint, scope, properties, first, second
                  RETURN constraint, scope, properties, first, second";
    let expected = json!([["one", null, {"k": 1}, "a", "b"]]);
    assert_eq!(space.rows(listed).await, expected);
    let cursor = space.cursor().await.unwrap();
    let place = hub.db.at("backups");
    hub.command(&format!("backup create {} --space s", place.display()));
    hub.command("export s --output-dir out --format jsonl");

    space.run("MATCH (b {_id: 'b'}) SET b.k = 2").await;
    assert!(synced(&device, &hub).await.duplicates.is_empty());
    device.close().await;

    let revert = format!("revert s --to {cursor}");
    let error = tokio::task::block_in_place(|| hub.db.error(&revert, 4));
    assert_eq!(error["code"], "CONSTRAINT_VIOLATED", "{error}");
    assert!(
        error["message"].as_str().unwrap().contains(BROKEN),
        "{error}"
    );
    let line = "import loaded --create out/memories-without-embedding.jsonl out/schemas.jsonl";
    let warnings = answer(&hub, line, 1)["warnings"].take();
    assert_eq!(warnings, json!([BROKEN]));
    assert_eq!(space.rows(listed).await, json!([]));
    let imported = answer(&hub, "import copy --create --from out", 1);
    assert_eq!(imported["warnings"], json!([BROKEN]));
    hub.drop_space("s").await.unwrap();
    let restored = answer(&hub, &format!("restore {} --space s", place.display()), 1);
    assert_eq!(restored["warnings"], json!([format!("space s: {BROKEN}")]));
    for name in ["loaded", "copy", "s"] {
        assert_eq!(hub.space(name).rows(listed).await, expected, "{name}");
    }
    hub.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_space_with_a_constraint_takes_no_bulk_load() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space.run(UNIQUE).await;
    assert!(crate::load::held(&space, 1).await.is_none());
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_with_stored_times_rejects_the_rows_that_break_a_constraint() {
    let node = Node::open().await;
    let source = node.create("source").await;
    source
        .run("CREATE (:P {_id: 'b', k: 1}), (c:P {_id: 'c', k: 2})-[:R {k: 1}]->(c), (c)-[:R {k: 2}]->(c)")
        .await;
    node.command("export source --output-dir out --format jsonl");
    for partitions in [1, 3] {
        let name = format!("s{partitions}");
        let space = super::support::create(&node, &name, partitions, 1).await;
        let first = "CREATE (a:P {_id: 'a', k: 1})-[:R {k: 1}]->(a)";
        run_all(&space, &[UNIQUE, &ON_EDGES.replace("one", "two"), first]).await;
        answer(
            &node,
            &format!("import {name} --from out --on-error skip"),
            1,
        );
        let nodes = "MATCH (n)-[r]->() RETURN n._id, n.k, r.k ORDER BY n.k";
        assert_eq!(space.rows(nodes).await, json!([["a", 1, 1], ["c", 2, 2]]));
        assert_eq!(space.one("MATCH (n) RETURN count(n)").await, 2);
    }
    node.close().await;
}
