//! Conditions of later clauses move into a `MATCH`.

use super::{assert_answers, assert_no_cliff};
use crate::support::graph;

#[test]
fn a_later_condition_costs_what_it_costs_in_the_match() {
    let best = "MATCH (a:P), (b:P) WHERE a.n = 7 AND b.n = 8 RETURN a.n, b.n";
    let spellings = [
        "WITH a, b WHERE a.n = 7 AND b.n = 8 RETURN a.n, b.n",
        "WITH a AS b, b AS a WHERE b.n = 7 WITH * WHERE a.n IN [8] RETURN b.n, a.n",
        "WITH DISTINCT a, b ORDER BY a.name WHERE a.name = toLower($name) AND b.n = 7 + $one RETURN a.n, b.n",
        "WITH a, b.n AS n, count(*) AS rows WHERE a.n = 7 AND rows = 1 AND n = 8 RETURN a.n, n",
        "WITH b WHERE a.n = 7 UNWIND [7] AS n OPTIONAL MATCH (b)-[:IN]->(c) MATCH (b) WHERE b.n = 8 RETURN n, b.n",
        "WHERE toLower(a.alias) = 'p7' WITH a, b WHERE a.n = 7 AND b.n = 8 RETURN a.n, b.n",
    ]
    .map(|it| format!("MATCH (a:P), (b:P) {it}"));
    let mut pairs = Vec::from_iter(spellings.iter().map(|it| (it.as_str(), best)));
    pairs.extend([
        (
            "UNWIND [7, 8] AS n MATCH (a:P) WITH * WHERE a.n = n CREATE (a)-[:R]->(a) RETURN n",
            "UNWIND [7, 8] AS n MATCH (a:P {n: n}) CREATE (a)-[:R]->(a) RETURN n",
        ),
        (
            "MATCH (a:P), (b:P) WITH a, b WHERE toLower(a.alias) = 'p7' AND b.n + 1 = 9 RETURN a.n, b.n",
            "MATCH (a:P), (b:P) WHERE toLower(a.alias) = 'p7' AND b.n + 1 = 9 RETURN a.n, b.n",
        ),
    ]);
    assert_no_cliff(&pairs);
}

#[test]
fn a_condition_stays_behind_what_depends_on_the_other_rows() {
    let store = graph("CREATE (a:N {i: 1})-[:R]->(:N {i: 2})-[:R]->(c:N {i: 3}), (a)-[:R]->(c)");
    assert_answers(
        &store,
        &[
            (
                "MATCH (a:N) WITH a ORDER BY a.i LIMIT 1 WHERE a.i = 2 RETURN a.i",
                "",
            ),
            (
                "MATCH (a:N) WITH a ORDER BY a.i SKIP 1 WITH a WHERE a.i = 2 RETURN a.i",
                "2",
            ),
            (
                "MATCH (a:N) SET a.i = a.i + 1 WITH a WHERE a.i = 4 RETURN a.i",
                "4",
            ),
            ("MATCH (a:N) WITH max(a.i) AS a WHERE a = 1 RETURN a", ""),
            ("MATCH (a:N) WITH a.i + 1 AS a WHERE a = 4 RETURN a", "4"),
            (
                "MATCH (a:N) WITH count(a) AS n MATCH (a:N) WHERE a.i = 1 RETURN n",
                "3",
            ),
            (
                "MATCH (a:N) WITH a OPTIONAL MATCH (a)-->(b) WHERE a.i = 2 RETURN a.i, b.i",
                "1, null; 2, 3; 3, null",
            ),
            (
                "MATCH (a:N) OPTIONAL MATCH (a)-->(b) WITH a, b WHERE b.i = 2 RETURN a.i",
                "1",
            ),
            (
                "MATCH p = shortestPath(({i: 1})-[r*]->({i: 3})) WITH p WHERE length(p) = 2 RETURN p",
                "",
            ),
        ],
    );
}

#[test]
fn a_condition_sees_one_value_of_each_group() {
    let store = graph("CREATE (:N {v: 1}), (:N {v: 1.0}), (:M)");
    let groups = "MATCH (a:N), (:M) WITH a.v AS v, count(*) AS rows WHERE";
    assert_answers(
        &store,
        &[
            (&format!("{groups} toString(v) = '1' RETURN rows"), "2"),
            (&format!("{groups} v IS :: FLOAT RETURN rows"), ""),
            (&format!("{groups} v = 1.0 RETURN rows"), "2"),
            (
                "MATCH (a:N), (m:M) WITH m, a.v = 1 AND m:M AS both, count(*) AS rows WHERE a.v = 1 AND m:M RETURN rows",
                "2",
            ),
        ],
    );
}

#[test]
fn many_deferred_conditions_are_one_operator() {
    let conditions = "a.i + 1 > 0 AND ".repeat(500);
    let text = format!("MATCH (a:N) WHERE {conditions} true WITH a WHERE a.i = 1 RETURN a.i");
    assert_answers(&graph("CREATE (:N {i: 1}), (:N {i: 2})"), &[(&text, "1")]);
}

#[test]
fn a_moved_condition_adds_no_error_and_keeps_its_own() {
    let store = graph(
        "CREATE (:A)-[:R]->(:B {x: 1, k: 1}), (:B {x: 0, k: 1}) FOREACH (i IN range(1, 300) | CREATE (:B {x: 1}))
         FOREACH (i IN range(1, 60) | CREATE (:A)-[:R]->(:B {x: 1}))",
    );
    assert_answers(
        &store,
        &[
            (
                "MATCH (b:B) WITH b MATCH (b)<-[:R]-() WITH b WHERE 1 / b.x = 1 RETURN count(*)",
                "61",
            ),
            (
                "MATCH (b:B), (a:A) WITH a, b WHERE 1 / b.x = 1 RETURN b.x",
                "DivisionByZero",
            ),
            ("MATCH (b:B), (:None) WITH b WHERE b.x = 1 / 0 RETURN b", ""),
            (
                "MATCH (b:B), (:None) WITH b WHERE b.x IN $one AND b.x RETURN b",
                "",
            ),
            // The lookup of `k` makes `b` the start, where the other condition meets a node without a relationship.
            (
                "MATCH (a:A)-[:R]->(b:B) WHERE 1 / b.x = 1 WITH b WHERE b.k = 1 RETURN b.x",
                "1",
            ),
            (
                "MATCH (:A)-[r]->(b {k: 1}) DELETE r, b WITH b MATCH (c:B) UNWIND [] AS i WITH * WHERE c.x = b.x RETURN c",
                "",
            ),
        ],
    );
}

#[test]
fn a_subquery_that_is_planned_twice_keeps_its_condition() {
    let store = graph("CREATE (:P:Admin), (:P), (:P)");
    let merge = "MERGE (:Total {n: COUNT { MATCH (p:P) WITH p WHERE p:Admin RETURN p }})";
    for _ in 0..2 {
        crate::support::write(&store, merge);
    }
    assert_answers(&store, &[("MATCH (t:Total) RETURN t.n", "1")]);
}

#[test]
fn a_moved_condition_reads_the_name_that_hides_an_outer_one() {
    let store = graph("CREATE (:A {x: 2}), (:B {address: {x: 1}})");
    let text = "MATCH (n:A) WITH n, n.x AS k
        WHERE EXISTS { CALL () { MATCH (m:B) WITH m.address AS n WHERE n.x = 1 RETURN 1 AS one } RETURN one }
        RETURN k";
    assert_answers(&store, &[(text, "2")]);
}
