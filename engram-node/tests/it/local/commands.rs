//! The commands of the data model, through `--local`.

use std::collections::BTreeSet;
use std::fs;

use serde_json::{Value, json};

use crate::local::{Dir, files_below};

fn get(dir: &Dir, space: &str, id: &str) -> Value {
    dir.json(&["get", space, id, "--with-embedding"])["memories"][0].take()
}

/// Imports the memories into the space `s`, which it creates.
fn import(dir: &Dir, memories: impl Iterator<Item = Value>) {
    let file = dir.beside("memories.jsonl");
    let lines: Vec<String> = memories.map(|memory| memory.to_string()).collect();
    fs::write(&file, lines.join("\n")).expect("written");
    let output = dir.run(&["import", "s", "--memories", &file, "--create"]);
    assert!(output.status.success(), "{output:?}");
}

fn owned(number: usize) -> Value {
    json!({"id": format!("m{number}"), "properties": {"owner": {"id": number % 3}}})
}

#[test]
fn many_commands_do_not_bring_an_expiry_forward() {
    let dir = Dir::new();
    dir.json(&["space", "create", "s"]);
    dir.json(&["remember", "s", "x", "--id=keep", "--expires-in=60s"]);
    for number in 0..14 {
        dir.json(&["remember", "s", "x", &format!("--id=m{number}")]);
    }
    dir.json(&["update", "s", "keep", "--label=a"]);
    assert_eq!(get(&dir, "s", "keep")["labels"], json!(["a"]));
}

#[test]
fn update_changes_the_named_fields() {
    let dir = Dir::new();
    dir.json(&["space", "create", "s", "--dimension", "2"]);
    let words = [
        "remember",
        "s",
        "old",
        "--id=a",
        "--label=x",
        "--property=n=3",
        "--property=gone=1",
    ];
    let first = dir.json(&words)["version"].to_string();
    let vector = dir.beside("vector.json");
    fs::write(&vector, "[0, 1]").expect("written");
    let updated = dir.json(&[
        "update",
        "s",
        "a",
        "--label=y",
        "--unset-label=x",
        "--unset-property=gone",
        "--property-json",
        "deep",
        r#"{"list":[1,2.0]}"#,
        "--confidence=0.9",
        "--vector-file",
        &vector,
        "--expected-version",
        &first,
    ]);
    let stored = get(&dir, "s", "a");
    assert_eq!(stored["version"], updated["version"]);
    assert_eq!(stored["content"], "old");
    assert_eq!(stored["labels"], json!(["y"]));
    assert_eq!(
        stored["properties"],
        json!({"n": 3, "deep": {"list": [1, 2.0]}})
    );
    assert_eq!(stored["confidence"], 0.9);
    assert_eq!(stored["embedding"], json!([0.0, 1.0]));

    for (words, code) in [
        (
            &[
                "update",
                "s",
                "a",
                "--content=late",
                "--expected-version",
                &first,
            ][..],
            "VERSION_MISMATCH",
        ),
        (&["update", "s", "absent", "--content=x"], "UNKNOWN_MEMORY"),
        (&["update", "s", "a"], "INVALID_REQUEST"),
    ] {
        assert_eq!(dir.error(words, 4)["code"], code);
    }
    assert_eq!(get(&dir, "s", "a"), stored);
}

#[test]
fn list_pages_through_what_count_counts() {
    let dir = Dir::new();
    import(&dir, (0..1_200).map(owned));
    let filter = "property.owner.id = 1";
    assert_eq!(dir.count("s", filter), 400);
    let (mut ids, mut token) = (Vec::new(), json!(""));
    while let Some(page_token) = token.as_str() {
        let mut page = dir.json(&[
            "list",
            "s",
            "--filter",
            filter,
            "--limit=150",
            "--page-token",
            page_token,
        ]);
        let memories = page["memories"].as_array().expect("a list");
        ids.extend(memories.iter().map(|it| it["id"].to_string()));
        token = page["next_page_token"].take();
    }
    assert_eq!((ids.len(), BTreeSet::from_iter(&ids).len()), (400, 400));
    let all = dir.json(&["list", "s", "--all"]);
    assert_eq!(all["memories"].as_array().map(Vec::len), Some(1_200));
}

