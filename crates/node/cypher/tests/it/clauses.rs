//! Neo4j 5's additions to openCypher, and the cases at which an optimisation could change an answer.

use engram_cypher::MemoryStore;

use crate::support::{Observed, failure, graph, rows};

/// 1 -> 2 -> 3, and 1 -> 3.
fn triangle() -> MemoryStore {
    graph(
        "CREATE (a:A {i: 1})-[:R {w: 1}]->(b:A:B {i: 2})-[:R {w: 2}]->(c:C {i: 3}), (a)-[:S {w: 9}]->(c)",
    )
}

/// Runs each statement with and without prefetching.
#[track_caller]
fn check(cases: &[(&str, &str)]) {
    let store = triangle();
    let mut remote = Observed::new(&store);
    remote.is_remote = true;
    for (text, expected) in cases {
        assert_eq!(rows(&store, text), *expected, "{text}");
        assert_eq!(rows(&remote, text), *expected, "{text}, prefetching");
    }
}

#[test]
fn null_belongs_to_a_type_unless_it_is_excluded() {
    check(&[
        (
            "RETURN null IS :: NULL, null IS :: ANY, null IS :: LIST<INT>, [null] IS :: LIST<INT>",
            "true, true, true, true",
        ),
        (
            "RETURN null IS :: NOTHING, null IS :: ANY NOT NULL, [null] IS :: LIST<INT NOT NULL>",
            "false, false, false",
        ),
    ]);
}

#[test]
fn call_subqueries() {
    check(&[
        (
            "MATCH (n:A) CALL (n) { MATCH (n)-->(m) RETURN m ORDER BY m.i DESC LIMIT 1 } RETURN n.i, m.i",
            "1, 3; 2, 3",
        ),
        (
            "MATCH (n) CALL { WITH n MATCH (n)-->(m) RETURN count(m) AS c } RETURN n.i, c",
            "1, 2; 2, 1; 3, 0",
        ),
        (
            "MATCH (n:C) CALL { MATCH (n) RETURN count(n) AS c } RETURN n.i, c",
            "3, 3",
        ),
        (
            "MATCH (n:B) CALL (*) { WITH 1 AS one WITH count(*) AS c RETURN n.i + c AS s } RETURN s",
            "3",
        ),
        (
            "MATCH (n:C) OPTIONAL CALL (n) { MATCH (n)-->() RETURN n AS m } RETURN n.i, m",
            "3, null",
        ),
        (
            "UNWIND [1, 2] AS x CALL (x) { RETURN x AS y UNION RETURN 2 AS y } RETURN x, y",
            "1, 1; 1, 2; 2, 2",
        ),
        (
            "UNWIND [1, 2] AS x CALL (x) { UNWIND [x, 5] AS y RETURN * LIMIT 1 } RETURN x, y",
            "1, 1; 2, 2",
        ),
        (
            "UNWIND [1, 2] AS x CALL () { UNWIND [1, 2] AS y CREATE (:N) } MATCH (n:N) RETURN count(*)",
            "8",
        ),
        (
            "UNWIND [1, 2] AS x CALL () { MATCH (n:C) SET n.i = n.i + 1 RETURN n, n.i AS i } RETURN i, n.i",
            "4, 5; 5, 5",
        ),
        (
            "RETURN 1 AS a, 2 AS b UNION ALL RETURN 4 AS b, 3 AS a",
            "1, 2; 3, 4",
        ),
        ("MATCH (n) FINISH", ""),
    ]);
}

#[test]
fn subqueries_in_expressions() {
    check(&[
        (
            "MATCH (n) RETURN COUNT { (n)--() }, EXISTS { (n)-[:S]-() }",
            "2, true; 2, false; 2, true",
        ),
        (
            "MATCH (n {i: 1}) RETURN COLLECT { MATCH (n)-->(m) RETURN m.i ORDER BY m.i DESC }",
            "[3, 2]",
        ),
        (
            "MATCH (n:A) RETURN n.i, count(*) + COUNT { MATCH (m) WITH count(*) AS c WHERE c = 3 RETURN c }",
            "1, 2; 2, 2",
        ),
        (
            "MATCH (n) RETURN n.i ORDER BY COUNT { (n)<--() } DESC LIMIT 2",
            "3; 2",
        ),
        (
            "MATCH (a {i: 1}), (c:C) RETURN length(shortestPath((a)-[*]->(c))), shortestPath((c)-[*]->(a))",
            "1, null",
        ),
    ]);
}

#[test]
fn label_expressions_and_dynamic_names() {
    check(&[
        ("MATCH (n:(A|C)&!B) RETURN n.i", "1; 3"),
        ("MATCH (n) WHERE n:A OR n:C RETURN count(*)", "3"),
        ("MATCH ()-[r:!R]->() RETURN r.w", "9"),
        ("UNWIND ['B', 'C'] AS l MATCH (n:$(l)) RETURN n.i", "2; 3"),
        ("MATCH (n:$any(['B', 'C'])) RETURN n.i", "2; 3"),
        (
            "WITH 'T' AS t CREATE (n:$([t, 'U']))-[r:$(t)]->() SET n[t] = 1 REMOVE n:$(t) RETURN n, r, n.T",
            "(U), [T], 1",
        ),
        (
            "MATCH (n:B) RETURN n {x: 1, i: 0, .*}, n {.i, .absent} AS m",
            "{i: 0, x: 1}, {absent: null, i: 2}",
        ),
        (
            "RETURN 1 IS :: INTEGER | STRING, null IS :: INTEGER NOT NULL, [1] IS :: LIST<FLOAT>",
            "true, false, false",
        ),
    ]);
    assert_eq!(
        failure(&triangle(), "WITH '' AS l CREATE (:$(l))").code(),
        "InvalidArgumentValue"
    );
}

