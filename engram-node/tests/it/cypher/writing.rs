//! What Cypher writes, as the other calls see it.

use engram_client::{SpaceClient, types as v1};
use engram_core::transaction::{SCHEMA_ID, SCHEMA_LABEL};
use serde_json::json;

use super::support::{Ask as _, Node, associate, dissociate, edge, found, listed};
use crate::promises::files;
use crate::rig::LIMIT;

async fn spread(space: &SpaceClient, seed: &str, relation: &str) -> Vec<String> {
    let request = v1::SpreadRequest {
        seeds: vec![v1::Seed {
            id: seed.into(),
            activation: None,
        }],
        relations: vec![relation.into()],
        hops: 1,
        ..Default::default()
    };
    let activated = space.spread(request).await.expect("a result").activated;
    let mut ids = Vec::from_iter(activated.into_iter().map(|it| it.id));
    ids.retain(|it| it != seed);
    ids.sort();
    ids
}

async fn nearest(space: &SpaceClient, components: Vec<f32>) -> Vec<String> {
    let request = v1::RecallRequest {
        query: Some(v1::recall_request::Query::Vector(v1::Vector { components })),
        ..Default::default()
    };
    let hits = space.recall(request).await.expect("hits").hits;
    hits.into_iter().map(|it| it.id).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fields_are_the_parts_of_a_memory() {
    let node = Node::open().await;
    let space = node.create("s").await;
    let create = "CREATE (:Note {_id: 'a', _content: 'a red kite', _embedding: [1, 0], _confidence: 0.5,
                                 _expires_at: datetime('2999-01-01T00:00Z'), day: date('2024-02-29'), n: 1}),
                         (:Note {_id: 'b', _content: 'a blue whale', _embedding: [0, 1], n: 2.5})";
    space.run(create).await;
    let a = space.get("a").await.unwrap().expect("a memory");
    assert_eq!((&*a.content, a.confidence), ("a red kite", Some(0.5)));
    assert_eq!(a.expires_at_millis, Some(32_472_144_000_000));
    assert_eq!(
        a.properties["day"].to_json(),
        json!({"$date": "2024-02-29"})
    );
    assert_eq!(found(&space, "kites").await, ["a"]);
    assert_eq!(nearest(&space, vec![0.1, 1.0]).await, ["b", "a"]);
    assert_eq!(
        listed(&space, "label = 'Note' and property.n > 2").await,
        ["b"]
    );

    space.run("MATCH (n {_id: 'a'}) SET n = {m: 1}").await;
    let a = "MATCH (n {_id: 'a'}) RETURN keys(n), n._content, n._embedding, n._confidence";
    let expected = json!([[["m"], "a red kite", [1.0, 0.0], 0.5]]);
    assert_eq!(space.rows(a).await, expected);
    let change = "MATCH (a {_id: 'a'}), (b {_id: 'b'}) SET a._content = 'a green frog' REMOVE b._embedding, a._expires_at";
    space.run(change).await;
    assert!(found(&space, "kite").await.is_empty());
    assert_eq!(found(&space, "frog").await, ["a"]);
    assert_eq!(nearest(&space, vec![0.1, 1.0]).await, ["a"]);
    let a = space.get("a").await.unwrap().expect("a memory");
    assert_eq!(a.expires_at_millis, None);

    let own = space
        .rows("MATCH (n {_id: 'b'}) SET n._embedding = [3, 4.1] RETURN n._embedding")
        .await;
    assert_eq!(
        own,
        space.rows("MATCH (n {_id: 'b'}) RETURN n._embedding").await
    );

    space
        .run("CREATE (:Zero {z: 0.0})-[:R {z: 0.0}]->({z: [0.0]})")
        .await;
    space
        .run("MATCH (a:Zero)-[r]->(b) SET a.z = -0.0, r.z = -0.0, b.z = [-0.0]")
        .await;
    let signs = "MATCH (a:Zero)-[r]->(b) RETURN 1 / a.z < 0, 1 / r.z < 0, 1 / b.z[0] < 0";
    assert_eq!(space.rows(signs).await, json!([[true, true, true]]));

    let before = space.graph().await;
    for wrong in [
        "CREATE ({_id: 'a'})",
        "CREATE ({_id: ''})",
        &format!("CREATE ({{_id: '{SCHEMA_ID}'}})"),
        &format!("CREATE (:`{SCHEMA_LABEL}`)"),
        "CREATE ({_content: 1})",
        "CREATE ({_embedding: [1, 2, 3]})",
        "CREATE ({_embedding: [0, 0]})",
        "CREATE ({_embedding: [0.0 / 0.0, 1]})",
        "CREATE ({_confidence: 2})",
        "CREATE ({_expires_at: -1})",
        "CREATE ()-[:R {_weight: 2}]->()",
        "CREATE ()-[:R {_weight: 0.0 / 0.0}]->()",
        "MATCH (n) REMOVE n._id",
    ] {
        let error = space.error(wrong).await;
        assert_eq!(error.outcome, engram_client::Outcome::NotApplied, "{wrong}");
        assert!(!error.retryable, "{wrong}: {error:?}");
    }
    assert_eq!(space.graph().await, before);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn parallel_relationships_are_of_their_type_to_every_call() {
    let node = Node::open().await;
    let space = node.create("s").await;
    let create = "CREATE (a {_id: 'a'}), (b {_id: 'b'}), (c {_id: 'c'}), (a)-[:LIKES]->(c)
                  FOREACH (n IN range(0, 11) | CREATE (a)-[:KNOWS {n: n}]->(b))";
    space.run(create).await;
    // Only those with an ordinal are left.
    space.run("MATCH ()-[r:KNOWS {n: 0}]->() DELETE r").await;
    assert_eq!(spread(&space, "a", "KNOWS").await, ["b"]);
    assert_eq!(spread(&space, "a", "LIKES").await, ["c"]);
    assert_eq!(listed(&space, "edge('KNOWS')").await, ["a"]);
    assert_eq!(listed(&space, "edge('KNOWS') = 'b'").await, ["a"]);
    let request = v1::NeighborsRequest {
        id: "a".into(),
        relations: vec!["KNOWS".into()],
        ..Default::default()
    };
    assert_eq!(space.neighbors(request).await.unwrap().edges.len(), 11);

    let merge = "MATCH (a {_id: 'a'}), (b {_id: 'b'}) UNWIND [11, 12, 12] AS n MERGE (a)-[:KNOWS {n: n}]->(b)";
    assert_eq!(space.run(merge).await.changes["relationships_created"], 1);
    let numbers = "MATCH ()-[r:KNOWS]->() RETURN r.n ORDER BY r.n";
    assert_eq!(space.column(numbers).await, json!(Vec::from_iter(1..=12)));
    dissociate(&space, edge("a", "KNOWS", "b")).await;
    let types = "MATCH ()-[r]->() RETURN type(r)";
    assert_eq!(space.column(types).await, json!(["LIKES"]));
    assert!(spread(&space, "a", "KNOWS").await.is_empty());
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_local_dissociate_removes_all_parallel_relationships() {
    let node = Node::open().await;
    let space = node.create("s").await;
    let create = "CREATE (a {_id: 'a'}), (b {_id: 'b'}), (a)-[:LIKES]->(b), (a)-[:LIKES]->(b)
                  FOREACH (n IN range(0, 2) | CREATE (a)-[:KNOWS {n: n}]->(b))";
    space.run(create).await;
    let request = v1::DissociateRequest {
        edge: edge("a", "KNOWS", "b"),
        durability: v1::Durability::Local.into(),
        ..Default::default()
    };
    space.dissociate(request).await.unwrap();
    let types = "MATCH ()-[r]->() RETURN type(r)";
    assert_eq!(space.column(types).await, json!(["LIKES", "LIKES"]));
    let node = node.restart().await;
    assert_eq!(
        node.space("s").column(types).await,
        json!(["LIKES", "LIKES"])
    );
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_property_keeps_the_evidence_and_a_weight_replaces_it() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space.run("CREATE ({_id: 'a'}), ({_id: 'b'})").await;
    associate(&space, edge("a", "R", "b"), 0.25).await;
    associate(&space, edge("a", "R", "b"), 0.75).await;
    let stored = async || {
        let request = v1::NeighborsRequest {
            id: "a".into(),
            ..Default::default()
        };
        let edge = space.neighbors(request).await.unwrap().edges.remove(0);
        (edge.weight, edge.evidence, edge.properties.len())
    };
    let (weight, evidence, _) = stored().await;
    let set = "MATCH ()-[r]->() SET r.x = 1, r.y = 2 RETURN r._weight";
    assert_eq!(space.one(set).await, weight);
    assert_eq!(stored().await, (weight, evidence, 2));
    space
        .run("MATCH ()-[r]->() SET r._weight = 0.125 REMOVE r.y")
        .await;
    assert_eq!(stored().await, (0.125, 1.0, 1));
    space.run("MATCH ()-[r]->() SET r.z = 3").await;
    dissociate(&space, edge("a", "R", "b")).await;
    associate(&space, edge("a", "R", "b"), 1.0).await;
    assert_eq!(stored().await, (1.0, 1.0, 0));
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_watch_gets_the_changes_of_a_statement_under_one_sequence() {
    use v1::change::Kind::{
        EdgeChanged, EdgeRemoved, MemoryCreated, MemoryForgotten, MemoryUpdated,
    };
    let node = Node::open().await;
    let space = node.create("s").await;
    let request = v1::WatchRequest {
        from: space.cursor().await.unwrap(),
        ..Default::default()
    };
    let mut watch = Box::pin(space.watch(request)).await.unwrap();
    for (statement, expected) in [
        (
            "CREATE ({_id: 'a'})-[:R]->({_id: 'b'})",
            &[MemoryCreated, MemoryCreated, EdgeChanged][..],
        ),
        (
            "MATCH (a)-[r]->() SET a.x = 1, r.x = 1",
            &[MemoryUpdated, EdgeChanged],
        ),
        (
            "MATCH (a)-[r]->(b) SET a.x = 1 DETACH DELETE b",
            &[MemoryForgotten, EdgeRemoved],
        ),
    ] {
        space.run(statement).await;
        let mut changes = Vec::new();
        while changes.len() < expected.len() {
            changes.extend(Box::pin(watch.next()).await.unwrap().changes);
        }
        let kinds = Vec::from_iter(changes.iter().map(v1::Change::kind));
        assert_eq!(kinds, expected, "{statement}");
        assert!(changes.iter().all(|it| it.sequence == changes[0].sequence));
    }
    drop(watch);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quota_refuses_a_whole_statement_but_no_deletion() {
    let node = Node::open().await;
    let space = node.create("s").await;
    let quota = |memories, bytes| {
        node.set_quota(v1::SetQuotaRequest {
            space: "s".into(),
            memories,
            bytes,
        })
    };
    quota(Some(10), None).await.unwrap();
    let too_many = space.error("UNWIND range(1, 11) AS n CREATE ()").await;
    assert_eq!(too_many.code, "QUOTA_EXCEEDED");
    space
        .run("UNWIND range(1, 4) AS n CREATE ()-[:R]->()")
        .await;
    quota(None, Some(1)).await.unwrap();
    for growth in [
        "MATCH (n) SET n.x = 'more'",
        "MATCH ()-[r]->() SET r.x = 'more'",
        "MATCH (n) CREATE (n)-[:R]->(n)",
    ] {
        assert_eq!(space.error(growth).await.code, "QUOTA_EXCEEDED", "{growth}");
    }
    let deleted = space.run("MATCH (n) DETACH DELETE n").await;
    assert_eq!(deleted.changes["nodes_deleted"], 8);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purge_erases_what_statements_wrote_and_read() {
    const SECRETS: [&str; 4] = [
        "zqxcontentw",
        "zqxpropertyw",
        "zqxoutgoingw",
        "zqxincomingw",
    ];
    let node = Node::open().await;
    let space = node.create("s").await;
    let create =
        "CREATE (a {_id: 'a', _content: 'zqxcontentw', x: 'zqxpropertyw'})-[:R]->(b {_id: 'b'}),
                         (a)-[:R {x: 'zqxoutgoingw'}]->(b), (b)-[:R]->(a), (b)-[:R]->(a)";
    space.run(create).await;
    space
        .run("MATCH (b {_id: 'b'})-[r]->() SET r.x = 'zqxincomingw'")
        .await;
    // The commit of this one lists the value among its reads.
    space.run("MATCH (a {x: 'zqxpropertyw'}) SET a.x = 1").await;
    let before = space.as_of(&space.cursor().await.unwrap());
    assert!(!files::search(&node.db.at("data"), &SECRETS).is_empty());
    space.run("MATCH (a {_id: 'a'}) DETACH DELETE a").await;
    let request = v1::ForgetRequest {
        id: "a".into(),
        purge: true,
        ..Default::default()
    };
    space.forget_with(request).await.unwrap();
    assert!(space.wait_for_purges(LIMIT).await.unwrap().is_finished());
    let left = files::search(&node.db.at("data"), &SECRETS);
    let left = Vec::from_iter(left.iter().map(|it| (SECRETS[it.needle], &it.file)));
    assert!(left.is_empty(), "{left:?}");
    let past = "MATCH (n) OPTIONAL MATCH (n)-[r]-() RETURN n._id, r";
    assert_eq!(before.rows(past).await, json!([["b", null]]));
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_expired_node_is_gone_with_its_relationships_and_its_unique_value() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space
        .run("CREATE CONSTRAINT FOR (n:N) REQUIRE n.k IS UNIQUE")
        .await;
    space
        .run("CREATE (a:N {_id: 'a', k: 1})-[:OUT]->(b:N {_id: 'b', k: 2})")
        .await;
    space
        .run("MATCH (a {_id: 'a'}) SET a._expires_at = 1")
        .await;
    let state = "MATCH (n:N) RETURN n._id, n.k, COUNT { (n)--() } ORDER BY n._id";
    assert_eq!(space.rows(state).await, json!([["b", 2, 0]]));
    assert_eq!(space.one("MATCH (n:N) RETURN count(*)").await, 1);
    space
        .run("MATCH (b {_id: 'b'}) SET b.k = 1 MERGE (:N {_id: 'a', k: 3})")
        .await;
    assert_eq!(space.rows(state).await, json!([["a", 3, 0], ["b", 1, 0]]));
    node.close().await;
}
