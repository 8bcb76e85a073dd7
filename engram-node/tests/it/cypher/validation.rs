//! A commit validates the searches of its transaction, also those that found nothing.

use engram_client::SpaceClient;

use super::support::{Ask as _, Node};

const SETUP: [&str; 7] = [
    "CREATE FULLTEXT INDEX texts FOR (n:Doc|Note) ON EACH [n.text, n.title]",
    "CREATE FULLTEXT INDEX contents FOR (n:Doc) ON EACH [n._content]",
    "CREATE VECTOR INDEX vectors FOR (n:Doc) ON n.v",
    "CREATE FULLTEXT INDEX notes FOR ()-[r:LINK]-() ON EACH [r.text]",
    "CREATE VECTOR INDEX links FOR ()-[r:LINK]-() ON r.v",
    "CREATE (a:Doc {_id: 'a', text: 'pear', v: [0.0, 1.0], _content: 'pear', _embedding: [0.0, 1.0]})
     CREATE (a)-[:LINK {text: 'pear', v: [0.0, 1.0]}]->(:Doc {_id: 'b'})-[:NEXT]->({_id: 'c'})",
    "CREATE (:Other {_id: 'd', text: 'apple'})",
];

const OTHER_NODE: &str = "CREATE (:Other {text: 'apple', v: [1.0, 0.0]})";
const OTHER_VALUE: &str = "MATCH (d {_id: 'd'}) SET d.text = 'apples'";
const OTHER_EDGE: &str =
    "MATCH (c {_id: 'c'}), (d {_id: 'd'}) CREATE (c)-[:OTHER {text: 'apple'}]->(d)";

/// A call, the writes of others that must make its transaction fail, and those that must not.
const SEARCHES: &[(&str, &[&str], &[&str])] = &[
    (
        "db.index.fulltext.queryNodes('texts', 'apple')",
        &[
            "CREATE (:Doc {text: 'apple'})",
            "CREATE (:Note {title: 'apple'})",
            "MATCH (a {_id: 'a'}) SET a.text = 'apple'",
            "MATCH (b {_id: 'b'}) SET b.text = 'apple'",
            "MATCH (d {_id: 'd'}) SET d:Note",
        ],
        &[
            OTHER_NODE,
            OTHER_VALUE,
            OTHER_EDGE,
            "CREATE (:Doc {v: [1.0, 0.0]})",
        ],
    ),
    (
        "db.index.fulltext.queryNodes('texts', 'pear')",
        &[
            "MATCH (a {_id: 'a'}) DETACH DELETE a",
            "MATCH (a {_id: 'a'}) REMOVE a:Doc",
        ],
        &[],
    ),
    (
        "db.index.fulltext.queryNodes('contents', 'apple')",
        &["MATCH (b {_id: 'b'}) SET b._content = 'apple'"],
        &[OTHER_NODE],
    ),
    (
        "db.index.vector.queryNodes('vectors', 1, [1.0, 0.0])",
        &[
            "CREATE (:Doc {v: [1.0, 0.0]})",
            "MATCH (b {_id: 'b'}) CALL db.create.setNodeVectorProperty(b, 'v', [1.0, 0.0])",
        ],
        &[OTHER_NODE, "CREATE (:Doc {text: 'apple'})"],
    ),
    (
        "db.index.fulltext.queryRelationships('notes', 'apple')",
        &[
            "CREATE ()-[:LINK {text: 'apple'}]->()",
            "MATCH (c {_id: 'c'}), (d {_id: 'd'}) CREATE (c)-[:LINK {text: 'apple'}]->(d)",
            "MATCH ()-[r:LINK]->() SET r.text = 'apple'",
        ],
        &[OTHER_VALUE, OTHER_EDGE],
    ),
    (
        "db.index.vector.queryRelationships('links', 1, [1.0, 0.0])",
        &["MATCH (d {_id: 'd'}) CREATE (d)-[:LINK {v: [1.0, 0.0]}]->(d)"],
        &[OTHER_VALUE, OTHER_EDGE],
    ),
    (
        "engram.search('apple', {mode: 'keyword'})",
        &[
            "CREATE ({_content: 'apple'})",
            "MATCH (b {_id: 'b'}) SET b._content = 'apple'",
        ],
        &[],
    ),
    (
        "engram.recall([1.0, 0.0], {limit: 1})",
        &[
            "CREATE ({_embedding: [1.0, 0.0]})",
            "MATCH (b {_id: 'b'}) SET b._embedding = [1.0, 0.0]",
        ],
        &[OTHER_EDGE],
    ),
    (
        "engram.spread('a', {hops: 2})",
        &[
            "MATCH (b {_id: 'b'}) CREATE (b)-[:NEXT]->()",
            "MATCH ()-[r:NEXT]->() SET r._weight = 0.5",
        ],
        &[OTHER_NODE, OTHER_VALUE, OTHER_EDGE],
    ),
    (
        "engram.spread('c', {direction: 'in', relationshipTypes: ['NEXT']})",
        &["MATCH (b {_id: 'b'}) CREATE ()-[:NEXT]->(b)"],
        &["MATCH (b {_id: 'b'}) CREATE ()-[:LINK]->(b)"],
    ),
];

