//! The write buffer: what later statements see, and what a commit receives.

use std::cell::{Cell, RefCell};

use engram_cypher::procedures::{Context, Procedures, Rows, Signature};
use engram_cypher::{
    Changes, Error, ErrorKind, MemoryStore, Output, Prepared, Result, Transaction, Value, prepare,
};

use crate::support::{Observed, attempt, failure, graph, lines, options, read, rows, write};

#[track_caller]
fn step(transaction: &mut Transaction, store: &MemoryStore, text: &str) -> String {
    let outcome = transaction.execute(store, &prepare(text, &[]).unwrap(), &options());
    lines(&outcome.expect(text)).join("; ")
}

fn changes(store: &MemoryStore, text: &str) -> Changes {
    let mut transaction = Transaction::new();
    step(&mut transaction, store, text);
    transaction.finish(store).unwrap()
}

#[test]
fn statements_and_transactions_can_move_between_threads() {
    fn sendable<T: Send>(value: T) -> T {
        value
    }
    let statement: &Prepared = &prepare("CREATE ()", &[]).unwrap();
    assert!(sendable(statement).writes());
    assert!(!sendable(Transaction::new()).has_writes());
}

#[test]
fn later_statements_see_the_buffer_and_the_store_does_not() {
    let store = graph("CREATE (:A {k: 1})-[:R]->(:A {k: 2}), (:A {k: 3})");
    let mut transaction = Transaction::new();
    let mut run = |text| step(&mut transaction, &store, text);
    run("MATCH (n {k: 1}) SET n.k = 9, n:B REMOVE n:A");
    run("MATCH (n {k: 3}) DELETE n");
    run("MATCH (n {k: 2}) CREATE (n)-[:R]->(:A {k: 1})");
    assert_eq!(run("MATCH (n:A) RETURN n.k ORDER BY n.k"), "1; 2");
    assert_eq!(run("MATCH (n:A) RETURN count(n)"), "2");
    assert_eq!(run("MATCH (n {k: 1}) RETURN labels(n)"), "['A']");
    assert_eq!(run("MATCH (n:B) WHERE n.k IN [9, 9.0] RETURN n.k"), "9");
    assert_eq!(run("MATCH (n) WHERE n.k > 2 RETURN n.k"), "9");
    assert_eq!(run("MATCH ({k: 2})--(n) RETURN n.k ORDER BY n.k"), "1; 9");
    assert_eq!(run("CALL db.labels()"), "'A'; 'B'");
    assert_eq!(rows(&store, "MATCH (n:A) RETURN n.k"), "1; 2; 3");
    store.apply(transaction.finish(&store).unwrap()).unwrap();
    assert_eq!(
        rows(&store, "MATCH (a)-->(b) RETURN a.k, b.k"),
        "9, 2; 2, 1"
    );
}

#[test]
fn a_written_entity_keeps_its_other_properties_and_is_found_by_them() {
    let store = graph("CREATE (:A {k: 1, j: 1, x: 1})-[:R {k: 1, j: 1}]->(:A {k: 2, j: 1})");
    let mut transaction = Transaction::new();
    let mut run = |text| step(&mut transaction, &store, text);
    run("MATCH (n {k: 1})-[r]->() SET n:B, n.j = 2, r.x = 3 REMOVE n.x, r.j");
    assert_eq!(run("MATCH (n:B {k: 1, j: 2}) RETURN n.k"), "1");
    run("MATCH (n {k: 2}) SET n:B");
    run("MATCH (n:B {k: 1}) SET n.k = 2");
    assert_eq!(run("MATCH (n:B {k: 2}) RETURN n.j ORDER BY n.j"), "1; 2");
    assert_eq!(run("MATCH (n) WHERE n.k = 1 OR n.x = 1 RETURN n"), "");
    let (all, expected) = (
        "MATCH (n)-[r]->() RETURN properties(n), properties(r)",
        "{j: 2, k: 2}, {k: 1, x: 3}",
    );
    assert_eq!(run(all), expected);
    store.apply(transaction.finish(&store).unwrap()).unwrap();
    assert_eq!(rows(&store, all), expected);
}

#[test]
fn a_failed_statement_fails_the_transaction() {
    let (store, mut transaction) = (MemoryStore::new(), Transaction::new());
    let run =
        |it: &mut Transaction, text| it.execute(&store, &prepare(text, &[]).unwrap(), &options());
    run(&mut transaction, "UNWIND [1, 0] AS i CREATE ({x: 1 / i})").unwrap_err();
    assert_eq!(
        run(&mut transaction, "RETURN 1").unwrap_err().code(),
        "TransactionFailed"
    );
    assert_eq!(
        transaction.finish(&store).unwrap_err().code(),
        "TransactionFailed"
    );
}

