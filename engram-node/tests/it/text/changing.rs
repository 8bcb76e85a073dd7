//! Every way of changing a document leaves what adding it anew leaves, and an empty text changes nothing.

use engram_client::{ErrorKind, types as v1};
use serde_json::json;

use crate::db::Db;

const OLD: &str = "The lease was signed by Ada Marsh in Faro.";
const NEW: &str = "The lease was signed by Bo Reed in Faro.";

/// A paragraph, and so a chunk, for each of the people.
fn long(people: &[&str]) -> String {
    let paragraph = |who: &&str| format!("the gate was checked by {who} and filed. ").repeat(24);
    let paragraphs = Vec::from_iter(people.iter().map(paragraph));
    paragraphs.join("\n\n").trim_end().to_owned()
}

fn add(db: &Db, space: &str, text: &str, options: &str) {
    db.write("text.txt", text);
    db.run(&format!(
        "add {space} text.txt --id k --embedder none {options}"
    ));
}

/// The memories with the names among them, and the associations.
fn state(db: &Db, space: &str) -> Vec<String> {
    let timeless = |line: &String| {
        let mut record: serde_json::Value = serde_json::from_str(line).expect("JSON");
        let fields = record.as_object_mut().expect("an object");
        fields.retain(|key, _| !key.ends_with("millis") && key != "version");
        record.to_string()
    };
    let mut lines = Vec::from_iter(db.state(space).iter().map(timeless));
    lines.sort();
    lines
}

#[test]
fn update_remember_and_import_leave_what_add_leaves() {
    let db = Db::local();
    let chunked = long(&["Bo Reed", "Cy Dunn", "Di Fox"]);
    for (number, text) in [NEW, &chunked].into_iter().enumerate() {
        let anew = format!("anew{number}");
        add(&db, &anew, text, "--label kept");
        let row = json!({"id": "k", "content": text, "labels": ["kept"]});
        db.write("rows.jsonl", row.to_string());
        for (way, arguments) in [
            ("update", format!("k --content \"{text}\"")),
            ("remember", format!("\"{text}\" --id k --label kept")),
            ("import", "--memories rows.jsonl".to_owned()),
        ] {
            let space = format!("{way}{number}");
            add(&db, &space, OLD, "--label kept");
            db.json(&format!("{way} {space} {arguments}"));
            assert_eq!(state(&db, &space), state(&db, &anew), "{space}");
        }
    }
    assert!(db.ids("update1").len() > 1);
    assert_eq!(db.json("search update0 \"Ada Marsh\"")["hits"], json!([]));

    db.json(&format!("update update1 k --content \"{chunked}\""));
    db.write("rows.jsonl", json!({"id": "k", "content": NEW}).to_string());
    assert!(
        !db.output("import update1 --memories rows.jsonl")
            .status
            .success()
    );
    db.run("export update1 --output-dir out\n import update1 --memories out/memories-without-embedding.jsonl");
    assert_eq!(state(&db, "update1"), state(&db, "anew1"));
}

#[test]
fn an_export_replaces_another_version_of_its_document_in_any_order() {
    let db = Db::local();
    add(&db, "new", &long(&["Gus Hale", "Cy Dunn", "Eve Kim"]), "");
    db.run("export new --output-dir out");
    let rows = std::fs::read_to_string(db.at("out/memories-without-embedding.jsonl")).unwrap();
    let mut rows = Vec::from_iter(rows.lines().filter(|it| !it.contains("engram:name")));
    for space in ["forwards", "backwards"] {
        add(
            &db,
            space,
            &long(&["Ada Marsh", "Bo Reed", "Cy Dunn", "Di Fox", "Ian Low"]),
            "",
        );
        for row in &rows {
            db.write("row.jsonl", row);
            db.run(&format!("import {space} --memories row.jsonl"));
        }
        assert_eq!(state(&db, space), state(&db, "new"), "{space}");
        rows.reverse();
    }
}

