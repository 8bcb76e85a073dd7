//! A document stays one thing, whatever other writes do to its chunks.

use std::fs;

use serde_json::{Value, json};

use crate::text::{Project, counts, ids, list, sections};

fn with_long_document() -> (Project, Vec<String>) {
    let project = Project::new();
    project.write("a.md", sections("the Canal Trust", 8));
    project.add(&["a.md"]);
    let later = ids(&project.list("property.engram.chunk > 0").into());
    assert!(!later.is_empty());
    (project, later)
}

#[test]
fn a_write_to_one_chunk_of_several_is_refused() {
    let (project, later) = with_long_document();
    let before = project.list("");
    for words in [
        &["update", "s", &later[0], "--content", "other"][..],
        &["remember", "s", "redacted", "--id", "a.md"],
    ] {
        let output = project.run_with(words, "");
        let said =
            String::from_utf8_lossy(&output.stderr) + String::from_utf8_lossy(&output.stdout);
        assert!(said.contains("CHUNKED_DOCUMENT"), "{words:?}: {said}");
    }
    assert_eq!(project.list(""), before);
}

#[test]
fn what_users_set_reaches_all_chunks_and_outlasts_an_edit() {
    let project = Project::with_partitions();
    for scope in [&[][..], &["--scope", "ann"]] {
        let run = |words: &[&str]| project.json(&[words, scope].concat());
        let count = |filter: &str| run(&["count", "s", "--filter", filter])["count"].as_u64();
        let write = |matter: &str, count| {
            project.write(
                "pay.md",
                format!("---\n{matter}\n---\n{}", sections("pay", count)),
            )
        };
        let set = r#"label = "private" and label = "hr" and property.owner = "ann""#;
        write("status: open\ndraft: true", 3);
        run(&["add", "s", "pay.md", "--label", "hr"]);
        run(&[
            "update",
            "s",
            "pay.md",
            "--label",
            "private",
            "--property",
            "owner=ann",
            "--expires-in",
            "30d",
        ]);
        assert_eq!(count(set), count("property.draft = true"));
        for sections in [6, 1, 4] {
            write("status: done", sections);
            let chunks = run(&["add", "s", "pay.md"])["chunks"].as_u64();
            assert_eq!(
                count(&format!(r#"{set} and property.status = "done""#)),
                chunks
            );
            assert_eq!(count("exists(property.draft)"), Some(0));
            let stored = list(&run(&["list", "s", "--all"])["memories"]);
            assert!(
                stored.iter().all(|it| it["expires_at_millis"].is_u64()),
                "{stored:?}"
            );
        }
        run(&["update", "s", "pay.md", "--unset-label", "private"]);
        assert_eq!(count(r#"label = "private""#), Some(0));
        run(&["forget", "s", "pay.md"]);
    }
}

#[test]
fn what_users_set_follows_a_renamed_file() {
    for scope in [&[][..], &["--scope", "ann"]] {
        let project = Project::with_partitions();
        let run = |words: &[&str]| project.json(&[words, scope].concat());
        // It begins like the other file, and must not get what was set on that.
        let (pay, menu) = (sections("pay", 4), sections("pay", 4) + "\n\nsoup");
        project.write("hr/pay.md", &pay);
        project.write("hr/menu.md", &menu);
        run(&["add", "s", "hr", "--valid-from", "2020-01-01"]);
        let set = "update s hr/pay.md --label private --property owner=ann --expires-in 30d";
        run(&Vec::from_iter(set.split(' ')));
        let rename = |from: &str, to: &str| fs::rename(project.at(from), project.at(to)).unwrap();
        let check = |root: &str, private: &str| {
            run(&["add", "s", root]);
            let chunks = list(&run(&["list", "s", "--all"])["memories"]);
            let of_root = |it: &&Value| it["id"].as_str().unwrap().starts_with(root);
            assert!(chunks.iter().any(|it| it["id"] == private), "{private}");
            for chunk in chunks.iter().filter(of_root) {
                let has = [
                    chunk["labels"] == json!(["private"]),
                    chunk["properties"]["owner"] == "ann",
                    chunk["expires_at_millis"].is_u64(),
                ];
                let is_private = chunk["id"].as_str().unwrap().starts_with(private);
                assert_eq!(has, [is_private; 3], "{chunk}");
                assert!(chunk["properties"]["engram_valid_from"].is_u64(), "{chunk}");
            }
        };
        rename("hr/pay.md", "hr/wages.md");
        rename("hr/menu.md", "hr/lunch.md");
        check("hr", "hr/wages.md");
        assert_eq!(counts(&run(&["add", "s", "hr"])), [0, 2, 0, 0]);

        fs::remove_file(project.at("hr/wages.md")).unwrap();
        project.write("hr/salaries.md", pay + "\n\nbonus");
        check("hr", "hr/salaries.md");
        rename("hr", "staff");
        check("staff", "staff/salaries.md");
        rename("staff/salaries.md", "staff/lunch.md");
        check("staff", "staff/lunch.md");
        rename("staff/lunch.md", "2026.md");
        check("2026.md", "2026.md");
    }
}

#[test]
fn a_label_follows_a_renamed_file_whose_name_is_used_again() {
    for scope in [&[][..], &["--scope", "ann"]] {
        let project = Project::with_partitions();
        let run = |words: &[&str]| project.json(&[words, scope].concat());
        let public = || {
            let listed = run(&["list", "s", "--filter", "not label = 'private'"]);
            let mut public = ids(&listed["memories"]);
            public.sort();
            public
        };
        project.write("hr/pay.txt", "the cook earns 400");
        project.write("hr/old.txt", "soup");
        run(&["add", "s", "hr"]);
        run(&["update", "s", "hr/pay.txt", "--label", "private"]);
        project.write("hr/copy.txt", "the cook earns 400");
        run(&["add", "s", "hr"]);
        assert_eq!(public(), ["hr/copy.txt", "hr/old.txt"]);

        for (wage, name, root) in [
            (500, "hr/pay2025.txt", "hr"),
            (600, "hr/old.txt", "hr"),
            (700, "2026.txt", "2026.txt"),
        ] {
            fs::rename(project.at("hr/pay.txt"), project.at(name)).unwrap();
            project.write("hr/pay.txt", format!("the cook earns {wage}"));
            run(&["add", "s", root]);
            assert!(!public().iter().any(|it| it == name), "{name}");
        }
        assert_eq!(public(), ["hr/copy.txt"]);
        assert_eq!(
            run(&["count", "s", "--filter", "label = 'private'"])["count"],
            4
        );
    }
}

#[test]
fn a_directory_that_has_become_empty_removes_nothing_until_confirmed() {
    for scope in [&[][..], &["--scope", "ann"]] {
        let project = Project::with_partitions();
        let add = |words: &[&'static str]| [&["add", "s", "disk", "other"], words, scope].concat();
        project.write("disk/a.txt", "the ferry leaves at seven");
        project.write("other/b.txt", "the lock opens at eight");
        project.json(&add(&[]));
        fs::remove_file(project.at("disk/a.txt")).unwrap();
        project.write("other/c.txt", "the quay is closed");
        for flags in [&[][..], &["--watch"]] {
            let refusal = project.error(&add(flags), 4);
            assert!(refusal.contains("disk has become empty"), "{refusal}");
        }
        let mut stored = ids(&project.json(&[&["list", "s"], scope].concat())["memories"]);
        stored.sort();
        assert_eq!(stored, ["disk/a.txt", "other/b.txt"]);
        assert_eq!(counts(&project.json(&add(&["--yes"]))), [1, 1, 1, 0]);
    }
}

#[test]
fn a_record_replaces_that_of_another_file_only_when_confirmed() {
    let project = Project::new();
    project.write("people.jsonl", r#"{"id": 1, "text": "Ann"}"#);
    project.write("cities.jsonl", r#"{"id": 1, "text": "Oslo"}"#);
    project.add(&["people.jsonl"]);
    let refusal = project.error(&["add", "s", "cities.jsonl"], 4);
    assert!(refusal.contains("from another source"), "{refusal}");
    assert_eq!(project.list("")[0]["content"], "Ann");
    project.add(&["cities.jsonl", "--yes"]);
    fs::rename(project.at("cities.jsonl"), project.at("towns.jsonl")).unwrap();
    project.add(&["towns.jsonl"]);
    assert_eq!(project.list("")[0]["content"], "Oslo");
}

#[test]
fn adding_again_repairs_what_was_forgotten_or_edited() {
    let (project, later) = with_long_document();
    project.write("b.txt", "the ferry leaves at seven");
    project.add(&["b.txt"]);
    project.json(&["forget", "s", &later[0]]);
    project.json(&["update", "s", "b.txt", "--content", "other"]);
    assert_eq!(counts(&project.add(&["a.md", "b.txt"])), [2, 0, 0, 0]);
    assert_eq!(
        ids(&project.list("property.engram.chunk > 0").into()),
        later
    );
    assert_eq!(
        ids(&project.hits("s", "ferry", &["--mode", "keyword"])),
        ["b.txt"]
    );

    project.json(&[
        "forget",
        "s",
        "--filter",
        "property.engram.chunk = 0",
        "--yes",
    ]);
    project.write("a.md", "short");
    project.add(&["a.md"]);
    assert_eq!(ids(&project.list("").into()), ["a.md"]);
}

#[test]
fn names_are_listed_and_counted_only_on_request() {
    let (project, later) = with_long_document();
    assert_eq!(
        project.list("property.owner != 'u1'").len(),
        later.len() + 1
    );
    assert_eq!(
        project.json(&["count", "s"])["count"],
        json!(later.len() + 1)
    );
    assert!(!project.list("label = 'engram:name'").is_empty());
}

#[test]
fn a_filter_may_reach_its_limits_although_names_are_left_out() {
    let project = Project::new();
    project.json(&["space", "create", "s", "--keywords", "--history", "1h"]);
    let long = |bytes: usize| format!("not label = '{}'", "x".repeat(bytes - 14));
    let deep =
        |levels: usize| format!("{}confidence > 0{}", "(".repeat(levels), ")".repeat(levels));
    for (branch, filter) in [("long", long(4_096)), ("deep", deep(31))] {
        project.json(&["remember", "s", "a lantern", "--id", "a"]);
        project.json(&["branch", "create", "s", branch]);
        assert_eq!(
            project.json(&["count", "s", "--filter", &filter])["count"],
            1
        );
        assert_eq!(ids(&project.list(&filter).into()), ["a"]);
        project.json(&["forget", "s", "--filter", &filter, "--purge", "--yes"]);
        assert_eq!(project.json(&["count", &format!("s@{branch}")])["count"], 0);
    }
    for filter in [long(4_097), deep(32)] {
        let output = project.run_with(&["count", "s", "--filter", &filter], "");
        assert!(!output.status.success());
    }
}

#[test]
fn a_purge_reaches_the_partitions_of_earlier_chunks() {
    let project = Project::new();
    project.json(&["space", "create", "s", "--keywords", "--partitions", "4"]);
    project.write("a.md", sections("the Zyxqwvut Fund", 24));
    project.add(&["a.md"]);
    project.write("a.md", "short");
    project.add(&["a.md"]);
    assert!(crate::text::forgetting::traces(&project) > 0);
    project.json(&["forget", "s", "a.md", "--purge"]);
    assert_eq!(crate::text::forgetting::traces(&project), 0);
}

#[test]
fn a_file_does_not_replace_another_text_whose_file_is_gone() {
    let mut project = Project::new();
    for user in ["u1", "u2"] {
        project.write(&format!("{user}/notes.txt"), format!("notes of {user}"));
        project.working = project.at(user);
        project.add(&["notes.txt"]);
        fs::remove_file(project.at(&format!("{user}/notes.txt"))).unwrap();
    }
    assert_eq!(project.documents().len(), 2);
}

#[test]
fn a_long_document_is_reached_through_its_title() {
    let project = Project::new();
    let paragraph = |number| format!("{}{number}.\n\n", "water flows past gate ".repeat(40));
    let text: String = (0..80).map(paragraph).collect();
    project.write("long.md", format!("# Canal Trust\n\n{text}"));
    project.write("note.txt", "the ferry belongs to the Canal Trust");
    project.add(&["long.md", "note.txt"]);
    let hits = ids(&list(&project.hits("s", "ferry", &[])).into());
    assert!(hits.iter().any(|id| id.starts_with("long.md")), "{hits:?}");
}
