//! The authored file.

use std::fs;

use engram_code::schema::AUTHORED_FILE;

use super::{Repo, rows, text};

const FILES: [(&str, &str); 2] = [
    ("a.py", "def f():\n    pass\n"),
    ("b.py", "def g():\n    return 1\n"),
];

/// The authored labels and links of `b.py:g`.
fn facts(repo: &Repo, space: &str) -> Vec<String> {
    let space = repo.database.space(space);
    let request = engram_client::types::NeighborsRequest {
        id: "b.py:g".to_owned(),
        ..Default::default()
    };
    let (memory, links) = repo.runtime.block_on(Box::pin(async {
        (space.get("b.py:g").await, space.neighbors(request).await)
    }));
    let mut facts = memory.expect("readable").expect("indexed").labels;
    let links = links.expect("readable").edges.into_iter();
    facts.extend(links.map(|it| format!("{} {} {}", it.relation, it.to, it.weight)));
    facts.retain(|it| !it.starts_with("code:") && !it.starts_with("DEFINES"));
    facts.sort();
    facts
}

#[test]
fn the_file_and_the_space_each_get_the_changes_of_the_other() {
    let repo = Repo::new(&FILES);
    let index = |space: &str| {
        let report = repo.json(&["code", "index", ".", "--space", space, "--embedder=none"]);
        rows(&report["warnings"], &[""])
    };
    let lines = || {
        let text = fs::read_to_string(repo.tree.join(AUTHORED_FILE)).unwrap();
        Vec::from_iter(text.lines().skip(1).map(str::to_owned))
    };
    repo.json(&["update", "repo", "b.py:g", "--label", "hot path"]);
    repo.json(&[
        "associate",
        "repo",
        "b.py:g",
        "a.py:f",
        "--relation",
        "SEE",
        "--weight",
        "0.3",
    ]);
    repo.values(&["code", "authored", "repo", "--check"], 1);
    repo.json(&["code", "authored", "repo"]);
    assert_eq!(
        lines(),
        ["b.py:g label \"hot path\"", "b.py:g link SEE a.py:f 0.3"]
    );
    assert_eq!(index("clone"), [""; 0]);
    assert_eq!(facts(&repo, "clone"), ["SEE a.py:f 0.3", "hot path"]);

    repo.json(&["update", "clone", "b.py:g", "--label", "unwritten"]);
    fs::rename(repo.tree.join("a.py"), repo.tree.join("c.py")).unwrap();
    assert!(index("clone")[0].contains("old ids"));
    assert!(index("repo")[0].contains("old ids"));
    assert_eq!(
        facts(&repo, "clone"),
        ["SEE c.py:f 0.3", "hot path", "unwritten"]
    );
    repo.json(&["update", "repo", "b.py:g", "--unset-label", "hot path"]);
    repo.json(&["code", "authored", "repo"]);
    assert_eq!(lines(), ["b.py:g link SEE c.py:f 0.3"]);

    repo.write(&[(
        AUTHORED_FILE,
        "\u{feff}b.py:g label new\r\ngone.py label x\r\n",
    )]);
    for (space, expected) in [("clone", &["new", "unwritten"][..]), ("repo", &["new"])] {
        assert!(text(&index(space).into()).contains(":2: dead link"));
        assert_eq!(facts(&repo, space), expected);
    }
    repo.write(&[(AUTHORED_FILE, "<<<<<<< HEAD\n")]);
    let error = repo.error(&["code", "index", ".", "--space", "repo"], 2);
    assert!(error.contains("line 1: a merge conflict"), "{error}");
    assert_eq!(facts(&repo, "repo"), ["new"]);
}

#[test]
fn a_checkout_that_never_had_a_line_does_not_remove_its_fact() {
    let repo = Repo::new(&FILES);
    let save = |label: &str| {
        repo.json(&["update", "repo", "b.py:g", "--label", label]);
        repo.json(&["code", "authored", "repo"]);
    };
    let index_commit = || repo.json(&["code", "index", ".", "--rev", "main", "--space", "repo"]);
    save("kept");
    index_commit();
    assert_eq!(facts(&repo, "repo"), ["kept"]);

    save("regretted");
    repo.commit(&[(AUTHORED_FILE, "b.py:g label kept\n")]);
    assert_eq!(facts(&repo, "repo"), ["kept"]);
    repo.git("rm -q .engram-authored");
    repo.git("commit -qm Change");
    index_commit();
    assert_eq!(facts(&repo, "repo"), [""; 0]);
}
