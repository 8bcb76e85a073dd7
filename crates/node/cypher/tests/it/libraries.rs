//! The procedures of APOC and GDS that write, run statements or describe the graph.

use engram_cypher::MemoryStore;

use crate::support::{failure, graph, lines, rows, write};

fn written(store: &MemoryStore, text: &str) -> String {
    lines(&write(store, text)).join("; ")
}

#[test]
fn labels_types_and_keys_can_be_values() {
    let store = MemoryStore::new();
    write(&store, "CALL apoc.create.nodes(['A', 'Old'], [{k: 1, x: 0}, {k: 2}]) YIELD node WITH collect(node) AS both
         CALL apoc.create.relationship(both[0], 'R', {w: 1}, both[1]) YIELD rel
         CALL apoc.create.setRelProperty(rel, 'w', 2) YIELD rel AS same
         CALL apoc.create.setLabels(id(both[0]), ['A', 'B']) YIELD node AS first
         CALL apoc.create.removeProperties(elementId(first), ['x']) YIELD node RETURN 1");
    let stored = "MATCH (a)-[r:R]->(b) RETURN labels(a), properties(a), r.w, labels(b)";
    assert_eq!(rows(&store, stored), "['A', 'B'], {k: 1}, 2, ['A', 'Old']");
    let error = failure(
        &store,
        "MATCH (a:B) CALL apoc.create.setProperties(a, ['a', 'b'], [1]) YIELD node RETURN 1",
    );
    assert!(error.message().contains("as many values"), "{error}");
}

#[test]
fn merged_nodes_keep_their_labels_properties_and_relationships() {
    let merged = |config: &str| {
        let store = graph(
            "CREATE (a:A {k: 1, v: 'a'}), (b:B {k: 2, v: 'b', own: true}), (c:C),
             (a)-[:R {n: 1}]->(c), (b)-[:R {n: 2}]->(c), (a)-[:SAME]->(b)",
        );
        write(
            &store,
            &format!(
                "MATCH (a:A), (b:B) UNWIND [1, 2] AS twice
             CALL apoc.refactor.mergeNodes([a, b, a], {{{config}}}) YIELD node RETURN 1"
            ),
        );
        rows(
            &store,
            "MATCH (n:A:B)-[r:R]->(:C) WITH n, r.n AS number ORDER BY number
             RETURN n.v, n.own, collect(number), COUNT { (n)-[:SAME]->(n) }, COUNT { () }",
        )
    };
    assert_eq!(merged(""), "'b', true, [1, 2], 1, 2");
    assert_eq!(
        merged("properties: 'discard', mergeRels: true"),
        "'a', true, [1], 1, 2"
    );
    assert_eq!(
        merged("mergeRels: true, produceSelfRel: false"),
        "'b', true, [[1, 2]], 0, 2"
    );
    assert_eq!(
        merged("properties: {v: 'combine', `.*`: 'discard'}"),
        "['a', 'b'], true, [1, 2], 1, 2"
    );
}

#[test]
fn a_procedure_that_reads_runs_no_statement_that_writes() {
    let store = graph("CREATE (:A {k: 1})");
    let read = "MATCH (a:A) CALL apoc.cypher.run('RETURN a.k + $more AS sum', {a: a, more: 2}) YIELD value RETURN value.sum";
    assert_eq!(rows(&store, read), "3");
    for call in [
        "cypher.run('CREATE ()', {})",
        "when(true, 'CREATE ()')",
        "cypher.run('CALL apoc.cypher.doIt(\"CREATE ()\")')",
    ] {
        assert_eq!(
            failure(&store, &format!("CALL apoc.{call}")).code(),
            "ProcedureWrites",
            "{call}"
        );
    }
    let choice = "UNWIND [1, 2] AS k CALL apoc.do.when(k = 1, 'CREATE (:B {k: k})', '', {k: k}) YIELD value RETURN count(*)";
    assert_eq!(written(&store, choice), "2");
    assert_eq!(rows(&store, "MATCH (b:B) RETURN b.k"), "1");
    let endless = "WITH 'CALL apoc.cypher.run(text, {text: text}) YIELD value RETURN value' AS text
         CALL apoc.cypher.run(text, {text: text}) YIELD value RETURN value";
    assert_eq!(
        failure(&store, endless).kind(),
        engram_cypher::ErrorKind::Limit
    );
    let refused = failure(&store, "CALL apoc.util.validate(true, 'only %d left', [3])");
    assert_eq!(refused.message(), "only 3 left");
}

#[test]
fn paths_follow_their_uniqueness_and_their_ends() {
    let store = graph("CREATE (a {k: 1})-[:R]->({k: 2})-[:R]->(c {k: 3})-[:R]->(a), (a)-[:R]->(c)");
    let paths = |call: &str| {
        let text = format!(
            "MATCH (a {{k: 1}}), (c {{k: 3}}) CALL apoc.path.{call} YIELD path
             WITH [n IN nodes(path) | n.k] AS keys ORDER BY keys RETURN collect(keys)"
        );
        rows(&store, &text)
    };
    assert_eq!(paths("expand(a, '>', '', 2, 2)"), "[[1, 2, 3], [1, 3, 1]]");
    assert_eq!(
        paths("spanningTree(a, {relationshipFilter: '>'})"),
        "[[1], [1, 2], [1, 3]]"
    );
    assert_eq!(
        paths("expandConfig(a, {relationshipFilter: '>', terminatorNodes: [c]})"),
        "[[1, 2, 3], [1, 3]]"
    );
    assert_eq!(
        paths(
            "expandConfig(a, {relationshipFilter: '>', uniqueness: 'NODE_PATH', denylistNodes: c})"
        ),
        "[[1], [1, 2]]"
    );
}

#[test]
fn the_structure_of_a_graph_is_described() {
    let store =
        graph("CREATE (:A {k: 1, t: ['x']})-[:R {w: 0.5}]->(b:B), (:A {k: 'two'})-[:R]->(b)");
    write(
        &store,
        "CREATE CONSTRAINT FOR (a:A) REQUIRE a.k IS NODE KEY",
    );
    for (text, expected) in [
        (
            "CALL apoc.meta.schema() YIELD value RETURN value.A.properties.k.existence, value.B.relationships.R.direction, value.R.count",
            "true, 'in', 2",
        ),
        (
            "CALL apoc.meta.stats() YIELD nodeCount, labels, relTypes RETURN nodeCount, labels, relTypes['()-[:R]->(:B)']",
            "3, {A: 2, B: 1}, 2",
        ),
        ("CALL db.schema.visualization()", "[(A), (B)], [[R]]"),
        (
            "CALL apoc.meta.subGraph({excludeLabels: ['B']}) YIELD nodes, relationships RETURN nodes[0].count, relationships",
            "2, []",
        ),
        (
            "CALL db.schema.nodeTypeProperties()",
            "':`A`', ['A'], 'k', ['Long', 'String'], true; ':`A`', ['A'], 't', ['StringArray'], false; ':`B`', ['B'], null, null, false",
        ),
        (
            "CALL db.schema.relTypeProperties()",
            "':`R`', 'w', ['Double'], false",
        ),
        ("CALL dbms.components() YIELD name RETURN name", "'Engram'"),
        (
            "CALL dbms.components() YIELD name, edition WHERE name = 'Neo4j Kernel' RETURN edition",
            "'community'",
        ),
    ] {
        assert_eq!(rows(&store, text), expected, "{text}");
    }
}

#[test]
fn the_algorithms_run_on_a_projected_graph() {
    let store = graph(
        "CREATE (:T {k: 1})-[:R {km: 2}]->(:T {k: 2})-[:R {km: 3}]->(:T {k: 3}), (:T {k: 4}), (:Other)",
    );
    assert_eq!(
        written(
            &store,
            "CALL gds.graph.project('g', 'T', 'R') YIELD graphName, nodeCount, relationshipCount, projectMillis RETURN graphName, nodeCount, relationshipCount"
        ),
        "'g', 4, 2"
    );
    assert_eq!(rows(&store, "SHOW INDEXES"), "");
    // 0.15, and then 0.15 + 0.85 times the rank before.
    let ranks = "CALL gds.pageRank.stream('g', {maxIterations: 20}) YIELD nodeId, score
         RETURN round(score, 4) ORDER BY gds.util.asNode(nodeId).k";
    assert_eq!(rows(&store, ranks), "0.15; 0.2775; 0.3859; 0.15");
    assert_eq!(
        written(
            &store,
            "CALL gds.wcc.write('g', {writeProperty: 'part'}) YIELD nodePropertiesWritten AS n, componentCount RETURN n, componentCount"
        ),
        "4, 2"
    );
    assert_eq!(
        rows(
            &store,
            "MATCH (n) RETURN count(n.part), count(DISTINCT n.part)"
        ),
        "4, 2"
    );
    assert_eq!(
        rows(
            &store,
            "CALL gds.scc.stats('g') YIELD componentCount RETURN componentCount"
        ),
        "4"
    );
    let path = "MATCH (a {k: 1}), (c {k: 3})
         CALL gds.shortestPath.dijkstra.stream('g', {sourceNode: a, targetNode: id(c), relationshipWeightProperty: 'km'})
         YIELD totalCost, costs RETURN totalCost, costs";
    assert_eq!(rows(&store, path), "5.0, [0.0, 2.0, 5.0]");
    assert!(
        failure(&store, "CALL gds.wcc.stream('g', {threshold: 1})")
            .message()
            .contains("threshold")
    );
    write(&store, "CALL gds.graph.drop('g')");
    assert_eq!(
        failure(&store, "CALL gds.scc.stream('g')").code(),
        "GraphNotFound"
    );
}

#[test]
fn the_functions_give_what_their_names_say() {
    let store = MemoryStore::new();
    for (expression, expected) in [
        (
            "map.clean({a: 1, b: '', c: null, d: 2}, ['d'], [''])",
            "{a: 1}",
        ),
        ("map.merge({a: 1}, null)", "{a: 1}"),
        ("map.fromPairs([['a', 1], ['b', 2]])", "{a: 1, b: 2}"),
        ("map.removeKeys({a: 1, b: 2}, ['a'])", "{b: 2}"),
        ("coll.flatten([[1], [2, [3]]])", "[1, 2, [3]]"),
        ("coll.toSet([2, 1, 2])", "[2, 1]"),
        ("coll.partition([1, 2, 3], 2.0)", "[[1, 2], [3]]"),
        ("text.format('%s: %05.1f', ['a', 2.21])", "'a: 002.2'"),
        (
            "text.format('%.2f %.2f %.0f %.1f', [0.125, -1.005, 2.5, 0.249])",
            "'0.13 -1.01 3 0.2'",
        ),
        ("coll.contains(null, 'old')", "false"),
        ("coll.contains([1], null)", "false"),
        ("coll.containsAll(null, [1])", "false"),
        ("coll.containsAll([1], null)", "false"),
        ("coll.different(null)", "false"),
        ("coll.isEqualCollection(null, [])", "false"),
        ("coll.flatten(null)", "[]"),
        ("coll.sort(null)", "[]"),
        ("coll.sortMaps(null, 'a')", "[]"),
        ("coll.shuffle(null)", "[]"),
        ("coll.set([1], 0, null)", "[1]"),
        ("coll.insert(null, 0, 1)", "null"),
        ("text.compareCleaned(null, 'a')", "false"),
        ("text.base64UrlDecode('dGVhcw')", "'teas'"),
        ("text.base64Decode('dGVhcw==')", "'teas'"),
        (
            r#"convert.fromJsonList("['a', 'b: \"c\"']")"#,
            r#"['a', 'b: "c"']"#,
        ),
        (
            r#"convert.fromJsonMap('{a: "//b", /* c */ d : true}')"#,
            "{a: '//b', d: true}",
        ),
        ("text.join(['a', null], '-')", "'a-null'"),
        ("text.distance('kitten', 'sitting')", "3"),
        ("text.replace('a1b22', '[0-9]+', '-')", "'a-b-'"),
        ("text.camelCase('user id')", "'userId'"),
        ("convert.toJson({a: [1, 'x']})", "'{\"a\":[1,\"x\"]}'"),
        ("convert.fromJsonMap('{\"a\": 1.5}')", "{a: 1.5}"),
        ("meta.cypher.type([1, 2])", "'LIST OF INTEGER'"),
    ] {
        assert_eq!(
            rows(&store, &format!("RETURN apoc.{expression}")),
            expected,
            "{expression}"
        );
    }
}

#[test]
fn a_single_value_stands_for_a_list_of_one() {
    let store = graph("CREATE ({tags: 'a'}), ({tags: ['a', 'b']}), ({tags: 'b'})");
    assert_eq!(
        rows(
            &store,
            "MATCH (n) WHERE any(it IN n.tags WHERE it = 'a') RETURN count(*)"
        ),
        "2"
    );
}
