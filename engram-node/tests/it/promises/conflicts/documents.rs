//! Both sides of a sync change long documents.

use crate::db::Db;
use crate::promises::files;
use crate::promises::rollbacks::evidence;
use crate::rig;
use crate::sync::device;

/// Adds `doc` with a section for each name.
fn add(side: &Db, space: &str, names: &[&str]) {
    let section = |name: &&str| {
        let filler = format!("plain words on {} go on. ", name.len()).repeat(20);
        format!("# {name}\n\n{filler}\n\nWe met the {name} Society.\n\n")
    };
    side.write("doc.md", String::from_iter(names.iter().map(section)));
    side.run(&format!("add {space} doc.md --id doc --embedder none"));
}

const BASE: &[&str] = &["Faro", "Porto", "Lisbon", "Coimbra"];
const OURS: &[&str] = &["Faro", "Porto", "Lisbon", "Albufeira"];
const THEIRS: &[&str] = &["Faro", "Carcavelos", "Lisbon", "Coimbra", "Guimaraes"];

fn synced(hub: &Db, space: &str, options: &str) -> Db {
    hub.run(&format!("space create {space} --keywords --partitions 2"));
    add(hub, space, BASE);
    let laptop = device(hub, space, &format!("--name laptop {options}"));
    laptop.run(&format!("sync all {space}"));
    laptop
}

fn conflict(hub: &Db, space: &str, texts: [&[&str]; 2], (rule, choice): (&str, &str)) {
    let laptop = synced(hub, space, rule);
    for (side, names) in [&laptop, hub].into_iter().zip(texts) {
        match names {
            [] => side.run(&format!("forget {space} doc")),
            names => add(side, space, names),
        }
    }
    let winner = match [rule, choice].contains(&"--ours") {
        true => &laptop,
        false => hub,
    };
    let state = |side: &Db| {
        (
            side.ids(space),
            evidence(side, space),
            side.state(space).len(),
        )
    };
    let expected = state(winner);
    if rule.is_empty() {
        laptop.answer(&format!("sync all {space}"), 1);
        laptop.run(&format!("sync resolve {space} {choice}"));
    }
    laptop.run(&format!("sync push {space}"));
    assert_eq!(state(hub), expected, "{space}");
    assert_eq!(state(&laptop), expected, "{space}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_edit_that_wins_against_a_forget_keeps_all_chunks() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    conflict(&hub, "a", [OURS, &[]], ("", "--ours"));
    conflict(&hub, "b", [&[], THEIRS], ("--theirs", ""));
    conflict(&hub, "c", [OURS, &[]], ("--theirs", ""));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_edits_only_the_winner_has_chunks() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    conflict(&hub, "a", [OURS, THEIRS], ("", "--theirs"));
    conflict(&hub, "b", [OURS, THEIRS], ("--ours", ""));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_device_without_history_names_the_document_that_lacks_chunks() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    let laptop = synced(&hub, "s", "--ours");
    laptop.run("space alter s --history off");
    add(&laptop, "s", OURS);
    hub.run("forget s doc");
    let error = laptop.error("sync all s", 1);
    assert_eq!(error["code"], "INCOMPLETE_DOCUMENT");
    assert!(
        error["message"]
            .as_str()
            .is_some_and(|it| it.contains("\"doc\""))
    );
    add(&laptop, "s", OURS);
    laptop.run("sync all s");
    assert_eq!(hub.ids("s"), laptop.ids("s"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purge_reaches_a_chunk_that_a_side_without_history_had_dropped() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    let laptop = synced(&hub, "s", "");
    laptop.run("tag create s v1");
    hub.run("space alter s --history off");
    add(&hub, "s", OURS);
    hub.run("forget s doc --purge");
    laptop.run("sync all s");
    assert_eq!(laptop.state("s:v1"), [""; 0]);

    let laptop = synced(&hub, "t", "");
    laptop.run("space alter t --history off");
    add(&laptop, "t", OURS);
    laptop.run("forget t doc --purge --wait");
    let traces = ["Coimbra", "coimbra"];
    assert_eq!(files::search(&laptop.at("data"), &traces), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purge_leaves_the_names_that_the_other_side_still_uses() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    for (space, hub_purges) in [("a", true), ("b", false)] {
        let laptop = synced(&hub, space, "");
        let (purger, writer) = match hub_purges {
            true => (&hub, &laptop),
            false => (&laptop, &hub),
        };
        writer.write("note.txt", "we wrote to the Porto Society");
        writer.run(&format!("add {space} note.txt --id note --embedder none"));
        let mut links = evidence(writer, space);
        let map = links.as_object_mut().expect("a map");
        map.retain(|key, _| key.starts_with("note>"));
        let records = 1 + 2 * map.len();
        purger.run(&format!("forget {space} doc --purge"));
        laptop.run(&format!("sync all {space}"));
        for side in [&hub, &laptop] {
            assert_eq!(evidence(side, space), links, "{space}");
            assert_eq!(side.state(space).len(), records, "{space}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes: make test-large-sync"]
async fn more_contested_documents_than_a_registration_notes_are_all_settled() {
    let add_all = |side: &Db, space: &str, ending: &str| {
        let line = |number: u32| {
            let filler = "plain words go on and on. ".repeat(20);
            let text = format!("# one\n\n{filler}\n\n# two\n\n{filler}{ending} {number}");
            format!(
                "{}\n",
                serde_json::json!({"id": format!("d{number}"), "text": text})
            )
        };
        side.write("all.jsonl", String::from_iter((0..8_400).map(line)));
        side.run(&format!("add {space} all.jsonl --embedder none"));
    };
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    for (space, rule) in [("by-rule", "--theirs"), ("by-user", "")] {
        hub.run(&format!("space create {space} --keywords --partitions 2"));
        let laptop = device(&hub, space, &format!("--name laptop {rule}"));
        add_all(&hub, space, "the ending of the hub is number");
        add_all(&laptop, space, "the ending of the laptop is number");
        let expected = hub.ids(space);
        assert_eq!(expected.len(), 2 * 8_400);
        if rule.is_empty() {
            laptop.answer(&format!("sync all {space}"), 1);
            laptop.run(&format!("sync resolve {space} --theirs"));
        }
        laptop.run(&format!("sync all {space}"));
        for side in [&hub, &laptop] {
            assert!(side.ids(space) == expected, "{space}");
        }
    }
}
