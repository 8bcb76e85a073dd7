//! Git branches and worktrees.

use engram_code::index::{CacheLocation, IndexError};
use engram_code::schema::branch_name;

use crate::code::tree::{AUTH, SMALL, Tree, assert_same};

pub async fn repository() -> Tree {
    let tree = Tree::new(&SMALL).await;
    tree.git(&["init", "--quiet", "--initial-branch", "main"]);
    tree
}

#[tokio::test(flavor = "multi_thread")]
async fn a_git_branch_is_a_fork_that_holds_only_the_difference() {
    let tree = repository().await;
    let state = tree.index().await.state;
    assert_eq!(
        (state.commit, state.git_branch.as_deref(), state.dirty),
        (None, Some("main"), true)
    );
    let commit = tree.commit();
    let state = tree.index().await.state;
    assert_eq!((state.commit, state.dirty), (Some(commit), false));
    let main = tree.graph("repo").await;

    tree.git(&["switch", "--quiet", "--create", "fix/#1"]);
    tree.write("auth.py", AUTH.replace("> 3", "> 4"));
    let report = tree.index().await;
    assert_eq!(report.space, format!("repo@{}", branch_name("fix/#1")));
    assert_eq!(
        (report.created, report.compared_all, report.texts_written),
        (true, false, 1)
    );
    tree.assert_equals_a_first_run(&report.space).await;
    assert_same(&tree.graph("repo").await, &main, "main");

    tree.commit();
    tree.git(&["switch", "--quiet", "main"]);
    let report = tree.index().await;
    assert_eq!(
        (report.space.as_str(), report.has_changes()),
        ("repo", false)
    );

    tree.git(&["switch", "--quiet", "--detach", "fix/#1"]);
    assert!(tree.index().await.space.starts_with("repo@detached-"));
    let mut named = tree.options("repo");
    named.branch = Some("release".to_owned());
    assert_eq!(tree.index_with(named).await.space, "repo@release");
    let report = tree.index_with(tree.options("repo@mine")).await;
    assert_eq!(report.space, "repo@mine");
    tree.assert_equals_a_first_run("repo@mine").await;
    assert_same(&tree.graph("repo").await, &main, "main");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worktree_has_its_own_branch_and_cache() {
    let tree = repository().await;
    tree.commit();
    let worktree = tree.scratch.path().join("second");
    tree.git(&[
        "worktree",
        "add",
        "--quiet",
        "-b",
        "idea",
        worktree.to_str().unwrap(),
    ]);
    std::fs::write(worktree.join("new.py"), "def idea():\n    pass\n").unwrap();
    for (root, space, added) in [(&tree.root, "repo", 6), (&worktree, "repo@idea", 2)] {
        let mut options = tree.options("repo");
        (options.root, options.cache) = (root.clone(), CacheLocation::Default);
        let report = tree.index_with(options.clone()).await;
        assert_eq!(
            (report.space.as_str(), report.added, report.updated),
            (space, added, 0)
        );
        assert_eq!(tree.index_with(options).await.files_parsed, 0);
    }
    assert!(tree.memory("repo", "new.py:idea").await.is_none());
    assert_eq!(tree.git(&["status", "--porcelain"]), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_broken_repository_is_not_taken_for_the_default_branch() {
    let tree = Tree::new(&[(".git", "gitdir: missing\n")]).await;
    let opened =
        engram_code::index::Indexer::open(&tree.local, &tree.seams, tree.options("repo")).await;
    assert!(matches!(opened, Err(IndexError::Git(_))));
}
