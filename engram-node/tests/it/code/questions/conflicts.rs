//! `conflicts`.

use super::{Repo, rows};

/// A module with one function for each signature and body.
fn module(functions: &[(&str, &str)]) -> String {
    let function = |(signature, body): &(&str, &str)| format!("def {signature}:\n    {body}\n\n");
    functions.iter().map(function).collect()
}

/// The three tiers, with each conflict as its symbol and the changes of both sides.
fn tiers(repo: &Repo, a: &str, b: &str, exit: i32) -> Vec<Vec<String>> {
    let lines = repo.values(&["code", "conflicts", "repo", a, b], exit);
    assert_eq!(
        lines[0]["base"]["commit"],
        repo.git(&format!("merge-base {a} {b}"))
    );
    let fields = ["/symbol/id", "/a/id", "/a/change", "/b/id", "/b/change"];
    let tier = |line: &serde_json::Value| {
        rows(&line["conflicts"], &fields)
            .iter()
            .map(|it| it.replace("m.py:", ""))
            .collect()
    };
    lines[1..].iter().map(tier).collect()
}

#[test]
fn each_tier_finds_its_kind_and_ignores_moves_and_equal_changes() {
    let mut base = [
        "both()", "alike()", "moved()", "sign()", "gone()", "left()", "right()",
    ]
    .map(|it| (it, "pass"))
    .to_vec();
    base.extend([
        ("meet()", "left(); right()"),
        ("above()", "meet()"),
        ("calm()", "sign()"),
    ]);
    let repo = Repo::new(&[
        ("m.py", &module(&base)),
        ("far.py", "def far():\n    pass\n"),
    ]);

    let mut a = base.clone();
    (a[0].1, a[1].1, a[3].0, a[5].1) = ("return 'a'", "return 1", "sign(x=1)", "return 2");
    a.remove(4);
    a.swap(0, 2);
    repo.git("switch -qc fix#1");
    repo.git("mv far.py near.py");
    repo.commit(&[("m.py", &module(&a))]);

    let mut b = base.clone();
    (b[0].1, b[1].1, b[2].1, b[6].1) = ("return 'b'", "return 1", "return 3", "return 4");
    b.extend([
        ("signer()", "sign()"),
        ("ghost()", "gone()"),
        ("leftist()", "left()"),
    ]);
    repo.git("switch -qc feature/b main");
    repo.commit(&[
        ("m.py", &module(&b)),
        ("far.py", "def far():\n    return 5\n"),
    ]);

    let found = tiers(&repo, "fix#1", "feature/b", 1);
    assert_eq!(found[0], ["both both body both body"]);
    assert_eq!(
        found[1],
        [
            "gone gone removed ghost added",
            "sign sign signature signer added"
        ]
    );
    assert_eq!(
        found[2],
        [
            "leftist left body leftist added",
            "meet left body right body"
        ]
    );
    assert_eq!(
        tiers(&repo, "feature/b", "fix#1", 1)[1][0],
        "gone ghost added gone removed"
    );
    assert!(
        tiers(&repo, "main", "feature/b", 0)
            .iter()
            .all(Vec::is_empty)
    );

    let shown = repo.shown(&["code", "conflicts", "repo", "fix#1", "feature/b"]);
    assert!(
        shown.contains("feature/b: m.py:ghost (added) calls m.py:gone"),
        "{shown}"
    );
    assert!(
        repo.error(&["code", "conflicts", "repo", "main", "nope"], 4)
            .contains("feature/b")
    );
    assert!(
        repo.error(&["code", "conflicts", "repo", "main", "repo"], 2)
            .contains("two branches")
    );
}

#[test]
fn the_base_follows_git_after_the_default_branch_was_merged_in() {
    let version = |body| module(&[("f()", body)]);
    let repo = Repo::new(&[("m.py", &version("return 0"))]);
    repo.git("switch -qc work");
    repo.commit(&[("w.py", "")]);
    repo.git("switch -q main");
    repo.commit(&[("m.py", &version("return 1"))]);
    repo.git("switch -q work");
    repo.git("merge -q --no-edit main");
    repo.commit(&[("m.py", &version("return 2"))]);
    assert!(tiers(&repo, "main", "work", 0).iter().all(Vec::is_empty));

    repo.git("switch -q main");
    repo.commit(&[("m.py", &version("return 3"))]);
    assert_eq!(tiers(&repo, "main", "work", 1)[0], ["f f body f body"]);
}
