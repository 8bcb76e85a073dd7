//! Statements and transactions that write several partitions.

use std::sync::atomic::{AtomicBool, Ordering};

use engram_client::{Client, Registration, SpaceClient, types as v1};
use engram_core::types::HashSlot;
use futures::future::join_all;
use serde_json::json;
use v1::change::Kind::{MemoryCreated, MemoryForgotten, MemoryUpdated};

use super::support::{Ask as _, Node, create};
use crate::rig;

const STAR: &str = "CREATE (hub:Hub {_id: 'hub'}) WITH hub UNWIND range(1, 12) AS i
                    CREATE (n:Spoke {_id: 's' + i, n: 0})-[:TO {n: 0}]->(hub), (hub)-[:FROM]->(n)";

/// Which of four partitions has this id.
fn quarter(id: &str) -> u16 {
    HashSlot::of(id).0 / (engram_core::limits::HASH_SLOTS / 4)
}

/// Runs through these clients of one empty space of four partitions.
pub async fn a_star_changes_as_a_whole(spaces: &[SpaceClient]) {
    assert!((1..=12).any(|i| quarter(&format!("s{i}")) != quarter("hub")));
    spaces[0].run(STAR).await;
    let values = "MATCH (s:Spoke)-[r:TO]->() UNWIND [s.n, r.n] AS n RETURN DISTINCT n";
    let writers = spaces.iter().map(|space| async move {
        for _ in 0..2 {
            let add = "MATCH (s:Spoke)-[r:TO]->() SET s.n = s.n + 1, r.n = r.n + 1";
            space.run(add).await;
            assert_eq!(space.run(values).await.rows.len(), 1);
        }
    });
    join_all(writers).await;
    let space = &spaces[spaces.len() - 1];
    assert_eq!(space.one(values).await, 2 * spaces.len());

    let parallel = "MATCH (s:Spoke), (hub:Hub) MERGE (s)-[:TO]->(hub) CREATE (hub)-[:FROM]->(s)";
    space.run(parallel).await;
    let count = "MATCH ()-[r]->() RETURN count(r)";
    assert_eq!(space.one(count).await, 36);
    let attached = "MATCH (hub:Hub)-[r]->() DELETE r, hub";
    assert_eq!(space.error(attached).await.code, "CONSTRAINT_VIOLATED");
    // A relationship that was left behind would show again with its end.
    space.run("MATCH (hub:Hub) DETACH DELETE hub").await;
    space.run("CREATE ({_id: 'hub'})").await;
    assert_eq!(space.one(count).await, 0);

    let nearby =
        "MATCH (hub {_id: 'hub'}) UNWIND range(1, 8) AS i CREATE (n)-[:TO]->(hub) RETURN n._id";
    for id in space.column(nearby).await.as_array().unwrap() {
        assert_eq!(quarter(id.as_str().unwrap()), quarter("hub"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn quotas_watchers_and_devices_get_whole_transactions() {
    let rig = rig::rig(2, 1, &[]).await;
    // Another node may hear of a quota later.
    let root = Client::builder().endpoint(rig.cluster.endpoints().remove(0));
    let root = &root.routing(false).deadline(rig::LIMIT).build().unwrap();
    let space = create(root, "whole", 4, 1).await;
    let quota = |memories| {
        root.set_quota(v1::SetQuotaRequest {
            space: "whole".into(),
            memories: Some(memories),
            bytes: None,
        })
    };
    let mut watch = space.watch(Default::default()).await.unwrap();
    // Each partition's share would fit.
    quota(12).await.unwrap();
    assert_eq!(space.error(STAR).await.code, "QUOTA_EXCEEDED");
    let transaction = space.begin().await.unwrap();
    transaction.run(STAR).await;
    assert_eq!(
        transaction.commit().await.unwrap_err().code,
        "QUOTA_EXCEEDED"
    );
    assert_eq!(space.one("MATCH (n) RETURN count(n)").await, 0);
    // A lock that was left would stop the same writes.
    quota(1_000).await.unwrap();
    space.run(STAR).await;

    let device = Node::open().await;
    let (copy, add) = (device.space("whole"), "MATCH (s:Spoke) SET s.n = s.n + 1");
    let sync = copy.sync();
    Box::pin(sync.register(root, Registration::new("laptop")))
        .await
        .unwrap();
    let (synced, _) = tokio::join!(Box::pin(sync.all(root)), space.run(add));
    synced.unwrap();
    Box::pin(sync.all(root)).await.unwrap();
    for (side, statement) in [(&copy, add), (&space, "MATCH (s:Spoke) DETACH DELETE s")] {
        side.run(statement).await;
        Box::pin(sync.all(root)).await.unwrap();
        assert_eq!(copy.graph().await, space.graph().await, "{statement}");
    }
    device.close().await;

    let count = |changes: &[v1::Change], kind| {
        changes
            .iter()
            .filter(|it| it.kind() == kind && it.id != "hub")
            .count()
    };
    let mut changes = Vec::new();
    while count(&changes, MemoryForgotten) < 12 {
        changes.extend(Box::pin(watch.next()).await.unwrap().changes);
    }
    assert_eq!(
        [MemoryCreated, MemoryUpdated].map(|it| count(&changes, it)),
        [12, 24]
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_go_on_through_a_split_and_an_open_transaction_conflicts() {
    let node = Node::open().await;
    let space = create(&node, "s", 2, 1).await;
    space.run(STAR).await;
    let open = space.begin().await.unwrap();
    open.run("CREATE (:Late)").await;
    let is_split = AtomicBool::new(false);
    let write = async {
        let (add, mut rounds) = (
            "MATCH (s:Spoke)-[r:TO]->() CALL (s, r) { SET s.n = s.n + 1, r.n = r.n + 1 }
                                  IN TRANSACTIONS OF 2 ROWS",
            0,
        );
        while !is_split.load(Ordering::Relaxed) {
            space.run(add).await;
            rounds += 1;
        }
        rounds
    };
    let runtime = tokio::runtime::Handle::current();
    let rounds = std::thread::scope(|threads| {
        let writer = threads.spawn(|| runtime.block_on(write));
        let split = || node.command("space alter s --partitions 4");
        let split = std::panic::catch_unwind(std::panic::AssertUnwindSafe(split));
        is_split.store(true, Ordering::Relaxed);
        split.and(writer.join()).unwrap()
    });
    let values = "MATCH (s:Spoke)-[r:TO]->() RETURN s.n, r.n, count(*)";
    assert_eq!(space.rows(values).await, json!([[rounds, rounds, 12]]));
    assert_eq!(
        open.commit().await.unwrap_err().code,
        "TRANSACTION_CONFLICT"
    );
    assert_eq!(space.one("MATCH (n:Late) RETURN count(n)").await, 0);
    node.close().await;
}
