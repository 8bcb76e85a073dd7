//! A condition on the type of a relationship narrows its expansion.

use super::{assert_answers, assert_no_cliff};
use crate::support::graph;

#[test]
fn a_condition_on_the_type_costs_what_the_type_does() {
    let statement = |hop| {
        format!(
            "UNWIND range(1, 200) AS i WITH i % 10 AS id MATCH (:City {{id: id}}){hop} RETURN count(b)"
        )
    };
    let spellings = [
        "-[r]-(b) WHERE r:KNOWS",
        "-[r WHERE r:KNOWS|LIKES]-(b)",
        "-[r:KNOWS|IN]-(b) WHERE type(r) = 'KNOWS'",
        "-[r]-(b) WHERE type(r) IN ['KNOWS', $name] OR r:LIKES",
        "-[r]-(b) WITH b, r WHERE 'KNOWS' = type(r)",
        "-[all*1]-(b) WHERE all(r IN all WHERE r:KNOWS)",
    ]
    .map(statement);
    let best = statement("-[:KNOWS]-(b)");
    assert_no_cliff(&spellings.each_ref().map(|it| (it.as_str(), best.as_str())));
}

#[test]
fn narrowing_keeps_the_rows() {
    let store = graph("CREATE (a:N)-[:A {i: 1}]->(b), (a)-[:B {i: 2}]->(b), (b)-[:C {i: 3}]->(a)");
    let cases = [
        ("()-[r:A]->() WHERE r:B", ""),
        ("()-[r:A|B]->() WHERE r:B|C AND r:A|B", "2"),
        ("()-[r]->() WHERE r:A OR r.i = 3", "1; 3"),
        ("()-[r]->() WHERE r:A&B", ""),
        ("()-[r]->() WHERE NOT r:A", "2; 3"),
        ("()-[r]->() WHERE type(r) IN ['A', $none, 1]", "1"),
        ("()-[r]->() WHERE type(r) IN []", ""),
        ("()-[r]->() WHERE type(r) = $none", ""),
        ("()-[r]->()-[s]->() WHERE s:C", "1; 2"),
        ("()-[r]->()<-[s]-() WHERE r:A AND s:A", ""),
    ];
    for (pattern, expected) in cases {
        assert_answers(
            &store,
            &[(&format!("MATCH {pattern} RETURN r.i"), expected)],
        );
    }
}
