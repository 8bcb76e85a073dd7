//! Path selectors, against the paths that the same pattern finds without one.

use crate::support::{Random, graph, rows};

const PATTERNS: [&str; 6] = [
    "(a)-[:R]->+(b)",
    "(a)-[:R]-{0,4}(b)",
    "(a)-[:R]->*(:Odd)-[:S]-{1,2}(b)",
    "(a) ((x)-[:R|S]->(y) WHERE x.k <> y.k + 1){2,5} (b)",
    "(a)-[:S]->(m)<-[:R]-+(b)",
    "(a) (()-[:R]->()-[:S]-()){1,3} (b:Odd)",
];

#[test]
fn a_selector_keeps_the_shortest_of_all_paths_between_each_pair() {
    for seed in 0..25 {
        let random = Random::new(seed);
        let nodes = (0..5).map(|k| format!("(n{k}{} {{k: {k}}})", ["", ":Odd"][k % 2]));
        let edges = (0..8).map(|_| {
            format!(
                "(n{})-[:{}]->(n{})",
                random.below(5),
                random.pick(&["R", "R", "S"]),
                random.below(5)
            )
        });
        let store = graph(&format!(
            "CREATE {}",
            Vec::from_iter(nodes.chain(edges)).join(", ")
        ));
        for pattern in PATTERNS {
            let lengths = |selector: &str, kept: &str| {
                let text = format!("MATCH p = {selector} {pattern} WITH a.k AS start, b.k AS end, length(p) AS hops ORDER BY hops
                     WITH start, end, collect(hops) AS found RETURN start, end, {kept} ORDER BY start, end");
                rows(&store, &text)
            };
            for (selector, kept) in [
                ("ANY SHORTEST", "found[..1]"),
                ("SHORTEST 3", "found[..3]"),
                ("ALL SHORTEST", "[it IN found WHERE it = found[0]]"),
                (
                    "SHORTEST 2 GROUPS",
                    "[it IN found WHERE it IN apoc.coll.toSet(found)[..2]]",
                ),
            ] {
                assert_eq!(
                    lengths(selector, "found"),
                    lengths("", kept),
                    "{seed}: {selector} {pattern}"
                );
            }
            assert_eq!(
                lengths("ANY 2", "size(found)"),
                lengths("", "size(found[..2])"),
                "{seed}: {pattern}"
            );
        }
    }
}

#[test]
fn a_condition_in_the_path_applies_before_the_selector_and_one_after_it_later() {
    let store = graph("CREATE (a:A)-[:R]->(b:B), (a)-[:R]->()-[:R]->(b)");
    assert_eq!(
        rows(
            &store,
            "MATCH SHORTEST 1 (p = (:A)-->+(:B) WHERE length(p) > 1) RETURN length(p)"
        ),
        "2"
    );
    assert_eq!(
        rows(
            &store,
            "MATCH p = SHORTEST 1 (:A)-->+(:B) WHERE length(p) > 1 RETURN length(p)"
        ),
        ""
    );
}
