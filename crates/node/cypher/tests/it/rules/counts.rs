//! Counts do not list what they count.

use engram_cypher::MemoryStore;

use super::{assert_answers, assert_no_cliff, measure, people};
use crate::support::{Observed, graph, lines, read, write};

/// Each person knows about 24 others, some of them twice, and one knows themselves.
fn crowd() -> MemoryStore {
    let store = people(300);
    write(
        &store,
        "MATCH (a:P) UNWIND range(1, 9) AS d MATCH (b:P {n: (a.n + d * d) % 300}) CREATE (a)-[:KNOWS]->(b)",
    );
    write(
        &store,
        "MATCH (a:P {n: 7}), (b:P {n: 8}) CREATE (a)-[:KNOWS]->(a), (b)-[:KNOWS]->(a)",
    );
    store
}

#[test]
fn a_count_subtracts_the_matches_that_its_row_rules_out() {
    let store = crowd();
    for (pattern, keys) in [
        ("(a:P)-[:KNOWS]-(b)-[:KNOWS]-(c) WHERE a <> c", ""),
        (
            "(a:P)-[:KNOWS]-(b)-[:KNOWS]-(c:P)-[:IN]->() WHERE NOT c = a",
            "b.n % 7,",
        ),
        (
            "(a:P)-[:KNOWS]-(b)-[:KNOWS]-(c)-[:IN]->() WHERE NOT (a)-[:KNOWS]-(c) AND a <> c",
            "",
        ),
        (
            "(a:P)-[:KNOWS]-(b)-[:KNOWS]-(c) WHERE NOT (c)-[:KNOWS]->(a) AND NOT (b)-[:KNOWS]->(c)",
            "b.n % 5,",
        ),
        ("(a:P)-[:KNOWS]-(b) WHERE a <> b", ""),
    ] {
        let [counted, listed] =
            ["count(*)", "sum(1)"].map(|it| format!("MATCH {pattern} RETURN {keys} {it}"));
        let plan = format!("{:?}", read(&store, &format!("EXPLAIN {counted}")).plan);
        assert!(plan.contains(" over ("), "{counted}: {plan}");
        assert_eq!(
            lines(&read(&store, &counted)),
            lines(&read(&store, &listed)),
            "{counted}"
        );
    }
    let work = |text: &str| measure(&Observed::new(&store), text).1;
    let [counted, listed] = ["count(*)", "sum(1)"].map(|it| {
        work(&format!(
            "MATCH (a:P)-[:KNOWS]-(b)-[:KNOWS]-(c)-[:IN]->() WHERE a <> c RETURN {it}"
        ))
    });
    assert!(5 * counted < listed, "{counted} against {listed}");
}

#[test]
fn a_comparison_with_null_rules_out_every_match() {
    let text = "OPTIONAL MATCH (a:Nobody) MATCH (b:P)-[:KNOWS]-(c) WHERE a <> c RETURN count(*)";
    assert_answers(&crowd(), &[(text, "0")]);
}

#[test]
fn a_count_that_is_compared_with_zero_stops_at_its_first_match() {
    let best =
        "MATCH (a:P) WHERE EXISTS { (a)-[:IN]->()<-[:IN]-(b) WHERE b.n <> a.n } RETURN count(*)";
    assert_no_cliff(&[
        (
            "MATCH (a:P) WHERE COUNT { (a)-[:IN]->()<-[:IN]-(b) WHERE b.n <> a.n } > 0 RETURN count(*)",
            best,
        ),
        (
            "MATCH (a:P) WHERE size([(a)-[:IN]->()<-[:IN]-(b) WHERE b.n <> a.n | b]) >= 1 RETURN count(*)",
            best,
        ),
        (
            "MATCH (a:P) WHERE NOT size([(a)-[:IN]->()<-[:IN]-(b) WHERE b.n <> a.n | 1]) = 0 RETURN count(*)",
            best,
        ),
    ]);
}

#[test]
fn counts_of_matches_keep_their_values() {
    let store = graph("CREATE (a:A {n: 1})-[:R]->(), (a)-[:R]->(), (:A {n: 2})");
    assert_answers(
        &store,
        &[
            (
                "MATCH (a:A) RETURN size([(a)-->() | null]), COUNT { (a)-->() } < 1, COUNT { (a)-->() } <> 0",
                "0, true, false; 2, false, true",
            ),
            ("MATCH (a:A) WHERE COUNT { (a)-->() } = 0 RETURN a.n", "2"),
            (
                "OPTIONAL MATCH (a:Nobody) RETURN size([(a)-->(b) | b]), size([(a)-->(b) | b]) <= 0",
                "0, true",
            ),
            (
                "MATCH (a:A) RETURN COUNT { (a)-->() }, count(*) ORDER BY COUNT { (a)-->() } > 0 LIMIT 1",
                "0, 1",
            ),
        ],
    );
}
