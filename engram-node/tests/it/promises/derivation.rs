//! A purge reaches what was made from a memory, whichever way that has travelled.

use serde_json::{Value, json};

use super::files;
use crate::db::{Db, column};
use crate::rig;

fn device(hub: &Db, space: &str, options: &str) -> Db {
    let (device, endpoint) = (Db::local(), &hub.target.1);
    device.run(&format!(
        "sync register {space} --name laptop --endpoint {endpoint} {options}\n sync pull {space}"
    ));
    device
}

pub fn holds(side: &Db, revision: &str, text: &str) -> bool {
    let has_text = |line: &String| line.to_lowercase().contains(text);
    side.export(revision).iter().any(has_text)
}

/// Adds the document `doc` with two long sections and this ending.
pub fn add_document(side: &Db, space: &str, ending: &str) {
    let section = |n| format!("# Part {n}\n\n{}\n\n", "Plain words go on. ".repeat(150));
    side.write("doc.md", format!("{}{}{ending}", section(0), section(1)));
    side.run(&format!("add {space} doc.md --id doc --embedder none"));
}

pub fn new_section(name: &str) -> String {
    let filler = "Other words follow. ".repeat(150);
    format!("# Later\n\n{filler}\n\nIt ends with the {name} Society.")
}

/// Four similar episodes, of which `b` is the most central and has this text.
pub fn add_episodes(side: &Db, space: &str, central: &str) {
    let episodes = [
        ("a", "green tea", [1.0, 0.2, 0.0]),
        ("b", central, [1.0, 0.0, 0.0]),
        ("c", "black tea", [1.0, -0.2, 0.0]),
        ("d", "white tea", [1.0, 0.0, 0.2]),
    ];
    let line = |(id, text, vector)| json!({"id": id, "content": text, "embedding": vector});
    side.write(
        "e.jsonl",
        episodes.map(|it| line(it).to_string()).join("\n"),
    );
    side.run(&format!(
        "space create {space} --dimension 3 --keywords --partitions 2 --if-not-exists
         import {space} --memories e.jsonl"
    ));
}

