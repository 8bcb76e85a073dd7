//! What `context` may leave out.

use serde_json::json;

use crate::text::{Project, ids};

const OPENING: &str =
    "After the visit on Monday morning the doctor at the harbour clinic wrote in the chart that";

#[test]
fn texts_that_differ_in_meaning_are_all_kept() {
    let project = Project::new();
    let facts = [
        "the dose is 50 mg",
        "the dose is 5 mg",
        "the dose is 5 Mg",
        "the dose is not 5 mg",
        "the dose is 5",
        "Ann called Bob",
        "Bob called Ann",
        "剂量是五毫克",
        "剂量不是五毫克",
        "the  dose is\n50 mg.",
    ];
    let rows = facts.map(|fact| json!({"text": format!("{OPENING} {fact}")}).to_string());
    project.write("rows.jsonl", rows.join("\n"));
    project.add(&["rows.jsonl"]);
    let context = project.json(&["context", "s", "harbour clinic"]);
    assert_eq!(
        ids(&context["passages"]).len(),
        facts.len() - 1,
        "{context}"
    );
}

#[test]
fn a_long_memory_is_cut_to_what_matched_at_any_rank() {
    let project = Project::new();
    project.json(&["space", "create", "s", "--keywords"]);
    let filler = "The weather was calm and the ferry left on time. ".repeat(300);
    let fact = "Ann is not allergic to walnuts.";
    project.json(&[
        "remember",
        "s",
        &format!("{filler}{fact} {filler}"),
        "--id",
        "long",
    ]);
    let context = |tokens: u64| {
        let budget = tokens.to_string();
        let context = project.json(&["context", "s", "allergic walnuts", "--tokens", &budget]);
        let text = context["text"].as_str().expect("a text");
        assert!(
            text.contains(fact) && context["tokens"].as_u64() <= Some(tokens),
            "{context}"
        );
        ids(&context["passages"])
    };
    for tokens in [30, 200, 2_000] {
        assert_eq!(context(tokens), ["long"]);
    }
    project.json(&["remember", "s", "Allergic to walnuts?", "--id", "short"]);
    assert_eq!(context(200), ["short", "long"]);
}
