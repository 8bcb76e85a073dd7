//! `callers` and `callees`, and how symbols are named.

use serde_json::json;

use super::{FILES, LANGUAGES, Repo, STORES, ids, rows, text};

#[test]
fn calls_have_a_line_and_a_confidence_in_every_language() {
    let repo = Repo::new(&LANGUAGES);
    for (auth, api) in FILES {
        let (check, serve) = (format!("{auth}:check"), format!("{api}:serve"));
        let callers = repo.json(&["code", "callers", "repo", &check]);
        let fields = ["/id", "/line", "/confidence"];
        assert_eq!(
            rows(&callers["callers"], &fields),
            [format!("{serve} 4 1.0")]
        );
        assert_eq!(callers["index"]["commit"], repo.git("rev-parse HEAD"));
        let callees = repo.json(&["code", "callees", "repo", &serve]);
        assert_eq!(
            rows(&callees["callees"], &fields),
            [format!("{check} 4 1.0")]
        );

        let impact = repo.json(&["code", "impact", "repo", &check]);
        let dependents = rows(&impact["dependents"], &["/id", "/distance"]);
        for expected in [format!("{serve} 1"), format!("{api}:main 2")] {
            assert!(dependents.contains(&expected), "{dependents:?}");
        }
        assert!(
            dependents.iter().all(|it| it.starts_with(api)),
            "{dependents:?}"
        );
    }
}

#[test]
fn a_symbol_is_named_in_several_ways_and_never_guessed() {
    let repo = Repo::new(&LANGUAGES);
    for name in ["py.auth.check", "auth.py:check", "./py/auth.py:3"] {
        assert_eq!(
            repo.json(&["code", "callers", "repo", name])["symbol"]["id"],
            "py/auth.py:check"
        );
    }
    let ambiguous = repo.error(&["code", "callers", "repo", "check"], 2);
    assert!(
        FILES
            .iter()
            .all(|(auth, _)| ambiguous.contains(&format!("{auth}:check"))),
        "{ambiguous}"
    );
    assert!(
        repo.error(&["code", "callers", "repo", "sevre"], 1)
            .contains("go/api.go:serve")
    );
    for hostile in [r#"x" or label = "code:symbol"#, "a\\", "\u{1b}\n'"] {
        assert!(
            repo.error(&["code", "callers", "repo", hostile], 1)
                .starts_with("no file or symbol")
        );
    }
    assert!(
        repo.error(&["code", "callers", "repo", &"x".repeat(2_000)], 2)
            .contains("1024")
    );
    repo.json(&["space", "create", "notes"]);
    assert!(
        repo.error(&["code", "callers", "notes", "check"], 4)
            .contains("no code index")
    );
}

#[test]
fn no_callers_is_told_apart_from_unresolved_and_indirect_ones() {
    let repo = Repo::new(&[("s.py", STORES)]);
    let save = repo.json(&["code", "callers", "repo", "Disk.save"]);
    assert_eq!(
        rows(&save["callers"], &["/id", "/confidence", "/via"]),
        ["s.py:persist 0.45 s.py:Store.save"]
    );
    assert_eq!(ids(&save["unresolved"]), ["s.py:guess"]);
    let constructor = repo.json(&["code", "callers", "repo", "Disk.__init__"]);
    assert_eq!(
        rows(&constructor["callers"], &["/id", "/via"]),
        ["s.py:make"]
    );
    let guess = repo.json(&["code", "callees", "repo", "guess"]);
    assert_eq!(
        [&guess["unresolved"][0], &guess["external"][0]],
        ["save", "print"]
    );
    assert!(
        repo.shown(&["code", "callers", "repo", "guess"])
            .contains("no callers, and no unresolved call")
    );
}

#[test]
fn branches_and_the_past_have_their_own_answers_and_text_is_escaped() {
    let repo = Repo::new(&[("a.py", "def f():\n    pass\n")]);
    repo.json(&["tag", "create", "repo", "v1"]);
    repo.commit(&[("b\u{1b}[2J.py", "from a import f\nf()\n")]);
    repo.git("switch -qc idea");
    repo.commit(&[("c.py", "from a import f\nf()\n")]);
    let count =
        |words: &[&str]| ids(&repo.json(&[&["code", "callers"], words].concat())["callers"]).len();
    assert_eq!(count(&["repo", "f", "--as-of", "v1"]), 0);
    assert_eq!(count(&["repo", "f", "--branch", "main"]), 1);
    assert_eq!(count(&["repo", "f"]), 2);
    assert_eq!(count(&["repo@idea", "f"]), 2);
    assert_eq!(
        repo.json(&["code", "callers", "repo@idea", "f", "--limit", "1"])["truncated"],
        true
    );
    for question in ["callers", "impact", "find"] {
        let shown = repo.shown(&["code", question, "repo", "f", "--branch", "main"]);
        assert!(
            shown.contains(r"b\u{1b}[2J.py") && !shown.contains('\u{1b}'),
            "{shown}"
        );
        assert!(
            shown.contains(&repo.git("rev-parse --short=12 main")),
            "{shown}"
        );
    }
}

#[test]
fn the_checked_out_branch_answers_only_in_the_indexed_repository() {
    let repo = Repo::new(&[("a.py", "def f():\n    pass\n")]);
    let ask = |path: &str| repo.json(&["code", "callers", "repo", "f", "--path", path]);
    repo.git("worktree add -qb idea ../idea");
    repo.write(&[("../idea/b.py", "from a import f\nf()\n")]);
    let index = &ask("../idea")["index"];
    assert_eq!(index["checkout"]["indexed"], false);
    assert!(text(&index["warnings"][0]).starts_with("the branch idea is not indexed"));

    repo.json(&["code", "index", "../idea", "--space", "repo"]);
    assert_eq!(ids(&ask("../idea")["callers"]), ["b.py"]);
    assert_eq!(ask(".")["index"]["space"], "repo");
    repo.git("-C ../idea switch -q --detach");
    assert_eq!(ask("../idea")["index"]["warnings"], json!([]));

    repo.write(&[("../other/a.py", "")]);
    for words in ["init -qb idea", "add -A", "commit -qm Other"] {
        repo.git(&format!("-C ../other {words}"));
    }
    let index = &ask("../other")["index"];
    assert_eq!(
        (&index["space"], &index["warnings"]),
        (&json!("repo"), &json!([]))
    );
}
