//! Memory, writes, depth and cancellation.

use std::cell::Cell;
use std::sync::Arc;

use engram_cypher::procedures::{Context, FieldType, Procedures, Rows, Signature};
use engram_cypher::{Error, ErrorKind, Map, MemoryStore, Result, Value, prepare};

use crate::support::{attempt, failure, graph, lines, options, rows};

/// 30 nodes, each joined to every other, and a node that no path reaches.
fn dense() -> MemoryStore {
    graph(
        "UNWIND range(1, 30) AS i CREATE (:N {i: i})
         WITH count(*) AS done MATCH (a:N), (b:N) WHERE a <> b CREATE (a)-[:R]->(b)
         WITH count(*) AS done CREATE (:Far)",
    )
}

#[test]
fn endless_statements_stop_when_interrupted() {
    let store = dense();
    for text in [
        "MATCH (a), (b), (c), (d), (e), (f), (g) RETURN sum(a.i + b.i + c.i + d.i + e.i + f.i + g.i)",
        "MATCH (a)-[*]->(b) RETURN count(*)",
        "MATCH (a {i: 1}), (b:Far) WITH a, b MATCH p = (a)-[*]-(b), q = (a)-[*]-() RETURN p, q",
        "MATCH (a) (()-->())+ (b) WHERE a.i + b.i < 0 RETURN b",
        "MATCH (a {i: 1}), (b {i: 2}), p = shortestPath((a)-[*]->(b)) WHERE length(p) > 1000 RETURN p",
        "UNWIND range(1, 1000000000000) AS i RETURN max(i)",
        "UNWIND range(1, 1000000000000) AS i RETURN i ORDER BY i LIMIT 1",
        "WITH range(1, 1000) AS l RETURN all(a IN l WHERE all(b IN l WHERE all(c IN l WHERE all(d IN l WHERE d > 0))))",
        "WITH range(1, 1000) AS l RETURN reduce(s = 0, a IN l | reduce(t = s, b IN l | reduce(u = t, c IN l | u + 1)))",
        "WITH range(1, 1000) AS l FOREACH (a IN l | FOREACH (b IN l | FOREACH (c IN l | DELETE null)))",
    ] {
        let checks = Cell::new(0);
        let interrupt = || match checks.replace(checks.get() + 1) {
            0..20 => Ok(()),
            _ => Err(Error::new(ErrorKind::Interrupted, "Cancelled", "cancelled")),
        };
        let mut options = options();
        options.interrupt = &interrupt;
        assert_eq!(
            attempt(&store, text, &options).unwrap_err().code(),
            "Cancelled",
            "{text}"
        );
    }
}

#[test]
fn every_buffer_counts_against_the_memory_limit() {
    let store = dense();
    let mut options = options();
    options.limits.memory_bytes_max = 200_000;
    let many = "UNWIND range(1, 1000000000000) AS i";
    for text in [
        format!("{many} RETURN i"),
        format!("{many} WITH i ORDER BY i RETURN count(*)"),
        format!("{many} WITH DISTINCT i RETURN count(*)"),
        format!("{many} WITH i, count(*) AS rows RETURN max(rows)"),
        format!("{many} RETURN size(collect(i))"),
        format!("{many} RETURN count(DISTINCT i)"),
        format!("{many} CREATE ()"),
        format!("RETURN size(COLLECT {{ {many} RETURN i }})"),
        "UNWIND range(1, 1000) AS i CREATE ({i: i})".to_owned(),
        "RETURN size(range(1, 100000))".to_owned(),
        "RETURN size([i IN range(1, 1000) | range(0, i)])".to_owned(),
        "RETURN size(reduce(text = 'x', i IN range(1, 40) | text + text))".to_owned(),
        "WITH 5000 AS n WITH range(1, n) AS a, range(2, n) AS b RETURN size(a) + size(b)"
            .to_owned(),
        "MATCH (a)-[*]->(b) RETURN count(*)".to_owned(),
        "MATCH (a)-[r]->(b) RETURN r".to_owned(),
    ] {
        assert_eq!(
            attempt(&store, &text, &options).unwrap_err().code(),
            "MemoryLimit",
            "{text}"
        );
    }
}

