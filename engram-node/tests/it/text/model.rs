//! The built-in model.

use std::fs;

use serde_json::json;

use crate::text::{PLACES, Project, QUESTION, counts, ids, list, scores, sections};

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

#[test]
fn an_answer_after_a_long_preamble_is_found_also_after_a_change_of_model() {
    let project = Project::new();
    let preamble = "That is a very good question, and there are many things to consider here. \
        Let me go through the background first, so that the advice makes sense. \
        People differ in what they can afford, and in how much time they have each week. \
        I cannot see your situation, so please treat what follows as a starting point. \
        It is always wise to ask a specialist nearby before you change anything important. \
        Opinions have also shifted over the years, and older books often contradict newer ones. \
        With all of those caveats out of the way, here is what I would do in your place. ";
    let answer =
        "Feed the tortoise dandelion leaves, clover and plantain, and give it fruit only rarely.";
    let long = format!("{preamble}{answer}");
    let short = [
        "I need to renew my passport before June",
        "My sister is moving to Porto",
        "I started running in the mornings",
        "Our team ships the new parser on Friday",
        "I have a dentist's appointment next week",
        "My laptop's battery is weak",
        "I am learning the cello",
        "We painted the kitchen",
    ];
    let mut turns = Vec::from_iter(short.map(|it| json!({"role": "user", "content": it})));
    turns.push(json!({"id": "long", "role": "assistant", "content": long}));
    project.write("chat.json", json!(turns).to_string());
    let create = ["--embedder", "builtin:int8", "--partitions", "3"];
    project.json(&[&["space", "create", "wide"][..], &create].concat());
    for space in ["s", "wide"] {
        project.json(&["add", space, "--messages", "chat.json"]);
    }
    // No word of this question is in the turn.
    let first = |space, mode| {
        let hits = project.hits(space, "What does a pet reptile eat?", &["--mode", mode]);
        ids(&hits).remove(0)
    };
    for (space, mode) in [("s", "graph"), ("s", "vector"), ("wide", "graph")] {
        assert_eq!(first(space, mode), "long", "{space}, {mode}");
    }
    project.json(&["space", "reembed", "wide", "--embedder", "builtin"]);
    let similarity = |space| {
        let hits = project.hits(space, answer, &["--mode", "vector", "--explain"]);
        hits[0]["explanation"]["vector"].as_f64().expect("a cosine")
    };
    assert!((similarity("wide") - similarity("s")).abs() < 0.05);
    assert_eq!(first("wide", "graph"), "long");
    let before = similarity("s");
    project.json(&["update", "s", "long", "--content", &format!("{long} ")]);
    assert!((similarity("s") - before).abs() < 1e-4);
}

#[test]
fn a_chat_between_people_is_ranked_alike_on_any_layout_and_in_a_pack() {
    let project = Project::new();
    let texts = [
        "Hi Bob!",
        "Hi Ann! What is new?",
        "I got a tortoise, and named him Bruno",
        "Lovely. I took up the cello",
        "Thanks, Bob!",
        "Bye, Ann",
    ];
    let turn = |at: usize| {
        let (speaker, text) = (["Ann", "Bob"][at % 2], texts[at % texts.len()]);
        json!({"id": at, "session": at / 4, "time": "2023-05-08", "speaker": speaker, "text": text})
    };
    project.write(
        "chat.json",
        json!(Vec::from_iter((0..8).map(turn))).to_string(),
    );
    let create = ["--embedder", "builtin:int8", "--partitions", "3"];
    project.json(&[&["space", "create", "wide"][..], &create].concat());
    for space in ["s", "wide"] {
        project.json(&["add", space, "--messages", "chat.json"]);
    }
    let question = "Which animal does Ann keep?";
    let hits = project.hits("s", question, &["--explain"]);
    assert_eq!(hits[0]["id"], "2", "{hits}");
    assert!(hits.to_string().contains("like the best turns"), "{hits}");
    assert_eq!(scores(&project.hits("wide", question, &[])), scores(&hits));
    project.json(&["pack", "s", "chat.pack"]);
    let packed = project.hits("s", question, &["--pack", "chat.pack"]);
    assert_eq!(scores(&packed), scores(&hits));
}
