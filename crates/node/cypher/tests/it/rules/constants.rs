//! Literals and parameters decide parts of a condition.

use super::{assert_answers, assert_no_cliff};
use crate::support::graph;

#[test]
fn an_optional_parameter_is_a_lookup() {
    let spellings = [
        "WHERE $name IS NULL OR p.name = $name",
        "WHERE (p.name = $name OR $name IS NULL) AND ($none IS NULL OR p.n = $none)",
        "WHERE $none IS NOT NULL AND p.n > 0 OR size($name) > 0 AND p.name = toLower($name)",
        "WHERE $name = '' OR p.name = $name OR p.alias = $name",
        "WHERE p.name = coalesce($none, $name, p.name)",
        "WITH p WHERE NOT $name IS NOT NULL OR p.name = $name",
    ]
    .map(|it| format!("MATCH (p:P) {it} RETURN p.n"));
    let best = "MATCH (p:P {name: $name}) RETURN p.n";
    assert_no_cliff(&spellings.each_ref().map(|it| (it.as_str(), best)));
}

#[test]
fn folding_keeps_nulls_and_adds_no_error() {
    let store = graph("CREATE (:N {i: 0}), (:N {i: 1}), (:N)");
    let cases = [
        ("$none IS NULL OR n.i = $none", "0; 1; null"),
        ("$none = 1 OR n.i = 1", "1"),
        ("NOT ($none = 1 OR n.i = 1)", ""),
        ("$none = 1 OR $one = 2", ""),
        ("n.i = coalesce($none, n.i)", "0; 1"),
        ("$one = 1 OR n.i = 1 / 0", "0; 1; null"),
        ("$one = 2 OR n.i <> 0 AND 1 / n.i = 1", "1"),
        ("$one = 2 OR 1 / n.i = 1", "DivisionByZero"),
        ("$name OR n.i = 1", "InvalidArgumentType"),
    ];
    for (condition, expected) in cases {
        let text = format!("MATCH (n:N) WHERE {condition} RETURN n.i");
        assert_answers(&store, &[(&text, expected)]);
    }
    assert_answers(
        &store,
        &[("MATCH (n:None) WHERE $one = 2 OR n.i = 1 / 0 RETURN n", "")],
    );
}
