//! Splitting partitions online.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use engram_client::types::node::Liveness::Alive;
use engram_client::{Client, types as v1};
use engram_demo::harness::ledger::Writers;
use serde_json::Value;

use crate::history::feed::watched;
use crate::history::{Db, column};
use crate::rig::{DIMENSION, LIMIT, Rig, nothing_failed, rig};

const GROWING: &str = "growing";
const NODES: usize = 300;

/// Memories with vectors, and three weighted associations out of each.
fn import_graph(db: &Db, space: &str) {
    let (mut memories, mut edges) = (String::new(), String::new());
    for node in 0..NODES {
        let vector = Vec::from_iter((0..DIMENSION).map(|at| (node * (at + 3) % 17 + 1) as f32));
        writeln!(
            memories,
            r#"{{"id":"n{node}","content":"node {node}","embedding":{vector:?}}}"#
        )
        .expect("fits");
        for step in [1, 7, 31] {
            let (to, weight) = ((node * step + 1) % NODES, (step % 9 + 1) as f64 / 10.0);
            writeln!(
                edges,
                r#"{{"from":"n{node}","to":"n{to}","relation":"r{step}","weight":{weight}}}"#
            )
            .expect("fits");
        }
    }
    db.write("memories.jsonl", memories);
    db.write("edges.jsonl", edges);
    db.run(&format!("import {space} memories.jsonl edges.jsonl"));
}

fn spread(db: &Db, revision: &str) -> Value {
    let line = format!("spread {revision} --seed n1 --seed n200 --hops 4 --limit 300");
    let activated = db.json(&line)["activated"].take();
    assert!(
        activated.as_array().is_some_and(|it| it.len() > 50),
        "{activated}"
    );
    activated
}

async fn partitions(rig: &Rig) -> Vec<v1::Partition> {
    let listed = async || rig.client.partitions(Some(GROWING)).await.ok();
    rig.wait("the partitions were not listed", listed).await
}

