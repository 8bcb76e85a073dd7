//! Which directories open, and what can become of them.

use std::fs;
use std::path::Path;

use engram_client::types as v1;
use engram_core::storage::{
    Batch, Durability, Family, Reader as _, RocksOptions, RocksStorage, Storage as _,
};
use engram_server::local::{OpenError, OpenOptions, SOCKET_FILE};
use serde_json::json;

use crate::local::{Dir, answer, eventually, files_below};

#[test]
fn only_commands_that_create_a_space_create_a_database() {
    let dir = Dir::new();
    for words in [
        &["space", "list"][..],
        &["get", "s", "a"],
        &["remember", "s", "x"],
    ] {
        assert_eq!(dir.error(words, 2)["code"], "NO_DATABASE");
        assert!(!dir.path.exists());
    }
    fs::create_dir(&dir.path).expect("created");
    assert_eq!(dir.error(&["count", "s"], 2)["code"], "NO_DATABASE");
    assert_eq!(fs::read_dir(&dir.path).expect("listed").count(), 0);

    dir.json(&["space", "create", "s"]);
    assert_eq!(dir.count("s", ""), 0);
    assert!(!dir.path.join(SOCKET_FILE).exists());
}

#[test]
fn a_database_whose_creation_stopped_at_its_first_file_is_completed() {
    let dir = Dir::new();
    let store = dir.path.join("store");
    fs::create_dir_all(&store).expect("created");
    fs::write(store.join("BALLAST"), "").expect("written");
    dir.json(&["space", "create", "s"]);
    assert_eq!(dir.count("s", ""), 0);
}

#[test]
fn a_foreign_directory_is_refused_and_left_alone() {
    for file in ["notes.txt", "store/index.js", "store"] {
        let dir = Dir::new();
        let file = dir.path.join(file);
        fs::create_dir_all(file.parent().expect("a parent")).expect("created");
        fs::write(&file, "mine").expect("written");
        assert_eq!(
            dir.error(&["space", "create", "s"], 2)["code"],
            "NOT_A_DATABASE"
        );
        assert_eq!(files_below(&dir.path), [file]);
    }
}

#[test]
fn a_flag_beats_the_environment_and_two_targets_are_refused() {
    let dir = Dir::with_space();
    let list = |variables: &[(&str, &Path)], words: &[&str]| {
        let mut command = std::process::Command::new(crate::local::BINARY);
        command.env_clear().envs(variables.iter().copied());
        let output = command
            .args(["space", "list"])
            .args(words)
            .output()
            .expect("it runs");
        (
            output.status.code(),
            String::from_utf8_lossy(&output.stderr).into_owned(),
        )
    };
    // Malformed, so that the error shows which target was chosen without a connection being made.
    let endpoint = ("ENGRAM_ENDPOINT", Path::new("no-port"));
    let local = ("ENGRAM_LOCAL", dir.path.as_path());
    let path = dir.path.to_str().expect("UTF-8");
    assert_eq!(list(&[local], &[]).0, Some(0));
    assert_eq!(list(&[endpoint], &["--local", path]).0, Some(0));
    assert!(
        list(&[local], &["--endpoint", "no-port"])
            .1
            .contains("BAD_ENDPOINT")
    );
    for (code, error) in [
        list(&[local, endpoint], &[]),
        list(&[], &["--local", path, "--endpoint", "no-port"]),
    ] {
        assert_eq!(code, Some(2));
        assert!(
            error.contains("ENGRAM_LOCAL") && error.contains("--endpoint"),
            "{error}"
        );
    }
}

#[tokio::test]
async fn data_outlives_a_handle_that_is_closed_or_dropped() {
    let dir = Dir::new();
    let existing = OpenOptions::default().create(false);
    assert!(matches!(
        existing.open(&dir.path).await,
        Err(OpenError::Missing(_))
    ));

    let local = engram_node::open(&dir.path).await.expect("it opens");
    let request = v1::CreateSpaceRequest {
        name: "s".into(),
        ..Default::default()
    };
    local.create_space(request).await.expect("created");
    let space = local.space("s");
    drop(local);
    let written = space
        .remember(v1::Memory::default())
        .await
        .expect("a client keeps its node");
    drop(space);

    let local = existing.open(&dir.path).await.expect("it opens");
    let space = local.space("s");
    assert!(space.get(&written.id).await.expect("an answer").is_some());
    local.close().await;
    let late = existing.open(&dir.path).await.expect("it opens");
    assert!(late.is_holder().await);
    late.close().await;
}

