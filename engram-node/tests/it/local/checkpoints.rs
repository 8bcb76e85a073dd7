//! The checkpoint files of a partition, from the first shutdown to the drop of its space.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use engram_client::{SpaceClient, types as v1};

use crate::local::{Dir, LIMIT, eventually};

/// Enough for a checkpoint, and for one with several pieces.
const MEMORIES: usize = 3_000;
const SECRET: &str = "a value to be purged";

async fn import(space: &SpaceClient) {
    let memory = |number: usize| {
        let mut memory = v1::Memory {
            id: format!("m{number}"),
            ..Default::default()
        };
        memory.set_property("note", if number == 0 { SECRET } else { "plain" });
        memory
    };
    let mut importer = space.importer();
    for first in (0..MEMORIES).step_by(500) {
        let memories = (first..first + 500).map(memory).collect();
        importer.send(memories, Vec::new()).await.expect("sent");
    }
    importer.finish().await.expect("imported");
}

async fn filled() -> Dir {
    let dir = Dir::with_space();
    let local = engram_node::open(&dir.path).await.expect("opened");
    import(&local.with_deadline(LIMIT).space("s")).await;
    local.close().await;
    dir
}

fn files(dir: &Dir) -> BTreeMap<PathBuf, Vec<u8>> {
    let entries = fs::read_dir(dir.path.join("cache")).expect("the directory");
    let paths = entries.map(|it| it.expect("an entry").path());
    paths
        .filter_map(|path| fs::read(&path).ok().map(|bytes| (path, bytes)))
        .collect()
}

fn holds_secret(dir: &Dir) -> bool {
    let mut contents = files(dir).into_values();
    contents.any(|bytes| String::from_utf8_lossy(&bytes).contains(SECRET))
}

fn assert_counts(dir: &Dir) {
    assert_eq!(dir.count("s", "property.note = 'plain'"), MEMORIES - 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_checkpoint_is_reused_and_outlives_neither_a_purge_nor_its_space() {
    let dir = filled().await;
    let open = async || engram_node::open(&dir.path).await.expect("opened");
    let written = files(&dir);
    assert!(holds_secret(&dir));

    // A start removes files that it does not use, and the shutdown would write new ones.
    let mark = |path: &PathBuf| fs::File::open(path)?.set_modified(std::time::UNIX_EPOCH);
    written.keys().try_for_each(mark).expect("marked");
    assert_counts(&dir);
    for path in written.keys() {
        let modified = fs::metadata(path).and_then(|it| it.modified());
        assert_eq!(modified.expect("kept"), std::time::UNIX_EPOCH);
    }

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
    assert!(!holds_secret(&dir) && !files(&dir).is_empty());
    local.close().await;
    assert!(!holds_secret(&dir));
    assert_counts(&dir);

    let local = open().await;
    let client = local.with_deadline(LIMIT);
    client.drop_space("s").await.expect("dropped");
    eventually("a file stayed", async || files(&dir).is_empty()).await;
    local.close().await;
    assert!(files(&dir).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_command_answers_rightly_whatever_became_of_the_files() {
    let dir = filled().await;
    let harms: [fn(&mut Vec<u8>); 4] = [
        // Opening reads only the beginning, so the command itself meets this.
        |bytes| {
            let last = bytes.len() - 1;
            bytes[last] ^= 1;
        },
        |bytes| bytes.fill(0),
        |bytes| bytes.truncate(bytes.len() / 2),
        Vec::clear,
    ];
    for harm in harms {
        let largest = files(&dir).into_iter().max_by_key(|(_, bytes)| bytes.len());
        let (path, mut bytes) = largest.expect("a file");
        harm(&mut bytes);
        fs::write(&path, &bytes).expect("written");
        assert_counts(&dir);
        assert_ne!(files(&dir).get(&path), Some(&bytes), "it was replaced");
    }
}
