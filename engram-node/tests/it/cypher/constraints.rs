//! Unique constraints, against every call that writes.

use engram_client::types as v1;
use engram_core::transaction::SCHEMA_ID;
use serde_json::json;

use super::support::{Ask as _, Node, listed, memory};

const UNIQUE: &str = "CREATE CONSTRAINT one FOR (n:P) REQUIRE n.k IS UNIQUE";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_stores_a_value_twice() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space
        .run("CREATE (:P {_id: 'a', k: 1}), (:P {_id: 'b', k: 1.0}), ({_id: 'c', k: 1})")
        .await;
    assert_eq!(space.error(UNIQUE).await.code, "CONSTRAINT_VIOLATED");
    space.run("MATCH (b {_id: 'b'}) SET b.k = 2").await;
    space.run(UNIQUE).await;
    for twice in [
        "CREATE (:P {k: 1.0})",
        "CREATE (:P {k: 3}), (:P {k: 3})",
        "MATCH (n {_id: 'b'}) SET n.k = 1",
        "MATCH (n {_id: 'c'}) SET n:P",
    ] {
        assert_eq!(
            space.error(twice).await.code,
            "CONSTRAINT_VIOLATED",
            "{twice}"
        );
    }
    space.run("MATCH (n:P) SET n.k = 3 - n.k").await;

    let refused = space.remember(memory("d", &["P"], json!({"k": 1.0}))).await;
    assert!(
        refused
            .expect_err("refused")
            .message
            .contains(r#""b" already has"#)
    );
    space
        .remember(memory("b", &["P"], json!({"k": 1, "x": 1})))
        .await
        .unwrap();
    let request = v1::UpdateRequest {
        id: "c".into(),
        add_labels: vec!["P".into()],
        ..Default::default()
    };
    let refused = space.update(request).await.expect_err("refused");
    assert_eq!(refused.code, "VERSION_MISMATCH");

    let day = json!({"$date": "2024-02-29"});
    let batch = [
        ("e", json!(5)),
        ("f", json!(5)),
        ("g", json!(2)),
        ("h", day.clone()),
        ("i", day),
    ];
    let batch = batch.map(|(id, k)| memory(id, &["P"], json!({"k": k})));
    let mut importer = space.importer();
    let mut reports = importer.send(batch.into(), Vec::new()).await.unwrap();
    reports.extend(importer.finish().await.unwrap());
    let rejected = Vec::from_iter(reports[0].rejected.iter().map(|it| it.position));
    assert_eq!(rejected, [1, 2, 4]);
    assert_eq!(listed(&space, "label = 'P'").await, ["a", "b", "e", "h"]);
    drop(importer);

    space.run("DROP CONSTRAINT one").await;
    space
        .remember(memory("d", &["P"], json!({"k": 1})))
        .await
        .unwrap();
    assert_eq!(space.get(SCHEMA_ID).await, Ok(None));
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_space_is_split_only_without_constraints_outside_its_scopes() {
    let node = Node::open().await;
    let space = node.create("s").await;
    let (ann, bob) = (space.scope("ann"), space.scope("bob"));
    ann.run(UNIQUE).await;
    space.run(UNIQUE).await;
    let split = || {
        node.split_space(v1::SplitSpaceRequest {
            name: "s".into(),
            partitions: 2,
            dry_run: false,
        })
    };
    let refused = split().await.expect_err("refused");
    assert!(refused.message.contains("unique constraints"), "{refused}");
    space.run("DROP CONSTRAINT one").await;
    split().await.unwrap();
    assert_eq!(space.error(UNIQUE).await.code, "WRITE_SPANS_PARTITIONS");

    for (scope, holds) in [(&ann, true), (&bob, false)] {
        scope.run("CREATE (:P {k: 1})").await;
        assert_eq!(scope.query("CREATE (:P {k: 1})").await.is_err(), holds);
        let again = scope.remember(memory("m", &["P"], json!({"k": 1}))).await;
        assert_eq!(again.is_err(), holds);
    }
    assert_eq!(space.one("MATCH (n) RETURN count(n)").await, 4);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_merge_of_two_schemas_the_listed_constraints_are_those_that_hold() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space.run("CREATE INDEX FOR (n:P) ON n.first").await;
    for (branch, change, holds) in [("a", UNIQUE, true), ("b", "DROP CONSTRAINT one", false)] {
        space.create_branch(branch).await.unwrap();
        space.run(change).await;
        let source = format!("s@{branch}");
        let index = format!("CREATE INDEX FOR (n:P) ON n.{branch}");
        node.space(&source).run(&index).await;
        let (field, choice) = ("*".into(), v1::MergeChoice::Theirs.into());
        let request = v1::MergeRequest {
            source,
            target: "s".into(),
            rules: vec![v1::MergeRule { field, choice }],
            ..Default::default()
        };
        node.merge(request).await.unwrap();
        let names = space.column("SHOW CONSTRAINTS YIELD name").await;
        assert_eq!(names, json!(Vec::from_iter(holds.then_some("one"))));
        let remember = |id| space.remember(memory(id, &["P"], json!({"k": 1})));
        remember("p").await.unwrap();
        assert_eq!(remember("q").await.is_err(), holds);
    }
    node.close().await;
}