#[tokio::test]
async fn recall_answers_from_cold_and_warm_caches_and_does_not_keep_a_closed_directory() {
    let dir = Dir::new();
    dir.json(&["space", "create", "s", "--dimension", "2"]);
    let request = v1::RecallRequest {
        query: Some(v1::recall_request::Query::Vector(v1::Vector {
            components: vec![1.0, 0.0],
        })),
        filter: "label = 'mine'".into(),
        with_content: true,
        ..Default::default()
    };
    let mut spaces_of_closed_handles = Vec::new();
    let mut written: Vec<String> = Vec::new();
    for content in ["first", "second", "third"] {
        let local = engram_node::open(&dir.path).await.expect("it opens");
        assert!(local.is_holder().await);
        let space = local.space("s");
        let memory = v1::Memory {
            id: "a".into(),
            content: content.into(),
            embedding: vec![1.0, 1.0],
            labels: vec!["mine".into()],
            ..Default::default()
        };
        for _ in 0..2 {
            let hits = space.recall(request.clone()).await.expect("an answer").hits;
            let found = hits.into_iter().filter_map(|hit| Some(hit.memory?.content));
            assert_eq!(Vec::from_iter(found), written);
        }
        space.remember(memory).await.expect("written");
        written = vec![content.into()];
        let missing = local.space("none").recall(request.clone()).await;
        assert_eq!(
            missing.expect_err("no such space").kind,
            engram_client::ErrorKind::NotFound
        );
        local.close().await;
        spaces_of_closed_handles.push(space);
    }
}

#[test]
fn short_sessions_do_not_pile_up_files() {
    const SESSIONS: u8 = 100;
    let dir = Dir::new();
    for session in 0..SESSIONS {
        let store = RocksStorage::open(&dir.path, RocksOptions::default()).expect("it opens");
        let mut batch = Batch::new();
        batch.put(Family::Memories, vec![session], vec![session]);
        store.write(batch, Durability::Sync).expect("written");
        for earlier in 0..session {
            assert!(
                store
                    .get(Family::Memories, &[earlier])
                    .expect("read")
                    .is_some()
            );
        }
    }
    let files = files_below(&dir.path);
    assert!(files.len() < usize::from(SESSIONS) / 2, "{files:?}");
}

#[tokio::test]
async fn a_directory_grows_into_a_cluster() {
    let (dir, mut cluster) = Dir::of_cluster(1);
    dir.json(&["space", "create", "s", "--partitions", "2"]);
    dir.json(&["remember", "s", "--id", "local"]);

    cluster.start().await.expect("it starts");
    dir.json(&["remember", "s", "--id", "served"]);
    let client = cluster.client().expect("a client");
    assert!(
        client
            .space("s")
            .get("served")
            .await
            .expect("an answer")
            .is_some()
    );
    cluster.stop(0).await.expect("it stops");
    dir.json(&["remember", "s", "--id", "local again"]);

    cluster.restart(0).await.expect("it starts");
    cluster.add().await.expect("a second node");
    cluster.add().await.expect("a third node");
    let client = cluster.client().expect("a client");
    eventually("the space did not get three equal replicas", async || {
        let request = v1::AlterSpaceRequest {
            name: "s".into(),
            replicas: 3,
            dry_run: false,
        };
        drop(client.alter_space(request).await);
        let verified = client.verify("s", false).await;
        verified.is_ok_and(|it| it.equal && it.partitions.iter().all(|it| it.replicas.len() == 3))
    })
    .await;
    assert_eq!(dir.count("s", ""), 3);

    cluster.kill(0).expect("killed");
    assert_eq!(dir.error(&["count", "s"], 2)["code"], "PART_OF_CLUSTER");
    cluster.restart(0).await.expect("it starts");
    assert_eq!(answer(dir.spawn(&["count", "s"]))["count"], 3);
}

#[test]
fn a_directory_of_release_0_1_filters_and_takes_new_writes_at_once() {
    let dir = Dir::new();
    let golden = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden/0.1.0/node");
    for file in files_below(&golden) {
        let copy = dir.path.join(file.strip_prefix(&golden).expect("below it"));
        fs::create_dir_all(copy.parent().expect("a parent")).expect("created");
        fs::copy(file, copy).expect("copied");
    }
    let counted = dir.json(&["count", "kept", "--filter", "label = 'of-1'"]);
    assert_eq!(counted, json!({"count": 198, "scanned": 0}));
    let linked = dir.json(&[
        "list",
        "kept",
        "--filter",
        "edge('leads to') = 'memory-35' and label = 'of-1'",
    ]);
    assert_eq!(linked["memories"].as_array().map(Vec::len), Some(5));

    let new_writes = [
        &["update", "kept", "memory-7", "--label", "updated"][..],
        &[
            "remember",
            "kept",
            "--id",
            "nested",
            "--property",
            r#"owner={"id":1}"#,
        ],
        &["remember", "kept", "--id", "brief", "--expires-in", "30d"],
        &["space", "create", "plain"],
    ];
    assert_eq!(dir.count("kept", ""), 594);
    for words in new_writes {
        dir.json(words);
    }
    assert_eq!(
        dir.count("kept", "label = 'updated' or property.owner.id = 1"),
        2
    );
}
