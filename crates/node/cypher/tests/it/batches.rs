//! What happens to the other batches when one fails.

use engram_cypher::{MemoryStore, prepare};

use crate::support::{failure, lines, options, rows, write};

const DIVISION: &str = "UNWIND [1, 2, 4, 0, 5] AS k CALL (k) { CREATE (n:N {v: 20 / k}) RETURN n.v AS v } IN TRANSACTIONS OF 2 ROWS";
const STORED: &str = "MATCH (n:N) WITH n.v AS v ORDER BY v RETURN collect(v)";

#[test]
fn on_error_decides_about_the_later_batches() {
    for (mode, returned, stored) in [
        (
            "CONTINUE",
            "20, true, true; 10, true, true; null, true, false; null, true, false; 4, true, true",
            "[4, 10, 20]",
        ),
        (
            "BREAK",
            "20, true, true; 10, true, true; null, true, false; null, true, false; null, false, false",
            "[10, 20]",
        ),
    ] {
        let store = MemoryStore::new();
        let outcome = write(
            &store,
            &format!(
                "{DIVISION} ON ERROR {mode} REPORT STATUS AS s RETURN v, s.started, s.committed"
            ),
        );
        assert_eq!(lines(&outcome).join("; "), returned);
        assert_eq!(rows(&store, STORED), stored);
        assert_eq!(
            outcome.counters.nodes_created as usize,
            stored.split(',').count()
        );
    }
    let store = MemoryStore::new();
    let failing = prepare(&format!("{DIVISION} ON ERROR FAIL RETURN v"), &[]).unwrap();
    assert!(store.run(&failing, &options()).is_err());
    assert_eq!(rows(&store, STORED), "[10, 20]");
    assert!(prepare(&format!("{DIVISION} REPORT STATUS AS s RETURN v"), &[]).is_err());
}

#[test]
fn a_shared_parameter_is_not_replaced_by_a_column_of_its_name() {
    let store = MemoryStore::new();
    write(
        &store,
        "CALL apoc.periodic.iterate('UNWIND [1, 2] AS k RETURN k', 'CREATE (:N {v: k + $k})', {params: {k: 10}})",
    );
    assert_eq!(rows(&store, STORED), "[11, 12]");
}

#[test]
fn a_periodic_procedure_counts_its_failed_batches() {
    for action in [
        "CREATE (:N {v: 20 / k})",
        "CREATE (:N {v: 20 / $k})",
        "UNWIND $_batch AS row CREATE (:N {v: 20 / row.k})",
    ] {
        let store = MemoryStore::new();
        let call = format!("CALL apoc.periodic.iterate('UNWIND $all AS k RETURN k', '{action}', {{batchSize: 2, params: {{all: [1, 2, 4, 0, 5]}}}})
             YIELD batches, committedOperations, failedOperations, errorMessages, updateStatistics
             RETURN batches, committedOperations, failedOperations, size(keys(errorMessages)), updateStatistics.nodesCreated");
        // In a transaction, no batch can fail alone.
        assert_eq!(
            failure(&store, &call).kind(),
            engram_cypher::ErrorKind::Arithmetic
        );
        assert_eq!(lines(&write(&store, &call)), ["3, 3, 2, 1, 3"], "{action}");
        assert_eq!(rows(&store, STORED), "[4, 10, 20]");
        let emptying = "CALL apoc.periodic.commit('MATCH (n:N) WITH n LIMIT 2 DELETE n RETURN count(*)') YIELD updates, executions RETURN updates, executions";
        assert_eq!(lines(&write(&store, emptying)), ["3, 2"]);
    }
}
