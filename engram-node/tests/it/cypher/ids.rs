//! Lookups by `id()`, also of nodes and relationships whose hashes agree in their first 53 bits.

use engram_client::SpaceClient;
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_demo::harness::wait::until;
use serde_json::{Value, json};

use super::support::{Ask, Node, create, memory, merge};
use crate::rig::LIMIT;

const TWINS: [&str; 2] = ["0b1eda966db2ba", "0170a25672ce07"];
const SHARED: i64 = 4_658_671_205_120_465;
/// Of two relationships from the node `a` to the node `b`.
const TWIN_TYPES: [&str; 2] = ["T06ba4098bf8d2d", "T1bdf105c08d5d6"];
const SHARED_BY_TYPES: i64 = 6_637_291_841_432_237;

/// Returns the id of the node, after checking that it finds that node alone.
async fn id_of(space: &SpaceClient, element_id: &str) -> i64 {
    let text = format!("MATCH (n {{_id: '{element_id}'}}) RETURN id(n)");
    let id = space.one(&text).await.as_i64().expect("an id");
    let text = format!("MATCH (n) WHERE id(n) = {id} RETURN n._id");
    assert_eq!(
        space.column(&text).await,
        json!([element_id]),
        "{}",
        space.name()
    );
    id
}

async fn assert_apart(space: &SpaceClient, [elder, younger]: [&str; 2]) -> i64 {
    let moved = id_of(space, younger).await;
    assert_eq!(
        (id_of(space, elder).await, moved.abs_diff(SHARED)),
        (SHARED, 1),
        "{}",
        space.name()
    );
    moved
}

