//! A pattern from a fixed node to one that differs between rows is matched once, and joined by neighbours.

use engram_cypher::MemoryStore;

use super::{assert_answers, measure, people};
use crate::support::{Observed, attempt, graph, lines, options, read, write};

/// The name of each operator that the statement's plan has.
fn operators(store: &MemoryStore, text: &str) -> String {
    format!("{:?}", read(store, &format!("EXPLAIN {text}")).plan)
}

/// Each person has written four posts. One post in twenty has the first of many tags, and the others have one each.
fn blog() -> MemoryStore {
    let store = people(300);
    for text in [
        "UNWIND range(0, 1199) AS i CREATE (:Tag {id: i})",
        "MATCH (p:P) UNWIND range(0, 3) AS k WITH p, 4 * p.n + k AS i
         MATCH (t:Tag {id: CASE i % 20 WHEN 0 THEN 0 ELSE i END}) CREATE (p)<-[:BY]-(:Post {id: i})-[:ON]->(t)",
    ] {
        write(&store, text);
    }
    store
}

#[test]
fn the_side_of_a_fixed_hub_is_matched_once() {
    let store = blog();
    let best =
        "MATCH (:Tag {id: 0})<-[:ON]-(m:Post)-[:BY]->(p:P) WHERE m.id % 3 = 0 RETURN sum(p.n)";
    let pattern = "(t)<-[:ON]-(m:Post)-[:BY]->(p) WHERE m.id % 3 = 0";
    let scan = measure(
        &Observed::new(&store),
        "MATCH (p:P)<-[:BY]-(m) RETURN sum(m.id)",
    )
    .1;
    for rest in [
        format!("WITH t, p LIMIT 1000 MATCH {pattern} RETURN sum(p.n)"),
        format!("OPTIONAL MATCH {pattern} RETURN sum(p.n + 0 * m.id)"),
        format!("RETURN sum(p.n * size([{pattern} | m]))"),
        format!("WITH t, p WHERE EXISTS {{ {pattern} }} RETURN sum(p.n)"),
    ] {
        let text = format!("MATCH (t:Tag {{id: 0}}), (p:P) {rest}");
        assert!(operators(&store, &text).contains("NeighborJoin"), "{text}");
        let (rows, work) = measure(&Observed::new(&store), &text);
        assert_eq!(rows, Ok(lines(&read(&store, best)).join("; ")), "{text}");
        assert!(work <= 3 * scan, "{text}: {work} against {scan}");
    }
}

#[test]
fn a_hub_among_the_rows_is_not_listed_for_each() {
    let (store, rows, residents) = (people(3000), 3000, 300);
    let text = "MATCH (a:P {n: 7}), (:P)-[:IN]->(c) WITH a, c LIMIT 9999 MATCH (a)-[:KNOWS]-(b)-[:IN]->(c) RETURN count(*)";
    assert!(operators(&store, text).contains("NeighborJoin"));
    let friends = lines(&read(
        &store,
        "MATCH (:P {n: 7})-[:KNOWS]-() RETURN 300 * count(*)",
    ));
    let (count, work) = measure(&Observed::new(&store), text);
    assert_eq!(count, Ok(friends.join("")));
    assert!(work < rows * residents / 4, "{work}");
}

#[test]
fn each_value_of_the_inputs_has_its_own_matches() {
    let store = blog();
    let text = "UNWIND [0, 21, 0] AS i MATCH (t:Tag {id: i}), (p:P) WITH t, p LIMIT 1000
                MATCH (t)<-[:ON]-(m:Post)-[:BY]->(p) RETURN t.id, count(*)";
    assert!(operators(&store, text).contains("NeighborJoin"));
    assert_answers(&store, &[(text, "0, 120; 21, 1")]);
}

#[test]
fn a_join_uses_no_relationship_twice_and_sees_writes() {
    let store = graph(
        "CREATE (a:A {id: 1})<-[:R]-(m:M), (m)-[:R]->(b:B), (m)-[:R]->(b), (m)-[:R]->(m)
         WITH a UNWIND range(1, 60) AS i CREATE (:B)-[:R]->(:M)",
    );
    let start = "MATCH (a:A {id: 1}), (x) WITH a, x LIMIT 1000";
    let text = format!("{start} MATCH (a)<-[:R]-(m)-[:R]-(x) RETURN labels(x), count(*)");
    assert!(operators(&store, &text).contains("NeighborJoin"));
    assert_answers(&store, &[(&text, "['B'], 2; ['M'], 1")]);
    let writing = "MATCH (a:A {id: 1})<--()-->(x:B) WITH DISTINCT a, x UNWIND range(1, 3) AS i
         CALL (a, x) { CREATE (a)<-[:R]-()-[:R]->(x) RETURN COUNT { (a)<-[:R]-()-[:R]->(x) } AS n } RETURN n";
    assert_answers(&store, &[(writing, "3; 4; 5")]);
}

#[test]
fn matches_that_do_not_fit_are_joined_in_parts() {
    let store = graph(
        "CREATE (t:Tag {id: 0}) WITH t UNWIND range(0, 2) AS n CREATE (p:P {n: n})
         WITH t, p UNWIND range(1, 400) AS i CREATE (p)<-[:BY]-(:Post {id: i})-[:ON]->(t)
         WITH count(*) AS n UNWIND range(1, 4000) AS i CREATE (:Tag {id: i})",
    );
    let text = "MATCH (t:Tag {id: 0}), (p:P) WITH t, p LIMIT 9
                MATCH (t)<-[:ON]-(m:Post)-[:BY]->(p) RETURN sum(m.id * p.n)";
    assert!(operators(&store, text).contains("NeighborJoin"));
    let mut options = options();
    options.limits.memory_bytes_max = 100 << 10;
    let outcome = attempt(&store, text, &options).unwrap();
    assert_eq!(lines(&outcome), [(3 * 400 * 401 / 2).to_string()]);
}

#[test]
fn a_second_expansion_from_a_key_is_expected_to_meet_a_hub() {
    let store = blog();
    let [twice, chained] = [
        "MATCH (t:Tag {id: 0})<-[:ON]-(a)-[:BY]->(p)<-[:BY]-(b)-[:ON]->(t) RETURN count(*)",
        "MATCH (t:Tag {id: 0})<-[:ON]-(a)-[:BY]->(p)<-[:BY]-(b) WITH t, b LIMIT 9999 MATCH (b)-[:ON]->(t) RETURN count(*)",
    ]
    .map(|it| measure(&Observed::new(&store), it));
    assert_eq!(twice.0, chained.0);
    assert!(
        twice.1 <= 2 * chained.1,
        "{} against {}",
        twice.1,
        chained.1
    );
}