#[test]
fn a_new_content_is_treated_as_the_document_was() {
    let db = Db::local();
    for (space, before, content, after) in [
        ("a", "--no-links", NEW.to_owned(), "--no-links"),
        (
            "b",
            "--title Leases",
            format!("Leases\n{NEW}"),
            "--title Leases",
        ),
        ("c", "--title Leases", NEW.to_owned(), ""),
    ] {
        add(&db, space, OLD, before);
        db.run(&format!("update {space} k --clear-properties"));
        db.json(&format!("update {space} k --content \"{content}\""));
        add(&db, &format!("{space}2"), NEW, after);
        assert_eq!(
            state(&db, space),
            state(&db, &format!("{space}2")),
            "{space}"
        );
    }
    let stale = db.output(&format!(
        "update c k --content \"{OLD}\" --expected-version 1"
    ));
    assert!(
        String::from_utf8_lossy(&stale.stderr).contains("VERSION_MISMATCH"),
        "{stale:?}"
    );
    assert_eq!(state(&db, "c"), state(&db, "c2"));
}

#[test]
fn a_merge_keeps_the_whole_document_that_wins() {
    let db = Db::local();
    let short = [OLD, NEW, "It was signed by Cy Dunn."].map(String::from);
    let chunked = [
        long(&["Ada Marsh", "Bo Reed", "Cy Dunn"]),
        long(&["Ada Marsh", "Di Fox", "Cy Dunn"]),
        long(&["Gus Hale", "Bo Reed", "Eve Kim", "Ian Low"]),
    ];
    for (size, [base, ours, theirs]) in [("short", &short), ("long", &chunked)] {
        for (side, winner) in [("ours", ours), ("theirs", theirs)] {
            let space = format!("{size}-{side}");
            db.run(&format!(
                "space create {space} --keywords --history 1h --partitions 2"
            ));
            add(&db, &space, base, "");
            db.run(&format!("branch create {space} idea"));
            add(&db, &space, ours, "");
            add(&db, &format!("{space}@idea"), theirs, "");
            db.run(&format!("merge {space}@idea --into {space} --{side}"));
            add(&db, &format!("{space}-anew"), winner, "");
            assert_eq!(
                state(&db, &space),
                state(&db, &format!("{space}-anew")),
                "{space}"
            );
        }
    }
}

#[test]
fn a_merge_keeps_a_name_that_only_the_other_side_had_stopped_using() {
    let db = Db::local();
    db.run("space create s --keywords --history 1h");
    add(&db, "s", OLD, "");
    db.write("other.txt", "a letter from Ada Marsh");
    db.run("branch create s idea\n add s other.txt --id other");
    add(&db, "s@idea", NEW, "");
    db.run("merge s@idea --into s\n add anew other.txt --id other --embedder none");
    add(&db, "anew", NEW, "");
    assert_eq!(state(&db, "s"), state(&db, "anew"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_text_is_refused_and_the_stored_one_stays() {
    let db = Db::local();
    add(&db, "s", OLD, "");
    db.run("remember s note --id plain");
    let before = state(&db, "s");
    db.write("rows.jsonl", r#"{"id": "k"}"#);
    for line in [
        "update s k --content \" \"",
        "remember s \"\" --id k --label new",
        "remember s \"\" --id k",
        "import s --memories rows.jsonl",
    ] {
        assert!(!db.output(line).status.success(), "{line}");
    }

    let local = engram_node::open(db.at("data")).await.unwrap();
    let add = async |id: &str, title: &str, text: &str| {
        let document = v1::Document {
            id: id.to_owned(),
            title: title.to_owned(),
            text: text.to_owned(),
            ..Default::default()
        };
        let request = v1::AddRequest {
            documents: vec![document],
            ..Default::default()
        };
        local.space("s").add(request).await
    };
    for (id, title, text) in [
        ("k", "", ""),
        ("k", " ", " \n\t"),
        ("k", "", "\u{feff}\u{200b}\0"),
        ("k", "Leases", ""),
        ("", "", ""),
    ] {
        let error = add(id, title, text).await.unwrap_err();
        assert!(
            error.kind == ErrorKind::Invalid && error.message.contains("is empty"),
            "{error}"
        );
    }
    add("heading", "only a title", "").await.unwrap();
    local.close().await;
    db.run("forget s heading");
    assert_eq!(state(&db, "s"), before);
    // A plain memory is replaced whole.
    db.run("remember s \"\" --id plain");
}
