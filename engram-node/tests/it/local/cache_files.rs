//! The cache file of a large partition, from the first shutdown to the drop of its space.

use std::fs::{self, File};
use std::path::PathBuf;
use std::time::SystemTime;

use engram_client::{SpaceClient, types as v1};

use crate::local::{Dir, LIMIT, eventually};

/// With associations between all of them, a partition has a million records even after a purge.
const MEMORIES: usize = 1_001;
const SECRET: &str = "a value to be purged";

async fn load(space: &SpaceClient) {
    let mut load = space.bulk_load([1; 16]).await.expect("begun");
    let ids: Vec<String> = (0..MEMORIES).map(|number| format!("m{number}")).collect();
    for from in &ids {
        let mut memory = v1::Memory {
            id: from.clone(),
            ..Default::default()
        };
        memory.set_property("note", if from == "m0" { SECRET } else { "plain" });
        let edge = |to: &String| v1::ImportEdge {
            from: from.clone(),
            to: to.clone(),
            relation: "r".to_owned(),
            ..Default::default()
        };
        let edges = ids.iter().map(edge).collect();
        load.send(vec![memory], edges).await.expect("sent");
    }
    load.finish(|_| {}).await.expect("loaded");
}

fn files(dir: &Dir) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir.path.join("cache")).expect("the directory");
    entries.map(|it| it.expect("an entry").path()).collect()
}

fn holds_secret(dir: &Dir) -> bool {
    let mut contents = files(dir).into_iter().filter_map(|it| fs::read(it).ok());
    contents.any(|bytes| String::from_utf8_lossy(&bytes).contains(SECRET))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cache_file_is_reused_and_outlives_neither_a_purge_nor_its_space() {
    let dir = Dir::with_space();
    let open = async || engram_node::open(&dir.path).await.expect("opened");
    let local = open().await;
    load(&local.with_deadline(LIMIT).space("s")).await;
    local.close().await;
    let [file] = <[PathBuf; 1]>::try_from(files(&dir)).expect("one file");
    assert!(holds_secret(&dir));

    // A start removes a file that it does not use, and the shutdown would write a new one.
    let marked = File::open(&file).and_then(|it| it.set_modified(SystemTime::UNIX_EPOCH));
    marked.expect("marked");
    assert_eq!(dir.count("s", "property.note = 'plain'"), MEMORIES - 1);
    let modified = fs::metadata(&file).and_then(|it| it.modified());
    assert_eq!(modified.expect("kept"), SystemTime::UNIX_EPOCH);

    let local = open().await;
    let client = local.with_deadline(LIMIT);
    let purge = v1::ForgetRequest {
        id: "m0".to_owned(),
        purge: true,
        ..Default::default()
    };
    client.space("s").forget_with(purge).await.expect("purged");
    eventually("the purge did not finish", async || {
        let described = client.describe_space("s").await;
        described.is_ok_and(|it| it.purging.is_empty())
    })
    .await;
    assert!(!holds_secret(&dir));
    local.close().await;
    assert!(file.exists() && !holds_secret(&dir));

    let local = open().await;
    let client = local.with_deadline(LIMIT);
    client.drop_space("s").await.expect("dropped");
    eventually("the file stayed", async || files(&dir).is_empty()).await;
    local.close().await;
    assert!(files(&dir).is_empty());
}
