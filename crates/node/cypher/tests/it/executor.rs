//! The size of batches changes no row, no order and no error.

use std::cell::Cell;

use engram_cypher::{Error, ErrorKind, MemoryStore};

use crate::support::{Random, attempt, graph, lines, options};

/// Each takes the node `n` and the value `x`, and leaves them for the next. Some fail for a few values of `x`.
const CLAUSES: [&str; 26] = [
    "MATCH (n)-[:K]->(m) WITH m AS n, x",
    "MATCH (n)-[r]-(m)-[s]-(o) WHERE o.i % 3 = 0 WITH o AS n, r.w + s.w AS x",
    "MATCH (n)-[r:K*1..2]->(m)-->(o) WITH o AS n, size(r) + x AS x",
    "MATCH (n) ((a)-[r:K]->(b:P WHERE b.i % 5 > 0)){1,2} (m) WITH m AS n, size(a) AS x",
    "MATCH (m:P {i: x % 40}) WITH m AS n, n.i AS x",
    "MATCH (m:P) WHERE m.i % 20 = n.i % 20 WITH m AS n, x",
    "MATCH p = (n)-[r]->(m) WITH r, p MATCH (a)-[r]->(b) WITH b AS n, length(p) + a.i AS x",
    "MATCH p = shortestPath((n)-[*0..]->(m:P {i: 3})) WITH n, length(p) AS x",
    "OPTIONAL MATCH (n)-[:L]->(m) WHERE 60 / (m.i - 33) < 5 WITH m AS n, x",
    "UNWIND range(0, n.i % 4) AS y WITH n, x + y AS x",
    "UNWIND [n.name, null, [x]] AS y WITH n, size(y) AS x",
    "WITH n, 1000 / (x - 37) AS x",
    "WITH n, x WHERE 1000 / (x - 29) <> 50",
    "WITH CASE WHEN x = 31 THEN x WHEN x % 2 = 0 THEN n END AS n, x",
    "WITH n, x WHERE EXISTS { (n)-[:L]->(m) WHERE m.i > x }",
    "WITH n, COUNT { (n)--() } + size([(n)-->(m) | m.name]) AS x",
    "WITH DISTINCT n, x % 7 AS x",
    "WITH n, sum(x) AS x",
    "WITH n, count(*) AS x",
    "WITH collect(n) AS all, max(x) AS x UNWIND all AS n WITH n, x + size(all) AS x",
    "WITH n, x ORDER BY x DESC, n.name LIMIT 30",
    "WITH n, x SKIP 3 LIMIT 21",
    "CALL (n) { MATCH (n)<--(m) RETURN m ORDER BY m.i LIMIT 2 } WITH m AS n, x",
    "CALL (n, x) { RETURN x AS y UNION ALL MATCH (n)-->(m) RETURN m.i AS y } WITH n, y AS x",
    "SET n.seen = x WITH n, n.seen AS x",
    "MERGE (m:P {i: coalesce(x % 50, 0)}) WITH m AS n, x",
];

#[test]
fn random_statements_answer_as_with_batches_of_one_row() {
    let store = graph(
        "UNWIND range(0, 39) AS i CREATE (:P {i: i, name: 'p' + toString(i % 9)})
         WITH count(*) AS done MATCH (a:P), (b:P)
         FOREACH (_ IN CASE WHEN (a.i * 7 + b.i * 3) % 19 = 0 THEN [1] END | CREATE (a)-[:K {w: b.i}]->(b))
         FOREACH (_ IN CASE WHEN (a.i + b.i * b.i) % 43 = 0 THEN [1] END | CREATE (a)-[:L {w: a.i}]->(b))",
    );
    let (random, mut failures, mut long_results) = (Random::new(1), 0, 0);
    for _ in 0..600 {
        let clauses = Vec::from_iter((0..=random.below(3)).map(|_| random.pick(&CLAUSES)));
        let limit = random.pick(&["", "", "LIMIT 1", "LIMIT 9", "LIMIT 40"]);
        let text = format!(
            "MATCH (n:P) WITH n, n.i AS x {} RETURN n.name, x {limit}",
            clauses.join(" ")
        );
        let [batched, single] = ["", "CYPHER batches=off "].map(|prefix| {
            let outcome = attempt(&store, &format!("{prefix}{text}"), &options());
            outcome
                .map(|it| lines(&it))
                .map_err(|it| (it.kind(), it.code()))
        });
        assert_eq!(batched, single, "{text}");
        assert!(!matches!(single, Err((ErrorKind::Syntax, _))), "{text}");
        failures += usize::from(single.is_err());
        long_results += usize::from(single.is_ok_and(|it| it.len() > 32));
    }
    assert!(
        failures > 20 && long_results > 100,
        "{failures}, {long_results}"
    );
}

#[test]
fn a_limit_does_not_wait_for_a_row_that_it_does_not_need() {
    let checks = Cell::new(0);
    let interrupt = || match checks.replace(checks.get() + 1) {
        0..20 => Ok(()),
        _ => Err(Error::new(ErrorKind::Interrupted, "Cancelled", "cancelled")),
    };
    let mut options = options();
    options.interrupt = &interrupt;
    let text = "CALL () { UNWIND range(1, 10) AS i RETURN i
            UNION ALL UNWIND range(1, 1000000000000) AS i WITH i WHERE i < 0 RETURN i }
        WITH i * 2 AS j WHERE j > 18 RETURN j LIMIT 1";
    let outcome = attempt(&MemoryStore::new(), text, &options).unwrap();
    assert_eq!(lines(&outcome), ["20"]);
}
