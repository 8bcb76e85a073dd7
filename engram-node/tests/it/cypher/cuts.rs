//! Copies of a space with several partitions show one moment.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use engram_client::{Client, ErrorKind, SpaceClient, types as v1};
use serde_json::json;
use tokio::task::{JoinSet, block_in_place};
use v1::back_up_event::Event;

use super::support::{Ask as _, Node, create, memory};
use crate::db::Db;
use crate::rig;

const RECORDS: i64 = 8;

/// Writes the counters in turn, so that at every moment they hold consecutive numbers.
async fn count(space: &SpaceClient, number: i64) {
    let id = format!("c{}", number % RECORDS);
    let counter = memory(&id, &["Counter"], json!({ "n": number }));
    space.remember(counter).await.expect("remembered");
}

async fn transfer(space: &SpaceClient, number: i64) {
    let (from, to) = (number % RECORDS, (number * 2 + 1) % RECORDS);
    let text = format!(
        "MATCH (a {{_id: 'a{from}'}}), (b {{_id: 'a{to}'}}) WHERE a <> b SET a.n = a.n - 1, b.n = b.n + 1"
    );
    space.run(&text).await;
}

async fn assert_one_moment(space: &SpaceClient, name: &str) {
    let text = "MATCH (a:Account) WITH sum(a.n) AS total
        MATCH (c:Counter) RETURN total, count(c), max(c.n) - min(c.n)";
    let expected = json!([[RECORDS * 100, RECORDS, RECORDS - 1]]);
    assert_eq!(space.rows(text).await, expected, "{name}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_copy_of_a_busy_space_shows_one_moment() {
    // With one replica, most states are on another node than their reader.
    let mut rig = rig::rig(2, 1, &[]).await;
    let (db, space) = (Db::of(&rig), create(&rig.client, "s", 4, 1).await);
    for number in 0..RECORDS {
        count(&space, number).await;
        let account = memory(&format!("a{number}"), &["Account"], json!({ "n": 100 }));
        space.remember(account).await.expect("remembered");
    }
    let (stops, mut writers) = (Arc::new(AtomicBool::new(false)), JoinSet::new());
    for transfers in [false, true] {
        let (space, stops) = (space.clone(), Arc::clone(&stops));
        writers.spawn(async move {
            let mut number = RECORDS;
            while !stops.load(Ordering::Relaxed) {
                match transfers {
                    true => transfer(&space, number).await,
                    false => count(&space, number).await,
                }
                number += 1;
            }
        });
    }
    let copies = "backup create backups --space s --parallel 1
        export s --output-dir out
        pack s s.pack
        tag create s t
        branch create s b";
    block_in_place(|| db.run(copies));
    assert_one_moment(&space, "s").await;
    stops.store(true, Ordering::Relaxed);
    writers.join_all().await;

    let restores = "restore backups --space s --as backup --partitions 1
        import export --create --from out
        restore s.pack --space s --as pack";
    block_in_place(|| db.run(restores));
    for name in ["backup", "export", "pack", "s:t", "s@b"] {
        assert_one_moment(&rig.client.space(name), name).await;
    }
    Box::pin(an_export_outlasts_the_loss_of_its_states(&mut rig)).await;
}

async fn an_export_outlasts_the_loss_of_its_states(rig: &mut rig::Rig) {
    const LARGE_MEMORIES: usize = 24;
    let client = Client::builder().endpoint(rig.cluster.endpoints().remove(0));
    let client = client.routing(false).deadline(rig::LIMIT).build().unwrap();
    let space = client.space(rig::SPACE);
    // More than the connection buffers, so that the node waits for the reader.
    for number in 0..LARGE_MEMORIES {
        let mut large = memory(&format!("m{number}"), &[], json!({}));
        large.content = " ".repeat(1 << 20);
        space.remember(large).await.expect("remembered");
    }
    let request = v1::ExportRequest {
        memories: true,
        ..Default::default()
    };
    for has_history in [true, false] {
        if !has_history {
            space.set_retention(0).await.expect("altered");
        }
        let mut stream = space.export(request.clone()).await.expect("begun");
        for number in 0..RECORDS {
            count(&space, number).await;
        }
        rig.cluster.kill(1).expect("killed");
        rig.cluster.restart(1).await.expect("back");
        let mut exported = 0;
        let ended = loop {
            match stream.next().await {
                Ok(Some(batch)) => exported += batch.memories.len(),
                Ok(None) => break Ok(exported),
                Err(error) => break Err(error.code),
            }
        };
        match has_history {
            true => assert_eq!(ended, Ok(LARGE_MEMORIES)),
            false => assert_eq!(ended, Err("SNAPSHOT_LOST".into())),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_reads_its_snapshot_and_no_other() {
    let node = Node::open().await;
    let space = create(&node, "s", 2, 1).await;
    let other = create(&node, "other", 2, 1).await;
    let partitions = node.partitions(Some("s")).await.unwrap();
    count(&space, 0).await;
    let snapshot = space.backup_snapshot().await.unwrap();
    for number in 1..RECORDS {
        count(&space, number).await;
    }

    let foreign = node.partitions(Some("other")).await.unwrap()[0].id;
    let stream = other.back_up(snapshot.as_ref(), foreign, Default::default());
    let error = stream.await.unwrap().next().await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::Unavailable, "{error}");

    let mut memories = 0;
    for partition in &partitions {
        let stream = space.back_up(snapshot.as_ref(), partition.id, Default::default());
        let mut stream = stream.await.unwrap();
        while let Some(event) = stream.next().await.unwrap() {
            if let Some(Event::Done(done)) = event.event {
                memories += done.memories;
            }
        }
    }
    assert_eq!(memories, 1);
    node.close().await;
}