async fn await_split(rig: &Rig, partitions: u32, is_drained: bool) {
    rig.wait("the split did not end", async || {
        let progress = rig.client.split_progress(GROWING).await.ok()?;
        (progress.partitions == partitions && (!is_drained || progress.draining_nodes.is_empty()))
            .then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_partition_becomes_eight_under_load_while_nodes_are_killed() {
    let mut rig = rig(3, 3, &[]).await;
    let db = Db::of(&rig);
    db.run(&format!(
        "space create {GROWING} --dimension {DIMENSION} --partitions 1 --replicas 3"
    ));
    import_graph(&db, GROWING);
    let before = spread(&db, GROWING);
    let (parent, client) = (partitions(&rig).await, rig.client.with_deadline(LIMIT));
    let writers = Writers::start(&client, GROWING, DIMENSION, &parent, &rig.seams);
    let ledger = writers.ledger.clone();
    let flows = async |rig: &Rig| {
        let enough = ledger.acknowledged() + 30;
        let look = async || (ledger.acknowledged() >= enough).then_some(());
        rig.wait("writes did not flow", look).await;
    };
    flows(&rig).await;

    // The node that copies dies, and stays away until the others have switched.
    db.run(&format!("space alter {GROWING} --partitions 8 --no-wait"));
    let first = rig.cluster.index_of(parent[0].primary).expect("a node");
    rig.kill(first);
    await_split(&rig, 8, false).await;
    flows(&rig).await;
    rig.cluster.restart(first).await.expect("it starts");
    await_split(&rig, 8, true).await;
    rig.kill((first + 1) % 3);
    flows(&rig).await;
    rig.cluster
        .restart((first + 1) % 3)
        .await
        .expect("it starts");

    let ledger = writers.stop().await;
    let audit = ledger
        .check(&client.space(GROWING))
        .await
        .expect("an answer");
    assert!(audit.holds(), "{audit:#?}");
    nothing_failed(&ledger, &audit);
    assert_eq!(spread(&Db::of(&rig), GROWING), before);
    rig.wait("the replicas were not equal", async || {
        client.verify(GROWING, true).await.ok()?.equal.then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_local_change_on_a_node_that_was_down_reaches_the_children() {
    let mut rig = rig(3, 3, &[]).await;
    let db = Db::of(&rig);
    db.run(&format!(
        "space create {GROWING} --partitions 1 --replicas 3
         remember {GROWING} one --id a
         remember {GROWING} two --id b"
    ));
    rig.wait("a replica was behind", async || {
        let replicas = partitions(&rig).await.remove(0).replicas;
        replicas.iter().all(|it| it.memories == 2).then_some(())
    })
    .await;
    [1, 2].into_iter().for_each(|index| rig.kill(index));
    db.run(&format!(
        "associate {GROWING} a b --relation r --durability local"
    ));
    rig.kill(0);
    for index in [1, 2] {
        rig.cluster.restart(index).await.expect("it starts");
    }
    // The new partitions cannot have a replica on a dead node.
    rig.cluster.add().await.expect("it joins");
    rig.wait("the node was not missed", async || {
        let nodes = rig.client.nodes().await.ok()?;
        let states = Vec::from_iter(nodes.iter().map(|it| it.liveness() == Alive));
        (states == [false, true, true, true]).then_some(())
    })
    .await;
    let db = Db::of(&rig);
    db.run(&format!("space alter {GROWING} --partitions 3"));
    let targets = || column(&db.json(&format!("neighbors {GROWING} a"))["edges"], "to");
    assert_eq!(targets(), [""; 0]);
    rig.cluster.restart(0).await.expect("it starts");
    await_split(&rig, 3, true).await;
    assert_eq!(targets(), ["b"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cursors_tags_branches_sessions_and_devices_stay_valid() {
    let rig = rig(1, 1, &[]).await;
    let (db, device) = (Db::of(&rig), Db::local());
    db.run(&format!(
        "space create s --dimension {DIMENSION} --partitions 2"
    ));
    import_graph(&db, "s");
    device.run(&format!(
        "sync register s --name laptop --endpoint {}\nsync all s",
        db.target.1
    ));
    let session = Client::builder()
        .endpoints(rig.cluster.endpoints())
        .session(true)
        .build();
    let session = session.expect("connects").space("s");
    session.get("n1").await.expect("reads");
    db.run(
        "tag create s v1
         branch create s idea
         remember s@idea new --id added --edge r:n1
         forget s@idea n7",
    );
    db.run("forget s n4 --purge");
    let cursor = db.json("list s")["cursor"].take();
    let cursor = cursor.as_str().expect("a cursor");
    let associations = db.json("neighbors s n3 --direction both")["edges"].take();
    db.run("remember s changed --id n2\nforget s n3");
    device.run("remember s offline --id mine --edge r:n1");
    let revisions = ["s", "s:v1", "s@idea", &format!("s:{cursor}")];
    let seen = || revisions.map(|revision| (db.export(revision), spread(&db, revision)));
    let (before, difference) = (seen(), db.text("diff s:v1 s@idea", 0));
    let changes = |count| {
        let changes = watched(&db, &format!("s --from {cursor}"), count);
        let mut lines = Vec::from_iter(
            changes
                .iter()
                .map(|it| format!("{} {}", it["kind"], it["id"])),
        );
        lines.sort();
        lines
    };
    // The new version, the forgotten memory and its associations.
    let replayed = changes(2 + associations.as_array().expect("a list").len());

    // Unequal parts first, then parts of parts.
    for partitions in [3, 7] {
        db.run(&format!("space alter s --partitions {partitions}"));
        let described = db.json("space describe s@idea");
        assert_eq!(
            described["partitions"].as_array().map(Vec::len),
            Some(partitions)
        );
        assert_eq!(seen(), before);
    }
    let sorted = |text: &str| BTreeSet::from_iter(text.lines().map(str::to_owned));
    assert_eq!(sorted(&db.text("diff s:v1 s@idea", 0)), sorted(&difference));
    assert_eq!(changes(replayed.len()), replayed);
    let request = v1::GetRequest {
        ids: Vec::from_iter((10..40).map(|node| format!("n{node}"))),
        consistency: v1::Consistency::Session.into(),
        ..Default::default()
    };
    assert_eq!(
        session
            .get_with(request)
            .await
            .expect("reads")
            .memories
            .len(),
        30
    );

    db.run("merge s@idea --into s");
    device.run("sync all s");
    assert_eq!(db.memory("s", "mine")["content"], "offline");
    assert_eq!(db.memory("s", "added")["content"], "new");
    assert_eq!(device.state("s"), db.state("s"));
    assert_eq!(db.json("verify s --deep")["equal"], true);
    assert_eq!(db.json("verify s@idea --deep")["equal"], true);

    for (line, cause) in [
        ("s --partitions 2", "not merged"),
        ("s@idea --partitions 9", "a branch"),
    ] {
        let refusal = db.output(&format!("space alter {line}"));
        assert!(
            String::from_utf8_lossy(&refusal.stderr).contains(cause),
            "{refusal:?}"
        );
    }
    let refusal = device.output("space alter s --partitions 2");
    assert!(
        String::from_utf8_lossy(&refusal.stderr).contains("device"),
        "{refusal:?}"
    );
}
