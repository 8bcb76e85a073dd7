//! Consolidation and the refractory period, with real nodes.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use engram_client::types as v1;
use engram_core::storage::{Family, Order, RocksOptions};
use serde_json::{Value, json};

use crate::db::{Db, column};
use crate::rig;

const SEMANTIC: &str = "--filter label='engram:semantic'";
const DIMENSION: u64 = 32;

/// Episode n is a noisy copy of topic n mod `topics`. Users take turns.
fn episodes(numbers: std::ops::Range<u64>, topics: u64) -> String {
    let random = |seed: u64, lane: u64| {
        let hash = blake3::hash(format!("{seed} {lane}").as_bytes());
        f64::from(hash.as_bytes()[0]) / 128.0 - 1.0
    };
    numbers.fold(String::new(), |mut lines, number| {
        let topic = number % topics;
        let component = |lane| random(topic, lane) + 0.55 * random(!number, lane);
        let memory = json!({
            "id": format!("e{number}"),
            "content": format!("episode {number} on topic {topic}"),
            "embedding": Vec::from_iter((0..DIMENSION).map(component)),
            "properties": {"user": number / topics % 2},
        });
        writeln!(lines, "{memory}").expect("written");
        lines
    })
}

fn fill(db: &Db, space: &str, partitions: u32, episodes: &str) {
    db.write(&format!("{space}.jsonl"), episodes);
    db.run(&format!(
        "space create {space} --dimension {DIMENSION} --partitions {partitions} --keywords
         import {space} --memories {space}.jsonl"
    ));
}

/// Three episodes on tea, of which `b` is the most central; two on trains; and one by itself.
fn fill_small(db: &Db, space: &str) {
    let episodes = [
        ("a", "Ann drinks green tea", [1.0, 0.2, 0.0], "ann"),
        ("b", "Ann likes zyxqwvut tea", [1.0, 0.0, 0.0], "ann"),
        ("c", "Ann buys tea", [1.0, -0.2, 0.1], "ann"),
        ("d", "Bob takes the train", [0.0, 1.0, 0.0], "bob"),
        ("e", "Bob missed the train", [0.0, 1.0, 0.1], "bob"),
        ("f", "Bob drinks tea", [1.0, 0.0, 0.1], "bob"),
    ];
    let line = |(id, content, embedding, user)| {
        let properties = json!({ "user": user });
        json!({"id": id, "content": content, "embedding": embedding, "properties": properties})
    };
    let lines = episodes.map(|episode| line(episode).to_string());
    db.write(&format!("{space}.jsonl"), lines.join("\n"));
    db.run(&format!(
        "space create {space} --dimension 3 --keywords --partitions {}
         import {space} --memories {space}.jsonl",
        db.partitions
    ));
}

fn semantics(db: &Db, space: &str) -> Vec<Value> {
    let mut listed = db.json(&format!("list {space} --all {SEMANTIC}"));
    let mut memories: Vec<Value> =
        serde_json::from_value(listed["memories"].take()).expect("a list");
    memories.sort_by_key(|it| it["content"].to_string());
    memories
}

fn members(semantic: &Value) -> &Value {
    &semantic["properties"]["engram"]["episodes"]
}

