//! Rules that the TCK does not cover, and the limits on the size and depth of a statement.

use std::sync::Arc;

use super::{Checked, check};
use crate::procedures::{FieldType, Signature};
use crate::syntax::{NESTING_MAX, STATEMENT_BYTES_MAX, parse};
use crate::{ErrorKind, Map, MemoryStore, Options, Outcome, Result, Value, prepare};

fn checked(text: &str) -> Result<Checked> {
    let signatures = [
        Signature::new("test.read", "")
            .input("text", FieldType::String)
            .optional_input("limit", FieldType::Integer, Value::Int(1))
            .output("node", FieldType::Node),
        Signature::new("test.write", "").writing(),
    ];
    let find = |name: &str| signatures.iter().find(|signature| signature.name == name);
    check(&parse(text)?, text, &find)
}

#[track_caller]
fn accepts(texts: &[&str]) {
    for text in texts {
        assert_eq!(checked(text).err(), None, "{text}");
    }
}

#[track_caller]
fn refuses(code: &str, texts: &[&str]) {
    for text in texts {
        assert_eq!(
            checked(text).err().map(|error| error.code()),
            Some(code),
            "{text}"
        );
    }
}

#[test]
fn a_subquery_sees_only_what_it_imports() {
    accepts(&[
        "MATCH (a) CALL { WITH a RETURN a.x AS x UNION WITH a RETURN a.y AS x } RETURN x",
        "MATCH (a) CALL { WITH * SET a.x = 1 }",
        "MATCH (a) CALL (a) { WITH 1 AS one RETURN a.x + one AS x } RETURN x",
        "MATCH (a) CALL (a) { MATCH (a)--(b) RETURN * } RETURN b",
        "MATCH (a) CALL (*) { RETURN a.x + count(*) AS x } RETURN x",
        "MATCH (a) WHERE EXISTS { MATCH (b) WITH b WHERE b.x = a.x RETURN * } RETURN a",
        "WITH 1 AS a CALL { MATCH (a) RETURN a AS b } RETURN b",
    ]);
    refuses(
        "UndefinedVariable",
        &[
            "MATCH (a) CALL { RETURN a.x AS x } RETURN x",
            "MATCH (a), (b) CALL { WITH a RETURN b.x AS x } RETURN x",
            "MATCH (a) CALL { WITH a WITH 1 AS one RETURN a.x AS x } RETURN x",
            "MATCH (a), (b) CALL (a) { RETURN b.x AS x } RETURN x",
            "MATCH (a) WHERE EXISTS { (a)--(b) } RETURN b",
            "FOREACH (x IN [1] | CREATE (a)) RETURN a",
        ],
    );
    refuses(
        "VariableAlreadyBound",
        &[
            "MATCH (a) CALL { RETURN 1 AS a } RETURN a",
            "WITH 1 AS node CALL test.read('a') RETURN node",
            "MATCH (a) CALL (a) { WITH 1 AS a RETURN a AS b } RETURN b",
        ],
    );
    refuses("NoExpressionAlias", &["CALL { RETURN 1 } RETURN 2"]);
}

#[test]
fn beside_an_aggregate_stand_only_grouping_keys() {
    accepts(&[
        "MATCH (a) RETURN a, a.x + count(*)",
        "MATCH (a) RETURN *, a.x + count(*)",
        "MATCH (a) RETURN [a IN collect(a) | a.x]",
        "MATCH (a) RETURN a, count(*) + COUNT { (a)--(b) }",
        "MATCH (a) RETURN sum(COUNT { MATCH (a)--(b) RETURN count(b) })",
        "MATCH (a) RETURN DISTINCT a.x + 1 ORDER BY (a.x + 1) * 2",
        "MATCH (a) WITH a.x AS x, count(*) AS n WHERE count(*) > 1 RETURN x",
    ]);
    refuses(
        "AmbiguousAggregationExpression",
        &[
            "MATCH (a) RETURN a.y, a.x + count(*)",
            "MATCH (a) RETURN a {.x, n: count(*)}",
            "MATCH (a) RETURN count(*) + COUNT { (a)--() }",
            "MATCH (a) RETURN count(*) + size([(a)--(b) | b])",
        ],
    );
    refuses(
        "InvalidAggregation",
        &[
            "MATCH (a) WITH a WHERE count(a) > 1 RETURN a",
            "RETURN abs(DISTINCT 1)",
        ],
    );
}