#[test]
fn repeated_patterns() {
    check(&[
        (
            "MATCH ((x)-[r]->(y) WHERE r.w < 5){2} (:C) RETURN [n IN x | n.i], [n IN y | n.i]",
            "[1, 2], [2, 3]",
        ),
        (
            "MATCH p = ({i: 1}) ((x)-->()-->(z))+ RETURN [n IN nodes(p) | n.i]",
            "[1, 2, 3]",
        ),
        ("MATCH (a {i: 1})-[r WHERE r.w > a.i]->+(b) RETURN b.i", "3"),
        (
            "MATCH (a)-[*1..2 {w: b.i - 1}]->(b) RETURN a.i, b.i ORDER BY a.i",
            "1, 2; 2, 3",
        ),
        (
            "MATCH p = (a {i: 1})-[*]->(b) WHERE none(n IN nodes(p) WHERE n:B) RETURN length(p)",
            "1",
        ),
        (
            "MATCH p = shortestPath(({i: 1})-[*]->({i: 3})) WHERE length(p) > 1 RETURN length(p)",
            "2",
        ),
        (
            "MATCH p = ANY SHORTEST ({i: 1})-->+({i: 3}) WHERE length(p) > 1 RETURN length(p)",
            "",
        ),
        (
            "MATCH (a:B), p = shortestPath((a)-[*0..]-(a)) RETURN length(p)",
            "0",
        ),
        (
            "MATCH (a:B), p = shortestPath((a)-[*0..]-(a)) WHERE length(p) > 0 RETURN length(p)",
            "3",
        ),
        ("MATCH p = ANY SHORTEST (a:B)--+(a) RETURN length(p)", "3"),
        ("MATCH p = ANY SHORTEST (a:B)-->+(a) RETURN length(p)", ""),
    ]);
    let error = failure(
        &triangle(),
        "MATCH (a:B), p = shortestPath((a)-[*]-(a)) RETURN p",
    );
    assert_eq!(error.code(), "ShortestPathCommonEndNodes");
}

#[test]
fn lookups_return_what_a_scan_would() {
    check(&[
        (
            "MATCH (a:B) MATCH (n) WHERE n IN [a, null, a, 1] RETURN n.i",
            "2",
        ),
        (
            "MATCH (a:B) WITH id(a) AS id MATCH (n) WHERE id(n) IN [id, toFloat(id), id + 0.5] RETURN n.i",
            "2",
        ),
        (
            "MATCH (a:B) WITH elementId(a) AS id MATCH (n:C) WHERE elementId(n) = id RETURN n.i",
            "",
        ),
        (
            "MATCH ()-[s:S]->() WITH elementId(s) AS id MATCH (a)-[r]-(b) WHERE elementId(r) = id RETURN a.i, b.i",
            "1, 3; 3, 1",
        ),
        (
            "MATCH (n) WHERE n.i = 1 OR (n.i = 3 AND n:A) OR n.i = null RETURN n.i",
            "1",
        ),
        ("MATCH (n) WHERE 1 < n.i <= 3 AND n.i < 3 RETURN n.i", "2"),
        ("MATCH (n) WHERE n.i IN null RETURN n.i", ""),
        (
            "WITH range(1, 20) + [null] AS l UNWIND range(1, 21) AS i WITH i IN l AS found RETURN count(found)",
            "20",
        ),
    ]);
}

#[test]
fn order_and_limit() {
    check(&[
        (
            "UNWIND range(1, 200) AS i RETURN i ORDER BY i % 2 SKIP 1 LIMIT 3",
            "4; 6; 8",
        ),
        (
            "UNWIND [1, 2] AS a WITH -a AS a ORDER BY -a RETURN a",
            "-1; -2",
        ),
        (
            "MATCH (n) WITH n.i AS i ORDER BY n.i DESC LIMIT 2 WHERE n:A RETURN i",
            "2",
        ),
        (
            "MATCH (n) RETURN DISTINCT n.i % 2 AS odd ORDER BY n.i % 2",
            "0; 1",
        ),
        ("MATCH (n) RETURN n ORDER BY n DESC", "(C); (A:B); (A)"),
        ("UNWIND range(3, -3, -3) AS i RETURN i", "3; 0; -3"),
    ]);
}

#[test]
fn reads_finish_before_writes() {
    check(&[
        (
            "MATCH (n) CREATE () WITH count(*) AS before MATCH (m) RETURN before, count(m)",
            "3, 6",
        ),
        (
            "UNWIND [1, 2] AS x MATCH (n {i: x}) SET n.i = x + 1 RETURN n.i",
            "2; 3",
        ),
        (
            "UNWIND [1, 2] AS x CREATE (:N) CREATE (m {seen: COUNT { (:N) }}) RETURN m.seen",
            "2; 2",
        ),
        (
            "UNWIND [1, 2] AS x CREATE (:N) WITH x LIMIT 1 MATCH (n:N) RETURN count(n)",
            "2",
        ),
        (
            "MATCH (n:C) FOREACH (x IN [1, 2] | SET n.i = n.i * 2 SET n.i = n.i + x) RETURN n.i",
            "16",
        ),
        (
            "UNWIND [1, 2] AS x MERGE (n:N {id: randomUUID()}) RETURN count(DISTINCT n.id)",
            "2",
        ),
        (
            "RETURN size(reduce(l = [], x IN range(1, 5) | l + x)), reduce(l = [1], x IN [1, 2] | l + l)",
            "5, [1, 1, 1, 1]",
        ),
    ]);
}
