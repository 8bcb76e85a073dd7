//! Unique constraints, against every call that writes.

use engram_client::{SpaceClient, types as v1};
use engram_core::transaction::SCHEMA_ID;
use futures::future::join_all;
use serde_json::json;

use super::support::{Ask as _, Node, create, device_of, listed, memory, merge, synced};

const UNIQUE: &str = "CREATE CONSTRAINT one FOR (n:P) REQUIRE n.k IS UNIQUE";
const HOLDER: &str = "CREATE (:P {_id: 'holder', k: 1})";
const DUPLICATES: &str = "CALL engram.duplicates() YIELD first RETURN count(*)";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_call_stores_a_value_twice() {
    let node = Node::open().await;
    for (name, partitions) in [("one", 1), ("four", 4)] {
        Box::pin(store_values_twice(create(&node, name, partitions, 1).await)).await;
    }
    node.close().await;
}

async fn store_values_twice(space: SpaceClient) {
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
    match space.name() {
        "one" => assert_eq!(rejected, [1, 2, 4]),
        // The partitions take their parts of a batch in any order.
        _ => assert!(matches!(rejected[..], [0 | 1, 2, 3 | 4]), "{rejected:?}"),
    }
    let kept = (0..)
        .zip(["e", "f", "g", "h", "i"])
        .filter(|it| !rejected.contains(&it.0));
    let kept = Vec::from_iter(["a", "b"].into_iter().chain(kept.map(|it| it.1)));
    assert_eq!(listed(&space, "label = 'P'").await, kept);
    drop(importer);

    space.run("DROP CONSTRAINT one").await;
    space
        .remember(memory("d", &["P"], json!({"k": 1})))
        .await
        .unwrap();
    assert_eq!(space.get(SCHEMA_ID).await, Ok(None));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_constraint_holds_through_splits_and_against_racing_writers() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space.run(UNIQUE).await;
    space.run(HOLDER).await;
    space.create_branch("idea").await.unwrap();
    for partitions in [2, 4] {
        node.command(&format!("space alter s --partitions {partitions}"));
        assert_refused(&space).await;
    }
    space.run("DROP CONSTRAINT one").await;
    assert_refused(&node.space("s@idea")).await;
    space.run(UNIQUE).await;

    let write = async |number: u32| {
        let (id, k) = (format!("r{number}"), 10 + number / 6);
        let error = match number % 2 {
            0 => space
                .remember(memory(&id, &["P"], json!({"k": k})))
                .await
                .err(),
            _ => space
                .query(format!("CREATE (:P {{_id: '{id}', k: {k}}})").as_str())
                .await
                .err(),
        };
        error.inspect(|it| {
            assert!(
                ["VERSION_MISMATCH", "CONSTRAINT_VIOLATED"].contains(&&*it.code),
                "{it:?}"
            )
        })
    };
    let errors = join_all((0..18).map(|it| Box::pin(write(it)))).await;
    assert_eq!(errors.iter().flatten().count(), 15);
    let values = space.column("MATCH (n:P) RETURN n.k ORDER BY n.k").await;
    assert_eq!(values, json!([1, 10, 11, 12]));
    node.close().await;
}

