//! The procedures of APOC, and the options of indexes.

use engram_cypher::MemoryStore;

use crate::support::{failure, graph, lines, rows, write};

const CHAIN: &str =
    "CREATE (:A {k: 1})-[:R {w: 0.5}]->(:A {k: 2})-[:R]->(c:B {k: 3, at: datetime('2024-01-01')}),
                            (c)<-[:S]-(:A {k: 4})";

#[test]
fn a_merge_creates_once_and_then_matches() {
    let store = MemoryStore::new();
    let merge = "UNWIND [1, 1.0, 2] AS k
                 CALL apoc.merge.node(['A', 'B'], {k: k}, {made: true}, {met: true}) YIELD node
                 CALL apoc.merge.relationship(node, 'R', {}, {n: 1}, node, {n: 2}) YIELD rel RETURN count(*)";
    assert_eq!(lines(&write(&store, merge)), ["3"]);
    let stored = "MATCH (n:A:B)-[r:R]->(n) RETURN n.k, n.made, n.met, r.n ORDER BY n.k";
    assert_eq!(rows(&store, stored), "1, true, true, 2; 2, true, null, 1");
    for (arguments, expected) in [
        ("['A'], {}", "needs an identifying property"),
        ("['A'], {k: null}", "cannot be null"),
        ("[''], {k: 1}", "not empty"),
    ] {
        let error = failure(&store, &format!("CALL apoc.merge.node({arguments})"));
        assert!(error.to_string().contains(expected), "{error}");
    }
}

#[test]
fn the_graph_is_described_by_label_and_type() {
    let store = graph(CHAIN);
    let data = "CALL apoc.meta.data() YIELD label, property, type, other, elementType
                RETURN label + '.' + property, type, other, elementType";
    assert_eq!(
        rows(&store, data),
        "'A.k', 'INTEGER', [], 'node'; 'A.R', 'RELATIONSHIP', ['A', 'B'], 'node'; \
         'A.S', 'RELATIONSHIP', ['B'], 'node'; 'B.at', 'DATE_TIME', [], 'node'; 'B.k', 'INTEGER', [], 'node'; \
         'R.w', 'FLOAT', [], 'relationship'"
    );
    let counts =
        "CALL apoc.meta.graph({sample: 1}) YIELD nodes RETURN [n IN nodes | [n.name, n.count]]";
    assert_eq!(rows(&store, counts), "[['A', 3], ['B', 1]]");
    let distinct =
        "CALL apoc.schema.properties.distinct('A', 'k') YIELD value RETURN apoc.coll.sort(value)";
    assert_eq!(rows(&store, distinct), "[1, 2, 4]");
}

#[test]
fn a_subgraph_follows_its_filters() {
    let store = graph(CHAIN);
    let search = |config: &str| {
        format!(
            "MATCH (a {{k: 1}}) CALL apoc.path.subgraphAll(a, {{{config}}}) YIELD nodes, relationships
             RETURN [n IN nodes | n.k], size(relationships)"
        )
    };
    for (config, expected) in [
        ("", "[1, 2, 3, 4], 3"),
        ("maxLevel: 2", "[1, 2, 3], 2"),
        ("minLevel: 1, limit: 2", "[2, 3], 1"),
        ("relationshipFilter: 'R>|S>'", "[1, 2, 3], 2"),
        ("relationshipFilter: '<'", "[1], 0"),
        ("labelFilter: 'A'", "[1, 2], 1"),
        ("labelFilter: '-A'", "[1], 0"),
        ("labelFilter: '-A', filterStartNode: true", "[], 0"),
        ("labelFilter: '/B'", "[3], 0"),
        ("labelFilter: '>A'", "[2, 4], 0"),
        (
            "relationshipFilter: 'R>,R>,<S', maxLevel: 3.0",
            "[1, 2, 3, 4], 3",
        ),
        ("sequence: 'A,R>,A,S'", "[1, 2], 1"),
    ] {
        assert_eq!(rows(&store, &search(config)), expected, "{config}");
    }
    let error = failure(&store, &search("endNode: []"));
    assert!(error.to_string().contains("no option"), "{error}");
}

#[test]
fn an_assertion_replaces_indexes_and_constraints() {
    let store = graph(CHAIN);
    write(&store, "CREATE INDEX FOR (n:B) ON n.k");
    write(&store, "CREATE VECTOR INDEX FOR (n:A) ON n.v");
    let assert = "CALL apoc.schema.assert({A: [['k', 'x']]}, {A: ['k']}) YIELD label, action RETURN label + action";
    let actions = lines(&write(&store, assert));
    assert_eq!(actions, ["'BDROPPED'", "'ACREATED'", "'ACREATED'"]);
    assert_eq!(lines(&write(&store, assert)), ["'AKEPT'", "'AKEPT'"]);
    let listed = "CALL apoc.schema.nodes() YIELD type, size, valuesSelectivity AS share RETURN type, size * share";
    assert_eq!(
        rows(&store, listed),
        "'VECTOR', null; 'RANGE', 0.0; 'RANGE', 3.0"
    );
    write(&store, "CREATE INDEX FOR (n:`1st`) ON n.k");
    assert_eq!(
        rows(
            &store,
            "CALL apoc.schema.nodes() YIELD label RETURN label LIMIT 1"
        ),
        "'1st'"
    );
    let error = failure(&store, "CREATE (:A {k: 1})");
    assert_eq!(error.code(), "UniqueConstraintViolation");
}

#[test]
fn the_options_of_an_index_are_checked_and_completed() {
    let store = MemoryStore::new();
    for (index, config) in [
        ("VECTOR INDEX FOR (n:A) ON n.v", "`vector.dimensions`: 0"),
        (
            "VECTOR INDEX FOR (n:A) ON n.v",
            "`vector.similarity_function`: 'dot'",
        ),
        (
            "FULLTEXT INDEX FOR (n:A) ON EACH [n.t]",
            "`fulltext.analyzer`: 'klingon'",
        ),
    ] {
        let text = format!("CREATE {index} OPTIONS {{indexConfig: {{{config}}}}}");
        assert_eq!(failure(&store, &text).code(), "InvalidArgumentValue");
    }
    write(&store, "CREATE VECTOR INDEX FOR (n:A) ON n.v");
    let shown =
        "SHOW INDEXES YIELD options RETURN options.indexConfig['vector.similarity_function']";
    assert_eq!(rows(&store, shown), "'COSINE'");
}