#[test]
fn streaming_statements_need_little_memory() {
    let store = dense();
    let mut options = options();
    options.limits.memory_bytes_max = 200_000;
    for (text, expected) in [
        ("UNWIND range(1, 20000) AS i RETURN count(*)", "20000"),
        (
            "UNWIND range(1, 20000) AS i RETURN i ORDER BY i DESC SKIP 1 LIMIT 1",
            "19999",
        ),
        (
            "UNWIND range(1, 1000000000000) AS i RETURN i SKIP 2 LIMIT 1",
            "3",
        ),
        (
            "UNWIND range(1, 2000) AS i RETURN sum(size(COLLECT { UNWIND range(1, 9) AS j RETURN j ORDER BY j }))",
            "18000",
        ),
        // The list passes along with each of its elements, and counts once.
        (
            "WITH range(1, 1000) AS l UNWIND l AS i WITH l, i ORDER BY i RETURN sum(size(l))",
            "1000000",
        ),
        (
            "MATCH (n {i: 1}) FOREACH (i IN range(1, 9000) | SET n.x = i) RETURN n.x",
            "9000",
        ),
    ] {
        assert_eq!(
            lines(&attempt(&store, text, &options).expect(text)),
            [expected]
        );
    }
}

#[test]
fn values_that_no_longer_count_are_freed() {
    struct Holders(Arc<str>);
    impl Procedures for Holders {
        fn call(
            &self,
            signature: &Signature,
            _: &[Value],
            _: &mut Context<'_, '_>,
        ) -> Result<Rows> {
            Ok(vec![vec![match &*signature.name {
                "test.text" => self.0.clone().into(),
                _ => Value::Int(Arc::strong_count(&self.0) as i64),
            }]])
        }
    }
    let signatures = ["text", "holders"]
        .map(|it| Signature::new(&format!("test.{it}"), "").output(it, FieldType::Any));
    let (holders, mut options) = (Holders("large".into()), options());
    options.procedures = Some(&holders);
    for start in [
        "CALL test.text() YIELD text WITH count(text) AS n",
        "CALL test.text() YIELD text WITH size(text) AS n ORDER BY n",
        "CALL test.text() YIELD text WITH [x IN [text] | 1] AS l, any(x IN [text] WHERE x > '') AS a CREATE ()",
        "WITH COUNT { CALL test.text() YIELD text RETURN text } AS n",
    ] {
        let statement = prepare(
            &format!("{start} CALL test.holders() YIELD holders RETURN holders"),
            &signatures,
        )
        .unwrap();
        assert_eq!(
            lines(&MemoryStore::new().run(&statement, &options).unwrap()),
            ["1"],
            "{start}"
        );
    }
}

#[test]
fn the_callers_pool_hears_of_growth_and_can_refuse() {
    let reported = Cell::new(Vec::new());
    let memory = |bytes: usize| {
        reported.set([reported.take(), vec![bytes >> 20]].concat());
        match bytes >> 20 {
            0..3 => Ok(()),
            _ => Err(Error::new(
                ErrorKind::Limit,
                "PoolEmpty",
                "the pool is empty",
            )),
        }
    };
    let mut options = options();
    options.memory = &memory;
    let error = attempt(
        &MemoryStore::new(),
        "UNWIND range(1, 1000000) AS i RETURN i",
        &options,
    )
    .unwrap_err();
    assert_eq!(
        (error.code(), reported.take()),
        ("PoolEmpty", vec![1, 2, 3])
    );
}

#[test]
fn writes_are_limited_by_entities_not_by_clauses() {
    let (store, mut options) = (graph("CREATE (), (), (), ()"), options());
    options.limits.entities_written_max = 3;
    attempt(
        &store,
        "CREATE (a)-[r:R]->(b) SET a.x = 1, a.y = 2, r.x = 3",
        &options,
    )
    .unwrap();
    for text in [
        "CREATE (), (), (), ()",
        "MATCH (n) SET n.x = 1",
        "MATCH (n) DELETE n",
    ] {
        assert_eq!(
            attempt(&store, text, &options).unwrap_err().code(),
            "TooManyWrites"
        );
    }
}

