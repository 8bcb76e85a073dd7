//! A large first index is a bulk load, with the result of ordinary writes.

use std::sync::atomic::{AtomicBool, Ordering};

use engram_client::types::{Memory, SearchMode, SearchRequest};
use engram_code::index::{IndexError, Report, Stage};
use engram_code::schema::IndexState;
use engram_core::load::LOAD_SEQUENCE;

use crate::code::tree::{APP, AUTH, SMALL, Tree, assert_same};

/// Just large enough for a load.
async fn large_tree() -> Tree {
    let tree = Tree::new(&SMALL).await;
    tree.write("notes.md", "---\ntags: [a]\n---\nSee [tokens](auth.py).\n");
    let functions = String::from_iter((0..1_024).map(|it| format!("def f{it}(): pass\n")));
    tree.write("a.py", &functions);
    tree.write("b.py", functions + "from a import f1 as g\ng()\n");
    tree
}

/// Another client writes `memory` while the load is being sent.
async fn index_beside(tree: &Tree, space: &str, memory: Memory) -> Result<Report, IndexError> {
    let (other, has_written) = (tree.local.space(space), AtomicBool::new(false));
    let indexer = tree.indexer(tree.options(space)).await;
    let mut indexer = indexer.on_progress(move |progress| {
        if progress.stage == Stage::Writing && !has_written.swap(true, Ordering::SeqCst) {
            let runtime = tokio::runtime::Handle::current();
            let write = || runtime.block_on(other.remember(memory.clone())).is_ok();
            assert!(tokio::task::block_in_place(write));
        }
    });
    indexer.run().await
}

async fn hits(tree: &Tree, space: &str) -> Vec<(String, f64)> {
    let request = SearchRequest {
        query: "token check session.close".to_owned(),
        mode: SearchMode::Keyword.into(),
        ..Default::default()
    };
    let found = tree.local.space(space).search(request).await;
    let hits = found.expect("an answer").hits.into_iter();
    hits.map(|it| (it.id, it.score)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_load_and_the_log_give_the_same_graph_and_the_same_later_runs() {
    let tree = large_tree().await;
    let loaded = tree.index().await;
    let note = Memory {
        id: "note".to_owned(),
        ..Default::default()
    };
    let logged = index_beside(&tree, "logged", note).await.unwrap();
    tree.local.space("logged").forget("note").await.unwrap();
    for (space, is_loaded) in [("repo", true), ("logged", false)] {
        let version = tree.memory(space, "app.py").await.unwrap().version;
        assert_eq!(version == LOAD_SEQUENCE.0, is_loaded, "{space}");
    }
    let counts = |it: &Report| {
        let memories = [it.added, it.updated, it.removed, it.texts_written];
        let files = (it.files_resolved, it.compared_all);
        (memories, it.associations_written, files, it.state.complete)
    };
    assert_eq!(counts(&loaded), counts(&logged));
    assert_same(
        &tree.graph("repo").await,
        &tree.graph("logged").await,
        "the first run",
    );
    let found = hits(&tree, "repo").await;
    assert!(found.len() > 2, "{found:?}");
    assert_eq!(found, hits(&tree, "logged").await);

    // One loaded association is replaced, and others are removed.
    tree.write("app.py", APP.replace("    return", "\n    return"));
    tree.write("auth.py", AUTH.replace("login", "enter"));
    let loaded = tree.index().await;
    let logged = tree.index_with(tree.options("logged")).await;
    assert_eq!((loaded.compared_all, loaded.removed), (false, 1));
    assert_eq!(counts(&loaded), counts(&logged));
    assert_same(
        &tree.graph("repo").await,
        &tree.graph("logged").await,
        "the second run",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_load_stores_nothing_if_another_run_has_begun() {
    let tree = large_tree().await;
    let result = index_beside(&tree, "repo", IndexState::default().to_memory()).await;
    assert!(
        matches!(result, Err(IndexError::Concurrent(_))),
        "{result:?}"
    );
    assert!(tree.graph("repo").await.is_empty());
}
