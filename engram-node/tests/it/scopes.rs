//! A scope answers as a space of its own does, whatever the other scopes hold.

use std::fmt::Write as _;

use serde_json::Value;

use crate::db::{Db, column};
use crate::rig;

/// Memories with the same ids and words for each `salt`, and other vectors, texts and associations.
fn fill(db: &Db, target: &str, salt: usize) {
    let (mut memories, mut edges) = (String::new(), String::new());
    for it in 0..40 {
        let words = ["kettle", "tea", "stove", "garden", "rain"];
        let text = [it, it * salt, it / salt].map(|at| words[at % 5]).join(" ");
        let vector = [it * salt % 17 + 1, it % 7, salt];
        writeln!(memories, r#"{{"id":"m{it}","content":"{text}","embedding":{vector:?},"properties":{{"n":{it}}}}}"#).unwrap();
        for to in [(it + salt) % 40, (it * 7 + 1) % 40] {
            writeln!(
                edges,
                r#"{{"from":"m{it}","to":"m{to}","relation":"with"}}"#
            )
            .unwrap();
        }
    }
    db.write("memories.jsonl", memories);
    db.write("edges.jsonl", edges);
    db.write(
        "trip.md",
        format!("# Trip\n\nWe met Ada Lovelace for tea, {salt} times.\n"),
    );
    db.write(
        "book.md",
        "# Book\n\nAda Lovelace wrote about the garden.\n",
    );
    db.run(&format!(
        "import {target} memories.jsonl edges.jsonl\n add {target} trip.md book.md"
    ));
}

/// Without what differs between two spaces with the same content.
fn timeless(mut value: Value) -> Value {
    match &mut value {
        Value::Object(fields) => {
            let varies = [
                "millis", "cursor", "version", "created", "updated", "seconds", "space",
                "sequence", "scanned",
            ];
            fields.retain(|key, _| !varies.iter().any(|it| key.contains(it)));
            fields.values_mut().for_each(|it| *it = timeless(it.take()));
        }
        Value::Array(items) => items.iter_mut().for_each(|it| *it = timeless(it.take())),
        _ => {}
    }
    value
}

fn create(db: &Db, space: &str) {
    db.run(&format!(
        "space create {space} --dimension 3 --keywords --partitions {}",
        db.partitions
    ));
}

fn other_scopes_change_no_answer(db: &Db) {
    let questions = [
        "count TARGET",
        r#"count TARGET --filter "property.n < 9""#,
        "get TARGET m3 trip.md",
        "recall TARGET --like m1 --limit 5",
        r#"search TARGET "tea garden" --mode keyword --limit 50"#,
        r#"search TARGET "Lovelace" --explain"#,
        "spread TARGET --seed m1 --hops 3 --limit 99",
        "neighbors TARGET m8 --direction both",
        "reaches TARGET m1 m9",
    ];
    let answers = |target: &str| {
        questions.map(|line| {
            let mut answer = timeless(db.json(&line.replace("TARGET", target)));
            // Ties and lists follow the hashes of the stored ids.
            for list in answer.as_object_mut().unwrap().values_mut() {
                if let Some(list) = list.as_array_mut() {
                    list.sort_by_cached_key(Value::to_string);
                }
            }
            answer
        })
    };
    create(db, "alone");
    create(db, "shared");
    fill(db, "alone", 3);
    fill(db, "shared --scope ann", 3);
    let before = answers("shared --scope ann");
    for (answer, expected) in before.iter().zip(answers("alone")) {
        assert_eq!(*answer, expected);
    }
    assert_eq!(db.state("shared --scope ann"), db.state("alone"));

    db.run(
        "export shared --scope ann --output-dir saved\n import shared --from saved --scope copy",
    );
    assert_eq!(db.export("shared{copy}"), db.export("shared{ann}"));

    // One of them shares the partition, and the others do not.
    for (salt, scope) in (4..).zip(["bob", "cy", "dee"]) {
        fill(db, &format!("shared --scope {scope}"), salt);
        db.run(&format!(
            "associate shared {{{scope}}}m2 {{ann}}m8 --relation with"
        ));
    }
    fill(db, "shared", 2);
    assert_eq!(answers("shared --scope ann"), before);

    // An association that leaves the scope shows nothing of its target.
    for scope in ["bob", "cy", "dee"] {
        db.run(&format!(
            "associate shared {{ann}}m1 {{{scope}}}m2 --relation leaves"
        ));
    }
    for line in [
        "spread shared --seed m1 --explain",
        "neighbors shared m1",
        "neighbors shared m1 --hops 2",
        "component shared m1",
    ] {
        let answer = db.stdout(&format!("{line} --scope ann"), 0);
        assert!(
            answer.contains("m4") && !["bob", "cy}", "dee}"].iter().any(|it| answer.contains(it)),
            "{answer}"
        );
    }
}

fn a_scope_has_a_past_and_is_purged_whole(db: &Db) {
    db.create("users");
    db.run(
        "remember users first --id a --scope ann
        remember users theirs --id a --scope bob
        associate users {bob}a {ann}a --relation knows
        tag create users v1
        branch create users idea
        remember users second --id a --scope ann
        remember users@idea more --id b --scope ann",
    );
    assert_eq!(
        db.memory("users --scope ann --as-of v1", "a")["content"],
        "first"
    );
    assert_eq!(db.memory("users:v1{bob}", "a")["content"], "theirs");
    assert_eq!(db.ids("users@idea --scope ann"), ["a", "b"]);
    assert_eq!(db.ids("users"), ["{ann}a", "{bob}a"]);
    let differences = db.stdout("diff users:v1 users --scope ann", 0);
    assert!(
        differences.contains("second") && !differences.contains("{ann}a"),
        "{differences}"
    );
    assert_eq!(
        column(&db.json("history users a --scope ann")["changes"], "id"),
        ["a", "a"]
    );

    for line in [
        "count users{bob} --scope ann",
        "tag create users{ann} v2",
        "space drop users{ann} --yes",
    ] {
        db.error(line, 4);
    }
    db.stdout("forget users --whole-scope --yes", 2);
    let purged = db.json("forget users --scope ann --whole-scope --yes --purge --wait");
    assert_eq!(
        (&purged["forgotten"], &purged["purging"]),
        (&1.into(), &false.into())
    );
    assert_eq!(db.ids("users"), ["{bob}a"]);
    assert_eq!(db.ids("users:v1"), ["{bob}a"]);
    assert!(!db.state("users").concat().contains("{ann}"));
}

fn what_was_derived_goes_with_its_scope(db: &Db) {
    let episodes = ["{ann}1", "{ann}2", "{bob}1", "{bob}2"]
        .map(|id| format!(r#"{{"id":"{id}","content":"of {id}","embedding":[1,0]}}"#));
    db.write("episodes.jsonl", episodes.join("\n"));
    db.write("met.txt", "I met Alice Zorblat.");
    for space in ["apart", "mixed"] {
        db.run(&format!(
            "space create {space} --dimension 2 --keywords --history off --partitions 3"
        ));
    }
    db.run("import apart episodes.jsonl\n consolidate apart --forget-older-than 1ms");
    // As a release before 0.5 made it: outside the scopes, for the episodes of both.
    let mut old =
        db.json("list apart --filter \"scope='ann' and label='engram:semantic'\"")["memories"][0]
            .take();
    old["properties"]["engram"]["episodes"][1] = "{bob}2".into();
    let old = serde_json::json!({
        "id": "semantic:old", "content": old["content"], "labels": old["labels"], "properties": old["properties"],
    });
    db.write("old.jsonl", old.to_string());
    db.run("import mixed --memories old.jsonl");
    for scope in ["ann", "bob"] {
        let ids = db.ids(&format!("apart --scope {scope}"));
        assert!(ids.iter().any(|id| id.starts_with("semantic:")), "{ids:?}");
    }
    let listed = db.json("consolidate mixed")["across_scopes"].take();
    assert_eq!(listed, serde_json::json!(["semantic:old"]));
    assert!(db.state("mixed").concat().contains("{ann}"));
    db.run(
        "space create plain --dimension 2 --partitions 3
        import plain --memories old.jsonl
        forget plain --scope ann --whole-scope --yes",
    );
    assert!(db.ids("plain").is_empty());
    db.run(
        "add mixed met.txt --id {ann}met
        forget mixed met --scope ann
        forget mixed{ann} --whole-scope --yes --purge --wait",
    );
    let left = db.state("mixed").concat();
    assert!(
        !left.contains("{ann}") && !left.contains("zorblat"),
        "{left}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scopes_on_three_nodes() {
    let rig = rig::rig(3, 3, &[]).await;
    run_cases!(
        Db::of(&rig),
        other_scopes_change_no_answer,
        a_scope_has_a_past_and_is_purged_whole,
        what_was_derived_goes_with_its_scope,
    );
}
