//! Search and context in spaces without an embedder.

use std::path::Path;

use engram_client::types as v1;
use engram_embed::{AllowedModels, Embedders, Options};
use serde_json::json;

use crate::text::{PLACES, Project, QUESTION, ids, scores, sections};

#[test]
fn scores_are_bit_identical_on_1_and_8_partitions() {
    let project = Project::new();
    for (space, partitions) in [("one", "1"), ("eight", "8")] {
        project.json(&[
            "space",
            "create",
            space,
            "--keywords",
            "--partitions",
            partitions,
        ]);
        project.json(&["add", space, PLACES]);
    }
    for mode in ["keyword", "graph"] {
        let options = ["--mode", mode, "--limit", "15"];
        let [one, eight] = ["one", "eight"].map(|it| scores(&project.hits(it, QUESTION, &options)));
        assert_eq!(one.len(), 15);
        assert_eq!(one, eight, "{mode}");
    }
}

#[test]
fn a_filter_confines_the_spread() {
    let project = Project::new();
    let records = [
        json!({"id": "start", "text": "a lantern", "owner": "u1"}),
        json!({"id": "bridge", "text": "a rope", "owner": "u2"}),
        json!({"id": "end", "text": "an anchor", "owner": "u1"}),
    ];
    project.write("rows.jsonl", records.map(|it| it.to_string()).join("\n"));
    project.add(&["rows.jsonl"]);
    project.json(&["associate", "s", "start", "bridge", "--relation", "near"]);
    project.json(&["associate", "s", "bridge", "end", "--relation", "near"]);
    let found = |options| ids(&project.hits("s", "lantern", options));
    assert!(
        found(&[]).contains(&"end".to_owned()),
        "without a filter, the bridge is taken"
    );
    assert_eq!(found(&["--filter", "property.owner = 'u1'"]), ["start"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_context_never_exceeds_its_budget() {
    let project = Project::new();
    project.write("docs/long.md", sections("the river", 3));
    project.write(
        "docs/mixed.txt",
        "river 川の長さ 🌉🌉 <|endoftext|>\tbridge\x1b[31m",
    );
    project.write(
        "docs/copy.txt",
        "river 川の長さ 🌉🌉 <|endoftext|>\tbridge\x1b[31m",
    );
    project.add(&["docs", PLACES]);
    let (printed, _) = project.text(&["context", "s", "川の長さ river", "--tokens", "300"]);
    assert_eq!(printed.matches("<|endoftext|>").count(), 1, "{printed}");
    let (shown, _) = project.text(&["search", "s", "川の長さ"]);
    assert!(
        shown.contains(r"\u{1b}[31m") && !shown.contains('\x1b'),
        "{shown}"
    );

    let local = engram_node::open(project.at("memory")).await.unwrap();
    let space = local
        .with_deadline(std::time::Duration::from_secs(120))
        .space("s");
    let counter = Embedders::new(Options::from_environment(), AllowedModels::Any);
    for tokens in (1..60).chain([100, 300, 777, 2_000]) {
        let query = "川の長さ river".to_owned();
        let request = v1::ContextRequest {
            query,
            tokens,
            ..Default::default()
        };
        let context = space.context(request).await.unwrap();
        let counted = counter
            .count_tokens_of("", vec![context.text.clone()])
            .await
            .unwrap()[0];
        assert!(
            counted <= tokens as usize && counted == context.tokens as usize,
            "{tokens}"
        );
        assert!(tokens < 20 || counted > 10, "{tokens}: {context:?}");
        assert!(
            tokens != 300 || context.text == printed,
            "the command prints exactly the text"
        );
    }
    local.close().await;
}

#[test]
fn a_directory_of_release_0_1_gains_a_keyword_index() {
    let project = Project::new();
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/0.1.0/node");
    project.copy(&golden, "memory");
    let alter = ["space", "alter", "kept", "--keywords"];
    assert!(
        project
            .error(&["search", "kept", "35"], 4)
            .contains("NO_KEYWORD_INDEX")
    );
    assert_eq!(project.json(&alter)["pending"], 0);
    assert_eq!(
        ids(&project.hits("kept", "35", &["--mode", "keyword"])),
        ["memory-35"]
    );
    assert_eq!(project.json(&["verify", "kept", "--deep"])["equal"], true);
}

#[test]
fn add_indexes_an_existing_space_and_says_that_it_has_no_embedder() {
    let project = Project::new();
    project.json(&["space", "create", "s"]);
    project.json(&["remember", "s", "an old lantern", "--id", "note.txt"]);
    project.write("note.txt", "a new lantern");
    let (_, warnings) = project.text(&["add", "s", "note.txt"]);
    assert!(warnings.contains("has no embedder"), "{warnings}");
    assert_eq!(
        ids(&project.hits("s", "lantern", &[])).len(),
        2,
        "the file took another id"
    );
    let other = ["add", "s", "note.txt", "--embedder", "builtin"];
    assert!(project.error(&other, 4).contains("its embedder is none"));
}