#[test]
fn the_variables_of_a_repetition_are_lists_outside_it() {
    accepts(&[
        "MATCH (a) ((b)-[r]->(c) WHERE b.x < c.x AND r.x = a.x){1,3} RETURN size(b), size(r)",
        "MATCH ()-[r WHERE r.x > 1]->+() RETURN size(r)",
    ]);
    refuses(
        "InvalidArgumentType",
        &[
            "MATCH ((b)-->()){2} RETURN b.x",
            "MATCH ()-[r*]->() RETURN type(r)",
        ],
    );
    refuses(
        "VariableAlreadyBound",
        &["MATCH (b) MATCH ((b)-->()){2} RETURN b"],
    );
}

#[test]
fn a_type_is_refused_only_if_it_is_certainly_wrong() {
    accepts(&[
        "WITH null AS a MATCH (a) RETURN a",
        "MATCH (a) UNWIND [a, 1] AS b RETURN b.x",
        "MATCH (a) WITH [] + a AS all RETURN all[0].x",
        "RETURN (date() + duration('P1D')).year",
        "MATCH (a) RETURN reduce(last = 0, b IN [a] | b).x",
    ]);
    refuses(
        "InvalidArgumentType",
        &[
            "RETURN 'a' * 2",
            "RETURN (1 + 2).x",
            "UNWIND [1] AS a SET a.x = 1",
        ],
    );
}

#[test]
fn clauses_must_form_a_query() {
    accepts(&[
        "MATCH (a) FINISH",
        "CALL { CREATE () } IN TRANSACTIONS",
        "SHOW INDEXES WHERE name = 'a'",
    ]);
    refuses(
        "InvalidClauseComposition",
        &[
            "MATCH (a)",
            "RETURN 1 MATCH (a) RETURN a",
            "CALL { RETURN 1 AS a }",
            "FOREACH (x IN [1] | MATCH (a) SET a.x = x)",
            "RETURN COLLECT { RETURN 1, 2 }",
            "RETURN EXISTS { CALL test.write() }",
            "CREATE () WITH 1 AS a CALL { CREATE () } IN TRANSACTIONS",
            "CALL { CALL { CREATE () } IN TRANSACTIONS }",
        ],
    );
}

#[test]
fn every_way_to_write_is_noticed() {
    for (text, writes) in [
        (
            "MATCH (a) CALL test.read('a') YIELD node RETURN node",
            false,
        ),
        ("SHOW CONSTRAINTS", false),
        ("CALL test.write", true),
        ("MATCH (a) CALL test.write() RETURN a", true),
        (
            "CALL { CALL { CREATE () } MATCH (a) RETURN a } RETURN a",
            true,
        ),
        ("MERGE (a) RETURN a UNION MATCH (a) RETURN a", true),
        ("FOREACH (x IN [] | CREATE ())", true),
        ("DROP INDEX a", true),
    ] {
        assert_eq!(checked(text).unwrap().writes, writes, "{text}");
    }
}

#[test]
fn parameters_are_found_wherever_they_stand() {
    let parameters = |text| checked(text).unwrap().parameters;
    assert_eq!(
        parameters("MATCH (n:$($a) {x: $b}) SET n:$($c) RETURN n LIMIT $d"),
        ["a", "b", "c", "d"]
    );
    assert_eq!(
        parameters("CREATE INDEX $a FOR (n:A) ON n.x OPTIONS {x: $b}"),
        ["a", "b"]
    );
    assert_eq!(parameters("CALL test.read"), ["text"]);
}

#[test]
fn an_unknown_name_gets_a_suggestion() {
    let error = |text| checked(text).unwrap_err().to_string();
    assert_eq!(
        error("RETURN\n  toUper('a')"),
        "line 2, column 3: there is no function `touper`; did you mean `toUpper`?"
    );
    assert!(error("MATCH (person) RETURN persn").ends_with("did you mean `person`?"));
    assert!(error("CALL db.lables()").ends_with("did you mean `db.labels`?"));
}

