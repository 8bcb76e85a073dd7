//! Which documents `add` finds, the ids it gives them, and what it removes.

use std::fs;
use std::os::unix::fs::symlink;

use serde_json::json;

use crate::text::{Project, counts, ids, sections};

#[test]
fn a_directory_is_read_as_git_would_and_skips_are_explained() {
    let project = Project::new();
    project.write(".gitignore", "*.log\n");
    project.write(
        "a.md",
        "---\r\ntitle: Café\r\ntags: [x]\r\n---\r\nOpens at six.\r\n",
    );
    project.write("sub/b.txt", "Café crème");
    project.write("sub/rows.jsonl", "{\"id\": 1, \"text\": \"one\"}\n");
    for (name, content) in [
        ("run.log", "x"),
        (".env", "x"),
        ("empty.txt", "\n"),
        ("image.png", "\0\0\x01"),
        ("events.jsonl", "{}"),
    ] {
        project.write(name, content);
    }
    symlink(&project.root, project.at("sub/loop")).unwrap();

    let summary = project.add(&["."]);
    assert_eq!(counts(&summary), [3, 0, 0, 4], "{summary}");
    assert!(
        summary["skips"]
            .to_string()
            .contains("events.jsonl, line 1")
    );
    assert_eq!(project.documents(), ["1", "a.md", "sub/b.txt"]);
    let got = project.json(&["get", "s", "a.md", "sub/b.txt"]);
    let (a, b) = (&got["memories"][0], &got["memories"][1]);
    assert_eq!(
        [&a["content"], &b["content"]],
        ["Café\nOpens at six.", "Café crème"]
    );
    assert_eq!(a["properties"]["front_matter"], "tags: [x]");
    assert_eq!(a["properties"]["engram"]["line"], 5);

    project.write("new.txt", "new");
    for named in ["image.png", "missing.md", "memory"] {
        assert!(
            project
                .error(&["add", "s", "new.txt", named], 2)
                .starts_with(named)
        );
    }
    assert_eq!(
        project.documents().len(),
        3,
        "a refused command stores nothing"
    );
}

#[test]
fn adding_again_follows_edits_renames_and_deletions() {
    let project = Project::new();
    for name in [
        "kept", "edited", "renamed", "deleted", "emptied", "ignored", "damaged",
    ] {
        project.write(&format!("docs/{name}.md"), sections(name, 4));
    }
    project.write("docs/.named.md", "named by hand");
    project.write("docs2/other.md", "another directory");
    assert_eq!(
        counts(&project.add(&["docs", "docs/.named.md", "docs2"])),
        [9, 0, 0, 0]
    );
    fs::remove_dir_all(project.at("docs2")).unwrap();
    let again = project.add(&["./docs/"]);
    assert_eq!(
        (counts(&again), &again["chunks_written"]),
        ([0, 7, 0, 0], &json!(0))
    );

    project.write("docs/edited.md", sections("edited", 3));
    fs::rename(project.at("docs/renamed.md"), project.at("docs/moved.md")).unwrap();
    fs::remove_file(project.at("docs/deleted.md")).unwrap();
    project.write("docs/emptied.md", "");
    project.write("docs/.gitignore", "ignored.md");
    project.write("docs/damaged.md", "\0\0\0\0");
    assert_eq!(counts(&project.add(&["docs", "--no-remove"])), [2, 1, 0, 2]);
    assert_eq!(counts(&project.add(&["docs"])), [0, 3, 4, 2]);
    let left = [
        "docs/.named.md",
        "docs/damaged.md",
        "docs/edited.md",
        "docs/kept.md",
        "docs/moved.md",
        "docs2/other.md",
    ];
    assert_eq!(project.documents(), left);
    assert_eq!(
        project.list("exists(property.engram.document)").len(),
        1 + 4 + 3 + 4 + 4 + 1
    );
}

#[test]
fn a_file_is_one_document_from_any_working_directory() {
    let mut project = Project::new();
    project.write("one/docs/sub/a.md", "first");
    project.write("two/docs/sub/a.md", "second");
    project.working = project.at("one");
    assert_eq!(
        counts(&project.add(&["docs", "./docs/sub", "docs/sub/../sub/a.md"])),
        [1, 0, 0, 0]
    );
    project.working = project.at("two");
    assert_eq!(counts(&project.add(&["../one/docs/sub"])), [0, 1, 0, 0]);
    assert_eq!(counts(&project.add(&["docs"])), [1, 0, 0, 0]);
    project.working = project.root.clone();
    assert_eq!(counts(&project.add(&["."])), [0, 2, 0, 0]);
    let second = project.at("two/docs/sub/a.md").display().to_string();
    assert_eq!(project.documents(), [&second, "docs/sub/a.md"]);

    fs::rename(project.at("one"), project.at("moved")).unwrap();
    project.working = project.at("moved");
    let summary = project.add(&["docs"]);
    assert!(
        summary["warnings"].to_string().contains("no longer exists"),
        "{summary}"
    );
    assert_eq!(project.documents().len(), 2);
}

#[test]
fn records_keep_their_ids_and_a_bad_line_changes_nothing() {
    let project = Project::new();
    let long = json!({"id": "long", "text": sections("tides", 3), "year": 1932});
    let short = json!({"id": 7, "title": "Lock", "text": "rebuilt", "entities": ["canal trust"]});
    project.write("rows.jsonl", format!("\u{feff}{long}\r\n\r\n{short}"));
    assert_eq!(counts(&project.add(&["rows.jsonl"])), [2, 0, 0, 0]);
    assert_eq!(
        ids(&project.hits("s", "tides", &["--filter", "property.year = 1932"])),
        ["long"]
    );
    project.json(&["get", "s", "name:canal trust"]);

    let too_long = json!({"title": "x".repeat(2_000), "text": "x"}).to_string();
    for (bad, exit) in [
        ("{\"id\": 8, \"te", 2),
        ("{\"id\": 7, \"text\": \"other\"}", 2),
        (too_long.as_str(), 4),
    ] {
        project.write("rows.jsonl", format!("{short}\n{bad}\n"));
        let message = project.error(&["add", "s", "rows.jsonl"], exit);
        assert!(message.starts_with("rows.jsonl, line 2: "), "{message}");
    }
    assert_eq!(project.documents(), ["7", "long"]);
    project.write("rows.jsonl", short.to_string());
    assert_eq!(counts(&project.add(&["rows.jsonl"])), [0, 1, 1, 0]);
}

#[test]
fn pipes_and_files_with_an_id_never_remove_what_came_before() {
    let project = Project::new();
    let add = |stdin| project.json_with(&["add", "s", "--embedder", "none"], stdin);
    let first = add("a note");
    assert_eq!(counts(&add("a note")), [0, 1, 0, 0]);
    assert_eq!(
        add("{\"id\": \"record\", \"text\": \"t\"}\n")["id"],
        "record"
    );
    assert!(
        project
            .error(&["add", "s"], 2)
            .contains("standard input: it has no text")
    );
    for id in ["x", "y"] {
        project.write("scratch.txt", id);
        project.add(&[
            "scratch.txt",
            "--id",
            id,
            "--title",
            "Scratch",
            "--label",
            "l",
        ]);
    }
    assert_eq!(
        project.documents(),
        [first["id"].as_str().unwrap(), "record", "x", "y"]
    );
}
