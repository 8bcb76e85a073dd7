//! Joins: on computed values in nested patterns, and around hubs.

use super::{assert_answers, assert_no_cliff};
use crate::support::graph;

#[test]
fn a_nested_pattern_costs_what_a_hash_join_costs() {
    let best = "MATCH (a:P), (b:P) WHERE toLower(b.alias) = toLower(a.name) RETURN sum(b.n)";
    assert_no_cliff(&[
        (
            "MATCH (a:P) OPTIONAL MATCH (b:P) WHERE toLower(b.alias) = toLower(a.name) RETURN sum(b.n)",
            best,
        ),
        (
            "MATCH (a:P) OPTIONAL MATCH (:City)<-[:IN]-(b:P) WHERE a.name + '' = toLower(b.alias) RETURN sum(b.n)",
            best,
        ),
        (
            "MATCH (a:P) WHERE EXISTS { (b:P) WHERE toLower(b.alias) = toLower(a.name) } RETURN sum(a.n)",
            best,
        ),
        (
            "MATCH (a:P) CALL (a) { MATCH (b:P) WHERE b.n + 1 = a.n + 1 RETURN b } RETURN sum(b.n)",
            best,
        ),
        (
            "MATCH (a:P), (b:P) WITH * WHERE toLower(b.alias) = toLower(a.name) RETURN sum(b.n)",
            best,
        ),
        (
            "MATCH (a:P) OPTIONAL MATCH (b:P) WHERE b.name = toLower(a.alias) RETURN sum(b.n)",
            "MATCH (a:P) MATCH (b:P) WHERE b.name = toLower(a.alias) RETURN sum(b.n)",
        ),
    ]);
}

#[test]
fn a_node_without_a_label_is_known_as_a_hub() {
    assert_no_cliff(&[(
        "MATCH (a:P)-[:KNOWS]->(b), (a)-[:IN]->(c)<-[:IN]-(b) RETURN count(*)",
        "MATCH (a:P)-[:KNOWS]->(b:P), (a)-[:IN]->(c:City)<-[:IN]-(b) RETURN count(*)",
    )]);
}

#[test]
fn a_hashed_scan_keeps_rows_nulls_and_errors() {
    let store =
        graph("CREATE (:N {v: 'A'})<-[:R]-(:M), (:N {v: 7}), (:N {v: 'a'}), (:N), (:N {v: 7.0})");
    let rows = "UNWIND ['x', 'y', 'z', 'a', null, 7] AS k";
    let is_text = "valueType([n.v, k][0]) STARTS WITH 'STRING'";
    assert_answers(
        &store,
        &[
            (
                &format!(
                    "{rows} OPTIONAL MATCH (n:N) WHERE {is_text} AND toLower(n.v) = [k][0] RETURN k, collect(n.v)"
                ),
                "'a', ['A', 'a']; 'x', []; 'y', []; 'z', []; 7, []; null, []",
            ),
            (
                &format!(
                    "{rows} MATCH (m:M) RETURN sum(COUNT {{ (n:N) WHERE [n.v][0] = [k][0] }})"
                ),
                "3",
            ),
            (
                &format!(
                    "{rows} OPTIONAL MATCH (n:N) WHERE [n, k][1] = 7 AND toLower(n.v) = [k][0] RETURN n"
                ),
                "InvalidArgumentValue",
            ),
            (
                &format!(
                    "{rows} OPTIONAL MATCH (n:N) WHERE [n, k][1] <> 7 AND [n.v][0] = toLower(k) RETURN count(n)"
                ),
                "1",
            ),
            (
                &format!("{rows} OPTIONAL MATCH (n:N) WHERE [n.v][0] = toLower(k) RETURN n"),
                "InvalidArgumentValue",
            ),
            // The nodes whose key fails have no relationship.
            (
                &format!(
                    "{rows} OPTIONAL MATCH (:M)-[:R]->(n) WHERE toLower(n.v) = [k][0] RETURN count(n)"
                ),
                "1",
            ),
        ],
    );
}

#[test]
fn a_hashed_scan_sees_every_write() {
    let text = "UNWIND [1, 2, 3] AS i CALL (i) {
        CREATE (:N {v: i}) WITH i UNWIND [i, i, i, i] AS k MATCH (m:M)
        OPTIONAL MATCH (n:N) WHERE n.v + 1 = k + 1 RETURN count(n) AS found
    } RETURN found";
    assert_answers(&graph("CREATE (:M)"), &[(text, "4; 4; 4")]);
}
