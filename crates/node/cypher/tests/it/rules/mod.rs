//! The rewrite rules: each spares work, keeps the rows, and adds no error.

mod constants;
mod counts;
mod filters;
mod joins;
mod merges;
mod neighbors;
mod paths;
mod random;
mod reuse;
mod types;

use std::cell::Cell;

use engram_cypher::{Error, ErrorKind, Map, MemoryStore, Options, Value};

use crate::support::{Observed, attempt, graph, lines, options, write};

/// The units of work between two checks for an interruption.
const WORK_PER_CHECK: usize = 2048;
/// A statement that has fallen off a cliff is stopped here.
const WORK_MAX: usize = 2_000_000;

/// So many people, each of whom knows three others and lives in one of ten cities.
fn people(count: usize) -> MemoryStore {
    let store = graph("UNWIND range(0, 9) AS i CREATE (:City {id: i})");
    for text in [
        format!(
            "UNWIND range(0, {count} - 1) AS i MATCH (c:City {{id: i % 10}})
             CREATE (:P {{n: i, name: 'p' + i, alias: 'P' + i}})-[:IN]->(c)"
        ),
        format!(
            "MATCH (a:P) UNWIND [1, 2, 3] AS d MATCH (b:P {{n: (a.n * 3 + d) * (a.n + 7919) * 48271 % 1000003 % {count}}})
             CREATE (a)-[:KNOWS {{w: d}}]->(b)"
        ),
    ] {
        write(&store, &text);
    }
    store
}

/// The sorted rows, as in `1, 'a'; 2, 'b'`, or the code of the error. Also the work: the calls to the store, and the
/// units that the statement has counted.
fn measure(store: &Observed<'_>, text: &str) -> (Result<String, &'static str>, usize) {
    let checks = Cell::new(0_usize);
    // The first check precedes all work.
    let work = || {
        checks.get().saturating_sub(1) * WORK_PER_CHECK
            + store.calls.borrow().values().sum::<usize>()
    };
    let interrupt = || {
        checks.update(|it| it + 1);
        match work() {
            0..WORK_MAX => Ok(()),
            _ => Err(Error::new(ErrorKind::Interrupted, "TooMuchWork", "")),
        }
    };
    let mut options: Options<'_> = options();
    options.interrupt = &interrupt;
    options.parameters = Map::from_iter([
        ("name", Value::from("p7")),
        ("one", Value::Int(1)),
        ("none", Value::Null),
    ]);
    let rows = attempt(store, text, &options).map(|outcome| {
        let mut rows = lines(&outcome);
        rows.sort();
        rows.join("; ")
    });
    (rows.map_err(|it| it.code()), work())
}

/// Each first statement has the rows of the second, for at most ten times its work, at two sizes. `SIZE` stands for
/// the number of people.
#[track_caller]
fn assert_no_cliff(pairs: &[(&str, &str)]) {
    for count in [300, 3000] {
        let store = people(count);
        for pair in pairs {
            let [slow, best] = [pair.0, pair.1].map(|it| it.replace("SIZE", &count.to_string()));
            let [(rows, work), (expected, least)] =
                [&slow, &best].map(|it| measure(&Observed::new(&store), it));
            assert!(
                expected.as_ref().is_ok_and(|it| !it.is_empty()),
                "{best}: {expected:?}"
            );
            assert_eq!(rows, expected, "{slow}");
            assert!(work <= 10 * least, "{slow}: {work} against {least}");
        }
    }
}

/// Each statement has these sorted rows, or fails with this code.
#[track_caller]
fn assert_answers(store: &MemoryStore, cases: &[(&str, &str)]) {
    for (text, expected) in cases {
        let answer = measure(&Observed::new(store), text).0;
        assert_eq!(answer.unwrap_or_else(str::to_owned), *expected, "{text}");
    }
}
