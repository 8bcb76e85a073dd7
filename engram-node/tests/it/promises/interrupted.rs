//! The repair of a document is finished after a fault.

use engram_client::types as v1;
use engram_core::types::HashSlot;

use super::derivation::holds;
use crate::closing::metric;
use crate::db::{Db, column};
use crate::rig::{LIMIT, Rig, rig};

/// The node that has the document `a` of the space `s`, and one that has another partition.
async fn home_and_other(rig: &Rig) -> (usize, usize) {
    let slot = u32::from(HashSlot::of("a").0);
    let find_nodes = async || {
        let all = rig.client.partitions(Some("s")).await.ok()?;
        let has_document = |it: &&v1::Partition| (it.slot_start..it.slot_end).contains(&slot);
        let home = all.iter().find(has_document)?.primary;
        let other = all.iter().find(|it| it.primary != home)?.primary;
        rig.cluster.index_of(home).zip(rig.cluster.index_of(other))
    };
    rig.wait("one node has all partitions", find_nodes).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purge_takes_the_names_of_a_document_that_expired_while_a_partition_was_down() {
    let mut rig = rig(3, 1, &[]).await;
    let db = Db::of(&rig);
    db.write("a.md", "We met in Zyxqwvut.");
    db.run(
        "space create s --keywords --partitions 3 --replicas 1 --history off
         add s a.md --id a --embedder none",
    );
    let (home, other) = home_and_other(&rig).await;
    rig.kill(other);
    db.run("update s a --expires-at 2001-01-01T00:00:00Z");
    // Sweeps see the document, but each removal waits for all partitions.
    tokio::time::sleep(std::time::Duration::from_secs(3)).await;
    let swept = metric(&rig, home, "engram_memories_expired_total").await;
    assert!(swept < 1.0, "{swept}");

    rig.cluster.restart(other).await.unwrap();
    rig.whole(1).await;
    let db = Db::of(&rig);
    db.stdout("forget s a --purge", 1);
    assert!(!holds(&db, "s", "zyxqwvut"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_edit_is_linked_after_its_coordinator_was_killed() {
    const EDITED: &str = "a note by Hopper";
    let mut rig = rig(3, 1, &[]).await;
    let db = Db::of(&rig);
    db.run("space create s --keywords --partitions 3 --replicas 1");
    db.write("a.jsonl", r#"{"id": "a", "text": "a letter by Byron"}"#);
    db.run("add s a.jsonl --embedder none");
    let (home, other) = home_and_other(&rig).await;

    // The write needs only the document's partition. Its repair reads all, so it cannot finish.
    rig.kill(other);
    let client = rig.cluster.client_of(home).unwrap();
    let space = client.with_deadline(LIMIT).space("s");
    let edit = v1::UpdateRequest {
        id: "a".into(),
        content: Some(EDITED.into()),
        ..Default::default()
    };
    let is_written = async || (space.get("a").await.ok()??.content == EDITED).then_some(());
    tokio::select! {
        answer = Box::pin(space.update(edit)) => panic!("the edit has ended: {answer:?}"),
        () = Box::pin(rig.wait("the text was not written", is_written)) => {}
    }
    rig.kill(home);
    let repairs = rig.cluster.data_dir(home).join("repairs");
    assert!(std::fs::read_dir(repairs).unwrap().next().is_some());

    rig.cluster.restart(other).await.unwrap();
    rig.cluster.restart(home).await.unwrap();
    let names = v1::ListRequest {
        filter: "label = 'engram:name'".into(),
        ..Default::default()
    };
    // The old name goes last.
    let is_repaired = async || {
        let found = space.list(names.clone()).await.ok()?.memories;
        matches!(&found[..], [name] if name.id == "name:hopper").then_some(())
    };
    rig.wait("the names were not replaced", is_repaired).await;
    let links = db.json("neighbors s a");
    assert_eq!(column(&links["edges"], "to"), ["name:hopper"]);
}