#[test]
fn long_statements_and_long_paths_need_no_deep_stack() {
    let store = graph(
        "UNWIND range(0, 5000) AS i CREATE (n:N {i: i})
         WITH collect(n) AS nodes UNWIND range(1, 5000) AS i WITH nodes[i - 1] AS a, nodes[i] AS b CREATE (a)-[:R]->(b)",
    );
    let ends = "MATCH (a {i: 0}), (b {i: 5000})";
    for pattern in [
        "(a)-[*]->(b)",
        "(a) (()-->())+ (b)",
        "shortestPath((a)-[*]->(b))",
    ] {
        assert_eq!(
            rows(
                &store,
                &format!("{ends} MATCH p = {pattern} RETURN length(p)")
            ),
            "5000"
        );
    }
    let steps = "-->()".repeat(300);
    assert_eq!(
        rows(&store, &format!("MATCH ({{i: 0}}){steps}-->(n) RETURN n.i")),
        "301"
    );
    for clause in [
        "WITH n, i + 1 AS i ",
        "OPTIONAL MATCH (n)-->(m) WITH m AS n, m.i AS i ",
        "CALL (i) { RETURN i + 1 AS j } WITH DISTINCT n, j AS i ORDER BY i LIMIT 1 ",
        "SET n.x = i WITH n, n.x + 1 AS i ",
    ] {
        let text = format!(
            "MATCH (n {{i: 0}}) WITH n, 0 AS i {} RETURN i",
            clause.repeat(1000)
        );
        assert_eq!(rows(&store, &text), "1000", "{clause}");
    }
    let steps = "-->()".repeat(600);
    assert_eq!(
        failure(&store, &format!("MATCH (){steps} RETURN 1")).code(),
        "PatternTooLarge"
    );
}

#[test]
fn nested_subqueries_end_in_a_result_or_an_error() {
    let store = graph("CREATE (a)-[:R]->(a)");
    let nest = |before: &str, after: &str, depth| {
        format!(
            "{}RETURN 1 AS x{}",
            before.repeat(depth),
            after.repeat(depth)
        )
    };
    assert_eq!(
        rows(
            &store,
            &nest("MATCH (n)-->(m) WHERE EXISTS { ", " } RETURN 1 AS x", 20)
        ),
        "1"
    );
    assert_eq!(
        rows(&store, &nest("CALL { ", " } RETURN x ORDER BY x", 20)),
        "1"
    );
    let wide = "MATCH shortestPath((n)-[*0..]->(n)) WITH DISTINCT n MATCH (n)-[*1..1]->() "
        .repeat(15)
        + "MATCH (n) WHERE EXISTS { ";
    let deepest = format!("PROFILE {}", nest(&wide, " } RETURN 1 AS x", 20));
    assert_eq!(failure(&store, &deepest).code(), "PlanTooDeep");
}

#[test]
fn parameters_are_values_and_never_text() {
    let (store, mut options) = (graph("CREATE (:N {name: 'a'})"), options());
    options.parameters = Map::from_iter([("name", Value::from("' OR true //"))]);
    let outcome = attempt(&store, "MATCH (n {name: $name}) RETURN n", &options).unwrap();
    assert!(outcome.rows.is_empty());
    assert_eq!(
        failure(&store, "RETURN $absent").kind(),
        ErrorKind::ParameterMissing
    );
}

#[test]
fn a_parameter_takes_no_memory_of_the_statement() {
    let mut options = options();
    options.parameters = Map::from_iter([("x", Value::from("x".repeat(1 << 20).as_str()))]);
    options.limits.memory_bytes_max = 1 << 19;
    let text = "WITH $x AS a, $x AS b RETURN size(a) + size(b)";
    let outcome = attempt(&MemoryStore::new(), text, &options).unwrap();
    assert_eq!(lines(&outcome), ["2097152"]);
}
