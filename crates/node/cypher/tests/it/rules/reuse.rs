//! Nested plans run once for each distinct value that they read.

use super::{assert_answers, assert_no_cliff, people};
use crate::support::{attempt, graph, lines, options, write};

#[test]
fn what_does_not_depend_on_the_row_runs_once() {
    let by_city =
        "MATCH (c:City) WITH c, COUNT { (c)<-[:IN]-(:P) } AS n MATCH (c)<-[:IN]-(p) RETURN sum(n)";
    assert_no_cliff(&[
        (
            "MATCH (hub:City {id: 1}), (p:P) RETURN sum(COUNT { (hub)<-[:IN]-(:P) })",
            "MATCH (hub:City {id: 1}) WITH COUNT { (hub)<-[:IN]-(:P) } AS n MATCH (p:P) RETURN sum(n)",
        ),
        (
            "MATCH (p:P)-[:IN]->(c) RETURN sum(COUNT { (c)<-[:IN]-(:P) })",
            by_city,
        ),
        (
            "MATCH (p:P)-[:IN]->(c) RETURN sum(size([(c)<-[:IN]-(q:P) WHERE q.n < 30 | q.n]))",
            "MATCH (c:City) WITH c, [(c)<-[:IN]-(q:P) WHERE q.n < 30 | q.n] AS l MATCH (c)<-[:IN]-(p:P) RETURN sum(size(l))",
        ),
        (
            "MATCH (p:P)-[:IN]->(c) CALL (c) { MATCH (c)<-[:IN]-(q:P) RETURN count(q) AS n } RETURN sum(n)",
            by_city,
        ),
        (
            "MATCH (p:P) WHERE NOT EXISTS { (q:P) WHERE q.n + 1 = 0 } RETURN count(*)",
            "WITH 1 AS one WHERE NOT EXISTS { (q:P) WHERE q.n + 1 = 0 } MATCH (p:P) RETURN count(p.n)",
        ),
        (
            "UNWIND range(1, 300) AS i CALL () { MATCH (p:P) RETURN p.n AS n ORDER BY n DESC LIMIT 50 } RETURN sum(n)",
            "CALL () { MATCH (p:P) RETURN p.n AS n ORDER BY n DESC LIMIT 50 } UNWIND range(1, 300) AS i RETURN sum(n)",
        ),
        (
            "MATCH (p:P) OPTIONAL MATCH (q:P) WHERE q.name ENDS WITH 'p7' RETURN sum(q.n)",
            "OPTIONAL MATCH (q:P) WHERE q.name ENDS WITH 'p7' MATCH (p:P) RETURN sum(q.n)",
        ),
    ]);
}

#[test]
fn a_subquery_sees_every_write() {
    let store = people(100);
    let count = "COUNT { (p:P) WHERE p.n + 0 >= 0 }";
    let each = "UNWIND [1, 2, 3] AS i CALL (i)";
    for write in ["SET q.n = -1", "REMOVE q:P", "DETACH DELETE q"] {
        let text =
            format!("{each} {{ MATCH (q:P {{n: i}}) {write} RETURN {count} AS n }} RETURN n");
        assert_answers(&store, &[(&text, "97; 98; 99")]);
    }
    assert_answers(
        &store,
        &[
            (
                &format!("UNWIND [1, 2] AS i CREATE (q:P {{n: {count}}}) RETURN q.n"),
                "100; 101",
            ),
            (
                &format!(
                    "{each} {{ CALL () {{ RETURN {count} AS n }} CREATE (:P {{n: 0}}) RETURN n }} RETURN n"
                ),
                "100; 101; 102",
            ),
        ],
    );
    // The second batch is rolled back after it has counted.
    let text = format!(
        "{each} {{ FOREACH (j IN CASE WHEN i < 3 THEN [1] END | CREATE (:P {{n: 0}})) WITH {count} AS n RETURN n + 0 / (i - 2) AS m }}
         IN TRANSACTIONS OF 1 ROWS ON ERROR CONTINUE RETURN m"
    );
    assert_eq!(lines(&write(&store, &text)), ["101", "null", "101"]);
}

#[test]
fn only_the_same_inputs_share_a_result() {
    let slow = "MATCH (p:P) WITH max(p.n) AS most";
    assert_answers(
        &people(100),
        &[
            (
                &format!(
                    "UNWIND [1, 1.0, 0.0, -0.0, [1], [1.0], null, 1] AS x CALL (x) {{ {slow} RETURN [x] AS y }} RETURN y"
                ),
                "[-0.0]; [0.0]; [1.0]; [1]; [1]; [[1.0]]; [[1]]; [null]",
            ),
            (
                &format!("RETURN [x IN [1, 2, 1] | COLLECT {{ {slow} RETURN x + most }}]"),
                "[[100], [101], [100]]",
            ),
            (
                &format!(
                    "UNWIND range(1, 5) AS i CALL () {{ {slow} RETURN rand() AS r }} RETURN count(DISTINCT r)"
                ),
                "5",
            ),
            (
                &format!(
                    "UNWIND range(1, 5) AS i RETURN count(DISTINCT COLLECT {{ {slow} RETURN randomUUID() }})"
                ),
                "5",
            ),
        ],
    );
}

#[test]
fn a_plan_runs_no_further_than_its_consumer_wants() {
    let rows =
        "CALL () { MATCH (p:P) WITH max(p.n) AS most UNWIND [1, 2, 0] AS x RETURN x, 2 / x AS y }";
    assert_answers(
        &people(100),
        &[
            (
                &format!(
                    "UNWIND [1, 2] AS n CALL (n) {{ {rows} WITH x WHERE x = n RETURN x LIMIT 1 }} RETURN x"
                ),
                "1; 2",
            ),
            (&format!("UNWIND [] AS n {rows} RETURN x"), ""),
        ],
    );
}

#[test]
fn kept_results_stay_within_the_memory_limit() {
    let (store, mut options) = (graph("CREATE ()"), options());
    options.limits.memory_bytes_max = 100_000;
    for (text, expected) in [
        (
            "UNWIND range(1, 1000) AS i RETURN sum(size(COLLECT { UNWIND range(1, 50) AS j RETURN i }))",
            "50000",
        ),
        (
            "UNWIND [1, 2, 3] AS i CALL () { UNWIND range(1, 40000) AS j WITH j WHERE j % 5 = 0 RETURN j } RETURN count(j)",
            "24000",
        ),
    ] {
        assert_eq!(
            lines(&attempt(&store, text, &options).expect(text)),
            [expected]
        );
    }
}
