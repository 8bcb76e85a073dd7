//! Indexes, unique constraints, databases and `SHOW`.

use std::cell::RefCell;

use engram_cypher::{Databases, ErrorKind, MemoryStore, Result, Transaction, prepare};

use crate::support::{attempt, failure, graph, lines, options, read, rows, write};

const VIOLATION: &str = "UniqueConstraintViolation";

#[test]
fn a_unique_constraint_holds_at_the_end_of_each_statement() {
    let store = graph("CREATE (:A {k: 1}), (:A {k: 2}), (:B {k: 1}), (:A), (:A)");
    write(
        &store,
        "CREATE CONSTRAINT one FOR (n:A) REQUIRE n.k IS UNIQUE",
    );
    for text in [
        "CREATE (:A {k: 1.0})",
        "CREATE (:A {k: 3}), (:A {k: 3})",
        "MATCH (n:A {k: 2}) SET n.k = 1",
        "MATCH (n:B) SET n:A",
    ] {
        assert_eq!(failure(&store, text).code(), VIOLATION, "{text}");
    }
    write(&store, "MATCH (n:A) SET n.k = 3 - n.k");
    write(&store, "MATCH (n:A {k: 1}) DELETE n CREATE (:A {k: 1})");
    write(&store, "DROP CONSTRAINT one");
    assert_eq!(
        write(&store, "CREATE (:A {k: 1})").counters.nodes_created,
        1
    );
}

#[test]
fn a_new_constraint_checks_the_store_and_the_buffer() {
    let store = graph("CREATE (:A {x: 1, y: 1})-[:R {k: 1}]->(:A {x: 1, y: 2})-[:R {k: 2}]->()");
    assert_eq!(
        failure(&store, "CREATE CONSTRAINT FOR (n:A) REQUIRE n.x IS UNIQUE").code(),
        VIOLATION
    );
    let composite = "CREATE CONSTRAINT FOR (n:A) REQUIRE (n.x, n.y) IS UNIQUE";
    let on_relationships = "CREATE CONSTRAINT FOR ()-[r:R]-() REQUIRE r.k IS UNIQUE";
    for (constraint, duplicate) in [
        (composite, "CREATE (:A {x: 1, y: 2})"),
        (on_relationships, "CREATE ()-[:R {k: 2}]->()"),
    ] {
        for [first, second] in [[constraint, duplicate], [duplicate, constraint]] {
            let mut transaction = Transaction::new();
            let mut run =
                |text| transaction.execute(&store, &prepare(text, &[]).unwrap(), &options());
            run(first).unwrap();
            assert_eq!(run(second).unwrap_err().code(), VIOLATION, "{second}");
        }
    }
}

#[test]
fn definitions_are_created_listed_and_dropped() {
    let store = graph("CREATE INDEX FOR (n:A) ON (n.k)");
    write(
        &store,
        "CREATE VECTOR INDEX near FOR (n:A) ON n.v OPTIONS {indexConfig: {`vector.dimensions`: 1 + 2}}",
    );
    write(
        &store,
        "CREATE CONSTRAINT one FOR (n:B) REQUIRE n.k IS UNIQUE",
    );
    assert_eq!(
        rows(
            &store,
            "SHOW INDEXES YIELD name, type, labelsOrTypes, owningConstraint"
        ),
        "'index_A_k', 'RANGE', ['A'], null; 'near', 'VECTOR', ['A'], null; 'one', 'RANGE', ['B'], 'one'"
    );
    let text = "SHOW VECTOR INDEXES YIELD options RETURN options.indexConfig['vector.dimensions']";
    assert_eq!(rows(&store, text), "3");
    assert_eq!(
        rows(&store, "SHOW CONSTRAINTS WHERE name = 'one'"),
        "3, 'one', 'UNIQUENESS', 'NODE', ['B'], ['k'], 'one', null"
    );
    for text in [
        "CREATE INDEX other FOR (n:A) ON (n.k)",
        "CREATE INDEX near FOR (n:C) ON (n.k)",
        "DROP INDEX one",
        "DROP INDEX absent",
    ] {
        assert_eq!(failure(&store, text).kind(), ErrorKind::Schema, "{text}");
    }
    assert_eq!(
        write(&store, "CREATE INDEX IF NOT EXISTS FOR (n:A) ON (n.k)")
            .counters
            .indexes_added,
        0
    );
    assert_eq!(
        write(&store, "EXPLAIN DROP INDEX near")
            .counters
            .indexes_removed,
        0
    );
    assert_eq!(
        write(&store, "DROP INDEX near IF EXISTS")
            .counters
            .indexes_removed,
        1
    );
    assert_eq!(read(&store, "SHOW INDEXES").rows.len(), 2);
}

