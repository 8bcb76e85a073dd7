//! The plans that the planner chooses, and how much they read.

use engram_cypher::MemoryStore;

use crate::support::{Observed, graph, read, rows, write};

/// 1,000 people in a ring, each of whom knows the next three and lives in one of ten cities.
fn people() -> MemoryStore {
    let store = graph("UNWIND range(0, 9) AS i CREATE (:City {id: i})");
    write(
        &store,
        "UNWIND range(0, 999) AS i MATCH (c:City {id: i % 10}) CREATE (:Person {id: i, name: 'p' + i})-[:IN]->(c)",
    );
    write(
        &store,
        "MATCH (a:Person) UNWIND [1, 2, 3] AS d MATCH (b:Person {id: (a.id + d) % 1000}) CREATE (a)-[:KNOWS {key: a.id * 10 + d}]->(b)",
    );
    store
}

/// The outermost operators, without filters and projections.
fn operators(store: &MemoryStore, text: &str) -> String {
    let plan = read(store, &format!("EXPLAIN {text}")).plan.unwrap();
    let names = plan.iter().map(|it| it.operator);
    Vec::from_iter(names.filter(|it| !["Filter", "Projection"].contains(it))).join(" ")
}

#[test]
fn each_shape_gets_its_operators() {
    let store = people();
    write(&store, "CREATE INDEX FOR ()-[r:KNOWS]-() ON (r.key)");
    for (text, expected) in [
        ("MATCH (n:Person) RETURN count(n)", "NodeCount"),
        (
            "MATCH (n) WHERE elementId(n) = $id RETURN n",
            "NodeByIdSeek",
        ),
        (
            "MATCH (n:Person) WHERE n.id = 1 OR n.id = 2 RETURN n",
            "NodeIndexSeek",
        ),
        (
            "MATCH (n) WHERE n:Person AND n.name STARTS WITH 'p1' RETURN n ORDER BY n.id LIMIT 3",
            "NodeIndexSeek Top",
        ),
        (
            "MATCH (c:City)<-[:IN]-(:Person)<-[:KNOWS]-({id: 5}) RETURN c",
            "NodeIndexSeek Expand Expand",
        ),
        (
            "MATCH (n:Person) WHERE n.id = 1 OR n.name = 'p2' RETURN n",
            "Union",
        ),
        ("MATCH (n:City|Country) RETURN n", "Union"),
        (
            "MATCH (a:Person)-->(b) WHERE (a.id = 1 AND b.id = 2) OR (a.id = 2 AND b.id = 1) RETURN a",
            "NodeIndexSeek Expand",
        ),
        (
            "MATCH (c:City)<-[:IN]-()-[:KNOWS]->(b) WHERE c.id = 1 RETURN c, count(b)",
            "NodeIndexSeek Count",
        ),
        (
            "MATCH (a:Person)-[:KNOWS]->(b)-[:KNOWS]->(c)<-[:KNOWS]-(a) RETURN a, b, c",
            "NodeByLabelScan Expand Expand ExpandInto",
        ),
        (
            "UNWIND $rows AS row MATCH (a:Person {id: row.a}), (b:New {id: row.b}) RETURN a, b",
            "Unwind NodeIndexSeek NodeIndexSeek",
        ),
        (
            "MATCH (a:City), (b:Person) WHERE toString(a.id) = substring(b.name, 1) RETURN a, b",
            "NodeByLabelScan HashJoin",
        ),
        (
            "MATCH ()-[r:KNOWS {key: 11}]->() RETURN r",
            "RelationshipIndexSeek RelationshipEnds",
        ),
        (
            "UNWIND [1, 50] AS k MATCH ()-[r:KNOWS]->() WHERE k <= r.key < k + 9 RETURN r",
            "Unwind RelationshipIndexSeek RelationshipEnds",
        ),
        (
            "UNWIND [1, 50] AS k MATCH (:City)-[r:KNOWS]->() WHERE k <= r.key RETURN r",
            "Unwind NodeByLabelScan Expand",
        ),
        (
            "MATCH (a:City) MATCH (b:Person) WHERE toLower(b.name) = a.name AND point.distance(a.at, b.at) < 9 RETURN b",
            "NodeByLabelScan HashJoin",
        ),
        (
            "UNWIND $points AS p MATCH (b:Person)-[:KNOWS]->(c) WHERE b.age = c.age AND point.distance(p, b.at) < 9 RETURN b",
            "Unwind NodeIndexSeek ExpandOrSeek",
        ),
        (
            "MATCH (:Person {id: 1})-[:KNOWS*]->(b) RETURN DISTINCT b",
            "NodeIndexSeek BreadthFirstExpand Distinct",
        ),
        (
            "MATCH (:Person {id: 1})-[r:KNOWS*]->(b) RETURN count(DISTINCT b)",
            "NodeIndexSeek BreadthFirstExpand Aggregation",
        ),
        (
            "MATCH (:Person {id: 1})-[r:KNOWS*]->(b) RETURN DISTINCT b, size(r)",
            "NodeIndexSeek VariableExpand Distinct",
        ),
        (
            "MATCH (n:City) SET n.x = 1 RETURN n",
            "NodeByLabelScan Eager Update Eager",
        ),
    ] {
        assert_eq!(operators(&store, text), expected, "{text}");
    }
}

