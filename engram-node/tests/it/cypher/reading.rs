//! What the other calls wrote, as Cypher sees it.

use std::collections::BTreeSet;

use engram_client::{Query, SpaceClient, types as v1};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::support::{Ask as _, Node, associate, dissociate, edge, memory};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_leaves_the_other_properties_as_they_were_stored() {
    let node = Node::open().await;
    let space = node.create("s").await;
    let properties = json!({
        "nothing": null, "huge": u64::MAX, "long": "x".repeat(100_000), "a.b": 1, "_content": "a property",
        "nested": {"list": [{"a": 1}, null, [2.5]]}, "day": {"$date": "20240229"}, "no day": {"$date": "soon"},
    });
    space
        .remember(memory("m", &["L"], properties))
        .await
        .unwrap();
    let read = "MATCH (n:L) RETURN 'nothing' IN keys(n), n.huge, size(n.long), n.`a.b`, n._content,
                n.nested.list[2][0], n.day.month, n.`no day`.`$date`";
    let expected = json!([[
        false,
        u64::MAX as f64,
        100_000,
        1,
        "a property",
        2.5,
        2,
        "soon"
    ]]);
    assert_eq!(space.rows(read).await, expected);
    let before = space.get("m").await.unwrap().expect("a memory");
    space.run("MATCH (n) SET n:M, n.added = 1").await;
    space.run("MATCH (n) REMOVE n.added").await;
    let after = space.get("m").await.unwrap().expect("a memory");
    assert_eq!(after.properties, before.properties);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_index_finds_what_a_scan_finds() {
    let node = Node::open().await;
    let space = node.create("s").await;
    let long = "a".repeat(300);
    let values = json!([
        0, -0.0, 1, 1.0, 1.5, i64::MAX, i64::MIN, 9_007_199_254_740_993_i64, 9_007_199_254_740_992.0, true, false, "",
        "a", "ab", "b", "\u{10ffff}", "\u{ffff}", long, format!("{long}b"), [], [1], [1.0], ["a"], Vec::from_iter(0..400),
        {}, {"a": 1}, null, {"$float": "Infinity"}, {"$float": "-Infinity"}, {"$float": "NaN"},
        {"$date": "2024-02-29"}, {"$date": "20240229"}, {"$datetime": "2024-02-29T00:00Z"}, {"$duration": "P1D"},
    ]);
    for (number, value) in values.as_array().unwrap().iter().enumerate() {
        let memory = memory(&number.to_string(), &["L"], json!({"x": value}));
        space.remember(memory).await.unwrap();
    }
    for test in [
        "= v",
        "IN [v, 'b']",
        "IN [v, null]",
        "< v",
        ">= v",
        "> v AND @ <= 1",
        "STARTS WITH v",
        "IS NOT NULL",
    ] {
        let ask = async |value: &str| {
            let test = test.replace('@', value);
            let text = format!(
                "UNWIND $values AS v
                 RETURN v, COLLECT {{ MATCH (n:L) WHERE {value} {test} RETURN n._id ORDER BY n._id }}"
            );
            let query = Query::new(text).parameter("values", values.clone());
            space.query(query).await.expect(&test).rows
        };
        for (indexed, scanned) in ask("n.x").await.iter().zip(&ask("head([n.x])").await) {
            assert_eq!(indexed, scanned, "{test}");
        }
    }
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_merge_on_a_date_or_a_field_meets_only_its_own_node() {
    let node = Node::open().await;
    let space = node.create("s").await;
    for key in [
        "day: date('2000-01-01') + duration({days: n})",
        "_content: toString(n)",
    ] {
        let merge = format!("PROFILE UNWIND range(1, 100) AS n MERGE (:Day {{{key}}})");
        assert_eq!(space.run(&merge).await.changes["nodes_created"], 100);
        let again = space.run(&merge).await;
        assert!(again.changes.is_empty(), "{key}");
        let most = again.plan.iter().filter_map(|it| it.rows).max();
        assert_eq!(most, Some(100), "{key}");
    }
    node.close().await;
}

type Edges = BTreeSet<[String; 3]>;

/// The associations of an export whose ends exist.
async fn exported(space: &SpaceClient) -> Edges {
    let request = v1::ExportRequest {
        memories: true,
        edges: true,
        ..Default::default()
    };
    let mut stream = space.export(request).await.unwrap();
    let (mut ids, mut edges) = (BTreeSet::new(), Edges::new());
    while let Some(batch) = stream.next().await.unwrap() {
        ids.extend(batch.memories.into_iter().map(|it| it.id));
        edges.extend((batch.edges.into_iter()).map(|it| [it.from, it.relation, it.to]));
    }
    edges.retain(|[from, _, to]| ids.contains(from) && ids.contains(to));
    edges
}

async fn shows(space: &SpaceClient, expected: &Edges) {
    let expected = Value::from_iter(expected.iter().map(|it| json!(it)));
    for start in ["a", "b"] {
        let text = format!(
            "MATCH ({start}) WITH {start} SKIP 0 MATCH (a)-[r]->(b) RETURN a._id, type(r), b._id ORDER BY a._id, type(r), b._id"
        );
        assert_eq!(space.rows(&text).await, expected, "from {start}");
    }
}

/// The first read has the columns built, so the later ones meet both them and the changes since.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn patterns_match_the_associations_of_each_state() {
    let node = Node::open().await;
    let space = node.create("s").await;
    let mut random = StdRng::seed_from_u64(1);
    let mut states = Vec::new();
    for round in 0..12 {
        for _ in 0..if round == 0 { 60 } else { 4 } {
            let [from, to] = [(); 2].map(|()| format!("m{}", random.random_range(0..8)));
            let edge = edge(&from, ["R", "S"][random.random_range(0..2)], &to);
            match random.random_range(0..10) {
                0..3 => drop(space.remember(memory(&from, &[], json!({}))).await.unwrap()),
                3 => drop(space.forget(&from).await.unwrap()),
                4 => dissociate(&space, edge).await,
                5 => associate(&space, edge, 0.0).await,
                _ => associate(&space, edge, 1.0).await,
            }
        }
        let expected = exported(&space).await;
        shows(&space, &expected).await;
        states.push((space.cursor().await.unwrap(), expected));
    }
    assert!(states.iter().any(|(_, edges)| edges.len() > 4));
    for (cursor, expected) in &states {
        shows(&space.as_of(cursor), expected).await;
    }
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_local_association_can_be_matched_changed_and_deleted() {
    let node = Node::open().await;
    let space = node.create("s").await;
    space.run("CREATE ({_id: 'a'}), ({_id: 'b'})").await;
    for (relation, change) in [("KEPT", "SET r.x = 1"), ("GONE", "DELETE r")] {
        let request = v1::AssociateRequest {
            edge: edge("a", relation, "b"),
            durability: v1::Durability::Local.into(),
            ..Default::default()
        };
        space.associate(request).await.unwrap();
        let text = format!("MATCH ({{_id: 'b'}})<-[r:{relation}]-() {change} RETURN count(*)");
        assert_eq!(space.one(&text).await, 1);
    }
    let left = space.rows("MATCH ()-[r]->() RETURN type(r), r.x").await;
    assert_eq!(left, json!([["KEPT", 1]]));
    node.close().await;
}
