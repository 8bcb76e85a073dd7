//! A relationship is looked up among parallel ones.

use super::{assert_answers, assert_no_cliff, measure};
use crate::support::{Observed, graph, lines, write};

#[test]
fn a_merge_among_parallel_relationships_costs_what_a_create_costs() {
    let text = |clause: &str| {
        format!(
            "MATCH (a:P {{n: 7}}), (b:P {{n: 8}}) UNWIND range(1, SIZE) AS i {clause} RETURN sum(r.k)"
        )
    };
    let best = text("CREATE (a)-[r:PAID {kind: 'x', k: i}]->(b)");
    assert_no_cliff(&[
        (&text("MERGE (a)-[r:PAID {k: i}]->(b)"), &best),
        (
            &text("MERGE (a)-[r:PAID {kind: 'x', k: i}]-(b) ON CREATE SET r.at = i"),
            &best,
        ),
    ]);
}

#[test]
fn stored_parallel_relationships_are_read_once() {
    for count in [300, 3000] {
        let rows = format!("UNWIND range(1, {count}) AS i");
        let store = graph(&format!(
            "CREATE (a:A), (b:B) WITH * {rows} CREATE (a)-[:R {{k: i}}]->(b)"
        ));
        let [(merged, work), (expected, least)] = [
            format!("MATCH (a:A), (b:B) {rows} MERGE (a)-[r:R {{k: toFloat(i)}}]->(b) ON MATCH SET r.x = 1 RETURN sum(r.k)"),
            "MATCH (:A)-[r:R]->(:B) SET r.x = 1 RETURN sum(r.k)".to_owned(),
        ]
        .map(|it| measure(&Observed::new(&store), &it));
        assert_eq!(merged, expected);
        assert!(work <= 10 * least, "{work} against {least}");
    }
}

#[test]
fn the_lookup_sees_every_write() {
    let store =
        graph("CREATE (a:A), (b:B) WITH * UNWIND range(1, 40) AS i CREATE (a)-[:R {k: i}]->(b)");
    let text = |keys: &str, body: &str| {
        format!("MATCH (a:A), (b:B) UNWIND {keys} AS i CALL (a, b, i) {{ {body} }}")
    };
    let created = " MATCH (a)-[r:R]-(b) WHERE r.new RETURN count(DISTINCT r)";
    let merge = "MERGE (a)-[r:R {k: i}]->(b) ON CREATE SET r.new = true";
    assert_answers(
        &store,
        &[
            (&(text("[1, 50, 50, 51, 50.0]", merge) + created), "2"),
            (
                &(text(
                    "[1, 101, 1]",
                    &format!("{merge} ON MATCH SET r.k = i + 100"),
                ) + created),
                "1",
            ),
            (
                &(text(
                    "[1, 2, 1]",
                    &format!("{merge} WITH r WHERE r.new IS NULL DELETE r"),
                ) + created),
                "1",
            ),
            (
                &(text(
                    "[1, 50]",
                    &format!("{merge} CREATE (b)-[:R {{k: 50}}]->(a), (a)-[:S {{k: 50}}]->(b)"),
                ) + created),
                "1",
            ),
            (&text("[1, null]", merge), "MergeReadOwnWrites"),
            (
                "MATCH (a:A), (b:B) UNWIND [1, 0] AS i MATCH (a)-[r]->(b) WHERE r.k < 9 * i AND r.k = 1 / i RETURN r.k",
                "1",
            ),
        ],
    );
    let batches = text("[50, 51, 50, 52, 51]", merge) + " IN TRANSACTIONS OF 2 ROWS" + created;
    assert_eq!(lines(&write(&store, &batches)), ["3"]);
}
