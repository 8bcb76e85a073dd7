//! A graph that any layout can hold, and statements whose rows and their order must be the same on all.

use engram_client::{SpaceClient, types as v1};
use serde_json::json;

use super::support::{Ask as _, memory};

/// More than the first page of a scan.
const MEMORIES: usize = 300;

const STATEMENTS: &[&str] = &[
    "MATCH (n) RETURN n",
    "MATCH (n:Even) RETURN n._id SKIP 5 LIMIT 7",
    "MATCH (n:Even) RETURN count(n)",
    "MATCH (n) WHERE 10 < n.n <= 20 RETURN n._id, n._content, n._embedding",
    "MATCH (n {_id: 'm7'}) MATCH (m) WHERE id(m) = id(n) RETURN m",
    "MATCH (a)-[r]->(b) RETURN a._id, type(r), b._id",
    "MATCH (a:Even) WHERE a.n < 30 MATCH (a)-[r]-(b) RETURN r, r._weight, labels(b)",
    "MATCH ({n: 1})-[r]->() WITH r MATCH ()-[s]->() WHERE elementId(s) = elementId(r) RETURN s",
    "MATCH (a)-->(b)-->(c)-->(a) RETURN a.n, b.n, c.n",
    "MATCH p = ({n: 3})<-[*1..3]-() RETURN [n IN nodes(p) | n.n]",
    "MATCH p = shortestPath(({n: 1})-[*]-({n: 200})) RETURN p",
    "MATCH (n) RETURN COUNT { (n)<--() } AS degree, collect(n.n)[..3]",
    "MATCH (a:Even)-[:NEXT]->(b)-[:JUMP]->(c:Odd) RETURN a.n, c.n LIMIT 9",
    "CALL db.relationshipTypes()",
    "CALL db.labels()",
    "CALL apoc.meta.data({sample: 20})",
    "MATCH (n:Odd) RETURN n._id",
    "CALL db.index.vector.queryNodes('near', 9, [0, 1]) YIELD node, score RETURN node.n, score",
    "CALL db.index.fulltext.queryNodes('words', 'word2* word7 word15~2') YIELD node, score RETURN node.n, score",
    "CALL db.index.fulltext.queryRelationships('notes', 'jump AND 2*', {limit: 9}) YIELD relationship AS r, score
     RETURN r, score",
    "CALL engram.pageRank() YIELD node, score RETURN node.n, score",
    "CALL engram.pageRank({method: 'partitioned', tolerance: 1e-4}) YIELD node, score RETURN node.n, score",
    "CALL engram.pageRank({method: 'partitioned', tolerance: 1e-4, relationshipTypes: 'NEXT', direction: 'INCOMING'})
     YIELD node, score RETURN node.n, score ORDER BY score DESC, node.n LIMIT 5",
    "CALL engram.weakComponents({relationshipTypes: 'JUMP'}) YIELD component RETURN component",
    "CALL engram.strongComponents({relationshipTypes: 'JUMP'}) YIELD node, component RETURN node.n, component",
    "CALL engram.weakComponents({labels: 'Even'}) YIELD node, component RETURN node.n, component",
    "CALL engram.communities({weightProperty: 'cost'}) YIELD node, community RETURN node.n, community",
    "MATCH (a {n: 1}), (b {n: 200}) CALL engram.shortestPath(a, b, {weightProperty: 'cost'}) YIELD cost, path
     RETURN cost, path",
];

/// Each with its only answer.
const JOINS: [(&str, &[usize]); 5] = [
    (
        "CALL db.index.fulltext.queryRelationships('notes', '\"next 299\" \"next 300\"') YIELD relationship
         RETURN endNode(relationship).n",
        &[299],
    ),
    (
        "CALL engram.search('word7', {mode: 'keyword'}) YIELD node MATCH (node)-[:NEXT]->(n) RETURN DISTINCT n.n",
        &[8],
    ),
    (
        "CALL engram.recall([1, 0], {limit: 3}) YIELD node, score MATCH (node:Even) RETURN node.n ORDER BY score DESC",
        &[0, 2],
    ),
    (
        "MATCH (a {n: 50}) CALL engram.recall(a, {limit: 1, filter: 'property.n > 50'}) YIELD node RETURN node.n",
        &[51],
    ),
    (
        "MATCH (a {n: 10}) CALL engram.spread(a, {hops: 2, relationshipTypes: ['NEXT'], direction: 'in'}) YIELD node
         WHERE node <> a RETURN node.n ORDER BY node.n",
        &[8, 9],
    ),
];

/// With loops, parallel relationships, weights of 0 and targets that do not exist.
pub async fn fill(space: &SpaceClient) {
    let memories = (0..MEMORIES).map(|n| {
        let labels = [["Even"], ["Odd"]][n % 2];
        let angle = n as f32 / 100.0;
        v1::Memory {
            content: format!("word{n}"),
            embedding: vec![angle.cos(), angle.sin()],
            ..memory(&format!("m{n}"), &labels, json!({"n": n}))
        }
    });
    let mut importer = space.importer();
    importer.send(memories.collect(), Vec::new()).await.unwrap();
    importer.finish().await.unwrap();
    let edges = (0..MEMORIES).flat_map(|n| {
        let all = [
            ("NEXT", n + 1),
            ("JUMP", n * 7 % 310),
            ("NEXT\u{1f}engram#0000010000000000", n + 1),
        ];
        let some = all.into_iter().take(if n % 5 == 0 { 3 } else { 2 });
        some.map(move |(relation, to)| v1::EdgeWrite {
            from: format!("m{n}"),
            to: format!("m{to}"),
            relation: relation.into(),
            weight: Some(if relation == "JUMP" {
                (n % 4) as f64 / 4.0
            } else {
                1.0
            }),
            properties: [
                ("cost".to_owned(), json!(1 + n % 3).into()),
                ("note".to_owned(), json!(format!("{relation} {to}")).into()),
            ]
            .into(),
            ..Default::default()
        })
    });
    let request = v1::ImportEdgesRequest {
        edges: edges.collect(),
        ..Default::default()
    };
    space.import_edges(request).await.unwrap();
    for index in [
        "CREATE VECTOR INDEX near FOR (n:Even) ON n._embedding",
        "CREATE FULLTEXT INDEX words FOR (n:Even|Odd) ON EACH [n._content]",
        "CREATE FULLTEXT INDEX notes FOR ()-[r:NEXT|JUMP]-() ON EACH [r.note]",
    ] {
        space.run(index).await;
    }
}

pub async fn compare(spaces: &[SpaceClient]) {
    for text in STATEMENTS {
        let expected = spaces[0].run(text).await;
        assert!(!expected.rows.is_empty(), "{text}");
        for (number, space) in spaces.iter().enumerate().skip(1) {
            let answer = space.run(text).await;
            assert!(answer.rows == expected.rows, "{text} in space {number}");
        }
    }
    for (text, expected) in JOINS {
        for space in spaces {
            assert_eq!(space.column(text).await, json!(expected), "{text}");
        }
    }
}