#[test]
fn explain_runs_nothing_and_profile_counts_rows() {
    let store = people();
    let explained = write(
        &store,
        "EXPLAIN MATCH (n:City) DETACH DELETE n RETURN 1 AS one",
    );
    assert_eq!(
        (explained.columns, explained.rows.len()),
        (vec!["one".to_owned()], 0)
    );
    assert_eq!(rows(&store, "MATCH (n:City) RETURN count(*)"), "10");
    let profiled = read(
        &store,
        "PROFILE MATCH (a:Person {name: 'p7'})-[:KNOWS]->(b) WHERE b.id > 8 RETURN b",
    );
    let plan = profiled.plan.unwrap();
    let steps = Vec::from_iter(
        plan.iter()
            .map(|it| (it.operator, it.details.as_str(), it.rows.unwrap())),
    );
    assert_eq!(
        steps[0],
        ("NodeIndexSeek", "a:Person WHERE a.name = 'p7'", 1)
    );
    assert_eq!(
        steps[2..],
        [
            ("Expand", "(a)-[:KNOWS]->(b) from a", 3),
            ("Filter", "b.id > 8", 2)
        ]
    );
    assert_eq!(
        (plan[0].estimated_rows.round(), profiled.rows.len()),
        (1.0, 2)
    );
}

#[test]
fn statements_read_no_more_than_they_need() {
    let store = people();
    for (text, expected, kind, calls_max) in [
        (
            "MATCH (n:Person) RETURN n.id LIMIT 2",
            "0; 1",
            "candidates",
            2,
        ),
        (
            "MATCH (n:Person) RETURN n.name, n.a, n.b ORDER BY n.id DESC LIMIT 1",
            "'p999', null, null",
            "property",
            1003,
        ),
        (
            "MATCH (:Person {id: 0})-[:KNOWS*]-(b) RETURN count(DISTINCT b)",
            "1000",
            "relationships",
            1000,
        ),
        (
            "RETURN EXISTS { (:Person {id: 0})-[:KNOWS*]->({name: 'p9'}) }",
            "true",
            "relationships",
            20,
        ),
        (
            "MATCH p = shortestPath(({id: 100})-[:KNOWS*]-({id: 130})) RETURN length(p)",
            "10",
            "relationships",
            60,
        ),
    ] {
        let observed = Observed::new(&store);
        assert_eq!(rows(&observed, text), expected);
        assert!(
            observed.calls(kind) <= calls_max,
            "{text}: {:?}",
            observed.calls
        );
    }
}

#[test]
fn an_expansion_from_a_hub_looks_up_its_other_end() {
    let store = graph(
        "CREATE (hub:Hub) WITH hub UNWIND range(1, 500) AS i CREATE (hub)-[:R]->(:N {id: i, odd: i % 2})",
    );
    let observed = Observed::new(&store);
    let text = "MATCH (hub:Hub) UNWIND range(401, 700) AS i MERGE (hub)-[:R]->(:N {id: i % 600})";
    assert_eq!(read(&observed, text).counters.nodes_created, 100);
    assert!(observed.calls("property") < 500, "{:?}", observed.calls);
    let text = "MATCH (hub:Hub) UNWIND [0, 1, null] AS odd OPTIONAL MATCH (hub)-->(n {odd: odd}) RETURN odd, count(n)";
    assert_eq!(rows(&store, text), "0, 250; 1, 250; null, 0");
}

