//! A purge that is reported as finished has left every file of every replica.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use engram_client::{SpaceClient, types as v1};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::files;
use crate::rig::{self, DIMENSION, LIMIT, Rig, SPACE};

const ID: &str = "id-qz7xk9vb2";
const TEXT: &str = "wq8zrk3xjv5";
const EARLIER_TEXT: &str = "hx4vqj9zkw6";
const PROPERTY: &str = "pj6kxz2wqv8";
const KEPT: &str = "kv3jwx7qzr4";

/// Of length 1, so that it is stored with these bits.
fn embedding() -> Vec<f32> {
    let mut components = vec![0.0; DIMENSION];
    components[..4].copy_from_slice(&[0.5, -0.5, -0.5, 0.5]);
    components
}

fn traces() -> Vec<Vec<u8>> {
    let vector = embedding().into_iter().flat_map(f32::to_le_bytes).collect();
    let texts = [ID, TEXT, EARLIER_TEXT, PROPERTY].map(|it| it.as_bytes().to_vec());
    texts.into_iter().chain([vector]).collect()
}

fn secret(content: &str) -> v1::Memory {
    let mut memory = v1::Memory {
        id: ID.into(),
        content: content.into(),
        embedding: embedding(),
        ..Default::default()
    };
    memory.set_property("note", PROPERTY);
    memory
}

fn plain(number: usize) -> v1::Memory {
    v1::Memory {
        id: format!("plain-{number}"),
        content: KEPT.into(),
        embedding: Vec::from_iter((1..=DIMENSION).map(|lane| (lane + number) as f32)),
        ..Default::default()
    }
}

fn assert_erased(directory: &Path) {
    assert_eq!(files::search(directory, &traces()), []);
    assert_ne!(files::search(directory, &[KEPT]), [], "the others stay");
}

async fn purge(space: &SpaceClient, id: &str) {
    let request = v1::ForgetRequest {
        id: id.into(),
        purge: true,
        ..Default::default()
    };
    space.forget_with(request).await.expect("purged");
}

async fn until_described_as_finished(rig: &Rig) {
    rig.wait("the purge did not finish", async || {
        let described = rig.client.describe_space(SPACE).await.ok()?;
        described.purging.is_empty().then_some(())
    })
    .await;
}

/// The exit code and the answer.
fn run(command: &mut Command) -> (Option<i32>, Value) {
    let output = command.output().expect("it runs");
    let answer = serde_json::from_slice(&output.stdout);
    let answer = answer.unwrap_or_else(|error| panic!("{error}: {output:?}"));
    (output.status.code(), answer)
}

