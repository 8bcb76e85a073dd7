//! A space takes other checkouts of its tree, and refuses unrelated ones.

use crate::shell::Shell;

const PRELUDE: &str = r#"
    set -e; export XDG_CACHE_HOME=$PWD/cache GIT_CONFIG_GLOBAL=/dev/null
    index() { engram code index --space s --embedder none "$@"; }
    tree() { mkdir -p $1; : >$1/__init__.py; echo "About $1" >$1/README.md; printf "def $2():\n    pass\n" >$1/main.py; }
    commit() { git -C $1 add .; git -C $1 -c user.name=test -c user.email=test@example.com commit -qm "$1"; }
"#;

fn says(shell: &Shell, exit: i32, script: &str, expected: &str) {
    shell.says(exit, &format!("{PRELUDE}{script}"), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unrelated_directory_is_refused_but_a_moved_one_is_not() {
    let shell = Shell::new().await;
    says(&shell, 0, "tree a one; tree b two; index a", "3 files");
    says(&shell, 4, "index b", "--repo NAME");
    says(
        &shell,
        4,
        "mv a away; mkdir a; index a",
        "the directory is empty",
    );
    says(&shell, 0, "engram get s main.py:one", "def one");
    says(
        &shell,
        0,
        "mv away c; echo 'def more(): pass' >>c/main.py; index c",
        "2 symbols",
    );
    says(
        &shell,
        0,
        "rm c/*; tree c three; index c --no-cache",
        "1 symbol",
    );
    says(
        &shell,
        0,
        "index b --replace; engram get s main.py:two",
        "def two",
    );
    says(
        &shell,
        0,
        "index b --repo b; index c --repo c",
        "repository c",
    );
    says(&shell, 4, "index c --repo b", "the repository b of s");
}

#[tokio::test(flavor = "multi_thread")]
async fn git_tells_clones_and_worktrees_from_other_repositories() {
    let shell = Shell::new().await;
    says(
        &shell,
        0,
        "tree a one; tree a/sub inner; git init -qb main a; commit a; index a",
        "6 files",
    );
    // The same files on another branch, but with another history.
    says(
        &shell,
        4,
        "mkdir b; cp -r a/* b; git init -qb other b; commit b; index b",
        "--repo NAME",
    );
    assert!(!shell.run("engram branch list s").1.contains("other"));
    says(&shell, 4, "index a/sub", "--repo NAME");
    let rewrite = |it: &str| format!("rm -r {it}/*; tree {it} of_{it}; commit {it}; index {it}");
    says(
        &shell,
        0,
        &format!("git clone -q a c; {}", rewrite("c")),
        "3 files",
    );
    // It lacks the commit that the space holds now.
    says(
        &shell,
        0,
        &format!("git -C a worktree add -q ../w; {}", rewrite("w")),
        "s@w: 3 files",
    );
}
