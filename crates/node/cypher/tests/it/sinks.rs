//! Results that a sink takes in parts.

use std::cell::RefCell;
use std::ops::ControlFlow;

use engram_cypher::{MemoryStore, Outcome, Output, Result, RowSink};

use crate::support::{attempt, graph, options};

/// Stops the statement at the part with this number.
struct Parts(RefCell<Vec<Vec<Vec<Output>>>>, usize);

impl RowSink for Parts {
    fn held_bytes(&self) -> usize {
        1 << 20
    }

    fn take(&self, part: Outcome) -> Result<ControlFlow<()>> {
        let mut parts = self.0.borrow_mut();
        parts.push(part.rows);
        Ok(match parts.len() < self.1 {
            true => ControlFlow::Continue(()),
            false => ControlFlow::Break(()),
        })
    }
}

/// The number of parts, and all rows.
fn in_parts(store: &MemoryStore, text: &str, last: usize) -> (usize, Result<Vec<Vec<Output>>>) {
    let (sink, mut options) = (Parts(RefCell::default(), last), options());
    options.sink = Some(&sink);
    options.limits.memory_bytes_max = 6 << 20;
    let outcome = attempt(store, text, &options);
    let parts = sink.0.take();
    let count = parts.len();
    let rows = outcome.map(|it| parts.into_iter().flatten().chain(it.rows).collect());
    (count, rows)
}

#[test]
fn parts_have_the_rows_of_the_whole_result_in_less_memory() {
    let store = graph("UNWIND range(1, 130) AS i CREATE (:N {i: i})");
    let long = "WITH reduce(text = 'x', i IN range(1, 16) | text + text) AS text";
    for text in [
        "UNWIND range(1, 100000) AS i RETURN i, -i",
        "MATCH (a:N), (b:N) RETURN a, [b]",
        "MATCH (a:N), (b:N) RETURN a, b ORDER BY b.i DESC",
        &format!("{long} UNWIND range(1, 100) AS i RETURN text + toString(i)"),
    ] {
        let whole = attempt(&store, text, &options()).unwrap().rows;
        let (parts, rows) = in_parts(&store, text, usize::MAX);
        let is_equal = format!("{:?}", rows.unwrap()) == format!("{whole:?}");
        assert!(parts > 10 && is_equal, "{text}");
    }
}

#[test]
fn a_small_result_and_that_of_a_write_have_no_parts() {
    for (text, count) in [
        ("UNWIND range(1, 10000) AS i RETURN i", 10_000),
        (
            "CREATE () WITH range(1, 40000) AS l UNWIND l AS i RETURN i",
            40_000,
        ),
    ] {
        let (parts, rows) = in_parts(&MemoryStore::new(), text, usize::MAX);
        assert_eq!((parts, rows.unwrap().len()), (0, count), "{text}");
    }
}

#[test]
fn a_sink_can_stop_a_statement_and_a_late_error_is_reported() {
    let store = MemoryStore::new();
    let endless = "UNWIND range(1, 1000000000000) AS i RETURN i";
    let (parts, rows) = in_parts(&store, endless, 7);
    assert!(parts == 7 && rows.is_ok());
    let failing = "UNWIND range(100000, 0, -1) AS i RETURN 1 / i";
    let (parts, rows) = in_parts(&store, failing, usize::MAX);
    assert!(parts > 0 && rows.is_err());
}
