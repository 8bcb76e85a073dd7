//! A data directory that is deleted, moved or replaced while its node runs.

use std::fs;

use engram_client::{Client, Outcome, types as v1};
use engram_server::local::{Local, SOCKET_FILE};

use crate::local::{Dir, answer, files_below};

async fn remember(client: &Client, id: &str) -> Result<(), engram_client::Error> {
    let memory = v1::Memory {
        id: id.into(),
        ..Default::default()
    };
    client.space("s").remember(memory).await.map(drop)
}

async fn open(dir: &Dir) -> Local {
    dir.json(&["space", "create", "s"]);
    engram_node::open(&dir.path).await.expect("it opens")
}

async fn assert_refuses(client: &Client) {
    let error = remember(client, "lost")
        .await
        .expect_err("nothing holds it");
    let verdict = (error.code.as_str(), error.outcome, error.retryable);
    assert_eq!(verdict, ("DIRECTORY_GONE", Outcome::NotApplied, false));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_are_refused_and_nothing_is_created_again() {
    for is_moved in [false, true] {
        let dir = Dir::new();
        let database = open(&dir).await;
        remember(&database, "kept").await.expect("stored");
        fs::rename(&dir.path, dir.beside("moved")).expect("moved");
        if !is_moved {
            fs::remove_dir_all(dir.beside("moved")).expect("deleted");
        }
        assert_refuses(&database).await;
        database.close().await;
        assert!(!dir.path.exists(), "{:?}", files_below(&dir.path));
        if is_moved {
            fs::rename(dir.beside("moved"), &dir.path).expect("moved back");
            assert_eq!(dir.count("s", ""), 1);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_old_node_leaves_a_new_database_at_its_path_alone() {
    let dir = Dir::with_space();
    // Each opening raises the numbers of the store's files, so that those of a new store look obsolete.
    for id in ["a", "b", "c"] {
        dir.json(&["remember", "s", "text", "--id", id]);
    }
    let old = engram_node::open(&dir.path).await.expect("it opens");
    fs::rename(&dir.path, dir.beside("moved")).expect("moved");
    let new = open(&dir).await;
    remember(&new, "new").await.expect("stored");

    assert_refuses(&old).await;
    // The new store compacts its own tables at any time, so one that neither store lists stands in for them.
    let table = dir.path.join("store/000002.sst");
    fs::write(&table, "").expect("written");
    let mut store = files_below(&dir.path.join("store"));
    store.retain(|file| *file == table || file.extension().is_none_or(|it| it != "sst"));
    old.close().await;
    let lost: Vec<_> = store.iter().filter(|file| !file.exists()).collect();
    assert!(lost.is_empty(), "{lost:?}");
    fs::remove_file(&table).expect("removed");
    assert!(dir.path.join(SOCKET_FILE).exists());
    assert_eq!(answer(dir.spawn(&["count", "s"]))["count"], 1);
    new.close().await;
    assert_eq!(dir.count("s", ""), 1);
}
