//! A quota bounds all that a tenant stores, and what is removed makes room again.

mod racing;

use engram_client::{Error, SpaceClient, types as v1};
use serde_json::Value;

use super::derivation::{add_document, add_episodes, new_section};
use crate::db::Db;
use crate::rig::{LIMIT, Rig, command, rig};
use crate::sync::device;

const NAME: &str = "tenant";
const TEXT_BYTES: u64 = 50_000;
const QUOTA_BYTES: u64 = 8 * TEXT_BYTES;

fn run(rig: &Rig, line: &str) -> Value {
    let words = Vec::from_iter(line.split(' '));
    let output = command(&rig.cluster, &words).output().expect("it runs");
    assert!(output.status.success(), "{line}: {output:?}");
    serde_json::from_slice(&output.stdout).expect("JSON")
}

fn bytes(rig: &Rig) -> Value {
    run(rig, "quota tenant")["bytes"].take()
}

fn part(rig: &Rig, name: &str) -> u64 {
    bytes(rig)["parts"][name].as_u64().expect("a part")
}

async fn tenant(options: &str, limit: &str) -> (Rig, SpaceClient) {
    let rig = rig(1, 1, &[]).await;
    run(&rig, &format!("space create tenant {options}"));
    run(&rig, &format!("quota tenant {limit}"));
    let space = rig.client.with_deadline(LIMIT).space(NAME);
    (rig, space)
}

fn memory(id: &str, content: String) -> v1::Memory {
    v1::Memory {
        id: id.into(),
        content,
        ..Default::default()
    }
}

fn large(id: &str, version: u64) -> v1::Memory {
    memory(id, (version % 10).to_string().repeat(TEXT_BYTES as usize))
}

fn is_admitted<T>(result: Result<T, Error>) -> bool {
    match result {
        Ok(_) => true,
        Err(error) if error.code == "QUOTA_EXCEEDED" => false,
        Err(error) => panic!("{error}"),
    }
}