fn local(directory: &Path, words: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_engram"));
    command
        .env_clear()
        .args(words)
        .arg("--local")
        .arg(directory);
    command.args(["--output", "json", "--deadline", "60s"]);
    command
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_wait_ends_only_when_a_replica_that_was_down_has_erased_it() {
    let mut rig = rig::rig(3, 3, &[]).await;
    let space = rig.client.with_deadline(LIMIT).space(SPACE);
    let memories = (0..12).map(plain);
    for memory in memories.chain([secret(EARLIER_TEXT), secret(TEXT)]) {
        space.remember(memory).await.expect("remembered");
    }
    let branch = space.create_branch("live").await.expect("forked").name;
    let written = rig.client.space(&branch).remember(secret(TEXT)).await;
    written.expect("remembered");
    rig.whole(3).await;
    rig.cluster.stop(2).await.expect("stopped");
    let found = files::search(rig.cluster.data_dir(2), &traces());
    let is_found = |needle| found.iter().any(|it| it.needle == needle);
    assert!((0..traces().len()).all(is_found), "{found:?}");

    let words = ["forget", SPACE, ID, "--purge", "--wait", "--wait-limit=1s"];
    let (exit, answer) = run(&mut rig::command(&rig.cluster, &words));
    assert_eq!((exit, &answer["purging"]), (Some(3), &json!(true)));

    rig.cluster.restart(2).await.expect("restarted");
    let space = rig.cluster.client().expect("a client").space(SPACE);
    let purges = space.wait_for_purges(LIMIT).await.expect("followed");
    assert!(purges.is_finished(), "{purges:?}");
    (0..3).for_each(|node| assert_erased(rig.cluster.data_dir(node)));
    rig.equal(3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_leaves_bulk_loads_dropped_branches_and_split_parents() {
    let mut rig = rig::rig(1, 1, &[]).await;
    let client = rig.client.with_deadline(LIMIT);
    let space = client.space(SPACE);
    let mut load = crate::load::held(&space, 1).await.expect("it is held");
    let mut memories = Vec::from_iter((0..12).map(plain).chain([secret(TEXT)]));
    memories.iter_mut().for_each(|it| it.embedding.clear());
    load.send(memories, Vec::new()).await.expect("sent");
    load.commit(|_| {}).await.expect("loaded");
    let branch = space.create_branch("gone").await.expect("forked").name;
    let written = client.space(&branch).remember(secret(EARLIER_TEXT)).await;
    written.expect("remembered");
    client.drop_space(&branch).await.expect("dropped");
    let split = v1::SplitSpaceRequest {
        name: SPACE.into(),
        partitions: 2 * rig::PARTITIONS,
        dry_run: false,
    };
    client.split_space(split).await.expect("begun");

    purge(&space, ID).await;
    until_described_as_finished(&rig).await;
    assert_erased(rig.cluster.data_dir(0));

    // What was finished is neither undone nor done again.
    rig.kill(0);
    rig.cluster.restart(0).await.expect("restarted");
    rig.wait("the replicas did not answer", async || {
        let partitions = rig.client.describe_space(SPACE).await.ok()?.partitions;
        let replicas = Vec::from_iter(partitions.iter().flat_map(|it| &it.replicas));
        let is_done = |it: &&v1::Replica| it.purge_done == it.purge_last;
        assert!(replicas.iter().all(is_done), "{replicas:?}");
        replicas.iter().all(|it| it.reachable).then_some(())
    })
    .await;
    assert_erased(rig.cluster.data_dir(0));
}

/// Purges a memory and drops its space at once, and waits until no node has the text.
async fn purge_and_drop(nodes: usize, crashes: bool) {
    let mut rig = rig::rig(nodes, nodes as u32, &[]).await;
    let client = rig.client.with_deadline(LIMIT);
    client
        .space(SPACE)
        .remember(plain(0))
        .await
        .expect("remembered");
    let branch = client
        .space(SPACE)
        .create_branch("gone")
        .await
        .expect("forked")
        .name;
    let request = v1::CreateSpaceRequest {
        name: "gone".into(),
        dimension: DIMENSION as u32,
        replicas: nodes as u32,
        ..Default::default()
    };
    client.create_space(request).await.expect("created");
    // The group of the branch lives on.
    for name in [branch.as_str(), "gone"] {
        let space = client.space(name);
        space.remember(secret(TEXT)).await.expect("remembered");
        purge(&space, ID).await;
        client.drop_space(name).await.expect("dropped");
    }
    if crashes {
        rig.kill(0);
        rig.cluster.restart(0).await.expect("restarted");
    }
    let is_erased = |node| files::search(rig.cluster.data_dir(node), &[ID, TEXT]).is_empty();
    let are_erased = async || (0..nodes).all(is_erased).then_some(());
    rig.wait("the text stayed in the files", are_erased).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purge_outlives_the_drop_of_its_space() {
    Box::pin(purge_and_drop(3, false)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purge_outlives_the_drop_of_its_space_and_a_crash() {
    Box::pin(purge_and_drop(1, true)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_that_restarts_after_a_split_finishes_purges() {
    let mut rig = rig::rig(3, 3, &[]).await;
    let client = rig.client.with_deadline(LIMIT);
    for memory in [plain(0), plain(1), secret(TEXT)] {
        client
            .space(SPACE)
            .remember(memory)
            .await
            .expect("remembered");
    }
    let split = v1::SplitSpaceRequest {
        name: SPACE.into(),
        partitions: 2 * rig::PARTITIONS,
        dry_run: false,
    };
    client.split_space(split).await.expect("begun");
    for id in ["plain-1", ID] {
        let space = rig
            .cluster
            .client()
            .expect("a client")
            .with_deadline(LIMIT)
            .space(SPACE);
        purge(&space, id).await;
        let purges = space.wait_for_purges(LIMIT).await.expect("followed");
        assert!(purges.is_finished(), "{purges:?}");
        if id != ID {
            rig.kill(2);
            rig.cluster.restart(2).await.expect("restarted");
        }
    }
    (0..3).for_each(|node| assert_erased(rig.cluster.data_dir(node)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purge_finishes_while_others_keep_coming() {
    let rig = rig::rig(1, 1, &[]).await;
    let space = rig.client.with_deadline(LIMIT).space(SPACE);
    for memory in [plain(0), secret(TEXT)] {
        space.remember(memory).await.expect("remembered");
    }
    purge(&space, ID).await;
    let stream = async {
        loop {
            for number in 1..12 {
                let written = space.remember(plain(number)).await.expect("remembered");
                purge(&space, &written.id).await;
                rig.seams.clock.sleep(Duration::from_millis(10)).await;
            }
        }
    };
    let purges = tokio::select! {
        purges = Box::pin(space.wait_for_purges(LIMIT)) => purges,
        () = Box::pin(stream) => unreachable!("it has no end"),
    };
    assert!(purges.expect("followed").is_finished());
    assert_erased(rig.cluster.data_dir(0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_partition_keeps_its_index_and_loses_the_vector() {
    const LARGE: usize = 17_000;
    let mut rig = rig::rig(1, 1, &[]).await;
    let client = rig.client.with_deadline(LIMIT);
    let request = v1::CreateSpaceRequest {
        name: "large".into(),
        dimension: DIMENSION as u32,
        replicas: 1,
        ..Default::default()
    };
    let space = client.space(client.create_space(request).await.expect("created").name);
    space.remember(secret(TEXT)).await.expect("remembered");
    let mut random = StdRng::seed_from_u64(1);
    let memories = Vec::from_iter((0..LARGE).map(|number| v1::Memory {
        embedding: Vec::from_iter((0..DIMENSION).map(|_| random.random_range(-1.0..1.0))),
        ..plain(number)
    }));
    let mut importer = space.importer();
    for batch in memories.chunks(1_000) {
        importer
            .send(batch.to_vec(), Vec::new())
            .await
            .expect("sent");
    }
    importer.finish().await.expect("imported");
    purge(&space, ID).await;
    assert!(
        space
            .wait_for_purges(LIMIT)
            .await
            .expect("followed")
            .is_finished()
    );
    assert_erased(rig.cluster.data_dir(0));

    rig.kill(0);
    rig.cluster.restart(0).await.expect("restarted");
    let client = rig.cluster.client().expect("a client").with_deadline(LIMIT);
    let request = v1::RecallRequest {
        query: Some(v1::recall_request::Query::Vector(v1::Vector {
            components: memories[7].embedding.clone(),
        })),
        limit: 1,
        ..Default::default()
    };
    let hits = client
        .space("large")
        .recall(request)
        .await
        .expect("recalled")
        .hits;
    assert_eq!(hits[0].id, memories[7].id);
}

#[test]
fn in_local_mode_both_forms_erase_text_and_terms() {
    let scratch = tempfile::tempdir().expect("a directory");
    let directory = scratch.path().join("data");
    let succeeds = |words: &[&str]| {
        let (exit, answer) = run(&mut local(&directory, words));
        assert_eq!(exit, Some(0), "{words:?}: {answer}");
        answer
    };
    succeeds(&["space", "create", "s", "--keywords"]);
    succeeds(&["remember", "s", KEPT]);
    succeeds(&["remember", "s", TEXT, "--id", ID]);
    succeeds(&["remember", "s", EARLIER_TEXT, "--id=b", "--property=n=1"]);

    succeeds(&["forget", "s", ID, "--purge"]);
    assert_eq!(files::search(&directory, &[ID, TEXT]), []);

    let filter = "--filter=property.n = 1";
    let answer = succeeds(&["forget", "s", filter, "--yes", "--purge", "--wait"]);
    assert_eq!(
        answer,
        json!({ "forgotten": 1, "detached": 0, "purging": false })
    );
    assert_erased(&directory);

    let misused = local(&directory, &["forget", "s", "b", "--wait"]).output();
    assert_eq!(misused.expect("it runs").status.code(), Some(2));
}
