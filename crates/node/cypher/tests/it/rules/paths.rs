//! Paths of which only the ends count are searched, and conditions apply at each step.

use super::{assert_answers, assert_no_cliff};
use crate::support::graph;

#[test]
fn the_ends_of_paths_cost_a_search() {
    let ends = |pattern: &str, condition: &str| {
        format!("MATCH p = (a:P {{n: 7}}){pattern}(b) WHERE {condition} RETURN count(DISTINCT b)")
    };
    let pairs = [
        (
            ends("-[:KNOWS*2..12]-", "true"),
            ends("-[:KNOWS*1..12]-", "true"),
        ),
        (ends("-[:KNOWS*5..]-", "true"), ends("-[:KNOWS*]-", "true")),
        (
            ends("-[:KNOWS*2..]->", "b.n % 9 = 0"),
            ends("-[:KNOWS*]->", "b.n % 9 = 0"),
        ),
        (
            ends(
                "-[:KNOWS*1..12]-",
                "all(r IN relationships(p) WHERE r.w > $one)",
            ),
            ends("-[r:KNOWS*1..12 WHERE r.w > 1]-", "true"),
        ),
        (
            ends(
                "-[rs:KNOWS*2..12]-",
                "none(r IN rs WHERE r.w = 0) AND all(n IN nodes(p) WHERE n:P)",
            ),
            ends("-[r:KNOWS*1..12 WHERE r.w <> 0]-", "true"),
        ),
    ];
    assert_no_cliff(&pairs.each_ref().map(|it| (&*it.0, &*it.1)));
}

#[test]
fn a_condition_on_the_inner_nodes_prunes_the_search_for_a_shortest_path() {
    let shortest = |condition: &str| {
        format!(
            "MATCH (a:P {{n: 7}}), (b:P) WHERE b.n IN [8, 10, 11, 13]
             OPTIONAL MATCH p = shortestPath((a)-[:KNOWS*]-(b)) WHERE {condition} RETURN b.n, length(p)"
        )
    };
    let best = shortest("all(x IN nodes(p) WHERE x = a OR x = b OR x.n % 3 <> 1)");
    assert_no_cliff(&[
        (
            &shortest("all(x IN nodes(p)[1..-1] WHERE x.n % 3 <> 1)"),
            &best,
        ),
        (
            &shortest("none(x IN nodes(p)[1..-1] WHERE x.n % 3 = 1)"),
            &best,
        ),
    ]);
}

#[test]
fn a_search_repeats_no_relationship() {
    // A triangle, and a leaf at one of its corners.
    let store = graph("CREATE (a {i: 0})-[:R]->({i: 1})-[:R]->({i: 2})-[:R]->(a)-[:R]->({i: 3})");
    for (start, pattern, expected) in [
        (0, "-[*2..3]-", "0; 1; 2"),
        (0, "-[*2..]-", "0; 1; 2; 3"),
        (3, "-[*2..3]-", "1; 2"),
        (3, "-[*4..]-", "0"),
        (0, "-[*2..]->", "0; 2; 3"),
        (0, "-[*5..]-", ""),
    ] {
        let text = format!("MATCH ({{i: {start}}}){pattern}(b) RETURN DISTINCT b.i");
        assert_answers(&store, &[(&text, expected)]);
    }
    assert_answers(
        &store,
        &[("MATCH ({i: 3})-[*2..3]-(b) RETURN count(b)", "4")],
    );
}