/// Every memory with its vector and every association, without times.
async fn contents(rig: &rig::Rig, space: &str) -> BTreeSet<String> {
    let request = v1::ExportRequest {
        memories: true,
        embeddings: true,
        edges: true,
        ..Default::default()
    };
    let space = rig.client.with_deadline(rig::LIMIT).space(space);
    let (mut export, mut lines) = (
        space.export(request).await.expect("it begins"),
        BTreeSet::new(),
    );
    while let Some(batch) = export.next().await.expect("a batch") {
        lines.extend(batch.memories.iter().map(|it| {
            let properties =
                BTreeSet::from_iter(it.json_properties().iter().map(|it| format!("{it:?}")));
            format!(
                "{:?}",
                (
                    &it.id,
                    &it.content,
                    &it.embedding,
                    it.confidence,
                    properties
                )
            )
        }));
        let edge = |it: &v1::Edge| format!("{:?}", (&it.from, &it.to, &it.relation, it.stored()));
        lines.extend(batch.edges.iter().map(edge));
    }
    lines
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn layout_and_interruption_do_not_matter_and_a_second_run_changes_nothing() {
    let mut rig = rig::rig(1, 1, &[]).await;
    let db = Db::of(&rig);
    let spaces = [("one", 1), ("eight", 8), ("killed", 8)];
    for (space, partitions) in spaces {
        fill(&db, space, partitions, &episodes(0..1_500, 150));
    }
    let before = db.export("one");
    let dry = db.json("consolidate one --within user --dry-run");
    assert_eq!(db.export("one"), before);
    let first = db.json("consolidate one --within user");
    assert_eq!(first["groups"], dry["groups"]);
    assert!(first["created"].as_u64() >= Some(250), "{first}");
    assert_eq!(db.json("consolidate eight --within user"), first);

    let request = v1::ConsolidateRequest {
        rules: Some(v1::ConsolidationRules {
            within: "user".into(),
            ..Default::default()
        }),
        ..Default::default()
    };
    let space = rig.client.with_deadline(rig::LIMIT).space("killed");
    let mut is_killed = false;
    let kill = |event: v1::ConsolidateEvent| {
        if !event.groups.is_empty() && !std::mem::replace(&mut is_killed, true) {
            rig.kill(0);
        }
    };
    let interrupted = space.consolidate(request, kill).await;
    rig.cluster.restart(0).await.expect("it starts");
    let db = Db::of(&rig);
    let resumed = db.json("consolidate killed --within user");
    println!(
        "after {interrupted:?}, {} of {} were left",
        resumed["created"], first["created"]
    );
    assert!(resumed["created"].as_u64() < first["created"].as_u64());

    // Later episodes join the semantic memories, and the policy removes what is consolidated.
    db.write("later.jsonl", episodes(1_500..1_700, 150));
    let forgetting = "--within user --forget-older-than 0s";
    let expected = contents(&rig, "one").await;
    let mut afterwards = BTreeSet::new();
    for (space, _) in spaces {
        assert!(contents(&rig, space).await == expected, "{space} differs");
        let versions = || db.json(&format!("list {space} --all"))["memories"].take();
        let before = versions();
        assert_eq!(
            db.json(&format!("consolidate {space} --within user"))["groups"],
            json!([])
        );
        assert!(versions() == before, "a second run changed {space}");
        db.run(&format!("import {space} --memories later.jsonl"));
        let later = db.json(&format!("consolidate {space} {forgetting}"));
        assert!(later["extended"].as_u64() > Some(100), "{later}");
        let before = versions();
        db.run(&format!("consolidate {space} {forgetting}"));
        assert!(versions() == before, "a second run changed {space}");
        afterwards.insert(contents(&rig, space).await);
    }
    assert_eq!(afterwards.len(), 1);
}

pub fn users_stay_apart_and_search_names_the_episodes(db: &Db) {
    fill_small(db, "users");
    db.run("remember users tea --id g");
    let report = db.json("consolidate users --within user");
    assert_eq!(
        [&report["episodes"], &report["skipped"], &report["created"]],
        [6, 1, 2]
    );
    let [tea, trains] = &semantics(db, "users")[..] else {
        panic!("{report}");
    };
    assert_eq!(
        (members(tea), members(trains)),
        (&json!(["a", "b", "c"]), &json!(["d", "e"]))
    );
    assert_eq!(tea["content"], "Ann likes zyxqwvut tea");
    assert_eq!(tea["confidence"], 0.75);
    let edge = db.json("neighbors users a")["edges"][0].take();
    assert_eq!(
        (&edge["to"], &edge["relation"]),
        (&tea["id"], &json!("instance_of"))
    );

    let id = tea["id"].as_str().expect("an id");
    db.write(
        "summaries.json",
        json!({id: "Ann loves oolong", "a": "no"}).to_string(),
    );
    let summarize = || db.json("consolidate users --within user --summaries summaries.json");
    assert_eq!(
        [&summarize()["summarized"], &summarize()["summarized"]],
        [1, 0]
    );
    assert_eq!(summarize()["unused_summaries"], json!(["a"]));
    db.run(
        "associate users a b --relation with
         consolidate users --filter property.user='ann' --within user --forget-older-than 0s",
    );
    let search = "search users oolong --mode keyword --explain --filter";
    let hits = db.json(&format!("{search} property.user='ann'"))["hits"].take();
    assert_eq!(column(&hits, "id"), [id]);
    assert_eq!(hits[0]["explanation"]["episodes"], json!(["a", "b"]));
    let text = db.text(&format!("{search} property.user='ann'"), 0);
    assert!(text.contains("episodes: a, b, 1 forgotten"), "{text}");
    assert_eq!(
        db.json(&format!("{search} property.user='bob'"))["hits"],
        json!([])
    );
}

pub fn the_policy_spares_the_young_the_changed_and_the_associated(db: &Db) {
    fill_small(db, "policy");
    db.run(
        "associate policy f a --relation with --weight 0.9
         associate policy c f --relation with --weight 0.1
         consolidate policy --within user",
    );
    let forgotten = |options: &str| {
        let mut report = db.json(&format!("consolidate policy --within user {options}"));
        serde_json::from_value::<BTreeSet<String>>(report["forgotten"].take()).expect("ids")
    };
    assert!(forgotten("--forget-older-than 1d").is_empty());
    db.write("moved.json", "[0, 0, 1]");
    db.run("update policy e --content rain --vector-file moved.json");
    // Without `e`, its group has ended, so `d` stays too.
    let expected = BTreeSet::from(["b", "c"].map(String::from));
    assert_eq!(forgotten("--forget-older-than 0s --dry-run"), expected);
    assert_eq!(db.ids("policy").len(), 7);
    assert_eq!(forgotten("--forget-older-than 0s"), expected);
    assert_eq!(db.ids("policy")[..4], ["a", "d", "e", "f"]);
    assert_eq!(semantics(db, "policy").len(), 1);
}

pub fn a_purge_reaches_semantic_memories_and_their_branches(db: &Db) {
    fill_small(db, "purge");
    db.run(
        "consolidate purge --within user
         branch create purge draft
         forget purge b",
    );
    // The exit code says that the episode was gone already.
    db.answer("forget purge b --purge", 1);
    for space in ["purge", "purge@draft"] {
        let tea = &semantics(db, space)[0];
        assert_eq!(members(tea), &json!(["a", "c"]));
        assert_eq!(tea["properties"]["user"], "ann");
        assert!(
            !db.export(space)
                .iter()
                .any(|line| line.contains("zyxqwvut"))
        );
        let edges = db.json(&format!("neighbors {space} a"))["edges"].take();
        assert_eq!(edges[0]["to"], tea["id"]);
    }
    // With the episodes gone, a text stays only while it is that of a remaining one.
    db.run("consolidate purge --within user --forget-older-than 0s");
    let text = semantics(db, "purge")[1]["content"].clone();
    let other = if text == "Bob takes the train" {
        "e"
    } else {
        "d"
    };
    db.answer(&format!("forget purge {other} --purge"), 1);
    assert_eq!(semantics(db, "purge")[1]["content"], text);
    db.run("forget purge --filter property.user='ann' --purge --yes");
    assert_eq!(column(&semantics(db, "purge").into(), "content"), [text]);
}

#[test]
fn a_purge_leaves_no_trace_in_the_store() {
    let db = Db::local();
    let traces = || {
        let disk = engram_cluster::os::seams(RocksOptions::default()).disk;
        let store = disk.open_store(&db.at("data/store")).expect("it opens");
        let scan = |family| store.scan(family, &[], &[u8::MAX; 64], Order::Ascending);
        let records = Family::ALL.into_iter().flat_map(scan);
        let values = records.map(|record| record.expect("readable").1);
        values
            .filter(|it| it.windows(8).any(|part| part == b"zyxqwvut"))
            .count()
    };
    fill_small(&db, "s");
    db.run("consolidate s --within user");
    // The first semantic memory with the text is left only in history.
    let id = semantics(&db, "s")[0]["id"].take();
    db.run(&format!(
        "forget s {id}\n consolidate s --forget-older-than 0s --filter property.user='ann'"
    ));
    assert!(traces() > 0);
    db.answer("forget s b --purge", 1);
    assert_eq!(db.json("space describe s")["purging"], json!([]));
    assert_eq!(traces(), 0);
}

#[test]
fn a_purge_does_not_rely_on_the_replacement_of_another_call() {
    let db = Db::local();
    for space in ["twin", "s"] {
        fill_small(&db, space);
        db.run(&format!("consolidate {space} --within user"));
    }
    db.run("forget twin b --purge");
    // Another call has written under the replacement's id, and may take that back at any time.
    let taken = semantics(&db, "twin")[0]["id"].take();
    db.run(&format!(
        "remember s other --id {taken}\n forget s b --purge"
    ));
    let tea = &semantics(&db, "s")[0];
    assert_eq!(members(tea), &json!(["a", "c"]));
    assert_ne!(tea["id"], taken);
    assert!(!db.ids("s").iter().any(|id| taken == id.as_str()));
}

#[test]
fn a_purge_does_not_copy_the_text_of_an_episode_that_expires() {
    let db = Db::local();
    fill_small(&db, "s");
    db.run(
        "consolidate s --within user
         update s c --expires-in 30d
         forget s b --purge",
    );
    let [trains] = &semantics(&db, "s")[..] else {
        panic!("the group of `a` alone has stayed");
    };
    assert_eq!(members(trains), &json!(["d", "e"]));
}

pub fn a_schedule_runs_by_itself(db: &Db) {
    fill_small(db, "timed");
    let set = db.json("consolidate timed --within user --every 1h");
    assert_eq!(set["rules"]["similarity"], 0.7);
    let mut schedules = (0..2_000).map(|_| db.json("consolidate timed --show-schedule"));
    let schedule = schedules.find(|it| !it["last_run_millis"].is_null());
    assert_eq!(schedule.expect("a run ends")["failure"], Value::Null);
    assert_eq!(semantics(db, "timed").len(), 2);
    db.run("branch create timed draft");
    assert_eq!(
        db.json("consolidate timed@draft --show-schedule")["every_millis"],
        0
    );
    assert_eq!(
        db.json("consolidate timed --every off")["rules"],
        Value::Null
    );
}

pub fn bad_requests_are_refused(db: &Db) {
    db.run("space create plain\n space create rules --dimension 2");
    for (line, code) in [
        ("consolidate plain", "NO_EMBEDDING"),
        ("consolidate rules --similarity 1.5", "OUT_OF_RANGE"),
        ("consolidate rules --min-size 251", "OUT_OF_RANGE"),
        ("consolidate rules --every 5ms", "OUT_OF_RANGE"),
        ("consolidate rules --filter (", "INVALID_FILTER"),
        ("consolidate rules --within engram", "INVALID_REQUEST"),
        ("space alter rules --refractory 2d", "OUT_OF_RANGE"),
    ] {
        let error: Value = serde_json::from_slice(&db.output(line).stderr).expect("JSON");
        assert_eq!(error["error"]["code"], code, "{line}");
    }
}

/// Each spread goes to another node.
pub fn a_memory_fires_once_in_its_refractory_period(db: &Db) {
    for (space, option) in [("resting", "--refractory 1h"), ("eager", "")] {
        db.run(&format!(
            "space create {space} --partitions {} {option}",
            db.partitions
        ));
        for id in ["a", "b", "c", "x"] {
            db.run(&format!("remember {space} text --id {id}"));
        }
        for edge in ["a b", "b c", "b a", "x b"] {
            db.run(&format!("associate {space} {edge} --relation with"));
        }
    }
    let mut nodes = db.target.1.split(',').cycle();
    let mut spread = |line: &str| {
        let node = nodes.next().expect("a node");
        let (space, seed) = line.split_once(' ').expect("a space and a seed");
        db.json(&format!(
            "spread {space} --seed {seed} --explain --endpoint {node}"
        ))
    };
    let bits = |answer: Value| {
        let activated = answer["activated"].as_array().expect("a list").iter();
        Vec::from_iter(activated.map(|it| json!([it["id"], it["activation"], it["path"]])))
    };
    let free = bits(spread("eager a"));
    assert_eq!(free.len(), 3);
    assert_eq!(bits(spread("resting a")), free);
    for _ in 0..3 {
        let again = spread("resting a");
        assert_eq!(column(&again["activated"], "id"), ["a"]);
        assert_eq!(again["refractory"], 1);
    }
    assert_eq!(column(&spread("resting x")["activated"], "id"), ["x", "b"]);
    assert_eq!(bits(spread("eager a")), free);
    assert_eq!(
        db.error("spread resting --seed a --mode async", 4)["code"],
        "INVALID_SPREAD"
    );
    db.run(
        "backup create saved --space resting
 restore saved --space resting --as restored",
    );
    for space in ["resting", "restored"] {
        let described = db.json(&format!("space describe {space}"));
        assert_eq!(described["space"]["refractory_millis"], 3_600_000);
    }
    let line = "space create resting --refractory 2h --if-not-exists --partitions";
    assert!(
        !db.output(&format!("{line} {}", db.partitions))
            .status
            .success()
    );
    for period in ["1ms", "off"] {
        db.run(&format!("space alter resting --refractory {period}"));
        let mut answers = (0..1_000).map(|_| bits(spread("resting a")));
        assert!(answers.any(|it| it == free), "{period}");
    }
}

#[test]
fn a_semantic_memory_ends_with_the_episode_whose_text_it_has() {
    let db = Db::local();
    fill_small(&db, "s");
    db.run(
        "consolidate s --within user
         remember s \"Ann gave up coffee\" --id later",
    );
    let found = |options: &str| {
        let answer = db.json(&format!("search s zyxqwvut --mode keyword {options}"));
        column(&answer["hits"], "id").len()
    };
    db.run("supersede s later a --valid-from 2024");
    assert_eq!(found(""), 2);
    db.run("supersede s later b");
    assert_eq!((found(""), found("--valid-at 2023")), (0, 2));

    // It takes no further episode, and stands for none that could be forgotten.
    let later = json!({"id": "g", "content": "Ann's tea", "embedding": [1, 0, 0], "properties": {"user": "ann"}});
    db.write("later.jsonl", later.to_string());
    db.run(
        "import s --memories later.jsonl
         consolidate s --within user --forget-older-than 0s",
    );
    assert_eq!(members(&semantics(&db, "s")[0]), &json!(["a", "b", "c"]));
    assert_eq!(db.memory("s", "c")["id"], "c");
    db.run("forget s a --purge");
    assert_eq!((found(""), found("--valid-at 2023")), (0, 2));
}