#[test]
fn the_catalog_lists_names_procedures_and_functions() {
    let store = graph("CREATE (:B:A {x: 1, _content: 'c'})-[:R {y: 2}]->()");
    assert_eq!(rows(&store, "CALL db.labels()"), "'A'; 'B'");
    assert_eq!(rows(&store, "CALL db.relationshipTypes()"), "'R'");
    assert_eq!(
        rows(
            &store,
            "CALL db.propertyKeys() YIELD propertyKey AS k RETURN collect(k)"
        ),
        "['x', 'y']"
    );
    assert_eq!(
        rows(&store, "CALL dbms.components() YIELD versions, edition"),
        "['5.26.0'], 'community'"
    );
    let text = "SHOW PROCEDURES YIELD name, signature WHERE name = 'db.labels' RETURN signature";
    assert_eq!(rows(&store, text), "'db.labels() :: (label :: STRING)'");
    assert_eq!(
        rows(
            &store,
            "SHOW FUNCTIONS YIELD * WHERE name = 'sum' RETURN aggregating"
        ),
        "true"
    );
    let text = "MATCH (n:A) CALL db.create.setNodeVectorProperty(n, 'v', [1, 2.5]) RETURN n.v";
    assert_eq!(rows(&store, text), "[1.0, 2.5]");
}

#[test]
fn databases_belong_to_the_caller() {
    struct Names(RefCell<Vec<String>>);
    impl Databases for Names {
        fn current(&self) -> String {
            "main".to_owned()
        }
        fn names(&self) -> Result<Vec<String>> {
            Ok(self.0.borrow().clone())
        }
        fn create(&self, name: &str) -> Result<()> {
            self.0.borrow_mut().push(name.to_owned());
            Ok(())
        }
        fn remove(&self, name: &str) -> Result<()> {
            self.0.borrow_mut().retain(|it| it != name);
            Ok(())
        }
    }
    let (store, names, mut options) = (
        MemoryStore::new(),
        Names(vec!["main".to_owned()].into()),
        options(),
    );
    options.databases = Some(&names);
    let run = |text| attempt(&store, text, &options);
    run("CREATE DATABASE extra").unwrap();
    run("CREATE DATABASE extra IF NOT EXISTS").unwrap();
    assert_eq!(
        lines(&run("SHOW DATABASES YIELD name, home").unwrap()),
        ["'extra', false", "'main', true"]
    );
    run("DROP DATABASE extra").unwrap();
    assert_eq!(
        run("DROP DATABASE extra").unwrap_err().code(),
        "DatabaseNotFound"
    );
    assert_eq!(
        failure(&store, "CREATE DATABASE extra").code(),
        "Unsupported"
    );
}

#[test]
fn a_new_constraint_is_checked_in_less_memory_than_its_values_take() {
    let store = graph("UNWIND range(1, 3000) AS i CREATE (n:P {k: 'v' + i})-[:R {k: i}]->(n)");
    let mut options = options();
    options.limits.memory_bytes_max = 20_000;
    let check = |pattern: &str| {
        let text = format!("CREATE CONSTRAINT FOR {pattern} REQUIRE x.k IS UNIQUE");
        attempt(&store, &text, &options).err().map(|it| it.code())
    };
    let patterns = ["(x:P)", "()-[x:R]-()"];
    assert_eq!(patterns.map(check), [None, None]);
    for value in [1, 1_500, 2_999] {
        let twins = format!("CREATE (n:P:Twin {{k: 'v{value}'}})-[:R {{k: {value}.0}}]->(n)");
        write(&store, &twins);
        assert_eq!(patterns.map(check), [Some(VIOLATION); 2]);
        write(&store, "MATCH (n:Twin) DETACH DELETE n");
    }
}
