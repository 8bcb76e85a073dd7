//! Checkouts that leave files out: sparse ones, partial clones, and submodules.

use std::path::Path;

use engram_code::index::{CacheLocation, IndexOptions};

use crate::code::branches::repository;
use crate::code::tree::{APP, AUTH, Tree, assert_same, git};

const LIBRARY: [(&str, &str); 3] = [
    ("lib/go.mod", "module example.com/lib\n"),
    ("lib/lib.go", "package lib\n\nfunc Low() {}\n"),
    (
        "cmd/main.go",
        "package main\n\nimport \"example.com/lib\"\n\nfunc main() { lib.Low() }\n",
    ),
];
const CALL: &str = "cmd/main.go:main CALLS lib/lib.go:Low";

async fn with_library() -> Tree {
    let tree = repository().await;
    for (path, text) in LIBRARY {
        tree.write(path, text);
    }
    tree.commit();
    tree
}

fn without_cache(tree: &Tree, root: &Path) -> IndexOptions {
    let mut options = tree.options("repo");
    (options.root, options.cache) = (root.to_owned(), CacheLocation::None);
    options
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sparse_checkout_keeps_what_the_space_has_outside_it_up_to_date() {
    let tree = with_library().await;
    tree.index().await;
    let whole = tree.graph("repo").await;
    assert!(whole.contains_key(CALL));
    tree.write("lib/lib.go", "package lib\n\nfunc Other() {}\n");
    tree.commit();
    tree.git(&["rm", "--quiet", "lib/lib.go"]);
    tree.commit();

    tree.git(&["sparse-checkout", "set", "cmd"]);
    tree.git(&["reset", "--quiet", "--hard", "HEAD~2"]);
    assert!(!tree.root.join("lib").exists());
    for options in [tree.options("repo"), without_cache(&tree, &tree.root)] {
        let report = tree.index_with(options).await;
        assert!(!report.has_changes() && report.warnings.is_empty());
        assert_same(&tree.graph("repo").await, &whole, "a sparse checkout");
    }
    // A space of its own gets only what is checked out.
    tree.index_with(tree.options("part")).await;
    assert_eq!(tree.memory("part", "lib/lib.go").await, None);

    let last = tree.git(&["rev-parse", "ORIG_HEAD"]);
    tree.git(&["reset", "--quiet", "--hard", &format!("{last}~")]);
    tree.index().await;
    assert!(tree.memory("repo", "lib/lib.go:Other").await.is_some());
    assert_eq!(tree.memory("repo", "lib/lib.go:Low").await, None);
    tree.git(&["reset", "--quiet", "--hard", &last]);
    tree.index().await;
    assert_eq!(tree.memory("repo", "lib/lib.go").await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partial_clone_removes_nothing_and_fetches_nothing() {
    let tree = with_library().await;
    tree.index().await;
    let whole = tree.graph("repo").await;
    tree.git(&["config", "uploadpack.allowFilter", "true"]);
    let url = format!("file://{}", tree.root.display());
    let clone = [
        "clone",
        "-q",
        "--filter=blob:none",
        "--sparse",
        &url,
        "part",
    ];
    git(tree.scratch.path(), &clone);
    let part = tree.scratch.path().join("part");
    git(&part, &["sparse-checkout", "set", "cmd"]);
    let objects = || git(&part, &["rev-list", "--objects", "--missing=print", "HEAD"]);
    let before = objects();

    let report = tree.index_with(without_cache(&tree, &part)).await;
    assert_eq!((report.removed, objects()), (0, before));
    assert!(report.warnings[0].starts_with("kept lib/lib.go unchanged"));
    assert!(tree.memory("repo", "lib/lib.go:Low").await.is_some());
    tree.index().await;
    assert_same(&tree.graph("repo").await, &whole, "the full checkout");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_submodule_loses_its_symbols_only_when_it_is_removed() {
    let tree = repository().await;
    tree.write("inner/auth.py", AUTH);
    tree.write("inner/app.py", APP);
    let inner = tree.root.join("inner");
    for words in ["init -qb main", "add -A", "commit -qm change"] {
        git(&inner, &Vec::from_iter(words.split(' ')));
    }
    tree.git(&["submodule", "--quiet", "add", "./inner", "inner"]);
    tree.git(&["submodule", "--quiet", "absorbgitdirs"]);
    tree.commit();
    tree.index().await;

    tree.git(&["submodule", "--quiet", "deinit", "inner"]);
    let report = tree.index_with(tree.options("repo")).await;
    assert_eq!(report.removed, 0);
    assert!(report.warnings[0].starts_with("kept inner/app.py and 1 more"));
    assert!(tree.memory("repo", "inner/auth.py:check").await.is_some());

    tree.git(&["rm", "--quiet", "inner"]);
    assert_eq!(tree.index().await.removed, 6);
    tree.assert_equals_a_first_run("repo").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn files_that_git_tracks_are_indexed_although_its_rules_ignore_them() {
    let tree = repository().await;
    let tracked = [
        "gen_a.py",
        "build/deep/b.py",
        "local.py",
        "vendor/lib/c.py",
        "clone/gen_d.py",
    ];
    let left_out = [
        "build/untracked.py",
        "build/.hidden.py",
        "build/excluded.py",
    ];
    for path in tracked.iter().chain(&left_out) {
        tree.write(path, APP);
    }
    tree.write(".gitignore", "gen_*\nbuild/\nvendor/\n");
    tree.write(".git/info/exclude", "local.py\n");
    tree.write(".ignore", "excluded.py\n");
    tree.write("clone/.gitignore", "gen_*\n");
    for inner in ["vendor/lib", "clone"].map(|it| tree.root.join(it)) {
        git(&inner, &["init", "--quiet"]);
        git(&inner, &["add", "--force", "."]);
        git(&inner, &["commit", "--quiet", "--message", "first"]);
    }
    // The first becomes a submodule, and the second stays untracked.
    tree.git(&[
        "add",
        "--force",
        "vendor/lib",
        "gen_a.py",
        "local.py",
        "build",
    ]);
    tree.git(&["rm", "--quiet", "--cached", "build/untracked.py"]);

    let report = tree.index().await;
    let graph = tree.graph("repo").await;
    for path in tracked {
        let call = format!("{path}:main CALLS auth.py:check");
        assert!(graph.contains_key(&call), "{call}");
    }
    assert!(!left_out.iter().any(|it| graph.contains_key(*it)));
    let unread = Vec::from_iter(report.unread.iter().map(|it| it.path.as_str()));
    assert_eq!(unread, ["build/.hidden.py"]);

    // The indexed directory may itself be an ignored one.
    let mut options = without_cache(&tree, &tree.root.join("build"));
    options.space = "part".to_owned();
    let state = tree.index_with(options).await.state;
    assert_eq!(state.git_branch.as_deref(), Some("main"));
    assert!(tree.memory("part", "deep/b.py").await.is_some());
}
