//! `impact` of a symbol, a file and a diff.

use engram_code::query::{CodeGraph, ImpactOptions};

use super::{Repo, STORES, ids, rows};

const RANK: [&str; 3] = ["/id", "/confidence", "/distance"];
const CORE: &str = "def low():\n    pass\n\ndef other():\n    pass\n\ndef old():\n    pass\n";
const CHAIN: [(&str, &str); 2] = [
    ("src/core.py", CORE),
    (
        "src/app.py",
        "import core\n\ndef mid():\n    core.low()\n\ndef top():\n    mid()\n\ndef legacy():\n    core.old()\n",
    ),
];

#[test]
fn dependents_are_ranked_by_their_most_confident_path_and_cuts_are_named() {
    let repo = Repo::new(&CHAIN);
    // A direct but doubtful way from `top` to `low`.
    repo.json(&[
        "associate",
        "repo",
        "src/app.py:top",
        "src/core.py:low",
        "--relation",
        "CALLS",
        "--weight",
        "0.3",
    ]);
    let impact = |flags: &[&str]| repo.json(&[&["code", "impact", "repo", "low"], flags].concat());
    let all = impact(&[]);
    assert_eq!(
        rows(&all["dependents"], &RANK),
        ["src/app.py:mid 1.0 1", "src/app.py:top 1.0 2"]
    );
    assert_eq!(
        rows(&all["dependents"][1]["path_to_change"], &["/to"]),
        ["src/app.py:mid", "src/core.py:low"]
    );
    assert_eq!([&all["truncated"], &all["depth_reached"]], [false, false]);

    let near = impact(&["--depth", "1"]);
    assert_eq!(rows(&near["dependents"], &RANK)[1], "src/app.py:top 0.3 1");
    assert_eq!(near["depth_reached"], true);
    assert_eq!(
        ids(&impact(&["--depth", "1", "--min-confidence", "0.5"])["dependents"]),
        ["src/app.py:mid"]
    );
    assert_eq!(impact(&["--limit", "1"])["truncated"], true);
    assert_eq!(impact(&["--limit", "2"])["truncated"], false);

    let file = repo.json(&["code", "impact", "repo", "src/core.py"]);
    assert_eq!(
        ids(&file["dependents"]),
        [
            "src/app.py",
            "src/app.py:legacy",
            "src/app.py:mid",
            "src/app.py:top"
        ]
    );
}

#[test]
fn an_override_affects_the_callers_of_its_base_but_not_its_siblings() {
    let repo = Repo::new(&[("s.py", STORES)]);
    let impact = repo.json(&["code", "impact", "repo", "Disk.save"]);
    let fields = ["/id", "/confidence", "/path_to_change/0/via"];
    assert_eq!(
        rows(&impact["dependents"], &fields),
        ["s.py:persist 0.45 s.py:Store.save"]
    );
    assert_eq!(ids(&impact["unresolved"]), ["s.py:guess"]);
    let class = repo.json(&["code", "impact", "repo", "Disk"]);
    assert_eq!(ids(&class["dependents"]), ["s.py:make", "s.py:persist"]);
}

#[test]
fn a_diff_has_the_changed_and_removed_symbols_and_says_when_the_index_is_stale() {
    let repo = Repo::new(&CHAIN);
    repo.git("switch -qc work");
    repo.write(&[
        (
            "src/core.py",
            "def other():\r\n    pass\r\n\r\ndef low():\r\n    return 1\r\n",
        ),
        ("src/new.py", "def fresh():\n    pass\n"),
    ]);
    let words = ["code", "impact", "repo", "--diff", "main", "--path", "src"];
    let stale = repo.json(&words);
    let changes = [
        "src/core.py:low body",
        "src/core.py:old removed",
        "src/new.py added",
        "src/new.py:fresh added",
    ];
    assert_eq!(
        rows(&stale["diff"]["changes"], &["/id", "/change"]),
        changes
    );
    assert_eq!(
        rows(&stale["diff"]["stale_files"], &[""]),
        ["src/core.py", "src/new.py"]
    );
    assert_eq!(
        ids(&stale["dependents"]),
        ["src/app.py:legacy", "src/app.py:mid", "src/app.py:top"]
    );
    assert!(repo.shown(&words).contains("warning: the index is stale"));

    repo.index();
    let fresh = repo.json(&words);
    assert_eq!(fresh["index"]["space"], "repo@work");
    assert_eq!(fresh["diff"]["stale"], false);
    let expected = [
        "src/app.py:mid 1.0 1",
        "src/app.py:top 1.0 2",
        "src/app.py:legacy 0.25 1",
    ];
    assert_eq!(rows(&fresh["dependents"], &RANK), expected);
    assert!(
        repo.error(&["code", "impact", "repo", "--diff=--output=x"], 2)
            .contains("no commit")
    );
}

#[test]
fn files_that_the_indexer_leaves_out_do_not_make_a_diff_stale() {
    let repo = Repo::new(&CHAIN);
    let generated = format!("table = [{}]\n", "1, ".repeat(10_000));
    repo.write(&[
        (".ignore", "vendor/\n"),
        ("vendor/lib.py", "def copied():\n    pass\n"),
        (".hidden/tool.py", "def tool():\n    pass\n"),
        ("src/core.py", &generated),
    ]);
    let diff = || repo.json(&["code", "impact", "repo", "--diff", "main"])["diff"].take();
    assert_eq!(rows(&diff()["stale_files"], &[""]), ["src/core.py"]);
    repo.index();
    let diff = diff();
    assert_eq!(diff["stale"], false, "{diff}");
    assert_eq!(rows(&diff["unreadable_files"], &[""]), ["src/core.py"]);
    assert_eq!(ids(&diff["changes"]), [""; 0]);
}

#[test]
fn more_simultaneous_questions_than_a_node_coordinates_all_get_their_answer() {
    let repo = Repo::new(&CHAIN);
    let graph = CodeGraph::new(
        &repo
            .database
            .with_deadline(std::time::Duration::from_secs(120)),
        "repo",
    );
    let options = ImpactOptions::default();
    let questions = (0..400).map(|_| Box::pin(graph.impact("src/app.py:mid", &options)));
    let answers = repo
        .runtime
        .block_on(futures::future::try_join_all(questions))
        .expect("answers");
    assert!(answers.iter().all(|impact| impact.dependents.len() == 1));
}
