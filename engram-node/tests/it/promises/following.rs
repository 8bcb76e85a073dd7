//! Purges, merges and reverts take all that follows from a memory with it, and nothing else.

use std::fmt::Write as _;

use serde_json::json;

use super::derivation::{add_document, add_episodes, holds, new_section, semantic};
use super::rollbacks::evidence;
use crate::db::Db;
use crate::rig;

fn add_note(db: &Db, space: &str, id: &str, text: &str) {
    db.write("note.txt", text);
    db.run(&format!("add {space} note.txt --id {id} --embedder none"));
}

#[test]
fn a_purge_by_filter_finds_the_chunks_that_a_document_no_longer_has() {
    let db = Db::local();
    let filter = "--filter \"property.engram.chunk = 0\" --purge --yes";
    // With many others, the call surveys the space in place of asking for each document.
    for (space, others, is_forgotten) in [("s1", 0, false), ("s2", 0, true), ("s3", 40, false)] {
        db.run(&format!("space create {space} --keywords --partitions 2"));
        add_document(&db, space, &new_section("Zyxqwvut"));
        db.run(&format!("tag create {space} v1\n branch create {space} b"));
        add_document(&db, &format!("{space}@b"), &new_section("Qwvutzyx"));
        match is_forgotten {
            true => db.run(&format!("forget {space} doc")),
            false => add_note(&db, space, "doc", "short"),
        }
        for number in 0..others {
            add_note(&db, space, &format!("{number:0100}"), "other");
        }
        db.run(&format!("forget {space} {filter}"));
        for revision in ["", ":v1", "@b"] {
            assert_eq!(
                db.state(&format!("{space}{revision}")),
                [""; 0],
                "{space}{revision}"
            );
        }
    }
}

#[test]
fn a_purge_finds_the_semantic_memory_that_a_revert_took_the_episode_from() {
    let db = Db::local();
    add_episodes(&db, "s", "tea");
    let late = json!({"id": "zyxqwvut", "content": "late", "embedding": [1.0, 0.0, 0.1]});
    db.write("x.jsonl", late.to_string());
    db.run(
        "consolidate s
         tag create s v1
         import s --memories x.jsonl
         consolidate s
         tag create s v2
         revert s --to v1",
    );
    assert_eq!(db.answer("forget s zyxqwvut --purge", 1)["existed"], false);
    assert!(!holds(&db, "s:v2", "zyxqwvut"));
    assert_eq!(semantic(&db, "s").1, json!(["a", "b", "c", "d"]));
}

#[test]
fn a_purge_leaves_a_branch_the_names_of_its_other_documents() {
    let db = Db::local();
    for (space, purge) in [
        ("s1", "doc"),
        (
            "s2",
            "--filter \"exists(property.engram.chunk) and not property.engram.document in ('own', 'old')\" --yes",
        ),
    ] {
        db.run(&format!("space create {space} --keywords --partitions 2"));
        add_note(&db, space, "doc", "we saw Faro and then Braga");
        add_note(&db, space, "doc", "we saw Porto, Zyxqwvut and then Lisbon");
        add_note(&db, space, "old", "we left Lisbon and then Faro");
        db.run(&format!("branch create {space} b\n forget {space} old"));
        let branch = format!("{space}@b");
        add_note(&db, &branch, "own", "we like Porto");
        db.run(&format!("branch create {branch} c"));
        db.run(&format!("forget {space} {purge} --purge"));
        assert_eq!(db.state(space), [""; 0]);
        for branch in [branch, format!("{space}@c")] {
            let links =
                json!({"old>name:faro": 1.0, "old>name:lisbon": 1.0, "own>name:porto": 1.0});
            assert_eq!(evidence(&db, &branch), links, "{branch}");
            for name in ["faro", "lisbon", "porto"] {
                assert_eq!(db.memory(&branch, &format!("name:{name}"))["content"], name);
            }
            assert!(!holds(&db, &branch, "zyxqwvut"), "{branch}");
        }
    }
}

/// Merges there, back and there again. `check` gets each target.
fn merge_around(db: &Db, (one, two): (&str, &str), check: impl Fn(&str)) {
    for (source, target) in [(one, two), (two, one), (one, two)] {
        db.run(&format!("merge {source} --into {target}"));
        check(target);
    }
}

#[test]
fn a_merge_brings_a_successor_to_the_side_that_never_had_its_predecessor() {
    let db = Db::local();
    for (purges, other) in [("s", "s@b"), ("t@b", "t")] {
        let space = &purges[..1];
        add_episodes(&db, space, "tea");
        db.run(&format!(
            "branch create {space} b\n consolidate {purges}\n forget {purges} b --purge"
        ));
        let expected = evidence(&db, purges);
        merge_around(&db, (purges, other), |target| {
            assert_eq!(semantic(&db, target).1, json!(["a", "c", "d"]));
            assert_eq!(evidence(&db, target), expected);
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_merge_that_outlasts_its_call_leaves_documents_whole() {
    let rig = rig::rig(1, 1, &[]).await;
    let db = Db::of(&rig);
    db.run("space create s --keywords --partitions 2");
    add_document(&db, "s", "");
    db.run("branch create s b");
    add_document(&db, "s", &new_section("Zyxqwvut"));
    add_document(&db, "s@b", &new_section("Lisbon"));
    let mut lines = String::new();
    for number in 0..4_000 {
        writeln!(lines, r#"{{"id": "m{number}", "content": "filler"}}"#).expect("written");
    }
    db.write("m.jsonl", lines);
    db.run("import s@b --memories m.jsonl");
    // The shortest of these calls that starts the job cannot finish it.
    let mut millis = 10;
    while db.ids("s").len() < 100 {
        db.output(&format!(
            "merge s@b --into s --theirs --deadline {millis}ms"
        ));
        std::thread::sleep(std::time::Duration::from_millis(100));
        millis += millis / 4;
        assert!(millis < 60_000, "no merge has started");
    }
    let expected = db.state("s@b");
    let is_whole = async || (db.state("s") == expected).then_some(());
    rig.wait("the document of the branch", is_whole).await;
}

/// The repair finds the same state when it is repeated after an interruption between a chunk and its name.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_merge_forgets_the_name_of_a_chunk_that_is_gone_before_its_repair() {
    let rig = rig::rig(1, 1, &[]).await;
    let db = Db::of(&rig);
    db.run("space create s --keywords --partitions 2");
    let section = new_section("Zyxqwvut");
    add_document(&db, "s", &section);
    add_note(&db, "s", "note", "we wrote to the Zyxqwvut Society");
    db.run("branch create s b\n forget s note");
    add_document(&db, "s", &format!("{section}\n\n{}", new_section("Lisbon")));
    add_document(&db, "s@b", "");
    db.run("merge s@b --into s --theirs");
    assert!(!holds(&db, "s", "zyxqwvut"));
}
