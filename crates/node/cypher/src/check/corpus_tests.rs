//! Queries that language models wrote for Neo4j, from the text2cypher data set.

use std::collections::BTreeMap;

use crate::syntax::parse;

/// The data set marks 4,000 queries as accepted, but these are not valid Cypher.
const INVALID: [(&str, usize); 5] = [
    // `AND` between the patterns of `EXISTS { }`, SQL's `SELECT`, `GROUP BY` and `NOT IN`, `size { }`,
    // and a node pattern as a value.
    ("does not parse", 17),
    // A pattern as a value, as in `size((a)-->())`.
    ("UnexpectedSyntax", 15),
    ("UndefinedVariable", 30),
    // An aggregate in `WHERE`, or only in `ORDER BY`.
    ("InvalidAggregation", 3),
    // `date()` of a relationship.
    ("InvalidArgumentType", 1),
];

#[test]
#[ignore = "needs ENGRAM_DATA; make test runs it where that is set"]
fn text2cypher_queries_parse_and_pass_the_checks() {
    let directory = std::env::var("ENGRAM_DATA").expect("ENGRAM_DATA is set");
    let lines = std::fs::read_to_string(format!("{directory}/cypher/text2cypher/queries.jsonl"));
    let mut accepted = 0;
    let mut refused = BTreeMap::new();
    for line in lines.unwrap().lines() {
        let entry: serde_json::Value = serde_json::from_str(line).unwrap();
        let text = entry["query"].as_str().unwrap();
        // The queries that Neo4j refused need only an answer without a panic.
        let result = parse(text).map(|statement| super::check(&statement, text, &|_| None));
        if entry["accepted"] != true {
            continue;
        }
        accepted += 1;
        // Plugins' functions and procedures are no part of the language.
        let is_plugin = |code| ["UnknownFunction", "ProcedureNotFound"].contains(&code);
        let (cause, error) = match result {
            Err(error) => ("does not parse", error),
            Ok(Err(error)) if !is_plugin(error.code()) => (error.code(), error),
            Ok(_) => continue,
        };
        println!("{error}\n{text}\n");
        *refused.entry(cause).or_default() += 1;
    }
    assert_eq!(accepted, 4000);
    assert_eq!(refused, BTreeMap::from(INVALID));
}