/// No partition takes the value of [`HOLDER`] again.
async fn assert_refused(space: &SpaceClient) {
    for number in 0..8 {
        let id = format!("n{number}");
        let again = space.remember(memory(&id, &["P"], json!({"k": 1}))).await;
        assert_eq!(again.expect_err(space.name()).code, "VERSION_MISMATCH");
        let again = format!("CREATE (:P {{_id: '{id}', k: 1}})");
        assert_eq!(space.error(&again).await.code, "CONSTRAINT_VIOLATED");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn merges_syncs_imports_and_restores_bring_a_constraint_to_every_partition() {
    let hub = Node::open().await;
    let space = create(&hub, "s", 4, 1).await;
    space.run(HOLDER).await;
    let before = space.cursor().await.unwrap();
    space.create_branch("idea").await.unwrap();
    hub.space("s@idea").run(UNIQUE).await;
    merge(&hub, "s@idea", "s").await.unwrap();
    assert_refused(&space).await;

    hub.command("export s --output-dir out --format jsonl");
    let schemas = std::fs::read_to_string(hub.db.at("out/schemas.jsonl")).unwrap();
    assert_eq!(schemas.lines().count(), 1);
    let imported = create(&hub, "imported", 2, 1).await;
    hub.command("import imported --from out");
    assert_refused(&imported).await;
    let place = hub.db.at("backups");
    hub.command(&format!(
        "backup create {} --space imported",
        place.display()
    ));
    hub.drop_space("imported").await.unwrap();
    hub.command(&format!("restore {} --space imported", place.display()));
    assert_refused(&imported).await;

    let twins = "UNWIND range(0, 7) AS i CREATE (:P {_id: 'n' + i, k: 1, twin: true})";
    hub.command(&format!("revert s --to {before}"));
    let device = device_of(&hub, "laptop").await;
    device.space("s").run(UNIQUE).await;
    space.run(twins).await;
    assert_eq!(synced(&device, &hub).await.duplicates.len(), 8);
    assert_eq!(space.one(DUPLICATES).await, 8);
    space.run("MATCH (n {twin: true}) DELETE n").await;
    assert_refused(&space).await;
    device.close().await;
    hub.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scopes_keep_their_constraints_and_use_those_and_the_indexes_of_their_space() {
    let node = Node::open().await;
    let space = create(&node, "s", 4, 1).await;
    let (ann, bob) = (space.scope("ann"), space.scope("bob"));
    ann.run(UNIQUE).await;
    ann.run("CREATE CONSTRAINT FOR ()-[r:R]-() REQUIRE r.k IS UNIQUE")
        .await;
    for scope in [&ann, &bob] {
        scope
            .run("CREATE (a:P {k: 1, t: 'tea'})-[:R {k: 1}]->(:P {k: 2})-[:R {k: 2}]->(a)")
            .await;
    }
    for twice in [
        "MATCH (n:P) SET n.k = 1",
        "MATCH ()-[r]->() SET r.k = 1",
        "CREATE (:P {_id: '{ann}x', k: 1})",
    ] {
        assert_eq!(space.error(twice).await.code, "CONSTRAINT_VIOLATED");
    }
    space.run("MATCH (n:P) SET n.k = 3 - n.k").await;
    bob.remember(memory("x", &["P"], json!({"k": 1})))
        .await
        .unwrap();

    assert_eq!(space.error(UNIQUE).await.code, "CONSTRAINT_VIOLATED");
    bob.forget("x").await.unwrap();
    space.run(UNIQUE).await;
    space.run(HOLDER).await;
    for place in [&space, &bob] {
        assert_refused(place).await;
    }
    let foreign = bob.error("DROP CONSTRAINT one").await;
    assert!(foreign.message.contains("whole space"), "{foreign:?}");
    assert_eq!(space.one(DUPLICATES).await, 0);
    space.create_branch("idea").await.unwrap();
    for side in ["s", "s@idea"] {
        node.space(side).scope("cy").run("CREATE (:P {k: 1})").await;
    }
    let refused = merge(&node, "s@idea", "s").await.expect_err("refused");
    assert!(refused.message.contains(r#"scope "cy""#), "{refused:?}");

    space
        .run("CREATE FULLTEXT INDEX texts FOR (n:P) ON EACH [n.t]")
        .await;
    let search = "CALL db.index.fulltext.queryNodes('texts', 'tea') YIELD node RETURN count(*)";
    for (place, hits) in [(&space, 2), (&ann, 1), (&bob, 1)] {
        assert_eq!(place.one(search).await, hits);
    }
    assert_eq!(
        bob.column("SHOW INDEXES YIELD name").await,
        json!(["one", "texts"])
    );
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