async fn await_rows(space: &SpaceClient, text: &str, rows: Value) {
    let clock = os::seams(RocksOptions::default()).clock;
    let shown = async || (space.rows(text).await == rows).then_some(());
    until(&*clock, LIMIT, text, shown).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_younger_twin_has_its_own_id_from_its_first_write_on() {
    let node = Node::open().await;
    for (partitions, [first, second]) in [(1, TWINS), (4, TWINS), (3, [TWINS[1], TWINS[0]])] {
        let space =
            async |way: &str| create(&node, &format!("{way}{partitions}"), partitions, 1).await;
        let together = space("together").await;
        let text =
            format!("CREATE (a {{_id: '{first}'}}), (b {{_id: '{second}'}}) RETURN id(a), id(b)");
        let created = together.rows(&text).await;
        let moved = assert_apart(&together, [first, second]).await;
        assert_eq!(created, json!([[SHARED, moved]]));

        let (merged, remembered) = (space("merged").await, space("remembered").await);
        for (twin, id) in [(first, SHARED), (second, moved)] {
            let text = format!("MERGE (n {{_id: '{twin}'}}) RETURN id(n)");
            assert_eq!(merged.one(&text).await, id);
            remembered
                .remember(memory(twin, &[], json!({})))
                .await
                .unwrap();
            assert_eq!(id_of(&remembered, twin).await, id);
        }
        assert_eq!(assert_apart(&merged, [first, second]).await, moved);
    }
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_moved_id_outlasts_its_twin_in_every_copy() {
    let node = Node::open().await;
    let space = node.create("s").await;
    for twin in TWINS {
        space.run(&format!("CREATE ({{_id: '{twin}'}})")).await;
    }
    let moved = assert_apart(&space, TWINS).await;
    space.create_tag("both").await.unwrap();
    space.forget(TWINS[0]).await.unwrap();
    let lookup = format!("MATCH (n) WHERE id(n) = {SHARED} RETURN n._id");
    assert_eq!(space.column(&lookup).await, json!([]));
    for line in [
        "branch create s b",
        "backup create saved",
        "restore saved --space s --as copy",
        "pack s s.pack",
    ] {
        node.command(line);
    }
    let pack = engram_node::open_pack(node.db.at("s.pack")).await.unwrap();
    assert_eq!(id_of(&pack.space("s"), TWINS[1]).await, moved);
    pack.close().await;
    let node = node.restart().await;
    for name in ["s", "s@b", "copy"] {
        assert_eq!(id_of(&node.space(name), TWINS[1]).await, moved, "{name}");
    }
    assert_eq!(assert_apart(&node.space("s:both"), TWINS).await, moved);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn twins_that_a_merge_brings_together_are_told_apart() {
    let node = Node::open().await;
    for name in ["searched", "looked-up"] {
        let space = create(&node, name, 2, 1).await;
        node.command(&format!("branch create {name} b"));
        let branch = node.space(format!("{name}@b"));
        for (space, twin) in [&space, &branch].into_iter().zip(TWINS) {
            space.run(&format!("CREATE ({{_id: '{twin}'}})")).await;
        }
        merge(&node, branch.name(), name).await.unwrap();
        if name == "searched" {
            await_rows(
                &space,
                "MATCH (n) RETURN count(DISTINCT id(n))",
                json!([[2]]),
            )
            .await;
        }
        assert_eq!(id_of(&space, TWINS[0]).await, SHARED);
        assert_apart(&space, TWINS).await;
    }
    node.close().await;
}

/// The doors lead to one empty space, whose partitions may be on other nodes.
pub async fn twins_are_told_apart_through_every_door(doors: &[SpaceClient]) {
    doors[0].run("CREATE ({_id: 'a'}), ({_id: 'b'})").await;
    for (door, (twin, kind)) in doors.iter().cycle().zip(TWINS.into_iter().zip(TWIN_TYPES)) {
        let text = format!(
            "MATCH (a {{_id: 'a'}}), (b {{_id: 'b'}}) CREATE (a)-[:{kind}]->(b), ({{_id: '{twin}'}})"
        );
        door.run(&text).await;
    }
    for door in doors {
        await_rows(door, "MATCH (n) RETURN count(DISTINCT id(n))", json!([[4]])).await;
        let text = format!("MATCH ()-[r]->() WHERE id(r) = {SHARED_BY_TYPES} RETURN type(r)");
        await_rows(door, &text, json!([[TWIN_TYPES[0]]])).await;
        assert_apart(door, TWINS).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_younger_of_two_relationships_gets_another_id() {
    let node = Node::open().await;
    twins_are_told_apart_through_every_door(&[node.create("s").await]).await;
    node.close().await;
}

/// Looks up the ids, and compares the rows with those of a scan. Returns how many there are.
async fn count_by_id(asked: &impl Ask, ids: &Value) -> usize {
    let text = |id: &str| {
        format!(
            "UNWIND {ids} AS i MATCH (a)-[r]->(b) WHERE {id} = i RETURN i, a.n, r.n, b.n ORDER BY i"
        )
    };
    let plan = asked.run(&format!("EXPLAIN {}", text("id(r)"))).await.plan;
    assert!(plan.iter().any(|it| it.name == "RelationshipByIdSeek"));
    let rows = asked.rows(&text("id(r)")).await;
    assert_eq!(rows, asked.rows(&text("id(r) + 0")).await);
    rows.as_array().unwrap().len()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_relationship_is_looked_up_by_its_id() {
    const ALL: &str = "MATCH ()-[r]->() RETURN id(r)";
    const PARALLELS: &str =
        "MATCH (a:A), (b:A {n: (a.n + 1) % 20}) CREATE (a)-[:R {n: 1}]->(b), (a)-[:R {n: 2}]->(b)";
    let node = Node::open().await;
    let space = node.create("s").await;
    space
        .run("UNWIND range(0, 19) AS n CREATE (:A {n: n})")
        .await;
    space.run(PARALLELS).await;
    // The first relationships are then in the bases, and the later ones are not.
    node.split("s", 3).await;
    let stored = space.column(ALL).await;
    assert_eq!(count_by_id(&space, &stored).await, 40);
    space.run(PARALLELS).await;
    let all = space.column(ALL).await;
    assert_eq!(count_by_id(&space, &all).await, 80);
    assert_eq!(
        count_by_id(&space, &json!([-1, 0, 0.5, "x", null])).await,
        0
    );
    assert_eq!(count_by_id(&space.scope("other"), &all).await, 0);
    space.run("MATCH (:A)-[r {n: 1}]->() DELETE r").await;
    assert_eq!(count_by_id(&space, &all).await, 40);

    let transaction = space.begin().await.unwrap();
    transaction.run("MATCH (a:A {n: 0}) DETACH DELETE a").await;
    let created = transaction.column("CREATE ()-[r:R]->() RETURN id(r)").await;
    assert_eq!(count_by_id(&transaction, &all).await, 36);
    assert_eq!(count_by_id(&transaction, &created).await, 1);
    transaction.rollback().await.unwrap();

    // A lookup conflicts with the loss of what it has found, and with the arrival of what it has missed.
    let (delete, create) = (
        "MATCH ()-[r:S]->() DELETE r",
        "MATCH (a:A {n: 1}) CREATE (a)-[r:S]->(a) RETURN id(r)",
    );
    let id = space.column(create).await;
    for (count, write, conflicts) in [
        (1, "MATCH (a:A {n: 9}) CREATE (a)-[:R]->(a)", false),
        (1, delete, true),
        (0, create, true),
    ] {
        let transaction = space.begin().await.unwrap();
        let text = format!("MATCH ()-[r]->() WHERE id(r) IN {id} RETURN count(r)");
        assert_eq!(transaction.one(&text).await, count);
        transaction.run("CREATE (:Found)").await;
        space.run(write).await;
        assert_eq!(transaction.commit().await.is_err(), conflicts, "{write}");
    }
    node.close().await;
}