/// Rewrites one memory until the quota refuses it.
async fn fill(space: &SpaceClient) {
    for version in 0..2 * QUOTA_BYTES / TEXT_BYTES {
        if !is_admitted(space.remember(large("m", version)).await) {
            return assert!(version > QUOTA_BYTES / TEXT_BYTES / 2, "{version}");
        }
    }
    panic!("twice the quota was stored");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn history_counts_until_it_is_purged_or_trimmed() {
    let (rig, space) = tenant("--partitions 2", &format!("--bytes {QUOTA_BYTES}")).await;
    space.create_tag("kept").await.expect("tagged");
    fill(&space).await;
    assert!(bytes(&rig)["used"].as_u64().expect("a number") <= QUOTA_BYTES);
    assert!(part(&rig, "history") > QUOTA_BYTES / 2);

    run(&rig, "forget tenant m");
    assert_eq!(part(&rig, "memories"), 0);
    let purge = v1::ForgetRequest {
        id: "m".into(),
        purge: true,
        ..Default::default()
    };
    space.forget_with(purge).await.expect("purged");
    fill(&space).await;

    run(&rig, "tag drop tenant kept");
    run(&rig, "space alter tenant --history off");
    let is_trimmed = async || (part(&rig, "history") == 0).then_some(());
    rig.wait("history is trimmed", is_trimmed).await;
    assert!(is_admitted(space.remember(large("other", 0)).await));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn small_updates_of_a_large_memory_stop_at_the_quota() {
    let (rig, space) = tenant("--partitions 1", &format!("--bytes {QUOTA_BYTES}")).await;
    space.remember(large("m", 0)).await.expect("stored");
    let updates = (0..24).map(|number| {
        space.update(v1::UpdateRequest {
            id: "m".into(),
            confidence: Some(f64::from(number) / 100.0),
            ..Default::default()
        })
    });
    let results = futures::future::join_all(updates).await;
    let admitted = Vec::from_iter(results.into_iter().map(is_admitted));
    assert!(admitted.contains(&true) && admitted.contains(&false));
    let used = bytes(&rig)["used"].as_u64().expect("a number");
    assert!(used < QUOTA_BYTES + TEXT_BYTES + 1_000, "{used}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_branch_counts_with_what_it_has_written() {
    let (rig, space) = tenant("--partitions 1", &format!("--bytes {QUOTA_BYTES}")).await;
    space.remember(large("inherited", 0)).await.expect("stored");
    space.create_branch("idea").await.expect("branched");
    fill(&rig.client.space("tenant@idea")).await;
    assert!(part(&rig, "branches") > QUOTA_BYTES / 2);
    assert!(part(&rig, "memories") < 2 * TEXT_BYTES);
    assert!(!is_admitted(space.remember(large("other", 0)).await));

    run(&rig, "branch drop tenant idea --yes");
    assert!(is_admitted(space.remember(large("other", 0)).await));
    assert_eq!(part(&rig, "branches"), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_kept_usage_equals_a_count_and_takes_no_scan() {
    let (mut rig, space) = tenant("--keywords --dimension 4", "--bytes 1GiB").await;
    let scans = async |rig: &Rig| {
        let address = &rig.cluster.addresses(0).expect("it runs").http;
        let metrics = crate::hosts::http_get(address, "/metrics").await;
        let mut lines = metrics.lines();
        let scans = lines.find_map(|it| it.strip_prefix("engram_quota_scans_total "));
        scans.expect("a counter").to_owned()
    };
    let before = scans(&rig).await;
    let device = rig.directory.path().join("device");
    let local = format!("--local {}", device.display());
    run(&rig, &format!("sync register tenant --name laptop {local}"));
    for number in 0..8_u8 {
        let memory = v1::Memory {
            embedding: vec![1.0, 2.0, 3.0, f32::from(number)],
            ..memory(&format!("m{}", number % 4), format!("note number {number}"))
        };
        space.remember(memory).await.expect("stored");
    }
    run(
        &rig,
        "remember tenant linked --id a --edge with:m0 --edge with:m1",
    );
    run(&rig, "forget tenant m1 --purge");
    assert_eq!(part(&rig, "embeddings"), 3 * 4 * 4);
    assert_eq!(scans(&rig).await, before);

    space.create_branch("idea").await.expect("branched");
    run(&rig, "quota tenant");
    run(&rig, "forget tenant@idea m2");
    run(&rig, "update tenant@idea m3 --label changed");
    run(&rig, "merge tenant@idea --into tenant");
    let kept = bytes(&rig);
    let parts = kept["parts"].as_object().expect("parts");
    assert!(parts.values().all(|it| it.as_u64() > Some(0)), "{kept}");

    rig.cluster.stop(0).await.expect("it stops");
    rig.cluster.restart(0).await.expect("it starts");
    assert_eq!(bytes(&rig), kept);
}

#[test]
fn what_a_write_derives_must_fit_too() {
    let db = Db::local();
    let used = |space: &str| db.json(&format!("quota {space}"))["memories"]["used"].take();
    db.write("doc.md", "one short line");
    db.run(
        "space create s --keywords\n add s doc.md --id doc --embedder none\n quota s --memories 2",
    );
    let update = format!(
        "update s doc --content \"{}\"",
        "plain words go on. ".repeat(600)
    );
    assert_eq!(db.error(&update, 4)["code"], "QUOTA_EXCEEDED");
    assert_eq!(used("s"), 1);
    db.run(&format!("quota s --memories 100\n {update}"));
    assert!(used("s").as_u64() > Some(2));

    // Two groups of episodes, and room for one semantic memory.
    add_episodes(&db, "t", "tea");
    let coffee = |id| format!(r#"{{"id": "{id}", "content": "coffee", "embedding": [0, 1, 0]}}"#);
    db.write("more.jsonl", ["e", "f", "g", "h"].map(coffee).join("\n"));
    db.run("import t --memories more.jsonl\n quota t --memories 9");
    assert_eq!(db.error("consolidate t", 4)["code"], "QUOTA_EXCEEDED");
    db.run("quota t --memories 10\n consolidate t");
    assert_eq!(used("t"), 10);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_batches_stop_at_the_quota() {
    const BATCH: u64 = 500;
    let (rig, space) = tenant("--keywords", &format!("--memories {}", 2 * BATCH + 10)).await;
    let mut importer = space.importer();
    let importing = async {
        for batch in 0..6 {
            let row = |row| memory(&format!("{batch}-{row}"), String::new());
            let rows = Vec::from_iter((0..BATCH).map(row));
            importer.send(rows, Vec::new()).await?;
        }
        importer.finish().await
    };
    let error = importing.await.expect_err("refused");
    assert_eq!(error.code, "QUOTA_EXCEEDED");
    assert_eq!(run(&rig, "count tenant")["count"], 2 * BATCH);
    assert_eq!(importer.stored(), 2 * BATCH);
    assert!(error.is_partial(), "{error}");
    assert!(!error.to_string().contains("unknown"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forgets_in_branches_cannot_multiply_the_usage() {
    let (rig, space) = tenant("--dimension 2", &format!("--bytes {QUOTA_BYTES}")).await;
    for id in ["a", "b", "c", "d"] {
        space.remember(large(id, 1)).await.expect("admitted");
    }
    for number in 0..8 {
        run(&rig, &format!("branch create tenant b{number}"));
    }
    let mut admitted = Vec::new();
    for number in 0..8 {
        let branch = rig
            .client
            .with_deadline(LIMIT)
            .space(format!("{NAME}@b{number}"));
        for id in ["a", "b", "c", "d"] {
            admitted.push(is_admitted(branch.forget(id).await));
        }
    }
    assert!(
        admitted[..8].iter().all(|it| *it),
        "forgets work over quota: {admitted:?}"
    );
    assert!(part(&rig, "branches") < 2 * QUOTA_BYTES, "{}", bytes(&rig));
    run(&rig, "forget tenant@b7 a --purge");
    run(&rig, "forget tenant b");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_removals_of_a_device_make_room_for_its_writes() {
    let rig = rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    hub.run(
        "space create s --keywords --partitions 1\n remember s one --id a\n remember s two --id b",
    );
    add_document(&hub, "s", &new_section("Lisbon"));
    let laptop = device(&hub, "s", "--name laptop");
    let used = hub.json("quota s")["memories"]["used"].take();
    hub.run(&format!("quota s --memories {used}"));
    laptop.run("sync all s\n remember s three --id c");
    assert_eq!(laptop.error("sync all s", 4)["code"], "QUOTA_EXCEEDED");
    laptop.run("forget s a\n sync all s");
    assert_eq!(hub.ids("s"), laptop.ids("s"));

    // The new text does not fit, so the hub must keep all of the old one.
    let mut expected = hub.ids("s");
    expected.retain(|id| id != "b");
    add_document(&laptop, "s", &new_section("Porto"));
    laptop.run("forget s b --purge");
    assert_eq!(laptop.error("sync all s", 4)["code"], "QUOTA_EXCEEDED");
    assert_eq!(hub.ids("s"), expected);
}
