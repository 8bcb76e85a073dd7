//! A schema with more definitions than its lists hold.

use engram_client::SpaceClient;
use serde_json::json;

use super::support::{Ask as _, Node, create, memory, merge};

const COUNT: &str = "SHOW INDEXES YIELD name RETURN count(name)";

/// Declares `count` indexes in one transaction, and then constraints and a full-text index one by one.
async fn declare(space: &SpaceClient, count: usize) {
    let keys = format!("[i IN range(1, {count}) | 'a_rather_long_name_of_a_property_' + i]");
    space
        .run(&format!("CALL apoc.schema.assert({{Wide: {keys}}}, {{}})"))
        .await;
    for text in [
        "CREATE CONSTRAINT one FOR (n:P) REQUIRE n.k IS UNIQUE",
        "CREATE CONSTRAINT named FOR (n:Q) REQUIRE n.name IS NOT NULL",
        "CREATE FULLTEXT INDEX words FOR (n:P) ON EACH [n.text]",
        "CREATE INDEX IF NOT EXISTS FOR (n:Wide) ON (n.a_rather_long_name_of_a_property_99)",
        "CREATE (:P {_id: 'a', k: 1, text: 'hello'})",
    ] {
        space.run(text).await;
    }
}

async fn assert_holds(space: &SpaceClient, indexes: usize) {
    let name = space.name();
    assert_eq!(space.one(COUNT).await, indexes, "{name}");
    for (id, label) in [("b", "P"), ("c", "P"), ("d", "Q")] {
        let refused = space.remember(memory(id, &[label], json!({"k": 1}))).await;
        assert!(refused.is_err(), "{name}: {id}");
        let text = format!("CREATE (:Other:{label} {{_id: '{id}', k: 1}})");
        assert_eq!(
            space.error(&text).await.code,
            "CONSTRAINT_VIOLATED",
            "{name}"
        );
    }
    let search = "CALL db.index.fulltext.queryNodes('words', 'hello') YIELD node RETURN node._id";
    assert_eq!(space.one(search).await, "a", "{name}");
}

pub async fn a_change_through_one_door_holds_through_all(doors: &[SpaceClient]) {
    declare(&doors[0], 300).await;
    for door in doors {
        assert_holds(door, 302).await;
    }
    doors[0].run("DROP CONSTRAINT named").await;
    for (number, door) in doors.iter().enumerate() {
        door.run(&format!("MERGE (:Q {{_id: 'q{number}'}})")).await;
        door.remember(memory(&format!("r{number}"), &["Q"], json!({})))
            .await
            .unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_holds_in_every_partition_and_every_copy() {
    let node = Node::open().await;
    a_change_through_one_door_holds_through_all(&[create(&node, "t", 3, 1).await]).await;
    // More than the properties of a memory may take.
    let space = create(&node, "s", 2, 1).await;
    declare(&space, 3_000).await;
    node.command("branch create s b");
    node.space("s@b")
        .run("CREATE INDEX theirs FOR (n:B) ON (n.k)")
        .await;
    space.run("CREATE INDEX ours FOR (n:A) ON (n.k)").await;
    space
        .run("DROP INDEX index_Wide_a_rather_long_name_of_a_property_2000")
        .await;
    merge(&node, "s@b", "s").await.unwrap();
    for line in [
        "backup create saved",
        "restore saved --space s --as restored",
        "export s --output-dir exported",
        "import imported --create --from exported",
        "pack s s.pack",
    ] {
        node.command(line);
    }
    let pack = engram_node::open_pack(node.db.at("s.pack")).await.unwrap();
    assert_eq!(pack.space("s").one(COUNT).await, 3_003);
    pack.close().await;
    let node = node.restart().await;
    for name in ["s", "s@b", "restored", "imported"] {
        assert_holds(&node.space(name), 3_003).await;
    }
    let scope = node.space("s").scope("ann");
    scope
        .run("CREATE (:P {_id: 'a', k: 1, text: 'hello'})")
        .await;
    assert_holds(&scope, 3_003).await;
    node.space("s").run("CALL apoc.schema.assert({}, {})").await;
    assert_eq!(node.space("s").one(COUNT).await, 1);
    node.close().await;
}
