//! Reads that a commit cannot list still conflict only with writes that concern them.

use engram_client::SpaceClient;
use futures::future::join_all;
use serde_json::json;

use super::support::{Ask as _, Node, associate, create, edge, memory};

const LOG: &str = "CREATE (:Log {summary: 'chess'})";
const EDIT_LOG: &str = "MATCH (l:Log) SET l.summary = l.summary + '!'";
const OTHER_EDGE: &str = "CREATE (:Log)-[:OTHER {uuid: 7}]->(:Log)";
const OTHER_FACT: &str = "MATCH ()-[r:FACT {uuid: 8}]->() SET r.seen = rand()";
const BY_VALUE: &str = "MATCH ()-[r:FACT {uuid: 7}]->() SET r.seen = rand()";
/// So many ranges are more than a commit lists.
const MANY_READS: &str = "UNWIND range(1, 300) AS n MATCH (a:Absent) WHERE a.n > n RETURN count(a)";

/// The statements of a transaction, the writes of others that must make it fail, and those that must not.
type Case<'a> = (&'a [&'a str], &'a [&'a str], &'a [&'a str]);

const FACTS: Case<'static> = (
    &[BY_VALUE],
    &[
        BY_VALUE,
        "CREATE (:End)-[:FACT {uuid: 7.0}]->()",
        "MATCH (e:End) DETACH DELETE e",
    ],
    &[
        LOG,
        EDIT_LOG,
        OTHER_EDGE,
        OTHER_FACT,
        "CREATE ()-[:FACT {uuid: 9}]->()",
    ],
);

const CASES: [Case<'static>; 7] = [
    (
        &[
            MANY_READS,
            "MATCH (e:Entity) WHERE e.summary CONTAINS 'chess' SET e.game = true",
        ],
        &[
            "CREATE (:Entity {summary: 'chess'})",
            "MATCH (e {_id: 'e1'}) SET e.summary = 'chess'",
            // This shows that the reads were not listed.
            "CREATE (:Absent {n: 0})",
        ],
        &[LOG, EDIT_LOG, OTHER_EDGE, OTHER_FACT],
    ),
    (
        &[
            MANY_READS,
            "MATCH ({_id: 'e2'})-[r:FACT]->(t) RETURN r.uuid, t.n",
        ],
        &[
            "MATCH ({_id: 'e2'})-[r]->() SET r.uuid = 20",
            "MATCH ({_id: 'e2'})-->(t) SET t.n = 20",
            "MATCH (e {_id: 'e2'}) CREATE (e)-[:FACT]->()",
        ],
        &[LOG, OTHER_EDGE],
    ),
    (
        &["MATCH (e {_id: 'e3'}) RETURN e.summary", MANY_READS],
        &["MATCH (e {_id: 'e3'}) SET e.summary = 'tea'"],
        &[LOG, EDIT_LOG],
    ),
    (
        &["MATCH (:Entity {n: 4})-->(t) RETURN t:Topic"],
        &["MATCH ({_id: 'e4'})-->(t) REMOVE t:Topic"],
        &["MATCH ({_id: 'e4'})-->(t) SET t.n = 40"],
    ),
    // Both scan all nodes.
    (
        &["MATCH (a)<-[r:FACT]-() WHERE r.uuid % 2 = 0 RETURN count(a)"],
        &[
            "CREATE ()-[:FACT {uuid: 30}]->()",
            "MATCH (t:Topic {n: 10}) DETACH DELETE t",
        ],
        &[LOG, EDIT_LOG, OTHER_EDGE],
    ),
    (
        &["MATCH (n) WHERE n:Topic OR n:Theme|Motif RETURN count(n)"],
        &["CREATE (:Motif)", "MATCH (e {_id: 'e6'}) SET e:Theme"],
        &[LOG, EDIT_LOG],
    ),
    FACTS,
];

async fn wrong_outcomes(space: &SpaceClient, (texts, related, unrelated): Case<'_>) -> Vec<String> {
    let mut wrong = Vec::new();
    let related = related
        .chunks(1)
        .map(|it| (it, Some("TRANSACTION_CONFLICT")));
    for (writes, expected) in related.chain([(unrelated, None)]) {
        let transaction = space.begin().await.unwrap();
        for text in texts.iter().chain(&["CREATE (:Found)"]) {
            transaction.run(text).await;
        }
        for write in writes {
            space.run(write).await;
        }
        let code = transaction.commit().await.err().map(|it| it.code);
        if code.as_deref() != expected {
            wrong.push(format!("{texts:?}, then {writes:?}: {code:?}"));
        }
    }
    wrong
}

/// The space must have a partition on another node, so that statements read no columns.
pub async fn relationships_are_found_by_value(space: &SpaceClient) {
    // One partition has more of them than a page.
    let graph = "CREATE (hub) WITH hub UNWIND range(1, 1100) AS n
        CREATE (hub)-[:FACT {uuid: n, kind: 'old'}]->({_id: 't' + n})";
    space.run(graph).await;
    super::support::forget_without_detaching(space, "t7").await;
    let all = "MATCH ()-[r:FACT {kind: 'old'}]->() WITH count(r) AS n CREATE () RETURN n";
    assert_eq!(space.one(all).await, 1099);
    let completed: Case<'_> = (&[BY_VALUE], &["CREATE ({_id: 't7'})"], &[]);
    let mut wrong = wrong_outcomes(space, completed).await;
    wrong.extend(wrong_outcomes(space, FACTS).await);
    assert_eq!(wrong, [""; 0]);
}

/// The space must be empty.
pub async fn a_deletion_conflicts_only_at_its_node(space: &SpaceClient) {
    let graph = "CREATE (hub:Hub) WITH hub UNWIND range(1, 6) AS n
        CREATE (hub)-[:HAS]->(:Item {n: n})-[:IN]->(hub)";
    space.run(graph).await;
    let deletion: Case<'_> = (
        &[MANY_READS, "MATCH (hub:Hub) DETACH DELETE hub"],
        &[
            "MATCH (hub:Hub) CREATE (hub)-[:NEW]->()",
            "MATCH (hub:Hub) CREATE (hub)<-[:NEW]-()",
            "MATCH (:Item {n: 1})<-[r]-() DELETE r",
            "MATCH (:Item {n: 2})-[r]->() DELETE r",
            "MATCH (item:Item {n: 3}) DETACH DELETE item",
        ],
        &[
            LOG,
            EDIT_LOG,
            OTHER_EDGE,
            "MATCH (item:Item) SET item.seen = true",
        ],
    );
    let mut wrong = wrong_outcomes(space, deletion).await;
    assert_eq!(space.one("MATCH ()-[r]->() RETURN count(r)").await, 1);

    // Some of these missing ends belong to the partition of their source, and some to another.
    for n in 0..6 {
        let (source, end) = (format!("source{n}"), format!("end{n}"));
        space.run(&format!("CREATE ({{_id: '{source}'}})")).await;
        associate(space, edge(&source, "HAS", &end), 1.0).await;
        let delete = format!("MATCH (n {{_id: '{source}'}}) DELETE n");
        let transaction = space.begin().await.unwrap();
        transaction.run(MANY_READS).await;
        transaction.run(&delete).await;
        space.run(&format!("CREATE ({{_id: '{end}'}})")).await;
        let code = transaction.commit().await.err().map(|it| it.code);
        if code.as_deref() != Some("TRANSACTION_CONFLICT") {
            wrong.push(format!("{delete}, then its missing end: {code:?}"));
        }
    }
    assert_eq!(wrong, [""; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deletion_with_many_reads_lets_other_nodes_change() {
    let node = Node::open().await;
    for partitions in [1, 3] {
        let space = create(&node, &format!("s{partitions}"), partitions, 1).await;
        a_deletion_conflicts_only_at_its_node(&space).await;
    }
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_transaction_conflicts_only_with_writes_to_what_it_has_read() {
    let node = Node::open().await;
    for partitions in [1, 3] {
        let space = create(&node, &format!("s{partitions}"), partitions, 1).await;
        let graph = "UNWIND range(1, 20) AS n
            CREATE (:Entity {_id: 'e' + n, n: n, summary: 'go'})-[:FACT {uuid: n}]->(:Topic {n: n})";
        space.run(graph).await;
        let mut wrong = Vec::new();
        for case in CASES {
            wrong.extend(wrong_outcomes(&space, case).await);
        }

        // A new node completes an edge that led nowhere.
        let count = "MATCH ({_id: 'e5'})-[r:FACT]->() RETURN count(r)";
        for end in ["x", "y", "z"] {
            associate(&space, edge("e5", "FACT", end), 1.0).await;
        }
        wrong.extend(wrong_outcomes(&space, (&[count], &["CREATE ({_id: 'x'})"], &[LOG])).await);
        wrong.extend(
            wrong_outcomes(
                &space,
                (&[count, MANY_READS], &["CREATE ({_id: 'y'})"], &[]),
            )
            .await,
        );

        // The last such edge makes even this small graph use its index.
        space
            .run("CREATE INDEX facts FOR ()-[r:FACT]-() ON (r.uuid)")
            .await;
        wrong.extend(wrong_outcomes(&space, FACTS).await);
        assert_eq!(wrong, [""; 0], "{partitions} partitions");
    }
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lookup_by_id_conflicts_with_a_new_property_id_in_any_partition() {
    let mut node = Node::open().await;
    let space = create(&node, "s", 2, 1).await;
    space
        .run("UNWIND range(0, 11) AS n CREATE ({_id: 'a' + n})")
        .await;
    for number in 0..12 {
        match number {
            4 => node = node.restart().await,
            8 => drop(node.command("space alter s --partitions 4")),
            _ => {}
        }
        let (space, id) = (node.space("s"), format!("a{number}"));
        let transaction = space.begin().await.unwrap();
        transaction
            .run(&format!("MATCH (n {{_id: '{id}'}}) SET n.seen = true"))
            .await;
        let alias = memory(&format!("b{number}"), &[], json!({"_id": id}));
        space.remember(alias).await.unwrap();
        let error = transaction.commit().await.expect_err(&id);
        assert_eq!(error.code, "TRANSACTION_CONFLICT");
    }
    assert!(node.verify("s", true).await.unwrap().equal);
    node.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_constraint_conflicts_only_with_a_new_duplicate() {
    let (nodes, edges) = ("(x:P)", "()-[x:R]-()");
    let cases = [
        (
            nodes,
            "MATCH (n:P) SET n.k = 3 - n.k CREATE (:P {k: n.k + 2})",
            false,
        ),
        (nodes, "CREATE (:P {k: 1.0})", true),
        (nodes, "CREATE (:P {k: 3}), (:P {k: 3})", true),
        (
            edges,
            "MATCH ()-[r]->() SET r.k = 2 CREATE ()-[:R {k: 1}]->()",
            false,
        ),
        (edges, "CREATE ()-[:R {k: 1}]->()", true),
        (edges, "CREATE ({_id: 'end'})", true),
    ];
    let graph = "CREATE (:P {k: 1})-[:R {k: 1}]->(:P {k: 2})-[:R {k: 1}]->({_id: 'end'})";
    let node = Node::open().await;
    let race = async |name: String, partitions, (pattern, write, conflicts): (&str, &str, bool)| {
        let space = create(&node, &name, partitions, 1).await;
        space.run(graph).await;
        super::support::forget_without_detaching(&space, "end").await;
        let transaction = space.begin().await.unwrap();
        transaction
            .run(&format!(
                "CREATE CONSTRAINT FOR {pattern} REQUIRE x.k IS UNIQUE"
            ))
            .await;
        space.run(write).await;
        let code = transaction.commit().await.err().map(|it| it.code);
        assert_eq!(
            code.as_deref(),
            conflicts.then_some("TRANSACTION_CONFLICT"),
            "{name}"
        );
        assert_eq!(
            space.run("SHOW CONSTRAINTS").await.rows.is_empty(),
            conflicts
        );
    };
    for (number, case) in cases.into_iter().enumerate() {
        join_all([1, 3].map(|it| race(format!("case{number}-on{it}"), it, case))).await;
    }
    node.close().await;
}
