//! `--watch`.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::time::Duration;

use engram_code::index::{Report, Watcher};
use serde_json::Value;

use crate::code::branches::repository;
use crate::code::tree::{APP, AUTH, SMALL, Tree};

/// Only a watcher that misses a change waits this long.
const PATIENCE: Duration = Duration::from_secs(60);

/// Runs the watcher until a memory exists, or does not.
async fn until(tree: &Tree, watcher: &mut Watcher, space: &str, id: &str, exists: bool) -> Report {
    let watching = async {
        loop {
            let report = watcher.next().await.expect("a run");
            if report.space == space && tree.memory(space, id).await.is_some() == exists {
                return report;
            }
        }
    };
    tree.seams
        .timeout(PATIENCE, Box::pin(watching))
        .await
        .unwrap_or_else(|_| panic!("no change of {id}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn saves_directories_and_ignore_rules_are_followed() {
    let tree = Tree::new(&[SMALL[0], SMALL[1], (".gitignore", "gen_*\n")]).await;
    let watcher = &mut Watcher::new(tree.indexer(tree.options("repo")).await).unwrap();
    watcher.next().await.unwrap();
    assert!(
        !watcher.next().await.unwrap().has_changes(),
        "the walk after the watches began"
    );

    tree.write("gen_a.py", APP);
    tree.write("auth.py.tmp", format!("{AUTH}\ndef extra():\n    pass\n"));
    tree.rename("auth.py.tmp", "auth.py");
    let report = until(&tree, watcher, "repo", "auth.py:extra", true).await;
    assert_eq!((report.files_parsed, report.added), (1, 1));

    for name in ["first", "second"] {
        drop(std::fs::remove_dir_all(tree.root.join("a")));
        for file in [name.to_owned(), format!("{name}_later")] {
            tree.write(&format!("a/b/{file}.py"), APP);
            until(&tree, watcher, "repo", &format!("a/b/{file}.py:main"), true).await;
        }
    }
    tree.rename("a", "c");
    until(&tree, watcher, "repo", "c/b/second.py", true).await;
    tree.remove("c/b/second.py");
    until(&tree, watcher, "repo", "c/b/second.py", false).await;
    tree.write(".gitignore", "c/\n");
    until(&tree, watcher, "repo", "c/b/second_later.py", false).await;
    tree.assert_equals_a_first_run("repo").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ignored_file_is_followed_while_git_tracks_it() {
    let tree = repository().await;
    tree.write(".gitignore", "build/\n");
    tree.write("build/deep/a.py", APP);
    tree.commit();
    let watcher = &mut Watcher::new(tree.indexer(tree.options("repo")).await).unwrap();
    for _first_run_and_walk in 0..2 {
        watcher.next().await.unwrap();
    }
    tree.git(&["add", "--force", "build"]);
    until(&tree, watcher, "repo", "build/deep/a.py:main", true).await;
    for name in ["first", "second"] {
        tree.write("build/deep/a.py", format!("def {name}(): pass\n"));
        let id = format!("build/deep/a.py:{name}");
        until(&tree, watcher, "repo", &id, true).await;
    }
    tree.git(&["rm", "--quiet", "--force", "--cached", "build/deep/a.py"]);
    until(&tree, watcher, "repo", "build/deep/a.py", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_of_git_branch_is_followed() {
    let tree = repository().await;
    tree.commit();
    let watcher = &mut Watcher::new(tree.indexer(tree.options("repo")).await).unwrap();
    watcher.next().await.unwrap();
    tree.git(&["switch", "--quiet", "--create", "idea"]);
    tree.write("new.py", APP);
    tree.commit();
    until(&tree, watcher, "repo@idea", "new.py", true).await;
    tree.git(&["switch", "--quiet", "main"]);
    until(&tree, watcher, "repo", "new.py", false).await;
    assert!(tree.memory("repo@idea", "new.py").await.is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_prints_a_line_for_each_change_and_stops_on_a_signal() {
    let tree = Tree::new(&SMALL).await;
    let mut command = tree.command(&[
        "code",
        "index",
        "--space",
        "repo",
        "--embedder=none",
        "--watch",
    ]);
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut next = || serde_json::from_str::<Value>(&lines.next().unwrap().unwrap()).unwrap();
    let added = next()["added"].take();
    tree.remove("app.py");
    let removed = next()["removed"].take();
    let pid = rustix::process::Pid::from_child(&child);
    rustix::process::kill_process(pid, rustix::process::Signal::TERM).unwrap();
    assert!(child.wait().unwrap().success());
    assert_eq!([added, removed], [6, 2]);
}
