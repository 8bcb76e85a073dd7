//! `find` and `context`.

use super::{LANGUAGES, Repo, ids, rows, text};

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