/// Whether a transaction that makes the call and writes fails, because of what `other` commits meanwhile.
async fn conflicts(space: &SpaceClient, call: &str, other: (&SpaceClient, &str)) -> bool {
    let transaction = space.begin().await.unwrap();
    let text = format!("CALL {call} YIELD score WITH count(score) AS n CREATE (:Found {{n: n}})");
    transaction.run(&text).await;
    other.0.run(other.1).await;
    let error = transaction.commit().await.err();
    let code = error.as_ref().map(|it| it.code.as_str());
    assert!(
        matches!(code, None | Some("TRANSACTION_CONFLICT")),
        "{error:?}"
    );
    error.is_some()
}

async fn prepared(space: SpaceClient) -> SpaceClient {
    for text in SETUP {
        space.run(text).await;
    }
    space
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_search_conflicts_with_what_it_could_have_found() {
    let node = Node::open().await;
    let (whole, mut scopes, mut wrong) = (node.create("s").await, 0.., Vec::new());
    let mut fresh = || prepared(whole.scope(&scopes.next().unwrap_or(0).to_string()));
    for (call, related, unrelated) in SEARCHES {
        for write in *related {
            let space = fresh().await;
            if !conflicts(&space, call, (&space, write)).await {
                wrong.push(format!("{call} commits after {write}"));
            }
        }
        let (space, elsewhere) = (fresh().await, whole.scope("elsewhere"));
        let others = unrelated.iter().map(|write| (&space, *write));
        for other in others.chain([(
            &elsewhere,
            "CREATE (:Doc {text: 'apple', _content: 'apple'})",
        )]) {
            if conflicts(&space, call, other).await {
                wrong.push(format!("{call} fails after {}", other.1));
            }
        }
    }
    assert_eq!(wrong, [""; 0]);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_two_that_find_nothing_and_create_it_one_commits() {
    let node = Node::open().await;
    let space = prepared(node.create("s").await).await;
    space
        .run("UNWIND range(1, 2000) AS n CREATE (:Doc {text: 'plum ' + n})")
        .await;
    let add = |word: &str| {
        format!(
            "CALL db.index.fulltext.queryNodes('texts', '{word}') YIELD node WITH count(node) AS n
             WHERE n = 0 CREATE (:Doc {{text: '{word}'}})"
        )
    };
    let (first, second) = (space.begin().await.unwrap(), space.begin().await.unwrap());
    first.run(&add("apple")).await;
    second.run(&add("apple")).await;
    space.run(OTHER_NODE).await;
    first.commit().await.expect("no related write");
    let error = second.commit().await.expect_err("a conflict");
    assert_eq!(error.code, "TRANSACTION_CONFLICT");

    // The node repeats single statements.
    let quince = add("quince");
    futures::future::join_all((0..6).map(|_| space.run(&quince))).await;
    let count = "MATCH (n:Doc) WHERE n.text IN ['apple', 'quince'] RETURN count(n)";
    assert_eq!(space.one(count).await, 2);

    let search = "engram.search('fig', {mode: 'keyword'})";
    assert!(conflicts(&space, search, (&space, "CREATE ({_content: 'fig'})")).await);
    let transaction = space.begin().await.unwrap();
    transaction.run("CALL engram.duplicates()").await;
    transaction.run("CREATE ()").await;
    space.run(OTHER_NODE).await;
    transaction.commit().await.expect_err("a conflict");
    node.close().await;
}