#[test]
fn changes_are_the_net_effect() {
    let store = graph("CREATE (:A {_id: 'a', x: 1, y: 2})-[:R {x: 1}]->({_id: 'b'})");
    write(&store, "MATCH (n) REMOVE n._id");
    assert!(changes(&store, "CREATE (a)-[r:R]->(b) DETACH DELETE a, b").is_empty());
    assert!(changes(&store, "MATCH (a:A) SET a:A REMOVE a.absent, a:B").is_empty());
    let changed = changes(&store, "MATCH (a:A) SET a.x = 5, a:B REMOVE a.y").changed_nodes;
    assert_eq!(changed[0].labels, ["A".into(), "B".into()]);
    assert_eq!(
        changed[0].properties.entries(),
        [("x".into(), Value::Int(5))]
    );
    let deleted = changes(
        &store,
        "MATCH (a:A)-[r]->() SET a.x = 2, r.x = 2 DETACH DELETE a",
    );
    let key = &deleted.deleted_relationships[0];
    assert_eq!([&*key.start, &*key.kind, &*key.end], ["a", "R", "b"]);
    assert_eq!(&*deleted.deleted_nodes[0].element_id, "a");
    assert!(deleted.changed_nodes.is_empty() && deleted.changed_relationships.is_empty());
}

#[test]
fn a_node_may_keep_relationships_until_the_end_of_the_statement() {
    let store = graph("CREATE (:A)-[:R]->(:B)");
    assert_eq!(
        failure(&store, "MATCH (n:B) DELETE n").code(),
        "DeleteConnectedNode"
    );
    assert_eq!(
        failure(&store, "CREATE (n)-[:R]->() DELETE n").code(),
        "DeleteConnectedNode"
    );
    assert_eq!(
        failure(&store, "CREATE (n) DELETE n CREATE (n)-[:R]->()").code(),
        "DeletedEntityAccess"
    );
    assert_eq!(
        read(&store, "MATCH (n:A)-[r]->() DELETE n WITH r DELETE r")
            .counters
            .nodes_deleted,
        1
    );
}

#[test]
fn fields_are_read_and_written_one_by_one() {
    let store = graph(
        "CREATE ({_id: 'a', _content: 'text', _confidence: 0.5, x: 1})-[:R {_weight: 2.0}]->()",
    );
    let text = "MATCH (n {_id: 'a'})-[r]->() SET n = {y: 2}, r = {}
                RETURN elementId(n), n._content, keys(n), n {.*}, r._weight, properties(r)";
    assert_eq!(rows(&store, text), "'a', 'text', ['y'], {y: 2}, 2.0, {}");
    let changed = changes(&store, "MATCH (n {x: 1}) REMOVE n._confidence").changed_nodes;
    assert_eq!(
        changed[0].properties.entries(),
        [
            ("_confidence".into(), Value::Null),
            ("_id_is_given".into(), Value::Bool(true)),
            ("x".into(), Value::Int(1))
        ]
    );
    let returned = read(&store, "MATCH (n {x: 1}) RETURN n").rows;
    assert!(matches!(&returned[0][0], Output::Node(it) if it.content.as_deref() == Some("text")));
}

#[test]
fn an_element_id_is_given_once() {
    let store = graph("CREATE ({_id: 'a'})");
    assert_eq!(
        failure(&store, "CREATE ({_id: 'a'})").code(),
        "UniquenessViolated"
    );
    assert_eq!(
        failure(&store, "CREATE ({_id: 'b'}), ({_id: 'b'})").code(),
        "UniquenessViolated"
    );
    // The first removal only takes it off the list of properties.
    assert_eq!(
        failure(&store, "MATCH (n) REMOVE n._id REMOVE n._id").code(),
        "ImmutableField"
    );
    let merged = changes(
        &store,
        "UNWIND ['a', 'b', 'b'] AS id MERGE (n {_id: id}) SET n._id = id",
    )
    .created_nodes;
    assert_eq!((merged.len(), &*merged[0].identity.element_id), (1, "b"));
    assert!(
        merged[0]
            .properties
            .keys()
            .map(|it| &**it)
            .eq(["_id_is_given"])
    );
    write(
        &store,
        "MATCH (n {_id: 'a'}) DETACH DELETE n CREATE (:New {_id: 'a'})",
    );
    assert_eq!(
        rows(&store, "MATCH (n) RETURN elementId(n), labels(n), keys(n)"),
        "'a', ['New'], ['_id']"
    );
}