/// The id and the episodes of the only semantic memory.
pub fn semantic(side: &Db, revision: &str) -> (String, Value) {
    let listed = side.json(&format!("list {revision} --filter label='engram:semantic'"));
    let ids = column(&listed["memories"], "id");
    assert_eq!(ids.len(), 1, "{revision}: {listed}");
    let episodes = &listed["memories"][0]["properties"]["engram"]["episodes"];
    (ids[0].clone(), episodes.clone())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_section_goes_with_the_document_that_the_other_side_purged() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    for (space, hub_purges, first) in [
        ("s1", true, "push"),
        ("s2", true, "pull"),
        ("s3", false, "push"),
        ("s4", false, "pull"),
    ] {
        hub.run(&format!("space create {space} --keywords --partitions 2"));
        add_document(&hub, space, "");
        let laptop = device(&hub, space, "");
        let (purger, writer) = match hub_purges {
            true => (&hub, &laptop),
            false => (&laptop, &hub),
        };
        purger.run(&format!("forget {space} doc --purge"));
        add_document(writer, space, &new_section("Zyxqwvut"));
        assert!(holds(writer, space, "name:zyxqwvut"));
        writer.run(&format!("tag create {space} v1"));
        laptop.run(&format!("sync {first} {space}"));
        assert!(!holds(purger, space, "zyxqwvut"), "{space}");
        laptop.run(&format!("sync all {space}"));
        for side in [&hub, &laptop] {
            assert_eq!(side.state(space), [""; 0], "{space}");
        }
        assert!(
            !holds(writer, &format!("{space}:v1"), "zyxqwvut"),
            "{space}"
        );
        if !hub_purges {
            assert_eq!(files::search(&laptop.at("data"), &["Zyxqwvut"]), []);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_document_that_is_added_anew_after_its_purge_stays_whole() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    for (space, hub_purges) in [("s1", true), ("s2", false)] {
        hub.run(&format!("space create {space} --keywords --partitions 2"));
        add_document(&hub, space, &new_section("Lisbon"));
        let laptop = device(&hub, space, "");
        let (purger, writer) = match hub_purges {
            true => (&hub, &laptop),
            false => (&laptop, &hub),
        };
        purger.run(&format!("forget {space} doc --purge"));
        add_document(purger, space, &new_section("Lisbon"));
        add_document(writer, space, &new_section("Zyxqwvut"));
        let expected = purger.ids(space);
        laptop.run(&format!("sync all {space}\n sync all {space}"));
        for side in [&hub, &laptop] {
            assert_eq!(side.ids(space), expected, "{space}");
            assert!(holds(side, space, "name:lisbon"), "{space}");
            assert!(!holds(side, space, "zyxqwvut"), "{space}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_device_does_not_purge_the_chunks_of_the_hubs_new_document() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    hub.run("space create s --keywords --partitions 2");
    add_document(&hub, "s", &new_section("Zyxqwvut"));
    let laptop = device(&hub, "s", "");
    hub.run("forget s doc --purge");
    for side in [&hub, &laptop] {
        add_document(side, "s", &new_section("Lisbon"));
    }
    let expected = hub.ids("s");
    laptop.run("sync all s\n sync all s");
    for side in [&hub, &laptop] {
        assert_eq!(side.ids("s"), expected);
        assert!(!holds(side, "s", "zyxqwvut"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_side_that_purged_an_episode_never_stores_its_text_again() {
    let rig = rig::rig(1, 1, &[]).await;
    // Only the consolidating side has the summary, so any trace of it has come by sync.
    let consolidate = |side: &Db, space: &str, summary: &str| {
        side.run(&format!(
            "consolidate {space}\n update {space} b --content {summary}"
        ));
        side.write(
            "s.json",
            json!({semantic(side, space).0: summary}).to_string(),
        );
        side.run(&format!("consolidate {space} --summaries s.json"));
    };
    let hub = Db::of(&rig);
    for (space, hub_purges, first) in [("up", true, "push"), ("down", false, "pull")] {
        add_episodes(&hub, space, "secret tea");
        let laptop = device(&hub, space, "");
        let (purger, writer) = match hub_purges {
            true => (&hub, &laptop),
            false => (&laptop, &hub),
        };
        let summary = format!("zyxqwvut{space}");
        purger.run(&format!("forget {space} b --purge\n tag create {space} v1"));
        consolidate(writer, space, &summary);
        laptop.run(&format!("sync {first} {space}"));
        assert!(!holds(purger, space, &summary), "{space}");
        let directory = match hub_purges {
            true => rig.cluster.data_dir(0).to_owned(),
            false => laptop.at("data"),
        };
        assert_eq!(files::search(&directory, &[&summary]), []);
        laptop.run(&format!("sync all {space}"));
        for side in [&hub, &laptop] {
            assert_eq!(semantic(side, space).1, json!(["a", "c", "d"]));
            assert!(!holds(side, space, &summary) && !holds(side, space, "secret"));
        }

        writer.write(
            "b.jsonl",
            r#"{"id": "b", "content": "anew", "embedding": [1, 0, 0]}"#,
        );
        writer.run(&format!(
            "import {space} --memories b.jsonl\n consolidate {space}"
        ));
        laptop.run(&format!("sync all {space}"));
        assert_eq!(purger.memory(space, "b")["content"], "anew");
        assert_eq!(semantic(purger, space).1, json!(["a", "c", "d", "b"]));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purge_arrives_where_the_episode_is_long_forgotten() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    add_episodes(&hub, "s", "zyxqwvut tea");
    let laptop = device(&hub, "s", "");
    hub.run("space alter s --history off\n consolidate s\n forget s b");
    laptop.run("forget s b --purge\n sync all s");
    for side in [&hub, &laptop] {
        assert_eq!(semantic(side, "s").1, json!(["a", "c", "d"]));
        assert!(!holds(side, "s", "zyxqwvut"));
    }
}

#[test]
fn the_associations_of_a_semantic_memory_stay_as_the_user_left_them() {
    let db = Db::local();
    add_episodes(&db, "s", "tea");
    db.run("consolidate s\n remember s note --id n");
    let id = semantic(&db, "s").0;
    db.run(&format!(
        "dissociate s a {id} --relation instance_of
         associate s c {id} --relation instance_of --weight 0.25 --replace
         associate s {id} n --relation see --weight 0.5
         associate s {id} n --relation see --weight 1
         update s a --label changed
         consolidate s"
    ));
    let check = || {
        let id = semantic(&db, "s").0;
        let edges = |from: &str| db.json(&format!("neighbors s {from}"))["edges"].take();
        assert_eq!(edges("a"), json!([]));
        assert_eq!(column(&edges("d"), "to"), [id.as_str()]);
        assert_eq!(edges("c")[0]["weight"], 0.25);
        let see = edges(&id)[0].take();
        assert_eq!([&see["weight"], &see["evidence"]], [0.75, 2.0]);
    };
    check();
    db.run("forget s b --purge");
    assert_ne!(semantic(&db, "s").0, id);
    check();
}

#[test]
fn a_merge_does_not_bring_back_what_the_branch_has_purged() {
    let db = Db::local();
    add_episodes(&db, "s", "zyxqwvut tea");
    db.run(
        "branch create s draft
         forget s@draft b --purge
         consolidate s
         merge s --into s@draft",
    );
    assert_eq!(semantic(&db, "s@draft").1, json!(["a", "c", "d"]));
    assert!(!holds(&db, "s@draft", "zyxqwvut") && holds(&db, "s", "zyxqwvut"));
}

#[test]
fn a_branch_keeps_a_semantic_memory_that_only_its_parent_has_extended() {
    let db = Db::local();
    add_episodes(&db, "s", "tea");
    db.write(
        "x.jsonl",
        r#"{"id": "x", "content": "late", "embedding": [1, 0, 0.1]}"#,
    );
    db.run(
        "consolidate s
         branch create s draft
         import s --memories x.jsonl
         consolidate s
         forget s x --purge",
    );
    for revision in ["s", "s@draft"] {
        assert_eq!(semantic(&db, revision).1, json!(["a", "b", "c", "d"]));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_purges_leave_one_replacement_in_each_branch() {
    let rig = rig::rig(1, 1, &[]).await;
    let db = Db::of(&rig);
    for (space, purged, left) in [
        ("same", ["b"; 4], json!(["a", "c", "d"])),
        ("mixed", ["a", "b", "a", "b"], json!(["c", "d"])),
    ] {
        add_episodes(&db, space, "zyxqwvut tea");
        db.run(&format!(
            "consolidate {space}\n branch create {space} draft"
        ));
        std::thread::scope(|scope| {
            for id in purged {
                let db = &db;
                scope.spawn(move || {
                    let output = db.output(&format!("forget {space} {id} --purge"));
                    assert!(matches!(output.status.code(), Some(0 | 1)), "{output:?}");
                });
            }
        });
        for revision in [space.to_owned(), format!("{space}@draft")] {
            let (id, episodes) = semantic(&db, &revision);
            assert_eq!(episodes, left, "{revision}");
            assert!(!holds(&db, &revision, "zyxqwvut"), "{revision}");
            let edges = db.json(&format!("neighbors {revision} c"))["edges"].take();
            assert_eq!(column(&edges, "to"), [id], "{revision}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_edit_that_loses_against_a_forget_leaves_no_name() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    for (space, ending) in [("s1", "rule"), ("s2", "resolve"), ("s3", "purge")] {
        hub.run(&format!("space create {space} --keywords --history off"));
        hub.write("doc.md", "We met in Lisbon.");
        hub.run(&format!("add {space} doc.md --id doc --embedder none"));
        let options = if ending == "rule" { "--theirs" } else { "" };
        let laptop = device(&hub, space, options);
        laptop.write("doc.md", "We met in Zyxqwvut.");
        laptop.run(&format!("add {space} doc.md --id doc --embedder none"));
        hub.run(&format!("forget {space} doc"));
        laptop.stdout(&format!("sync push {space}"), i32::from(ending != "rule"));
        match ending {
            "resolve" => laptop.run(&format!("sync resolve {space} --theirs")),
            "purge" => drop(hub.stdout(&format!("forget {space} doc --purge"), 1)),
            _ => {}
        }
        assert!(ending != "purge" || !holds(&hub, space, "zyxqwvut"));
        laptop.run(&format!("sync all {space}"));
        for side in [&hub, &laptop] {
            assert_eq!(side.state(space), [""; 0], "{space}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_stays_while_the_other_side_links_to_it() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    hub.run("space create s --keywords --partitions 2");
    let add = |side: &Db, id: &str, place: &str| {
        side.write("doc.md", format!("The note {id} was written in {place}."));
        side.run(&format!("add s doc.md --id {id} --embedder none"));
    };
    for (id, place) in [
        ("a", "Oslo"),
        ("b", "Lisbon"),
        ("c", "Quito"),
        ("d", "Perth"),
    ] {
        add(&hub, id, place);
    }
    let laptop = device(&hub, "s", "");
    laptop.run("forget s a\n forget s name:perth");
    add(&hub, "a2", "Oslo");
    add(&laptop, "b", "Porto");
    add(&hub, "b2", "Lisbon");
    hub.run("forget s c");
    add(&laptop, "c2", "Quito");
    laptop.run("sync all s");
    for side in [&hub, &laptop] {
        let names = side.json("list s --filter label='engram:name'");
        let mut names = column(&names["memories"], "content");
        names.sort();
        assert_eq!(names, ["lisbon", "oslo", "porto", "quito"]);
    }
}

#[test]
fn the_purge_of_an_expired_document_takes_its_names() {
    let db = Db::local();
    db.write("doc.md", "We met in Zyxqwvut.");
    db.run(
        "add s doc.md --id doc --embedder none\n update s doc --expires-at 2001-01-01T00:00:00Z",
    );
    db.stdout("forget s doc --purge --wait", 1);
    assert_eq!(db.state("s"), [""; 0]);
    assert_eq!(files::search(&db.at("data"), &["yxqwvut"]), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_document_that_expires_takes_the_names_that_only_it_has() {
    let rig = rig::rig(1, 1, &[]).await;
    let db = Db::of(&rig);
    db.write("a.md", "We went from Lisbon to Zyxqwvut.");
    db.write("b.md", "We met in Lisbon.");
    db.run(
        "space create s --keywords --partitions 2 --history off
         add s a.md --id a --embedder none
         add s b.md --id b --embedder none
         update s a --expires-at 2001-01-01T00:00:00Z",
    );
    let is_swept = async || (!holds(&db, "s", "zyxqwvut")).then_some(());
    rig.wait("the name stays", is_swept).await;
    assert_eq!(db.memory("s", "name:lisbon")["content"], "lisbon");
}