#[test]
fn steps_are_tested_as_the_whole_path_would_be() {
    let store = graph(
        "CREATE (a {i: 0, v: 0})-[:R]->({i: 1, v: 1})-[:R]->(c {i: 2})-[:R]->({i: 3, v: 1}),
                (a)-[:R]->({i: 4, v: 0})",
    );
    let ends = |start: u8, condition: &str| {
        format!("MATCH p = ({{i: {start}}})-[*0..]->(b) WHERE {condition} RETURN DISTINCT b.i")
    };
    let shortest = |condition: &str| {
        format!(
            "MATCH p = shortestPath(({{i: 0}})-[*]->({{i: 2}})) WHERE {condition} RETURN length(p)"
        )
    };
    assert_answers(
        &store,
        &[
            (&ends(0, "all(n IN nodes(p) WHERE n.v = 1)"), ""),
            (&ends(1, "none(n IN nodes(p) WHERE n.v = 0)"), "1"),
            (&ends(0, "all(n IN nodes(p) WHERE n.v <= b.v)"), "0; 1; 4"),
            (
                &ends(0, "all(n IN nodes(p)[1..-1] WHERE n.v = 1)"),
                "0; 1; 2; 4",
            ),
            (
                &ends(0, "b.i = 1 AND all(n IN nodes(p) WHERE 1 / (4 - n.i) >= 0)"),
                "1",
            ),
            (
                &ends(0, "all(n IN nodes(p) WHERE 1 / (4 - n.i) >= 0)"),
                "DivisionByZero",
            ),
            (
                "MATCH p = ({i: 0})-->()-[*0..]->(b) WHERE all(n IN nodes(p) WHERE n.v = 1) RETURN DISTINCT b",
                "",
            ),
            (
                &shortest("all(n IN nodes(p)[1..-1] WHERE 1 / n.v = 1)"),
                "2",
            ),
            (&shortest("all(n IN nodes(p)[1..] WHERE n.v = 1)"), ""),
            (&shortest("all(n IN nodes(p)[2..-1] WHERE false)"), "2"),
        ],
    );
}

#[test]
fn the_shortest_paths_to_a_free_end_cost_one_search() {
    let result = "RETURN count(*), sum(length(p))";
    let pairs = [
        (
            "SHORTEST 1 (a:P {n: 7})-[:KNOWS]-{2}(b)",
            "SHORTEST 1 (a:P {n: 7})(()-[:KNOWS]-()){2}(b)",
        ),
        (
            "allShortestPaths((b:P)-[:KNOWS*]->(a:P)) WHERE a.name ENDS WITH 'p7' AND a <> b",
            "ALL SHORTEST (b:P)(()-[:KNOWS]->())+(a:P {n: 7}) WHERE a <> b",
        ),
        (
            "shortestPath((a:P {n: 7})-[:KNOWS*]-(b:P))",
            "SHORTEST 1 (a:P {n: 7})(()-[:KNOWS]-())+(b:P) WHERE a <> b",
        ),
    ];
    let pairs = pairs.map(|it| [it.0, it.1].map(|it| format!("MATCH p = {it} {result}")));
    assert_no_cliff(&pairs.each_ref().map(|it| (&*it[0], &*it[1])));
}

#[test]
fn one_search_keeps_later_conditions_and_lists_no_cycle_that_is_ruled_out() {
    let pattern = "MATCH p = ANY SHORTEST (a:P)-[:KNOWS]->+(b:P)";
    assert_no_cliff(&[(
        &format!("{pattern} WITH p, a, b WHERE a.n = 7 AND b.n < 9 RETURN count(p)"),
        &format!("{pattern} WHERE a.n = 7 AND b.n < 9 RETURN count(p)"),
    )]);
    let store = graph(
        "UNWIND range(0, 39) AS n CREATE (:D {n: n})
         WITH count(*) AS done MATCH (a:D), (b:D {n: (a.n + 1) % 40}) CREATE (a)-[:E]->(b), (a)-[:E]->(b)
         WITH count(*) AS done MATCH (a:D {n: 0}) SET a:T FOREACH (n IN range(1, 300) | CREATE (a)-[:E]->(:T))",
    );
    assert_answers(
        &store,
        &[
            (
                "MATCH p = allShortestPaths((a:D {n: 0})-[:E*]->(b:T)) RETURN count(p)",
                "300",
            ),
            (
                "MATCH p = ALL SHORTEST (a:D {n: 0})-[:E]->+(b:T) WHERE a <> b RETURN count(p)",
                "300",
            ),
        ],
    );
}