#[test]
fn forget_by_filter_needs_confirmation() {
    let dir = Dir::new();
    import(&dir, (0..3_300).map(owned));
    let forget = ["forget", "s", "--filter", "property.owner.id = 1"];
    let with = |flags: &[&'static str]| [&forget, flags].concat();
    dir.error(&forget, 2);
    assert_eq!(dir.json(&with(&["--dry-run"]))["matched"], 1_100);
    assert_eq!(dir.json(&with(&["--dry-run", "--yes"]))["forgotten"], 0);
    assert_eq!(dir.count("s", ""), 3_300);
    assert_eq!(dir.json(&with(&["--yes"]))["forgotten"], 1_100);
    assert_eq!(dir.count("s", ""), 2_200);
}

#[test]
fn an_expired_memory_is_swept_by_the_next_command() {
    let dir = Dir::with_space();
    dir.json(&["remember", "s", "--id=later", "--expires-in=30d"]);
    let stored = get(&dir, "s", "later");
    let millis = |key: &str| stored[key].as_i64().expect("a time");
    let days = (millis("expires_at_millis") - millis("created_millis")) as f64 / 86_400_000.0;
    assert_eq!(days.round(), 30.0);
    dir.json(&[
        "remember",
        "s",
        "--id=past",
        "--expires-at=2001-01-01T00:00:00Z",
    ]);
    assert_eq!(dir.json(&["space", "describe", "s"])["memories"], 1);
    assert_eq!(dir.run(&["get", "s", "past"]).status.code(), Some(1));
}

#[test]
fn a_purge_is_complete_when_the_command_ends() {
    const SECRET: &[u8] = b"Zq7#xK9!vB2@";
    let dir = Dir::with_space();
    dir.json(&[
        "remember",
        "s",
        "--id=a",
        std::str::from_utf8(SECRET).expect("UTF-8"),
    ]);
    dir.json(&["forget", "s", "a", "--purge"]);
    // A purge ends with a snapshot that replaces the log.
    let snapshots = files_below(&dir.path.join("snapshots"));
    assert!(!snapshots.is_empty());
    for snapshot in snapshots {
        let bytes = fs::read(snapshot).expect("read");
        assert!(!bytes.windows(SECRET.len()).any(|window| window == SECRET));
    }
    assert_eq!(dir.json(&["space", "describe", "s"])["purging"], json!([]));
}

#[test]
fn properties_and_expiry_survive_export_and_backup() {
    let memory = json!({
        "id": "a", "embedding": [1.0, 0.0], "confidence": 0.9, "expires_at_millis": 32_503_680_000_000_i64,
        "properties": {"n": 3, "f": 3.0, "big": 1_300_000_000_000_000_001_u64, "none": null, "deep": {"a": [1, {}]}},
    });
    let (source, imported, restored) = (Dir::new(), Dir::new(), Dir::new());
    import(&source, [memory.clone()].into_iter());
    // In a file that is not an export, null stands for an absent property.
    source.json(&["update", "s", "a", "--property=none=null"]);
    let (export, backups) = (source.beside("export"), source.beside("backups"));
    let (lines, rows) = (
        format!("{export}/memories.jsonl"),
        format!("{export}/embeddings.f32.npy"),
    );
    for (dir, words) in [
        (&source, &["export", "s", "--output-dir", &export][..]),
        (&source, &["backup", "create", &backups]),
        (
            &imported,
            &[
                "import",
                "s",
                "--create",
                "--memories",
                &lines,
                "--embeddings",
                &rows,
            ],
        ),
        (&restored, &["backup", "list", &backups]),
        (&restored, &["restore", &backups]),
    ] {
        let output = dir.run(words);
        assert!(output.status.success(), "{words:?}: {output:?}");
    }
    for dir in [&source, &imported, &restored] {
        let stored = get(dir, "s", "a");
        for (key, value) in memory.as_object().expect("an object") {
            assert_eq!(&stored[key], value, "{key}");
        }
        assert_eq!(dir.count("s", "property.big = 1300000000000000001"), 1);
    }
}

#[test]
fn an_import_that_keeps_times_counts_every_memory_against_the_quota() {
    let dir = Dir::with_space();
    dir.json(&["quota", "s", "--memories", "5"]);
    let file = dir.beside("memories.csv");
    let rows = String::from_iter((0..50).map(|row| format!("m{row},text\n")));
    fs::write(&file, format!("id,content\n{rows}")).expect("written");
    let output = dir.run(&["import", "s", &file, "--keep-times"]);
    assert_eq!(output.status.code(), Some(4), "{output:?}");
    assert_eq!(dir.count("s", ""), 0);
}
