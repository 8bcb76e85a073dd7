//! Declared indexes. Each answer is compared with that of a statement which uses none.

use engram_client::{Query, SpaceClient, types as v1};
use serde_json::{Value, json};

use super::support::{Ask, Node, dissociate, edge, memory, merge};
use crate::rig::LIMIT;

const INDEXES: [&str; 5] = [
    "CREATE VECTOR INDEX nodes FOR (n:Doc) ON n.v OPTIONS {indexConfig: {`vector.dimensions`: 2}}",
    "CREATE VECTOR INDEX links FOR ()-[r:LINK]-() ON r.v
     OPTIONS {indexConfig: {`vector.similarity_function`: 'euclidean'}}",
    "CREATE FULLTEXT INDEX texts FOR (n:Doc) ON EACH [n.text]",
    "CREATE FULLTEXT INDEX notes FOR ()-[r:LINK]-() ON EACH [r.text]",
    "CREATE INDEX keys FOR ()-[r:LINK]-() ON r.k",
];

const FILL: &str = "
    UNWIND range(0, $count - 1) AS k
    WITH k, [cos(k / 500.0), sin(k / 500.0)] AS v, ['red fox', 'red hen', 'blue fox'][k % 3] AS text
    CREATE (:Doc {_id: 'd' + k, k: k, v: v, text: text})-[:LINK {k: k, v: v, text: text}]->(:End {_id: 'e' + k})";

/// A statement that uses an index, and one that gives the same rows without.
const PAIRS: [[&str; 2]; 5] = [
    [
        "CALL db.index.vector.queryNodes('nodes', 4, [1, 0]) YIELD node, score RETURN node.k, score",
        "MATCH (n:Doc) WHERE size(n.v) = 2 RETURN n.k, vector.similarity.cosine([1, 0], n.v) AS score
         ORDER BY score DESC LIMIT 4",
    ],
    [
        "CALL db.index.vector.queryRelationships('links', 4, [1, 0]) YIELD relationship, score
         RETURN relationship.k, score",
        "MATCH ()-[r:LINK]->() RETURN r.k, vector.similarity.euclidean([1, 0], r.v) AS score
         ORDER BY score DESC LIMIT 4",
    ],
    [
        "CALL db.index.fulltext.queryNodes('texts', 'red AND fox') YIELD node RETURN node.k ORDER BY node.k",
        "MATCH (n:Doc) WHERE n.text = 'red fox' RETURN n.k ORDER BY n.k",
    ],
    [
        "CALL db.index.fulltext.queryRelationships('notes', 'h*') YIELD relationship AS r RETURN r.k ORDER BY r.k",
        "MATCH ()-[r:LINK]->() WHERE r.text ENDS WITH 'hen' RETURN r.k ORDER BY r.k",
    ],
    [
        "UNWIND range(-2, 8) AS k MATCH (a)-[r:LINK {k: k}]->() RETURN k, a._id ORDER BY k, a._id",
        "MATCH (a)-[r:LINK]->() WHERE r.k + 0 <= 8 RETURN r.k, a._id ORDER BY r.k, a._id",
    ],
];

const CHANGES: [&str; 7] = [
    "MATCH (n {_id: 'd0'}) DETACH DELETE n",
    "MATCH (n {_id: 'd1'})-[r]->() SET n.v = [0, 1], n.text = 'red fox', r.v = [0, 1], r.text = 'fox', r.k = -1",
    "MATCH (n {_id: 'd3'}) REMOVE n:Doc",
    "MATCH (n {_id: 'd2'}) SET n.v = [1, 2, 3]",
    "MATCH (a {_id: 'd4'})-->(b) CREATE (a)-[:LINK {k: -2, v: [1, 0.0001], text: 'hen'}]->(b)",
    "CREATE (n:Doc {_id: 'new', k: -1, text: 'red fox'}) WITH n CALL db.create.setNodeVectorProperty(n, 'v', [9, 0])",
    "MATCH ()-[r:LINK {k: 4}]->() DELETE r",
];

async fn fill(space: &SpaceClient, count: i64) {
    for index in INDEXES {
        space.run(index).await;
    }
    let fill = Query::new(FILL).parameter("count", count);
    space.query(fill).await.unwrap();
}

async fn checked(reader: &impl Ask) -> Vec<Value> {
    let mut answers = Vec::new();
    for [indexed, scanned] in PAIRS {
        let rows = reader.rows(indexed).await;
        assert_eq!(rows, reader.rows(scanned).await, "{indexed}");
        assert_ne!(rows, json!([]), "{indexed}");
        answers.push(rows);
    }
    answers
}

