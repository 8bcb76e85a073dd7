//! `engram cluster recover` on what real nodes have left.

use std::collections::BTreeSet;

use engram_client::{SpaceClient, types as v1};
use serde_json::{Value, json};

use super::bank::{self, Bank};
use super::following::Follower;
use crate::cypher::support::{Ask as _, create};
use crate::db::Db;
use crate::hosts::http_get;
use crate::rig::{self, LIMIT, Rig, SPACE};

fn recover(rig: &Rig, nodes: &[usize], more: &str) -> String {
    let directory = |it: &usize| format!("--data-dir {}", rig.cluster.data_dir(*it).display());
    let directories = Vec::from_iter(nodes.iter().map(directory)).join(" ");
    format!("cluster recover {directories} --output json {more}")
}

fn states(report: &Value, space: &str) -> Vec<String> {
    let partitions = report["partitions"].as_array().unwrap().iter();
    let own = partitions.filter(|it| it["space"] == space);
    let mut states = Vec::from_iter(own.map(|it| it["state"].as_str().unwrap().to_owned()));
    states.sort();
    states
}

/// Those of `ids` that a node has, even without a majority.
async fn held(space: &SpaceClient, ids: &[String]) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for ids in ids.chunks(100) {
        let request = v1::GetRequest {
            ids: ids.to_vec(),
            consistency: v1::Consistency::Stale.into(),
            ..Default::default()
        };
        found.extend(
            space
                .get_with(request)
                .await
                .unwrap()
                .memories
                .into_iter()
                .map(|it| it.id),
        );
    }
    found
}