#[test]
fn a_chain_from_one_known_node_is_planned_without_counts_of_relationships() {
    let store = people();
    let observed = Observed::new(&store);
    assert_eq!(
        rows(
            &observed,
            "MATCH (c:City)<-[:IN]-(:Person {id: 12}) RETURN c.id"
        ),
        "2"
    );
    assert_eq!(
        (
            observed.calls("estimate_relationships"),
            observed.calls("candidates")
        ),
        (0, 1)
    );
}

#[test]
fn a_key_finds_as_many_nodes_with_a_label_as_without() {
    let store = graph("UNWIND range(1, 2000) AS i CREATE (:Other)");
    write(
        &store,
        "UNWIND range(1, 100) AS i CREATE (:A {id: i})-[:R]->(:B {id: -i})",
    );
    for label in ["", ":A"] {
        let text = format!("EXPLAIN MATCH (c)<-[:R]-(a{label} {{id: 1}})-[:R]->(b) RETURN b");
        let plan = read(&store, &text).plan.unwrap();
        assert_eq!(plan.last().unwrap().estimated_rows.round(), 1.0, "{text}");
    }
}

#[test]
fn a_remote_store_is_read_in_batches() {
    let store = people();
    for text in [
        "MATCH (a:Person)-[:KNOWS]->(b:Person)-[:IN]->(c:City) RETURN a.name, b.name, c",
        "MATCH (a:Person) OPTIONAL MATCH (a)-[:IN]->(c) RETURN a.name, c.id",
        "MATCH (a:Person) WHERE NOT (a)-[:IN]->(:City {id: 3}) RETURN a.name",
        "MATCH (a:Person) RETURN a.name, COUNT { (a)--() }",
        "MATCH (:City {id: 1})<-[*1..3]-(a) RETURN DISTINCT a",
    ] {
        let mut remote = Observed::new(&store);
        remote.is_remote = true;
        assert_eq!(rows(&remote, text), rows(&store, text));
        assert!(remote.calls("rounds") <= 30, "{text}: {:?}", remote.calls);
    }
}

#[test]
fn only_a_large_scan_that_tests_both_ends_prefers_to_go_forwards() {
    let scanned = |posts: u32, condition: &str| {
        let store = graph("UNWIND range(1, 1500) AS i CREATE (:Reply {id: -i})");
        let replies = "CREATE (:Reply {id: i})-[:TO]->(:Post {id: i})";
        write(&store, &format!("UNWIND range(1, {posts}) AS i {replies}"));
        let text = format!("EXPLAIN MATCH (a:Reply)-[:TO]->(b:Post) {condition} RETURN a, b");
        read(&store, &text).plan.unwrap().remove(0).details
    };
    assert_eq!(scanned(10_500, "WHERE a.id <> b.id"), "a:Reply");
    assert_eq!(scanned(10_500, ""), "b:Post");
    assert_eq!(scanned(2_000, "WHERE a.id <> b.id"), "b:Post");
}

#[test]
fn a_loop_that_a_subquery_may_skip_is_not_evaluated_ahead() {
    let store = people();
    let mut remote = Observed::new(&store);
    remote.is_remote = true;
    let looks_ahead = |key: &str| {
        let text = format!(
            "EXPLAIN UNWIND [2, 3, 100000] AS n
             CALL (n) {{ WITH n WHERE n < 10 MATCH (p:Person {{id: {key}}}) RETURN p }} RETURN p"
        );
        let plan = read(&remote, &text).plan.unwrap();
        plan.iter().any(|it| it.operator == "LookAhead")
    };
    assert!(looks_ahead("n + 1"));
    assert!(!looks_ahead("reduce(sum = 0, x IN range(1, n) | sum + x)"));
}
