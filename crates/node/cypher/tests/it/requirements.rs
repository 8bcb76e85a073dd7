//! Key, existence and type constraints.

use engram_cypher::{ErrorKind, MemoryStore};

use crate::support::{failure, graph, rows, write};

#[test]
fn a_constraint_refuses_what_breaks_it_whichever_comes_first() {
    for (constraint, kind, good, bad) in [
        (
            "(n:A) REQUIRE n.k IS NOT NULL",
            "NODE_PROPERTY_EXISTENCE",
            "(:A {k: 1})",
            "(:A)",
        ),
        (
            "(n:A) REQUIRE (n.k, n.j) IS NODE KEY",
            "NODE_KEY",
            "(:A {k: 1, j: 1})",
            "(:A {k: 2})",
        ),
        (
            "(n:A) REQUIRE n.k IS KEY",
            "NODE_KEY",
            "(:A {k: 1})",
            "(:A {k: 2}), (:A {k: 2})",
        ),
        (
            "(n:A) REQUIRE n.k IS :: STRING | LIST<INTEGER NOT NULL>",
            "NODE_PROPERTY_TYPE",
            "(:A), (:A {k: [1]})",
            "(:A {k: 1})",
        ),
        (
            "()-[r:R]-() REQUIRE r.k IS NOT NULL",
            "RELATIONSHIP_PROPERTY_EXISTENCE",
            "()-[:R {k: 1}]->()",
            "()-[:R]->()",
        ),
        (
            "()-[r:R]-() REQUIRE r.k IS RELATIONSHIP KEY",
            "RELATIONSHIP_KEY",
            "()-[:R {k: 1}]->()",
            "()-[:R]->()",
        ),
        (
            "()-[r:R]-() REQUIRE r.k IS TYPED DATE",
            "RELATIONSHIP_PROPERTY_TYPE",
            "()-[:R {k: date()}]->()",
            "()-[:R {k: '2020-01-01'}]->()",
        ),
    ] {
        let create = format!("CREATE CONSTRAINT c FOR {constraint}");
        let store = graph(&create);
        write(&store, &format!("CREATE {good}"));
        assert_eq!(
            failure(&store, &format!("CREATE {bad}")).kind(),
            ErrorKind::ConstraintVerificationFailed,
            "{constraint}"
        );
        assert!(
            failure(&graph(&format!("CREATE {bad}")), &create)
                .message()
                .contains('c')
        );

        let shown = "SHOW CONSTRAINTS YIELD type, propertyType, createStatement";
        let listed = rows(&store, shown);
        assert!(listed.starts_with(&format!("'{kind}'")), "{listed}");
        let statement = listed.rsplit('\'').nth(1).unwrap();
        assert_eq!(rows(&graph(statement), shown), listed);
    }
}

#[test]
fn a_later_change_cannot_take_a_required_property_away() {
    let store = graph("CREATE (:A {k: 1}), (:B)");
    write(
        &store,
        "CREATE CONSTRAINT c FOR (n:A) REQUIRE n.k IS NOT NULL",
    );
    for change in ["(n:A) REMOVE n.k", "(n:A) SET n = {}", "(n:B) SET n:A"] {
        assert_eq!(
            failure(&store, &format!("MATCH {change}")).kind(),
            ErrorKind::ConstraintVerificationFailed,
            "{change}"
        );
    }
    assert_eq!(rows(&store, "SHOW INDEXES"), "");
    assert_eq!(
        rows(&store, "SHOW NODE EXISTENCE CONSTRAINTS YIELD name"),
        "'c'"
    );
    assert_eq!(rows(&store, "SHOW KEY CONSTRAINTS"), "");
    write(&store, "MATCH (n:A) REMOVE n:A, n.k");
}

#[test]
fn an_id_from_another_database_is_data() {
    let store = MemoryStore::new();
    write(
        &store,
        "CREATE (n:A) SET n += {_id: 'u1'} CREATE (:B {_id: 7})",
    );
    assert_eq!(
        rows(
            &store,
            "MATCH (n:A {_id: 'u1'}), (m:B) RETURN properties(n), elementId(n) = n._id, m._id"
        ),
        "{_id: 'u1'}, false, 7"
    );
}