#[test]
fn merge_looks_at_one_candidate_for_each_row() {
    let store = graph("UNWIND range(1, 2000) AS i CREATE (:N {id: i})");
    let observed = Observed::new(&store);
    let text =
        "PROFILE UNWIND range(1, 6000) AS i MERGE (n:N {id: 1001 + i % 3000}) SET n.seen = i";
    let outcome = read(&observed, text);
    assert_eq!(outcome.counters.nodes_created, 2000);
    let plan = outcome.plan.unwrap();
    let seek = &plan
        .iter()
        .find(|it| it.operator == "Merge")
        .unwrap()
        .children[0][0];
    assert_eq!((seek.operator, seek.rows), ("NodeIndexSeek", Some(4000)));
    assert!(observed.calls("token") < 20, "names are resolved once");
}

#[test]
fn batches_commit_as_they_go_and_return_their_nodes() {
    let store = MemoryStore::new();
    let sizes = RefCell::new(Vec::new());
    let commit = |changes: Changes| {
        sizes.borrow_mut().push(changes.created_nodes.len());
        store.apply(changes)
    };
    let mut options = options();
    options.commit_batch = Some(&commit);
    options.limits.entities_written_max = 2;
    let text = "UNWIND range(1, 5) AS i CALL (i) { CREATE (n:N {i: i}) RETURN [n] AS l } IN TRANSACTIONS OF 2 ROWS
                RETURN l[0].i";
    assert_eq!(
        lines(&attempt(&store, text, &options).unwrap()),
        ["1", "2", "3", "4", "5"]
    );
    assert_eq!(sizes.take(), [2, 2, 1]);
    let text =
        "UNWIND [1, 1, 0] AS i CALL (i) { CREATE (:M {x: 1 / i}) } IN TRANSACTIONS OF 2 ROWS";
    attempt(&store, text, &options).unwrap_err();
    assert_eq!(rows(&store, "MATCH (n:M) RETURN count(n)"), "2");
    assert_eq!(failure(&store, text).code(), "BatchesInExplicitTransaction");
    write(
        &store,
        "MATCH (n) CALL (n) { DETACH DELETE n } IN TRANSACTIONS OF 3 ROWS",
    );
    assert_eq!(rows(&store, "MATCH (n) RETURN count(n)"), "0");
}

#[test]
fn a_batch_that_conflicts_runs_again_on_the_later_state() {
    let store = MemoryStore::new();
    write(&store, "CREATE (:Counter {n: 0})");
    let attempts = Cell::new(0);
    let commit = |changes: Changes| {
        attempts.set(attempts.get() + 1);
        if attempts.get() % 2 == 1 {
            return store.apply(changes);
        }
        write(&store, "MATCH (c:Counter) SET c.n = c.n + 100");
        Err(Error::new(ErrorKind::Conflict, "BatchConflict", ""))
    };
    let mut options = options();
    options.commit_batch = Some(&commit);
    let text = "UNWIND range(1, 5) AS i
                CALL (i) { MATCH (c:Counter) SET c.n = c.n + 1 CREATE (s:Step {n: c.n}) RETURN s } IN TRANSACTIONS OF 2 ROWS
                RETURN i * 1000 + s.n";
    let outcome = attempt(&store, text, &options).unwrap();
    assert_eq!(lines(&outcome), ["1001", "2002", "3103", "4104", "5205"]);
    assert_eq!(outcome.counters.nodes_created, 5);
    assert_eq!(rows(&store, "MATCH (s:Step) RETURN count(s)"), "5");
}

#[test]
fn a_procedure_writes_only_if_it_says_so() {
    struct Creates;
    impl Procedures for Creates {
        fn call(&self, _: &Signature, _: &[Value], context: &mut Context<'_, '_>) -> Result<Rows> {
            context.create_node(&[], Vec::new()).map(|_| Rows::new())
        }
    }
    let signatures = [
        Signature::new("test.honest", "").writing(),
        Signature::new("test.sly", ""),
    ];
    let (store, mut options) = (MemoryStore::new(), options());
    options.procedures = Some(&Creates);
    let [honest, sly] =
        ["CALL test.honest()", "CALL test.sly()"].map(|it| prepare(it, &signatures).unwrap());
    assert!(honest.writes() && !sly.writes());
    assert_eq!(
        store.run(&honest, &options).unwrap().counters.nodes_created,
        1
    );
    assert_eq!(
        store.run(&sly, &options).unwrap_err().code(),
        "ProcedureWrites"
    );
}

#[test]
fn a_created_node_takes_under_700_bytes_of_the_statement() {
    let (store, mut options) = (MemoryStore::new(), options());
    let text = "UNWIND range(1, 10000) AS n CREATE (:Item {n: n})";
    for (bytes_each, fits) in [(700, true), (400, false)] {
        options.limits.memory_bytes_max = 10_000 * bytes_each;
        let outcome = Transaction::new().execute(&store, &prepare(text, &[]).unwrap(), &options);
        assert_eq!(outcome.is_ok(), fits, "{bytes_each} bytes for each node");
    }
}
