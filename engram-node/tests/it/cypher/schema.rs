//! The schema is no memory: no call on memories shows or changes it, and every copy carries it.

use engram_client::{Registration, SpaceClient, types as v1};
use engram_core::transaction::{SCHEMA_ID, SCHEMA_LABEL};
use serde_json::{Value, json};

use super::support::{
    Ask as _, Node, associate, create, device_of, edge, evidence, listed, memory, merge, synced,
};

const UNIQUE: &str = "CREATE CONSTRAINT one FOR (n:P) REQUIRE n.k IS UNIQUE";
const INDEX: &str = "CREATE FULLTEXT INDEX words FOR (n:P) ON EACH [n.text]";
const NAMES: &str = "SHOW INDEXES YIELD name RETURN name ORDER BY name";

/// Declares a constraint and an index, and stores the memory `a`.
async fn fill(space: &SpaceClient) {
    for text in [UNIQUE, INDEX, "CREATE (:P {_id: 'a', k: 1, keep: true})"] {
        space.run(text).await;
    }
}

async fn has_the_schema(space: &SpaceClient) {
    let name = space.name();
    assert_eq!(space.column(NAMES).await, json!(["one", "words"]), "{name}");
    let twice = space.remember(memory("twin", &["P"], json!({"k": 1})));
    assert_eq!(twice.await.expect_err(name).code, "VERSION_MISMATCH");
}

