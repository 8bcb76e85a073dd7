//! `impact --diff` with submodules and sparse checkouts, and what it leaves of git's files.

use std::fs;
use std::time::{Duration, SystemTime};

use serde_json::Value;

use super::{Repo, ids, rows};

const LOW: &str = "def low():\n    pass\n";
const LOW_CHANGED: &str = "def low(level):\n    pass\n";
const APP: (&str, &str) = (
    "app.py",
    "from lib.deep.core import low\n\ndef main():\n    low()\n",
);
const CORE: &str = "lib/deep/core.py";

fn impact(repo: &Repo, options: &[&str]) -> Value {
    repo.json(&[&["code", "impact", "repo", "--diff", "main"], options].concat())
}

fn changes(impact: &Value) -> Vec<String> {
    rows(&impact["diff"]["changes"], &["/id", "/change"])
}

fn commit_in(repo: &Repo, directory: &str) {
    for words in ["init -qb main", "add -A", "commit -qm Change"] {
        repo.git(&format!("-C {directory} {words}"));
    }
}

/// `lib` is a submodule, and `lib/deep` is one of that.
fn with_submodules() -> Repo {
    let repo = Repo::new(&[APP]);
    repo.write(&[(CORE, LOW)]);
    commit_in(&repo, "lib/deep");
    commit_in(&repo, "lib");
    repo.commit(&[]);
    repo.git("switch -qc work");
    repo
}

#[test]
fn a_change_in_a_submodule_is_found_before_and_after_each_commit() {
    let repo = with_submodules();
    assert_eq!(changes(&impact(&repo, &[])), [""; 0]);
    repo.write(&[(CORE, LOW_CHANGED)]);
    for directory in ["", "lib/deep", "lib", "."] {
        if !directory.is_empty() {
            commit_in(&repo, directory);
        }
        let found = impact(&repo, &[]);
        assert_eq!(changes(&found), ["lib/deep/core.py:low signature"]);
        assert!(ids(&found["dependents"]).contains(&"app.py:main".to_owned()));
    }
    assert_eq!(impact(&repo, &["--path", "lib/deep"]), impact(&repo, &[]));
}

#[test]
fn a_new_repository_is_added_and_a_removed_one_counts_as_changed() {
    let repo = with_submodules();
    repo.write(&[("new/a.py", LOW)]);
    commit_in(&repo, "new");
    let added = ["new/a.py added", "new/a.py:low added"];
    assert_eq!(changes(&impact(&repo, &[])), added);

    fs::remove_dir_all(repo.tree.join("lib")).expect("removed");
    repo.git("add -A");
    let found = impact(&repo, &[]);
    assert_eq!(changes(&found), added);
    assert_eq!(rows(&found["diff"]["unreadable_files"], &[""]), ["lib/"]);
    assert!(ids(&found["dependents"]).contains(&"app.py:main".to_owned()));
}

#[test]
fn a_changed_file_outside_a_sparse_checkout_is_not_taken_for_deleted() {
    let repo = Repo::new(&[APP, (CORE, LOW)]);
    repo.git("switch -qc work");
    repo.commit(&[(CORE, LOW_CHANGED)]);
    repo.git("sparse-checkout set other");
    let found = impact(&repo, &[]);
    assert_eq!(changes(&found), ["lib/deep/core.py:low signature"]);
    assert_eq!(found["diff"]["stale"], false);
}

#[test]
fn touched_files_are_no_change_and_the_indexes_of_git_are_not_written() {
    let repo = with_submodules();
    let generated = format!("table = [{}]\n", "1, ".repeat(10_000));
    repo.git("switch -q main");
    repo.commit(&[("table.py", &generated)]);
    for path in [APP.0, CORE, "table.py"] {
        let file = fs::File::open(repo.tree.join(path)).expect("opened");
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(1_000_000_000);
        file.set_modified(time).expect("touched");
    }
    let read = |top: &str| fs::read(repo.tree.join(top).join(".git/index")).expect("read");
    let before = [".", "lib", "lib/deep"].map(read);
    let found = impact(&repo, &[]);
    repo.index();
    assert!([".", "lib", "lib/deep"].map(read) == before);
    assert_eq!(changes(&found), [""; 0]);
    assert_eq!(rows(&found["diff"]["unreadable_files"], &[""]), [""; 0]);
}