/// Each shape is what opens a level, the innermost part, and what closes a level.
const NESTINGS: [(&str, [&str; 3]); 17] = [
    ("RETURN ", ["(", "1", ")"]),
    ("RETURN ", ["[", "1", "]"]),
    ("RETURN ", ["{a: ", "1", "}"]),
    ("RETURN ", ["abs(", "1", ")"]),
    ("RETURN ", ["NOT ", "true", ""]),
    ("RETURN ", ["", "$a", ".a"]),
    (
        "RETURN ",
        [
            "(",
            "$a",
            ".a ^ 1 * 1 + 1 IN $a = 1 AND true OR true IS NULL) + $a",
        ],
    ),
    ("RETURN ", ["CASE WHEN true THEN ", "1", " END"]),
    ("RETURN ", ["CASE ", "1", " WHEN 1, > 2 THEN 3 END"]),
    ("RETURN ", ["[x IN $a | ", "1", "]"]),
    ("RETURN ", ["[()--({a: ", "1", "}) | 1]"]),
    ("RETURN ", ["count(*) + COUNT { RETURN ", "1", " }"]),
    ("RETURN ", ["EXISTS { ()-[WHERE ", "true", "]-() }"]),
    ("RETURN $a:", ["!(", "A", ")"]),
    ("RETURN 1 IS :: ", ["LIST<", "ANY", ">"]),
    ("", ["CALL { ", "CREATE ()", " }"]),
    ("", ["FOREACH (x IN [] | ", "CREATE ()", ")"]),
];

/// Runs a statement on one node with a loop, so that each level of a pattern has one match.
fn run(text: &str) -> Result<Outcome> {
    let store = MemoryStore::new();
    let mut options = Options::new(0, &|| 0);
    options.parameters = Map::from_iter([(Arc::<str>::from("a"), vec![Value::Int(1)].into())]);
    store.run(&prepare("CREATE (a)-[:R]->(a)", &[])?, &options)?;
    store.run(&prepare(text, &[])?, &options)
}

#[test]
fn nesting_is_an_error_before_it_overflows_a_small_stack() {
    let all_shapes = || {
        for (start, [open, inner, close]) in NESTINGS {
            let at = |depth| [start, &open.repeat(depth), inner, &close.repeat(depth)].concat();
            let too_deep = |depth| parse(&at(depth)).is_err_and(|it| it.code() == "NestingTooDeep");
            let limit = (1..=NESTING_MAX).find(|&depth| too_deep(depth)).unwrap();
            assert!(limit > 10 && too_deep(10_000), "{open}{inner}{close}");
            let error = run(&at(limit - 1)).err();
            assert!(
                error.as_ref().is_none_or(|it| it.kind() == ErrorKind::Type),
                "{error:?}"
            );
        }
    };
    // The smallest stack in use has 2 MiB, and the caller needs some of it.
    let thread = std::thread::Builder::new().stack_size(1536 << 10);
    thread.spawn(all_shapes).unwrap().join().unwrap();
}

#[test]
fn long_chains_do_not_nest() {
    for (start, repeated, end) in [
        ("RETURN 1", " + 2 * 3 - 1", ""),
        ("RETURN true", " OR 1 = 1 AND true", ""),
        ("RETURN 0", " <= 1", ""),
        ("MATCH ()", "-->()", " RETURN 1"),
        ("MATCH (:A", "|B", ") RETURN 1"),
        ("", "CREATE () ", ""),
        ("RETURN 1", " UNION RETURN 1", ""),
    ] {
        accepts(&[&[start, &repeated.repeat(10_000), end].concat()]);
    }
}

#[test]
fn the_text_and_its_stars_are_limited() {
    let padded = |bytes: usize| format!("RETURN 1{}", " ".repeat(bytes - 8));
    accepts(&[&padded(STATEMENT_BYTES_MAX)]);
    refuses("StatementTooLong", &[&padded(STATEMENT_BYTES_MAX + 1)]);
    let clauses = Vec::from_iter((0..1000).map(|index| format!("WITH *, 1 AS a{index} ")));
    refuses(
        "TooManyColumns",
        &[&format!("{} RETURN 1", clauses.concat())],
    );
}