fn failure(node: &Node, line: &str) -> String {
    let output = tokio::task::block_in_place(|| node.db.output(line));
    assert!(!output.status.success(), "{line}: {output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

/// The space has only the memory `a`, with an association to the schema's id.
async fn shows_one_memory(client: &engram_client::Client, name: &str) {
    let space = client.space(name);
    for filter in ["", "property.keep != false", "not label = 'Q'"] {
        assert_eq!(listed(&space, filter).await, ["a"], "{name}: {filter}");
        let request = v1::CountRequest {
            filter: filter.into(),
            ..Default::default()
        };
        assert_eq!(space.count(request).await.unwrap().count, 1);
    }
    let labelled = format!("label = '{SCHEMA_LABEL}'");
    assert!(listed(&space, &labelled).await.is_empty());
    assert_eq!(client.describe_space(name).await.unwrap().memories, 1);
    assert_eq!(space.get(SCHEMA_ID).await, Ok(None));
    let ids = [SCHEMA_ID.to_owned()];
    let missing = space.missing(&ids, v1::Consistency::Linearizable).await;
    assert_eq!(missing.unwrap(), ids);
    assert!(evidence(&space, "a", &[]).await.is_empty());
    let request = v1::ReachesRequest {
        from: "a".into(),
        to: SCHEMA_ID.into(),
        ..Default::default()
    };
    assert_eq!(space.reaches(request).await.unwrap().missing, ids);
    let seed = |id: &str| v1::Seed {
        id: id.into(),
        ..Default::default()
    };
    let request = v1::SpreadRequest {
        seeds: vec![seed("a"), seed(SCHEMA_ID)],
        ..Default::default()
    };
    let spread = space.spread(request).await.unwrap();
    assert_eq!(spread.missing_seeds, ids);
    assert!(spread.activated.iter().all(|it| it.id == "a"), "{spread:?}");
    assert_eq!(space.one("MATCH (n) RETURN count(n)").await, 1);
    assert_eq!(space.column("CALL db.labels()").await, json!(["P"]));
    assert_eq!(space.column(NAMES).await, json!(["one", "words"]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_read_shows_it_in_a_space_a_scope_or_a_pack() {
    let node = Node::open().await;
    let spaces = [
        node.create("s").await,
        create(&node, "t", 2, 1).await.scope("ann"),
    ];
    for space in &spaces {
        fill(space).await;
        associate(space, edge("a", "R", SCHEMA_ID), 1.0).await;
        // The second time, spreads have their arrays.
        for _ in 0..2 {
            shows_one_memory(&node, space.name()).await;
        }
    }
    assert_eq!(listed(&node.space("t"), "").await, ["{ann}a"]);
    assert_eq!(node.describe_space("t").await.unwrap().memories, 1);
    for (name, read) in [("s", "s"), ("t", "t{ann}")] {
        node.command(&format!("pack {name} {name}.pack"));
        let pack = engram_node::open_pack(node.db.at(&format!("{name}.pack")));
        let pack = pack.await.unwrap();
        shows_one_memory(&pack, read).await;
        pack.close().await;
    }
    let node = node.restart().await;
    shows_one_memory(&node, "s").await;
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_does_not_show_it() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space.create_tag("empty").await.unwrap();
    let mut watch = space.watch(Default::default()).await.unwrap();
    fill(&space).await;
    let mut changes = Vec::new();
    while changes.is_empty() {
        changes = watch.next().await.unwrap().changes;
    }
    assert_eq!(Vec::from_iter(changes.iter().map(|it| &it.id)), ["a"]);
    drop(watch);
    let request = v1::ListVersionsRequest {
        id: SCHEMA_ID.into(),
        ..Default::default()
    };
    assert!(space.versions(request).await.unwrap().changes.is_empty());
    let request = v1::DiffRequest {
        base: "s:empty".into(),
        target: "s".into(),
        ..Default::default()
    };
    let (mut diff, mut differences) = (node.diff(request).await.unwrap(), Vec::new());
    while let Some(page) = diff.next().await.unwrap() {
        differences.extend(page);
    }
    assert_eq!(differences.len(), 1, "{differences:?}");
    drop(diff);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_write_of_memories_changes_it() {
    let node = Node::open().await;
    let space = node.create("s").await;
    for space in [space.scope("ann"), space] {
        let name = space.name();
        // Outside the scope, its memory would count as a duplicate.
        if name == "s" {
            node.command("forget s {ann}a");
        }
        fill(&space).await;
        for purge in ["", "--purge"] {
            space.run("CREATE ({_id: 'b'})").await;
            let line = format!(r#"forget {name} --filter "property.keep != true" --yes {purge}"#);
            assert_eq!(node.command(&line)["forgotten"], 1);
        }
        for flag in ["", "--purge"] {
            let refusal = failure(&node, &format!("forget {name} {SCHEMA_ID} {flag}"));
            assert!(refusal.contains("DROP statements"), "{refusal}");
        }
        let update = |id: &str| v1::UpdateRequest {
            id: id.into(),
            ..Default::default()
        };
        let expiring = v1::UpdateRequest {
            expires_at_millis: Some(1),
            ..update(SCHEMA_ID)
        };
        let labelling = v1::UpdateRequest {
            add_labels: vec![SCHEMA_LABEL.into()],
            ..update("a")
        };
        let document = v1::AddRequest {
            documents: vec![v1::Document {
                id: SCHEMA_ID.into(),
                text: "a text".into(),
                ..Default::default()
            }],
            ..Default::default()
        };
        let other = json!({"definitions": [{"name": "other"}]});
        let records = [
            memory(SCHEMA_ID, &[], json!({})),
            memory(SCHEMA_ID, &[SCHEMA_LABEL], other),
            memory("c", &[SCHEMA_LABEL], json!({})),
        ];
        let mut refusals = vec![
            space.update(expiring).await.map(drop),
            space.update(labelling).await.map(drop),
            space.add(document).await.map(drop),
        ];
        for record in records.clone() {
            refusals.push(space.remember(record).await.map(drop));
        }
        for refusal in refusals {
            assert_eq!(refusal.expect_err(name).code, "INVALID_REQUEST");
        }
        let mut importer = space.importer();
        let mut reports = importer.send(records.into(), Vec::new()).await.unwrap();
        reports.extend(importer.finish().await.unwrap());
        assert_eq!((reports[0].memories, reports[0].rejected.len()), (0, 3));
        let removal = v1::AddRequest {
            remove: vec![SCHEMA_ID.into()],
            ..Default::default()
        };
        space.add(removal).await.unwrap();
        has_the_schema(&space).await;
    }
    node.command(r#"forget s --filter "scope = 'ann'" --yes --purge"#);
    let ann = node.space("s").scope("ann");
    assert_eq!(ann.column(NAMES).await, json!(["one", "words"]));
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_takes_no_room_in_a_quota_of_memories() {
    let node = Node::open().await;
    let space = node.create("s").await;
    node.command("quota s --memories 1");
    fill(&space).await;
    space.run("CREATE INDEX FOR (n:P) ON n.other").await;
    assert_eq!(node.command("quota s")["memories"]["used"], 1);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_export_and_a_pack_carry_it_and_an_import_replaces_none() {
    let node = Node::open().await;
    fill(&node.create("s").await).await;
    fill(&node.create("t").await.scope("ann")).await;
    for name in ["s", "t{ann}"] {
        let exported = node.command(&format!("export {name} --output-dir out --force"));
        assert_eq!(exported["memories"], 1);
        let copy = format!("copy-{}", &name[..1]);
        let imported = node.command(&format!("import {copy} --create --from out"));
        assert_eq!(imported["memories"], 1);
        has_the_schema(&node.space(copy)).await;
    }

    // Release 0.3 exported it among the memories.
    let read = |name: &str| std::fs::read_to_string(node.db.at("out").join(name)).unwrap();
    let lines = read("schemas.jsonl") + &read("memories-without-embedding.jsonl");
    node.db.write("old.jsonl", lines);
    let old = node.create("old").await;
    for _ in 0..2 {
        assert_eq!(node.command("import old old.jsonl")["rejected"], 0);
        has_the_schema(&old).await;
    }
    let other = node.create("other").await;
    other.run("CREATE INDEX own FOR (n:Q) ON n.k").await;
    failure(&node, "import other old.jsonl");
    failure(&node, "import other old.jsonl --keep-times");
    assert_eq!(other.column(NAMES).await, json!(["own"]));

    assert_eq!(node.command("pack s s.pack")["memories"], 1);
    node.command("restore s.pack --space s --as unpacked");
    has_the_schema(&node.space("unpacked")).await;
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_gives_each_tag_its_own() {
    let node = Node::open().await;
    let space = node.create("s").await;
    let sides = [space.clone(), space.scope("ann")];
    for side in &sides {
        side.run("CREATE INDEX `odd ``name` FOR (n:Q) ON n.k").await;
        side.run(UNIQUE).await;
    }
    space.create_tag("first").await.unwrap();
    for side in &sides {
        side.run("DROP INDEX `odd ``name`").await;
    }
    space.run(INDEX).await;
    sides[1].run("DROP CONSTRAINT one").await;
    node.command("backup create backups --space s");
    node.command("restore backups --space s --as copy");
    for (name, expected) in [
        ("copy:first", json!(["odd `name", "one"])),
        ("copy:first{ann}", json!(["odd `name", "one"])),
        ("copy", json!(["one", "words"])),
        // A scope also lists its space's definitions.
        ("copy{ann}", json!(["one", "words"])),
    ] {
        assert_eq!(node.space(name).column(NAMES).await, expected, "{name}");
    }
    node.close().await;
}

/// Both sides have the index `gone`. One drops it and adds a constraint, and the other adds an index.
async fn diverge([one, other]: [&SpaceClient; 2]) -> Value {
    one.run("DROP INDEX gone").await;
    one.run(UNIQUE).await;
    other.run(INDEX).await;
    json!(["one", "words"])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_merge_keeps_the_definitions_of_both_sides() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space.run("CREATE INDEX gone FOR (n:Q) ON n.k").await;
    space.create_branch("idea").await.unwrap();
    let branch = node.space("s@idea");
    let expected = diverge([&space, &branch]).await;
    let merged = merge(&node, "s@idea", "s").await.unwrap();
    assert_eq!((merged.conflict_count, merged.memories), (0, 0));
    assert_eq!(space.column(NAMES).await, expected);

    space.run("CREATE INDEX same FOR (n:Q) ON n.ours").await;
    branch.run("CREATE INDEX same FOR (n:Q) ON n.theirs").await;
    let contested = merge(&node, "s@idea", "s").await.unwrap();
    assert_eq!(contested.open_conflict_count, 1);
    node.command("merge s@idea --into s --theirs");
    assert_eq!(space.column(NAMES).await, json!(["one", "same", "words"]));
    let same = "SHOW INDEXES YIELD name, properties WHERE name = 'same' RETURN properties";
    assert_eq!(space.one(same).await, json!(["theirs"]));
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sync_keeps_the_definitions_of_both_sides_whatever_the_filter() {
    let hub = Node::open().await;
    let space = hub.create("s").await;
    space.run("CREATE INDEX gone FOR (n:Q) ON n.k").await;
    let laptop = device_of(&hub, "laptop").await;
    let expected = diverge([&space, &laptop.space("s")]).await;
    assert_eq!(synced(&laptop, &hub).await.conflicts, 0);

    let (phone, mut registration) = (Node::open().await, Registration::new("phone"));
    registration.filter = "label = 'P'".into();
    let sync = phone.space("s").sync();
    Box::pin(sync.register(&hub, registration)).await.unwrap();
    synced(&phone, &hub).await;
    for side in [&hub, &laptop, &phone] {
        assert_eq!(side.space("s").column(NAMES).await, expected);
    }

    let (rounds, mut ended) = tokio::sync::mpsc::unbounded_channel();
    let live = Box::pin(sync.keep_in_sync(&hub, None, move |round| drop(rounds.send(round))));
    let follows = async {
        ended.recv().await.unwrap().unwrap();
        space.run("DROP INDEX words").await;
        while phone.space("s").column(NAMES).await != json!(["one"]) {
            ended.recv().await.unwrap().unwrap();
        }
    };
    tokio::select! {
        error = live => panic!("{error:?}"),
        followed = tokio::time::timeout(crate::rig::LIMIT, follows) => followed.unwrap(),
    }
    for side in [phone, laptop, hub] {
        side.close().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_copy_of_a_scope_has_what_the_scope_inherits() {
    let node = Node::open().await;
    let space = create(&node, "s", 2, 1).await;
    for definition in [
        "CREATE CONSTRAINT inside FOR (n:P) REQUIRE n.k IS UNIQUE",
        "CREATE FULLTEXT INDEX texts FOR (n:P) ON EACH [n.t]",
    ] {
        space.run(definition).await;
    }
    space
        .scope("ann")
        .run("CREATE INDEX own FOR (n:Q) ON n.k")
        .await;
    let names = "SHOW INDEXES YIELD name RETURN name ORDER BY name";
    let search = "CALL db.index.fulltext.queryNodes('texts', 'tea') YIELD node RETURN count(*)";
    for name in ["ann", "bob"] {
        let scope = space.scope(name);
        scope
            .run("CREATE (:P {k: 1, t: 'tea'}), (:P {k: 2, t: 'tea'})")
            .await;
        for line in [
            "export s{NAME} --output-dir NAME",
            "import NAME --create --from NAME",
            "import s{NAME} NAME/schemas.jsonl",
            "import s{NAME2} --from NAME",
            "pack s{NAME} NAME.pack",
            "restore NAME.pack --space s --as NAME-pack",
        ] {
            node.command(&line.replace("NAME", name));
        }
        for copy in ["NAME", "s{NAME2}", "NAME-pack"] {
            let copy = node.space(copy.replace("NAME", name));
            assert_eq!(copy.column(names).await, scope.column(names).await);
            assert_eq!(copy.one(search).await, 2);
            assert_eq!(
                copy.error("CREATE (:P {k: 1})").await.code,
                "CONSTRAINT_VIOLATED"
            );
        }
    }
    space.run("DROP INDEX texts").await;
    assert_eq!(
        space.scope("ann2").column(names).await,
        json!(["inside", "own"])
    );
    assert_eq!(space.scope("bob2").column(names).await, json!(["inside"]));
    node.close().await;
}
