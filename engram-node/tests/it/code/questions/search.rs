//! `find` and `context`.

use axum::http::StatusCode;
use engram_code::query::{CodeGraph, ImpactOptions};

use super::{LANGUAGES, Repo, ids, rows, text};
use crate::code::tree::{SMALL, Tree};

#[test]
fn find_sees_only_code_and_puts_an_exact_name_first() {
    let repo = Repo::new(&LANGUAGES);
    repo.commit(&[("notes.md", "# Serve\n\nserve serve serve serve\n")]);
    repo.json(&["remember", "repo", "expired credentials", "--id", "note"]);
    let found = repo.json(&[
        "code",
        "find",
        "repo",
        "where are expired credentials rejected?",
    ]);
    assert_eq!(ids(&found["hits"]), ["py/auth.py:check"]);
    let hits = rows(
        &repo.json(&["code", "find", "repo", "serve"])["hits"],
        &["/kind", "/exact"],
    );
    assert_eq!(hits[..4], ["function true"; 4]);
    assert_eq!(hits[4], "document false");
}

#[test]
fn context_cites_locations_and_neighbours_within_any_budget() {
    let repo = Repo::new(&LANGUAGES);
    let context = |tokens: u64| {
        let answer = repo.json(&[
            "code",
            "context",
            "repo",
            "py/api.py:serve",
            "--tokens",
            &tokens.to_string(),
        ]);
        assert!(answer["tokens"].as_u64() <= Some(tokens), "{answer}");
        text(&answer["text"])
    };
    let expected = "[py/api.py:3-4] serve\ndef serve():\n    check('t')\n\
                    called by [py/api.py:6-7] def main()\ncalls [py/auth.py:1-3] def check(token)\n";
    let whole = context(500);
    assert!(whole.starts_with(expected), "{whole}");
    assert_eq!(context(16), "[py/api.py:3-4] serve\ndef serve():\n…");
    assert_eq!(context(2), "");
}

#[test]
fn context_cuts_a_long_function_to_the_lines_that_match() {
    let repo = Repo::new(&LANGUAGES);
    let steps = "    total = total + 1\n".repeat(40);
    let source = format!("def long(total):\n{steps}    return total * walnuts\n");
    repo.commit(&[("py/long.py", &source)]);
    let answer = repo.json(&["code", "context", "repo", "walnuts", "--tokens", "40"]);
    assert!(
        text(&answer["text"]).contains("return total * walnuts"),
        "{answer}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_embedder_adds_meaning_and_its_failure_leaves_keywords() {
    let tree = Tree::with_embedder(&SMALL, |text| match text {
        "session, without a key" => Err(StatusCode::UNAUTHORIZED),
        "session, refused" => Err(StatusCode::BAD_REQUEST),
        _ if text == "size" || text.contains("len(") => Ok([1, 0]),
        _ => Ok([0, 1]),
    })
    .await;
    let mut options = tree.options("repo");
    options.embedder = Some("mock".to_owned());
    tree.index_with(options).await;
    let graph = CodeGraph::new(&tree.local, "repo");

    let found = graph.find("size", 10).await.unwrap();
    assert_eq!(
        (found.hits[0].item.id.as_str(), found.warning),
        ("auth.py:check", None)
    );
    let context = graph.context("size", 200).await.unwrap();
    assert!(
        context.text.starts_with("[auth.py:8-9] check\n"),
        "{context:?}"
    );
    assert_eq!(graph.callers("check", 10).await.unwrap().callers.len(), 2);
    let impact = graph
        .impact("check", &ImpactOptions::default())
        .await
        .unwrap();
    let dependents = Vec::from_iter(impact.dependents.iter().map(|it| it.item.id.as_str()));
    assert_eq!(dependents, ["app.py", "app.py:main", "auth.py:Auth.login"]);

    for question in ["session, without a key", "session, refused"] {
        let found = graph.find(question, 10).await.unwrap();
        assert_eq!(found.hits[0].item.id, "app.py:main");
        assert!(found.warning.is_some_and(|it| it.contains("only keywords")));
    }
}
