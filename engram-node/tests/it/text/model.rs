//! The built-in model.

use std::fs;

use serde_json::json;

use crate::text::{PLACES, Project, QUESTION, counts, ids, list, sections};

#[test]
fn only_the_graph_finds_the_second_passage() {
    let project = Project::new();
    let summary = project.json(&["add", "s", PLACES]);
    assert_eq!(
        (counts(&summary), &summary["embedded"]),
        ([30, 0, 0, 0], &json!(30))
    );
    for mode in ["vector", "keyword", "fused"] {
        let found = ids(&project.hits("s", QUESTION, &["--mode", mode, "--limit", "3"]));
        assert!(
            found.contains(&"charles-bridge".into()),
            "{mode}: {found:?}"
        );
        assert!(!found.contains(&"vltava".into()), "{mode}: {found:?}");
    }
    let hits = list(&project.hits("s", QUESTION, &["--limit", "3", "--explain"]));
    let answer = hits
        .iter()
        .find(|hit| hit["id"] == "vltava")
        .expect("the answer");
    let why = &answer["explanation"];
    assert_eq!(
        ids(&why["path"]),
        ["charles-bridge", "name:vltava", "vltava"]
    );
    assert!(
        why["vector"].is_f64() && why["activation"].as_f64() > Some(0.0),
        "{why}"
    );

    // No word of this question is in a passage.
    let (context, _) = project.text(&["context", "s", "alpine summit", "--tokens", "40"]);
    assert!(context.starts_with("[matterhorn]\n"), "{context}");
}

#[test]
fn only_new_text_is_embedded() {
    let project = Project::new();
    project.write("docs/a.md", sections("tides", 4));
    project.write("docs/b.md", sections("fog", 2));
    let work = |space| {
        let summary = project.json(&["add", space, "docs"]);
        ["embedded", "cache_hits"].map(|key| summary[key].as_u64().unwrap())
    };
    assert_eq!(work("s"), [6, 0]);
    project.write("docs/a.md", sections("tides", 5));
    fs::rename(project.at("docs/b.md"), project.at("docs/c.md")).unwrap();
    // The hits are the renamed file and two chunks of the edited one: the first, and the one with a
    // new successor.
    assert_eq!(work("s"), [1, 4]);
    assert_eq!(work("second"), [0, 7]);
}

#[test]
fn other_writes_are_embedded_and_report_truncation() {
    let project = Project::new();
    let space = project.json(&["space", "create", "s", "--embedder", "builtin"]);
    assert_eq!(
        (&space["dimension"], &space["keywords"]),
        (&json!(384), &json!(true))
    );
    let long = sections("tides", 3);
    let (_, warning) = project.text(&["remember", "s", &long, "--id", "changed"]);
    assert!(
        warning.contains("only its beginning is searched"),
        "{warning}"
    );
    let updated = project.json(&["update", "s", "changed", "--content", "a sleeping kitten"]);
    assert!(updated.get("truncated").is_none());

    let rows = (0..70).map(|id| json!({"id": id.to_string(), "content": format!("invoice {id}")}));
    let rows = rows.chain([json!({"id": "long", "content": long})]);
    project.write(
        "rows.jsonl",
        rows.map(|row| format!("{row}\n")).collect::<String>(),
    );
    let imported = project.json(&["import", "s", "--memories", "rows.jsonl"]);
    assert_eq!([&imported["memories"], &imported["truncated"]], [71, 1]);
    let found = ids(&project.hits("s", "cat", &["--mode", "vector", "--limit", "100"]));
    assert_eq!((&*found[0], found.len()), ("changed", 72));
}

#[test]
fn a_date_that_a_memory_answers_by_its_time_does_not_lower_its_relevance() {
    let project = Project::new();
    project.json_with(&["add", "s", "--valid-from", "2020"], "I live in Lisbon");
    let answer = |question| project.json(&["search", "s", question]);
    let relevance = |question| answer(question)["hits"][0]["relevance"].as_f64().unwrap();
    assert_eq!(
        relevance("Where did I live in May 2023?"),
        relevance("Where did I live?")
    );
    assert!(relevance("Where did I live in May 2023?") > 0.25);
    assert!(relevance("Which compiler crashed in May 2023?") < 0.25);
}