async fn restart(rig: &mut Rig, nodes: &[usize]) {
    for node in nodes {
        rig.cluster.restart(*node).await.unwrap();
    }
    rig.client = rig.cluster.client().unwrap().with_deadline(LIMIT);
    rig.alive(nodes.len()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_three_nodes_keeps_all_that_it_had_and_grows_back() {
    let mut rig = rig::rig(3, 3, &[]).await;
    let bank = Bank::open(&create(&rig.client, "bank", 4, 3).await, &rig.seams).await;
    let writers = rig.writers().await;
    rig.writes_flow(&writers.ledger).await;
    rig.wait("no transfers", async || {
        (bank.acknowledged().len() > 20).then_some(())
    })
    .await;
    rig.kill(0);
    rig.kill(1);
    let (written, transfers) = (writers.ledger.ids(), bank.acknowledged());
    let transfers = Vec::from_iter(transfers.into_iter().map(|it| it.0));
    drop((writers, bank));
    let survivor = rig.cluster.client_of(2).unwrap();
    let had = [
        held(&survivor.space(SPACE), &written).await,
        held(&survivor.space("bank"), &transfers).await,
    ];
    assert!(had.iter().all(|it| it.len() > 10), "{had:?}");

    let db = Db::of(&rig);
    let running = db.error(&recover(&rig, &[2], ""), 2);
    assert!(
        running["next"].as_str().unwrap().contains("stop the node"),
        "{running}"
    );
    rig.kill(2);
    let planned = db.json(&recover(&rig, &[2], ""));
    assert_eq!(
        (
            &planned["applied"],
            planned["lost_nodes"].as_array().unwrap().len()
        ),
        (&json!(false), 2)
    );
    assert_eq!(states(&planned, "bank"), ["may-lack-writes"; 4]);
    let copy = (rig.cluster.data_dir(2)).join("snapshots/0000000000000000-1.converted");
    std::fs::create_dir_all(copy.parent().unwrap()).unwrap();
    std::fs::write(&copy, "of the old cluster").unwrap();
    let report = db.json(&recover(&rig, &[2], "--yes"));
    assert!(!copy.exists(), "a killed conversion's snapshot stays");
    assert!(report["applied"] == true && report["transactions"] == planned["transactions"]);
    assert_eq!(db.json(&recover(&rig, &[2], "--yes"))["applied"], false);

    restart(&mut rig, &[2]).await;
    assert_eq!(
        rig.client.status().await.unwrap().cluster_id,
        report["new_cluster"]
    );
    for _ in 0..2 {
        rig.cluster.add().await.unwrap();
    }
    rig.client = rig.cluster.client().unwrap().with_deadline(LIMIT);
    rig.alive(3).await;
    rig.equal(3).await;
    rig.voters(&[]).await;
    Db::of(&rig).run("cluster health --wait\n verify bank");

    // The cluster no longer depends on the survivor.
    rig.kill(2);
    let (space, accounts) = (rig.client.space(SPACE), rig.client.space("bank"));
    accounts
        .run("MATCH (a:Account) SET a.is_checked = true")
        .await;
    assert!(had[0].is_subset(&held(&space, &written).await));
    assert!(had[1].is_subset(&held(&accounts, &transfers).await));
    let mut named = report["transactions"].as_array().unwrap().iter();
    assert!(
        bank::total(&accounts).await == bank::TOTAL || named.any(|it| it["fate"] == "partial"),
        "{report}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_transfers_during_a_split_are_not_called_partial() {
    let mut rig = rig::rig(3, 3, &[]).await;
    let db = Db::of(&rig);
    let bank = Bank::open(&create(&rig.client, "bank", 3, 3).await, &rig.seams).await;
    db.run("space alter bank --partitions 6");
    drop(bank);
    // It waits for the locks of the last transfers.
    let accounts = rig.client.with_deadline(LIMIT).space("bank");
    accounts
        .run("MATCH (a:Account) SET a.is_checked = true")
        .await;
    db.run("verify bank");
    for node in 0..3 {
        rig.kill(node);
    }
    let report = db.json(&recover(&rig, &[2], ""));
    assert_eq!(report["transactions"], json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watchers_and_devices_notice_lost_writes_and_an_old_node_stays_out() {
    let mut rig = rig::rig(3, 3, &[]).await;
    let db = Db::of(&rig);
    let device = format!("--local {}", db.at("device").display());
    db.run(&format!(
        "remember test kept --id kept\n sync register test --name laptop {device}\n sync all test {device}"
    ));
    let mut follower = Follower::start(db.command("backup create repository --follow"));
    follower.catch_up(&rig, &[0, 1, 2]).await;
    rig.equal(3).await;
    rig.kill(2);
    let on_device = Db {
        target: ("ENGRAM_LOCAL", db.at("device").display().to_string()),
        ..Db::local()
    };
    on_device.run("remember test offline --id offline");
    db.run(&format!(
        "sync all test {device}\n remember test lost --id lost\n space create later"
    ));
    let cursor = db.json("list test")["cursor"].as_str().unwrap().to_owned();
    rig.kill(0);
    rig.kill(1);

    db.run(&recover(&rig, &[2], "--yes"));
    restart(&mut rig, &[2]).await;
    assert_eq!(db.ids("test"), ["kept"]);
    let ended = rig
        .wait("the follower went on", async || {
            follower.0.try_wait().unwrap()
        })
        .await;
    assert_eq!(ended.code(), Some(4));
    for number in 0..12 {
        db.run(&format!("remember test new --id n{number}"));
    }
    assert_eq!(
        db.error(&format!("watch test --from {cursor}"), 4)["code"],
        "CURSOR_DIVERGED"
    );
    db.run(&format!(
        "sync all test {device}\n space create later --replicas 1\n remember later one"
    ));
    assert_eq!(db.memory("test", "offline")["content"], "offline");
    assert_eq!(on_device.memory("test", "n11")["content"], "new");

    rig.cluster.restart(0).await.unwrap();
    let http = &rig.cluster.addresses(2).unwrap().http;
    rig.wait("the old node was not refused", async || {
        let metrics = http_get(http, "/metrics").await;
        let count = metrics
            .lines()
            .find_map(|it| it.strip_prefix("engram_peer_requests_of_other_clusters_total "));
        count.filter(|it| *it != "0").map(drop)
    })
    .await;
    let survivor = rig.cluster.client_of(2).unwrap();
    assert_eq!(survivor.nodes().await.unwrap().len(), 1);
    assert_eq!(survivor.space(SPACE).get("lost").await.unwrap(), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn several_survivors_form_one_cluster_and_a_partition_without_one_is_named() {
    let mut rig = rig::rig(3, 3, &[]).await;
    let (db, single) = (Db::of(&rig), create(&rig.client, "single", 3, 1).await);
    let fill = "UNWIND range(1, 60) AS i CREATE ({_id: 'n' + toString(i)})";
    single.run(fill).await;
    let lost_node = rig.cluster.addresses(0).unwrap().node;
    let partitions = rig.client.partitions(Some("single")).await.unwrap();
    let replicas = partitions.iter().flat_map(|it| &it.replicas);
    let kept: u64 = replicas
        .filter(|it| it.node != lost_node)
        .map(|it| it.memories)
        .sum();
    // The second survivor is behind.
    rig.kill(2);
    rig.client.with_deadline(LIMIT).space(SPACE).run(fill).await;
    rig.kill(0);
    rig.kill(1);

    db.run("space create other --replicas 1 --local stranger");
    for (more, message) in [
        ("--data-dir stranger", "different clusters"),
        ("--data-dir nowhere", "not the data directory"),
    ] {
        let error = db.error(&recover(&rig, &[1], &format!("{more} --yes")), 2);
        assert!(
            error["message"].as_str().unwrap().contains(message),
            "{error}"
        );
    }
    assert_eq!(
        db.json(&recover(&rig, &[0, 1, 2], "--yes"))["applied"],
        false
    );
    let before = db.at("before");
    let copy = |from: &std::path::Path, to: &std::path::Path| {
        assert!(
            std::process::Command::new("cp")
                .arg("-a")
                .args([from, to])
                .status()
                .unwrap()
                .success()
        );
    };
    copy(rig.cluster.data_dir(2), &before);
    let report = db.json(&recover(&rig, &[1, 2], "--yes"));
    assert_eq!(states(&report, SPACE), ["whole"; 3]);
    assert_eq!(states(&report, "single"), ["lost", "whole", "whole"]);
    // As if the command had been killed before it reached this directory.
    std::fs::remove_dir_all(rig.cluster.data_dir(2)).unwrap();
    copy(&before, rig.cluster.data_dir(2));
    assert_eq!(
        db.json(&recover(&rig, &[1, 2], "--yes"))["new_cluster"],
        report["new_cluster"]
    );

    restart(&mut rig, &[2, 1]).await;
    let (count, single) = ("MATCH (n) RETURN count(n)", rig.client.space("single"));
    assert_eq!(rig.client.space(SPACE).one(count).await, 60);
    assert_eq!(single.one(count).await, kept);
    single
        .run("UNWIND range(1, 60) AS i MERGE ({_id: 'n' + toString(i)})")
        .await;
    assert_eq!(single.one(count).await, 60);
    rig.cluster.add().await.unwrap();
    rig.equal(3).await;
}
