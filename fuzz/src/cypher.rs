//! Cypher statements, through the parser and the checks that precede execution.

use engram_cypher::{Error, prepare};

pub fn seeds() -> Vec<Vec<u8>> {
    let statements = [
        "MATCH p = (a:A|B {x: $x})<-[r:R*1..3]-(b WHERE b.x IS NOT NULL) WHERE NOT (a)-->(b) RETURN DISTINCT a.x AS x, count(*) + 1 ORDER BY x DESC SKIP 1 LIMIT $n",
        r"RETURN [x IN [1, -2.5e3, 0x1f] WHERE x % 2 = 0 | x ^ 2][..1], {a: 'grün\u00e9\n'}.a STARTS WITH 'g' AS `a``b` // c",
        "MATCH (a) ((b)-[r]->(c) WHERE b.x < c.x){1,3} (d:!(A&%)) RETURN a {.*, n: COUNT { (a)--() }}, [(a)-->(e) | e.x], shortestPath((a)-[*]-(d))",
        "UNWIND $rows AS row CALL (row) { MERGE (n:$(row.label) {id: row.id}) ON CREATE SET n += row, n:B REMOVE n.x } IN TRANSACTIONS OF 10 ROWS",
        "OPTIONAL MATCH (a) WITH *, CASE WHEN a.x IS :: LIST<INT> THEN reduce(s = 0, x IN a.x | s + x) END AS s FOREACH (x IN [s] | CREATE (a)-[:R]->()) DETACH DELETE a",
        "EXPLAIN CALL db.labels() YIELD label CALL { WITH label RETURN toUpper(label) AS x UNION ALL RETURN 1 AS x } RETURN any(y IN collect(x) WHERE y =~ 'a')",
        "CREATE FULLTEXT INDEX names IF NOT EXISTS FOR (n:A|B) ON EACH [n.a, n.b] OPTIONS {indexConfig: $config}",
        "CREATE CONSTRAINT FOR (n:A) REQUIRE (n.a, n.b) IS UNIQUE;",
        "USE films LOAD CSV WITH HEADERS FROM 'file:///a.csv' AS row FIELDTERMINATOR ';' CALL (row) { INSERT (:A&B {n: trim(BOTH 'x' FROM row.n)}) } IN 2 CONCURRENT TRANSACTIONS ON ERROR BREAK REPORT STATUS AS s RETURN s, linenumber()",
        "MATCH SHORTEST 2 GROUPS (p = (a)-[:R]->+(b) WHERE length(p) > 1) RETURN normalize(a.n, NFKC) IS NOT NFD NORMALIZED",
        "CREATE CONSTRAINT c FOR ()-[r:R]-() REQUIRE r.a IS :: STRING | LIST<INTEGER NOT NULL>",
        "SHOW NODE KEY CONSTRAINTS YIELD createStatement",
        "SHOW VECTOR INDEXES YIELD name AS n, type WHERE type <> 'TEXT' RETURN n /* c */",
    ];
    statements.map(|text| text.as_bytes().to_vec()).into()
}

/// A line of comment before the statement must change nothing but the line of an error.
pub fn check(input: &[u8]) -> bool {
    let text = String::from_utf8_lossy(input);
    let outcome = |text: &str, first_line: u32| {
        let place = |error: &Error| error.position().map(|at| (at.line - first_line, at.column));
        prepare(text, &[])
            .map(|statement| statement.writes())
            .map_err(|error| (error.message().to_owned(), place(&error)))
    };
    let plain = outcome(&text, 1);
    assert_eq!(plain, outcome(&format!("// é\n{text}"), 2));
    plain.is_ok()
}