/// They depend on all entries, so they show a stale one that no hit reveals.
async fn scores(reader: &impl Ask) -> Value {
    let search = "CALL db.index.fulltext.queryNodes('texts', 'red hen') YIELD node, score RETURN node.k, score ORDER BY node.k";
    reader.rows(search).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_reader_finds_what_its_own_state_has() {
    let node = Node::open().await;
    let space = node.create("s").await;
    fill(&space, 20).await;
    let first = (checked(&space).await, scores(&space).await);
    let past = space.as_of(&space.cursor().await.unwrap());
    space.create_branch("idea").await.unwrap();
    let branch = node.space("s@idea");
    let (older, writer) = (branch.begin().await.unwrap(), branch.begin().await.unwrap());
    for change in CHANGES {
        writer.run(change).await;
        branch.run(change).await;
        assert_eq!(checked(&writer).await, checked(&branch).await, "{change}");
        assert_eq!(scores(&writer).await, scores(&branch).await, "{change}");
    }
    assert_eq!((checked(&older).await, scores(&older).await), first);
    assert_eq!(checked(&space).await, first.0);
    drop((older, writer));

    let changed = (checked(&branch).await, scores(&branch).await);
    assert_ne!(changed, first);
    merge(&node, "s@idea", "s").await.unwrap();
    assert_eq!((checked(&space).await, scores(&space).await), changed);
    assert_eq!((checked(&past).await, scores(&past).await), first);
    let node = node.restart().await;
    let space = node.space("s");
    assert_eq!((checked(&space).await, scores(&space).await), changed);
    node.command("pack s s.pack");
    let pack = engram_node::open_pack(node.db.at("s.pack")).await.unwrap();
    let packed = pack.with_deadline(LIMIT).space("s");
    assert_eq!((checked(&packed).await, scores(&packed).await), changed);
    pack.close().await;
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_found_that_other_calls_have_removed() {
    let node = Node::open().await;
    let space = node.create("s").await;
    fill(&space, 40).await;
    let past = space.as_of(&space.cursor().await.unwrap());
    space.create_branch("idea").await.unwrap();
    let readers = [space.clone(), node.space("s@idea"), past];
    for reader in &readers {
        assert_eq!(checked(reader).await[0][0][0], 0);
    }
    let request = v1::ForgetRequest {
        id: "d0".into(),
        purge: true,
        ..Default::default()
    };
    space.forget_with(request).await.unwrap();
    assert!(space.wait_for_purges(LIMIT).await.unwrap().is_finished());
    for reader in &readers {
        assert_eq!(checked(reader).await[0][0][0], 1);
    }

    // More relationships lose their end than a search takes spare candidates.
    for k in 1..20 {
        super::support::forget_without_detaching(&space, &format!("e{k}")).await;
    }
    dissociate(&space, edge("d20", "LINK", "e20")).await;
    let expire = "MATCH (n {_id: 'd1'}) SET n._expires_at = 1";
    space.run(expire).await;
    space.remember(memory("e7", &[], json!({}))).await.unwrap();
    let answers = checked(&space).await;
    let firsts = [&answers[0][0][0], &answers[1][0][0], &answers[1][1][0]];
    assert_eq!(firsts, [2, 7, 21]);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scope_has_its_own_indexes_and_scores() {
    let node = Node::open().await;
    let (whole, alone) = (node.create("s").await, node.create("alone").await);
    let (ann, bob) = (whole.scope("ann"), whole.scope("bob"));
    for (space, count) in [(&ann, 12), (&bob, 30), (&alone, 12)] {
        fill(space, count).await;
        checked(space).await;
    }
    for change in CHANGES {
        ann.run(change).await;
        alone.run(change).await;
    }
    bob.run("MATCH (n:Doc)-[r]->() SET n.text = 'red', r.text = 'hen'")
        .await;
    assert_eq!(checked(&ann).await, checked(&alone).await);
    assert_eq!(scores(&ann).await, scores(&alone).await);
    let unknown = whole.error(PAIRS[0][0]).await;
    assert!(unknown.message.contains("no vector index"), "{unknown:?}");
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reader_beside_a_writer_finds_what_a_scan_finds() {
    let node = Node::open().await;
    let space = node.create("s").await;
    fill(&space, 30).await;
    let writer = async {
        for k in 0..24 {
            let change = format!(
                "MATCH (n:Doc {{k: {k}}})-[r]->() WITH n, r, [1, 1.0 / ({k} + 2)] AS v
                 SET n.v = v, r.v = v, n.text = 'red fox', r.text = 'hen', r.k = {k} % 9"
            );
            space.run(&change).await;
        }
    };
    let reader = async {
        for _ in 0..6 {
            checked(&space.begin().await.unwrap()).await;
        }
    };
    tokio::join!(Box::pin(writer), Box::pin(reader));
    checked(&space).await;
    node.close().await;
}

/// It has enough entries for the graph of vectors, and for the index on relationships.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_index_is_linked_and_follows_writes() {
    let node = Node::open().await;
    let space = node.create("s").await;
    fill(&space, 1_400).await;
    space.run("CALL db.awaitIndexes()").await;
    let older = space.begin().await.unwrap();
    let first = checked(&older).await;
    for change in CHANGES {
        space.run(change).await;
    }
    // So many dead vectors start a new graph.
    space
        .run("MATCH (n:Doc) WHERE 5 <= n.k < 300 DETACH DELETE n")
        .await;
    checked(&space).await;
    assert_eq!(older.rows(PAIRS[4][0]).await, first[4]);
    assert_eq!(older.rows(PAIRS[0][0]).await, first[0]);

    // A lookup that found nothing is a read, too.
    let add = "WITH COUNT { ()-[:LINK {k: -9}]->() } AS found WHERE found = 0 CREATE ()-[:LINK {k: -9}]->()";
    let overtaken = space.begin().await.unwrap();
    overtaken.run(add).await;
    space.run(add).await;
    let conflict = overtaken.commit().await.unwrap_err();
    assert_eq!(conflict.code, "TRANSACTION_CONFLICT");
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn embeddings_fit_on_relationships_and_in_batches() {
    let node = Node::open().await;
    let space = node.create("s").await;
    let create = "WITH [i IN range(1, 3072) | 1.0 / i] AS v CREATE ()-[r:R {plain: v}]->()
                  WITH r, v CALL db.create.setRelationshipVectorProperty(r, 'packed', v)";
    space.run(create).await;
    let read = "MATCH ()-[r:R]->() RETURN r.plain = [i IN range(1, 3072) | 1.0 / i], r.packed[..3]";
    let rounded = json!([[true, [1.0, 0.5, f64::from(1.0_f32 / 3.0)]]]);
    assert_eq!(space.rows(read).await, rounded);
    let more = space.error("MATCH ()-[r:R]->() SET r.copy = r.plain").await;
    assert_eq!(more.code, "TOO_LARGE");

    // One batch of these rows is larger than a commit.
    let fill =
        "WITH reduce(text = 'x', n IN range(1, 17) | text + text) AS text UNWIND range(1, 70) AS k
                CALL (text, k) { CREATE (:Large {k: k, text: text}) } IN TRANSACTIONS RETURN k";
    let filled = space.run(fill).await;
    assert_eq!(
        (filled.rows.len(), filled.changes["nodes_created"]),
        (70, 70)
    );
    let stored = space.column("MATCH (n:Large) RETURN n.k").await;
    assert_eq!(stored, Value::from_iter(1..=70), "in the order of creation");
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_call_says_what_to_change() {
    let node = Node::open().await;
    let space = node.create("s").await;
    fill(&space, 3).await;
    for (call, expected) in [
        ("vector.queryNodes('texts', 1, [1, 0])", "no vector index"),
        (
            "vector.queryNodes('links', 1, [1, 0])",
            "needs db.index.vector.queryRelationships",
        ),
        ("vector.queryNodes('nodes', -1, [1, 0])", "0 or more"),
        ("vector.queryNodes('nodes', 1, [1])", "the index has 2"),
        ("vector.queryNodes('nodes', 1, [0, 0])", "not of zeros"),
        ("vector.queryNodes('nodes', 1, ['a', 1])", "finite numbers"),
        ("vector.queryNodes('nodes', 1, null)", "finite numbers"),
        ("fulltext.queryNodes('texts', '(red')", "expected ')'"),
        ("fulltext.queryNodes('texts', 'red', {top: 1})", "no option"),
    ] {
        let error = space.error(&format!("CALL db.index.{call}")).await;
        assert!(error.message.contains(expected), "{call}: {error:?}");
    }
    let all = "CALL db.index.vector.queryNodes('nodes', 9223372036854775807, [1, 0]) YIELD node RETURN node.k";
    assert_eq!(space.column(all).await, json!([0, 1, 2]));
    let copy = "MATCH (n:Doc {k: 0}) CREATE (:Doc {_id: 'later', k: 9, v: n.v})";
    space.run(copy).await;
    assert_eq!(space.column(all).await, json!([9, 0, 1, 2]));
    let page = "CALL db.index.fulltext.queryNodes('texts', 'hen^9 blue', {skip: 1, limit: 1}) YIELD node RETURN node.k";
    assert_eq!(space.one(page).await, 2);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stored_nodes_are_found_by_their_id_and_by_a_phrase_that_repeats_a_word() {
    let node = Node::open().await;
    let whole = node.create("s").await;
    for space in [whole.clone(), whole.scope("ann")] {
        let index = "CREATE FULLTEXT INDEX texts FOR (n:Doc) ON EACH [n._id, n._content]";
        space.run(index).await;
        let fill = "CREATE (:Doc {_id: 'walrus', _content: 'a fox'}), (:Doc {_id: 'seal', _content: 'fox or fox'})";
        space.run(fill).await;
        for (query, expected) in [
            ("walrus", json!(["walrus"])),
            ("ann", json!([])),
            ("\"fox fox\"~1", json!(["seal"])),
        ] {
            let search = format!(
                "CALL db.index.fulltext.queryNodes('texts', '{query}') YIELD node RETURN node._id"
            );
            assert_eq!(space.column(&search).await, expected, "{query}");
        }
    }
    node.close().await;
}
