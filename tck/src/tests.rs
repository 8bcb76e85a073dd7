//! The runner must notice each way in which a database can be wrong.

use std::path::Path;

use engram_cypher::Map;

use crate::memory::MemoryDatabase;
use crate::{Database, Failure, Procedure, Report, Table, feature, record};

fn report(steps: &str, known_failures: &'static str, database: &mut dyn Database) -> Report {
    let mut report = Report::new(known_failures);
    for scenario in feature::parse("Own", &format!("Scenario: [1] Title\n{steps}")) {
        record(&scenario, Path::new(""), database, &mut report);
    }
    report
}

fn when(query: &str, then: &str) -> String {
    format!("When executing query:\n\"\"\"\n{query}\n\"\"\"\nThen {then}")
}

fn passes(query: &str, then: &str) -> bool {
    report(&when(query, then), "", &mut MemoryDatabase::default()).is_success()
}

#[test]
fn columns_rows_and_their_order_are_compared() {
    let passes = |order, table| {
        passes(
            "UNWIND [1, 2] AS x RETURN x",
            &format!("the result should be{order}\n{table}"),
        )
    };
    assert!(passes(", in any order:", "| x |\n| 2 |\n| 1 |"));
    assert!(passes(", in order:", "| x |\n| 1 |\n| 2 |"));
    assert!(!passes(", in order:", "| x |\n| 2 |\n| 1 |"));
    assert!(!passes(", in any order:", "| y |\n| 1 |\n| 2 |"));
    assert!(!passes(", in any order:", "| x |\n| 1 |\n| 2 |\n| 2 |"));
    assert!(!passes(" empty", ""));
}

#[test]
fn side_effects_are_compared() {
    let passes = |then| passes("CREATE (:A {x: 1})-[:R]->(:A)", then);
    assert!(passes(
        "the side effects should be:\n| +nodes | 2 |\n| +labels | 1 |\n| +properties | 1 |\n| +relationships | 1 |"
    ));
    assert!(!passes("the side effects should be:\n| +nodes | 2 |"));
    assert!(!passes("no side effects"));
}

#[test]
fn an_error_must_have_the_expected_type() {
    let raised = |kind| format!("a {kind} should be raised at compile time: Other");
    assert!(!passes("RETURN 1", &raised("SyntaxError")));
    assert!(!passes("RETURN x", &raised("TypeError")));
    let report = report(
        &when("RETURN x", &raised("SyntaxError")),
        "",
        &mut MemoryDatabase::default(),
    );
    assert!(
        report
            .to_string()
            .contains("1 of 1 raise its type, 0 also with its detail code")
    );
}

#[test]
fn exactly_the_known_failures_may_fail() {
    let steps = when(
        "RETURN <x> AS x",
        "the result should be, in order:\n| x |\n| 1 |\nExamples:\n| x |\n| 1 |\n| 2 |",
    );
    let succeeds = |known| report(&steps, known, &mut MemoryDatabase::default()).is_success();
    assert!(succeeds("Own[1]#2: a reason"));
    assert!(!succeeds(""));
    assert!(!succeeds("Own[1]#1: a reason\nOwn[1]#2: a reason"));
}

#[test]
fn a_panic_fails_only_its_scenario() {
    struct Panicking;
    impl Database for Panicking {
        fn reset(&mut self) {}
        fn install(&mut self, _: Procedure) {}
        fn run(&mut self, _: &str, _: &Map) -> Result<Table, Failure> {
            panic!("on purpose")
        }
    }
    let steps = when(
        "RETURN 1",
        "no side effects\nScenario: [2] Without a query\nGiven any graph",
    );
    let report = report(&steps, "", &mut Panicking);
    assert_eq!((report.passed(), report.total()), (1, 2));
    assert!(report.to_string().contains("panicked: on purpose"));
}
