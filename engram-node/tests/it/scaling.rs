//! Read replicas, automatic splits, and firing times across a change of primary, with real processes.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use engram_client::{Client, types as v1};

use crate::db::{Db, column};
use crate::hosts::http_get;
use crate::promises::files;
use crate::rig::{LIMIT, Rig, SPACE, nothing_failed, rig};

async fn await_layout(rig: &Rig, space: &str, holds: impl Fn(&v1::Layout) -> bool) -> v1::Layout {
    let space = rig.client.space(space);
    let look = async || space.layout().await.ok().filter(&holds);
    rig.wait("the layout did not come about", look).await
}

fn has_readers(count: usize) -> impl Fn(&v1::Layout) -> bool {
    move |layout| {
        (layout.partitions.iter())
            .all(|it| it.read_replicas.len() == count && it.joining.is_empty())
    }
}

/// The position of a node among the processes.
fn index_of(rig: &Rig, layout: &v1::Layout, node: u64) -> usize {
    let endpoints = rig.cluster.endpoints();
    endpoints
        .iter()
        .position(|it| *it == layout.addresses[&node])
        .unwrap()
}

async fn counts_served(rig: &Rig, node: usize) -> f64 {
    let text = http_get(&rig.cluster.addresses(node).unwrap().http, "/metrics").await;
    let lines = text.lines().filter(|it| {
        it.starts_with("engram_requests_total") && it.to_lowercase().contains("\"count\"")
    });
    lines
        .map(|it| it.rsplit(' ').next().unwrap().parse::<f64>().unwrap())
        .sum()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn read_replicas_serve_reads_and_never_hold_up_a_write() {
    let mut rig = rig(3, 1, &[]).await;
    let (db, writers) = (Db::of(&rig), rig.writers().await);
    let ledger = std::sync::Arc::clone(&writers.ledger);
    rig.writes_flow(&ledger).await;
    db.run(&format!("space alter {SPACE} --read-replicas all"));
    await_layout(&rig, SPACE, has_readers(2)).await;
    let readers = rig.readers(&ledger);
    rig.writes_flow(&ledger).await;
    assert_eq!(readers.stop().await, [""; 0]);
    writers.stop().await;
    nothing_failed(
        &ledger,
        &ledger.check(&rig.client.space(SPACE)).await.unwrap(),
    );
    let verified = rig
        .client
        .with_deadline(LIMIT)
        .verify(SPACE, true)
        .await
        .unwrap();
    assert!(verified.equal && verified.partitions.iter().all(|it| it.replicas.len() == 3));

    let client = Client::builder()
        .endpoint(&rig.cluster.endpoints()[0])
        .build()
        .unwrap();
    for _ in 0..40 {
        client
            .space(SPACE)
            .count(v1::CountRequest::default())
            .await
            .unwrap();
    }
    for node in 0..3 {
        assert!(counts_served(&rig, node).await >= 8.0, "node {node}");
    }

    db.run(
        "space create hot --replicas 1 --keywords
        space alter hot --read-replicas 2
        remember hot zqsecretword --id gone
        remember hot kettle --id a
        remember hot tea --id b
        associate hot a b --relation with
        branch create hot idea
        forget hot gone --purge --wait",
    );
    for node in 0..3 {
        let markers = ["zqsecretword", "kettle"].map(String::from);
        let found = files::search(rig.cluster.data_dir(node), &markers);
        assert_eq!(
            BTreeSet::from_iter(found.iter().map(|it| it.needle)),
            [1].into()
        );
    }
    let layout = await_layout(&rig, "hot", has_readers(2)).await;
    let hot = &layout.partitions[0];
    let [voter, first, second] = [hot.voters[0], hot.read_replicas[0], hot.read_replicas[1]]
        .map(|it| index_of(&rig, &layout, it));
    rig.kill(first);
    let done = async || {
        let described = rig.client.describe_space("hot").await.unwrap();
        described.partitions[0].replicas[0].purge_done
    };
    assert_eq!(
        done().await,
        0,
        "no purge is known to be done on all replicas"
    );
    db.run("remember hot stove --id c");
    rig.cluster.restart(first).await.unwrap();
    let at_reader = format!("--endpoint {}", rig.cluster.endpoints()[second]);
    assert_eq!(db.ids(&format!("hot {at_reader}")), ["a", "b", "c"]);

    // Without the only voter, an answer can come from nowhere else.
    rig.kill(voter);
    let stale = |line: &str| db.json(&format!("{line} --stale {at_reader}"));
    assert_eq!(stale("count hot@idea")["count"], 2);
    assert_eq!(column(&stale("search hot stove")["hits"], "id"), ["c"]);
    assert_eq!(
        column(&stale("spread hot --seed a")["activated"], "id"),
        ["a", "b"]
    );
    let write = db
        .command(&format!(
            "remember hot lost --id d {at_reader} --deadline 1s"
        ))
        .output();
    assert!(!write.unwrap().status.success());
    rig.cluster.restart(voter).await.unwrap();
    // A node takes no new replica until its own ones answer. A new client asks the node that the command will.
    rig.client = rig.cluster.client().unwrap();
    rig.alive(3).await;
    rig.whole(1).await;

    let db = Db::of(&rig);
    db.run(&format!(
        "space alter {SPACE} --replicas 3\n space alter hot --read-replicas 0"
    ));
    await_layout(&rig, SPACE, has_readers(0)).await;
    await_layout(&rig, "hot", has_readers(0)).await;
    rig.equal(3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_space_splits_by_itself_and_keeps_its_answers() {
    let rig = rig(3, 1, &[]).await;
    let (db, mut memories) = (Db::of(&rig), String::new());
    for it in 0..1_200 {
        let (scope, filler) = (it % 60, "x".repeat(1_000));
        writeln!(
            memories,
            r#"{{"id":"{{u{scope}}}m{it}","content":"{filler}","embedding":[{it},1]}}"#
        )
        .unwrap();
    }
    db.write("memories.jsonl", memories);
    let import = "import growing memories.jsonl --create --metric l2 --partitions 1 --replicas 1";
    db.run(import);
    let answers = || {
        let nearest = db.json("recall growing --like {u7}m7 --limit 200");
        let page = db.json("list growing --limit 300");
        [
            column(&nearest["hits"], "id"),
            column(&page["memories"], "id"),
            db.ids("growing --scope u7"),
        ]
    };
    let before = answers();
    db.error("space alter growing --split-at 1kB", 4);
    db.run("space alter growing --split-at 1MiB --read-replicas 1");
    await_layout(&rig, "growing", |it| {
        it.partitions.len() > 1 && has_readers(1)(it)
    })
    .await;
    assert_eq!(answers(), before);
    db.run("space create growing --dimension 2 --metric l2 --replicas 1 --if-not-exists");
    db.run("space alter growing --split-at none\n space alter growing --partitions 9");
    assert_eq!(answers(), before);
    db.run("backup create saved --space growing\n restore saved --space growing --as again");
    assert_eq!(db.state("again"), db.state("growing"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn firing_times_survive_the_restart_of_every_primary() {
    let mut rig = rig(3, 3, &[]).await;
    Db::of(&rig).run(
        "space create resting --refractory 1h --replicas 3 --partitions 2
        remember resting kettle --id a --scope ann
        remember resting tea --id b --scope ann
        associate resting a b --relation with --scope ann",
    );
    let fired = |rig: &Rig, line| column(&Db::of(rig).json(line)["activated"], "id");
    assert_eq!(
        fired(&rig, "spread resting --seed a --scope ann"),
        ["a", "b"]
    );
    for _ in 0..2 {
        let layout = await_layout(&rig, "resting", |it| it.partitions[0].primary != 0).await;
        let primary = index_of(&rig, &layout, layout.partitions[0].primary);
        rig.kill(primary);
        assert_eq!(fired(&rig, "spread resting --seed {ann}a"), ["{ann}a"]);
        rig.cluster.restart(primary).await.unwrap();
        let http = &rig.cluster.addresses(primary).unwrap().http;
        let is_ready = async || {
            http_get(http, "/readyz")
                .await
                .contains("200 OK")
                .then_some(())
        };
        rig.wait("the node was not ready", is_ready).await;
    }
}
