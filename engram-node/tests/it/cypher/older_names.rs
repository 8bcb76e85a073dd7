//! Release 0.2 stored any id, label and relation. Those that resemble Cypher's own stay ordinary.

use serde_json::json;

use super::support::{Ask as _, Node, associate, dissociate, edge, evidence, listed, memory};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_memory_named_like_the_schema_is_ordinary() {
    const NAME: &str = "engram:schema";
    let node = Node::open().await;
    let space = node.create("s").await;
    let own = memory(NAME, &[NAME], json!({"unique": [["P", "k"]], "k": 7}));
    space.remember(own.clone()).await.unwrap();
    let stored = space.get(NAME).await.unwrap();
    for id in ["a", "b"] {
        let same = memory(id, &["P", NAME], json!({"k": 1}));
        space.remember(same).await.unwrap();
    }
    space.run("CREATE INDEX by_k FOR (n:P) ON (n.k)").await;
    space.run("DROP INDEX by_k").await;
    space
        .run("CREATE CONSTRAINT FOR (n:Q) REQUIRE n.k IS UNIQUE")
        .await;
    assert_eq!(space.get(NAME).await.unwrap(), stored);
    let all = "MATCH (n:`engram:schema`) RETURN n._id ORDER BY n._id";
    assert_eq!(space.column(all).await, json!(["a", "b", NAME]));

    space.remember(own).await.unwrap();
    node.command("forget s engram:schema");
    let twice = space.error("CREATE (:Q {k: 1}), (:Q {k: 1})").await;
    assert_eq!(twice.code, "CONSTRAINT_VIOLATED");
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_relation_that_ends_in_a_separator_and_digits_is_a_type_of_its_own() {
    const OWN: &str = "R\u{1f}1";
    let node = Node::open().await;
    let space = node.create("s").await;
    space.run("CREATE ({_id: 'a'}), ({_id: 'b'})").await;
    for relation in ["R", OWN] {
        associate(&space, edge("a", relation, "b"), 1.0).await;
    }
    assert_eq!(evidence(&space, "a", &["R"]).await, [("R".into(), 1.0)]);
    dissociate(&space, edge("a", "R", "b")).await;
    assert!(listed(&space, "edge('R')").await.is_empty());
    let types = "MATCH ()-[r]->() RETURN type(r)";
    assert_eq!(space.column(types).await, json!([OWN]));

    let place = node.db.at("backups");
    node.command(&format!("backup create {} --space s", place.display()));
    node.drop_space("s").await.unwrap();
    node.command(&format!("restore {} --space s", place.display()));
    assert_eq!(evidence(&space, "a", &[OWN]).await, [(OWN.into(), 1.0)]);
    dissociate(&space, edge("a", OWN, "b")).await;
    assert_eq!(space.column(types).await, json!([]));
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn graphml_keeps_a_relation_that_ends_in_the_symbol_and_digits() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space
        .run("CREATE ({_id: 'a'})-[:`R␟1`]->({_id: 'b'})")
        .await;
    node.command("export s --output-dir out --format graphml");
    node.command("import copy --create --from out");
    let copied = evidence(&node.space("copy"), "a", &[]).await;
    assert_eq!(copied, [("R␟1".into(), 1.0)]);
    node.close().await;
}
