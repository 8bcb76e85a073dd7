//! The repair of a document is finished after a fault.

use engram_client::types as v1;
use engram_core::types::HashSlot;

use super::derivation::holds;
use crate::closing::metric;
use crate::db::Db;
use crate::rig::rig;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purge_takes_the_names_of_a_document_that_expired_while_a_partition_was_down() {
    let mut rig = rig(3, 1, &[]).await;
    let db = Db::of(&rig);
    db.write("a.md", "We met in Zyxqwvut.");
    db.run(
        "space create s --keywords --partitions 3 --replicas 1 --history off
         add s a.md --id a --embedder none
         remember s plain --id {a}plain",
    );
    let slot = u32::from(HashSlot::of("a").0);
    let find_nodes = async || {
        let all = rig.client.partitions(Some("s")).await.ok()?;
        let has_document = |it: &&v1::Partition| (it.slot_start..it.slot_end).contains(&slot);
        let home = all.iter().find(has_document)?.primary;
        let other = all.iter().find(|it| it.primary != home)?.primary;
        rig.cluster.index_of(home).zip(rig.cluster.index_of(other))
    };
    let (home, other) = rig.wait("one node has all partitions", find_nodes).await;
    rig.kill(other);
    db.run(
        "update s a --expires-at 2001-01-01T00:00:00Z
         update s {a}plain --expires-at 2001-01-02T00:00:00Z",
    );
    // A memory without names does not wait, so its removal shows that a sweep has seen the document.
    let is_swept =
        async || (metric(&rig, home, "engram_memories_expired_total").await > 0.0).then_some(());
    rig.wait("nothing was swept", is_swept).await;

    rig.cluster.restart(other).await.unwrap();
    rig.whole(1).await;
    let db = Db::of(&rig);
    db.stdout("forget s a --purge", 1);
    assert!(!holds(&db, "s", "zyxqwvut"));
}
