//! Queries derived from LDBC's workloads, against known answers.

use engram_cypher::{Outcome, Output, Store, Value};
use serde_json::Value as Json;

use crate::support::datasets::{lsqb, snb, text, value};
use crate::support::{Observed, attempt, options, rows};

/// Rows as text, with what has no defined order sorted.
fn canonical(case: &Json, rows: &[Vec<Value>]) -> Vec<String> {
    let unordered = case["unordered_lists"]
        .as_array()
        .cloned()
        .unwrap_or_default();
    let cell = |(value, column): (&Value, &Json)| match value {
        Value::List(items) if unordered.contains(column) => {
            let mut items = Vec::from_iter(items.iter().map(Value::to_string));
            items.sort();
            items.join(", ")
        }
        _ => value.to_string(),
    };
    let columns = case["columns"].as_array().unwrap();
    let lines = rows
        .iter()
        .map(|row| Vec::from_iter(row.iter().zip(columns).map(cell)).join(" | "));
    let mut lines = Vec::from_iter(lines);
    if case["ordered"] == false {
        lines.sort();
    }
    lines
}

fn values(outcome: Outcome) -> Vec<Vec<Value>> {
    let plain = |output| match output {
        Output::Value(value) => value,
        other => panic!("{other:?} is no plain value"),
    };
    outcome
        .rows
        .into_iter()
        .map(|row| row.into_iter().map(plain).collect())
        .collect()
}

fn check_case(store: &dyn Store, case: &Json) {
    let name = case["query"].as_str().unwrap();
    let mut options = options();
    options.parameters = value(&case["parameters"]).as_map().unwrap().clone();
    let outcome = attempt(
        store,
        &text(&format!("cypher/snb/queries/{name}.cypher")),
        &options,
    )
    .unwrap();
    assert_eq!(
        Json::from(outcome.columns.clone()),
        case["columns"],
        "{name}"
    );
    let expected = case["rows"].as_array().unwrap().iter();
    let expected = expected.map(|row| value(row).as_list().unwrap().to_vec());
    assert_eq!(
        canonical(case, &values(outcome)),
        canonical(case, &Vec::from_iter(expected)),
        "{name} with {}",
        case["parameters"]
    );
}

#[test]
#[ignore = "needs ENGRAM_DATA; make test runs it where that is set"]
fn snb_cases_have_their_expected_rows() {
    let (store, cases) = (snb(), text("cypher/snb/expected.jsonl"));
    assert_eq!(cases.lines().count(), 210);
    let mut remote = Observed::new(&store);
    (remote.is_remote, remote.knows_incidence) = (true, false);
    for (at, line) in cases.lines().enumerate() {
        let case = serde_json::from_str(line).unwrap();
        check_case(&store, &case);
        if at % 10 == 0 {
            check_case(&remote, &case);
        }
    }
}

#[test]
#[ignore = "needs ENGRAM_DATA; make test runs it where that is set"]
fn lsqb_queries_have_their_expected_counts() {
    let expected: Json = serde_json::from_str(&text("cypher/lsqb/expected.json")).unwrap();
    for graph in ["example", "sf0.003"] {
        let store = lsqb(graph);
        let mut remote = Observed::new(&store);
        (remote.is_remote, remote.knows_incidence) = (true, false);
        for name in (1..=9).map(|it| format!("q{it}")) {
            let query = text(&format!("cypher/lsqb/queries/{name}.cypher"));
            let count = expected[graph][&name].to_string();
            assert_eq!(rows(&store, &query), count, "{name} on {graph}");
            assert_eq!(
                rows(&remote, &query),
                count,
                "{name} on {graph}, prefetching"
            );
        }
    }
}
