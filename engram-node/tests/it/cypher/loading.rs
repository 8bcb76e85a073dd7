//! Load scripts through the command line: `LOAD CSV`, batches that fail, constraints and ids.

use serde_json::{Value, json};

use super::rows;
use crate::shell::Shell;

const PEOPLE: &str =
    r#"engram query s --csv people.csv 'LOAD CSV WITH HEADERS FROM "file:///people.csv" AS row"#;

fn on_each_layout(test: impl Fn(&Shell)) {
    for partitions in [1, 4] {
        let shell = Shell::offline();
        shell.json(
            0,
            &format!("engram space create s --partitions {partitions}"),
        );
        test(&shell);
    }
}

#[test]
fn a_bad_row_is_named_by_its_line_and_spares_the_other_batches() {
    on_each_layout(|shell| {
        rows(
            shell,
            "CREATE CONSTRAINT FOR (p:P) REQUIRE p.id IS NODE KEY",
        );
        shell.write(
            "people.csv",
            "\u{feff}id,note\r\n1,\"two\r\nlines\"\r\n2,b\r\n,none\r\n3,c\r\n1,again\r\n",
        );
        let create = "CREATE (:P {id: toInteger(row.id), note: row.note})";
        shell.says(4, &format!("{PEOPLE} {create}'"), "line 7");
        shell.says(
            4,
            &format!("{PEOPLE} WITH row WHERE linenumber() < 7 {create}'"),
            "line 5",
        );
        let batches = format!(
            "{PEOPLE} CALL (row) {{ {create} }} IN TRANSACTIONS OF 1 ROW ON ERROR CONTINUE REPORT STATUS AS s RETURN s.committed'"
        );
        assert_eq!(
            shell.json(0, &batches)["rows"],
            json!([[true], [true], [false], [true], [false]])
        );
        assert_eq!(
            rows(shell, "MATCH (p:P) RETURN p.note ORDER BY p.id"),
            json!([["two\nlines"], ["b"], ["c"]])
        );
        shell.says(
            4,
            "engram query s 'MATCH (p:P {id: 2}) REMOVE p.id'",
            "CONSTRAINT_VIOLATED",
        );
    });
}

/// Each batch numbers the nodes and relationships anew, so a number that outlived its batch would name another one.
#[test]
fn later_batches_find_what_earlier_ones_have_matched_and_deleted() {
    on_each_layout(|shell| {
        rows(shell, "UNWIND range(0, 9) AS i CREATE (:P {id: i})");
        let pairs = (0..30).map(|it| format!("{},{}\n", it % 10, (it + 1) % 10));
        shell.write("people.csv", format!("a,b\n{}", String::from_iter(pairs)));
        let load = |clauses: &str| {
            let ends = "MATCH (a:P {id: toInteger(row.a)}), (b:P {id: toInteger(row.b)})";
            let batches = format!("CALL (row) {{ {ends} {clauses} }} IN TRANSACTIONS OF 3 ROWS");
            shell.json(0, &format!("{PEOPLE} {batches}'"));
        };
        let summary = "MATCH (a)-[r]->(b) WHERE b.id = (a.id + 1) % 10 RETURN count(r), sum(r.n)";
        load("MERGE (a)-[r:NEXT]->(b) SET r.n = coalesce(r.n, 0) + 1");
        assert_eq!(rows(shell, summary), json!([[10, 30]]));
        load("MERGE (a)-[:NEXT]->(b)");
        load("WITH a WHERE a.id % 3 = 0 DETACH DELETE a");
        assert_eq!(rows(shell, summary), json!([[4, 12]]));
        assert_eq!(
            rows(shell, "MATCH (p) RETURN p.id ORDER BY p.id"),
            json!([[1], [2], [4], [5], [7], [8], [9]])
        );
    });
}

#[test]
fn a_compressed_file_reads_like_a_plain_one() {
    let shell = super::with_space();
    shell.write("plain.csv", "name\nAnn\n".repeat(100));
    let zip = "python3 -m zipfile -c people.csv plain.csv";
    for packing in [
        "gzip -c plain.csv > people.csv",
        zip,
        "mkdir -p data __MACOSX; cp plain.csv data; echo x | tee .gitkeep __MACOSX/._plain.csv > data/.DS_Store; \
         python3 -m zipfile -c people.csv .gitkeep __MACOSX data",
        "iconv -t UTF-16 plain.csv > people.csv",
    ] {
        let counted = shell.json(
            0,
            &format!("rm -f people.csv; {packing}; {PEOPLE} RETURN count(row.name)'"),
        );
        assert_eq!(counted["rows"], json!([[199]]), "{packing}");
    }
    shell.says(
        4,
        &format!("{zip}; truncate -s 50 people.csv; {PEOPLE} RETURN count(*)'"),
        "ExternalResourceFailed",
    );
    let several = "echo hello > README.txt; python3 -m zipfile -c people.csv README.txt plain.csv";
    shell.says(
        4,
        &format!("{several}; {PEOPLE} RETURN count(*)'"),
        "several files",
    );
}

#[test]
fn the_libraries_write_on_any_layout() {
    on_each_layout(|shell| {
        let call = r#"CALL apoc.periodic.iterate("UNWIND range(1, 50) AS k RETURN k", "CREATE (:A {k: k % 10})-[:R]->(:B)", {batchSize: 7})"#;
        assert_eq!(
            rows(shell, &format!("{call} YIELD batches RETURN batches")),
            json!([[8]])
        );
        rows(
            shell,
            "MATCH (a:A) WITH a.k AS k, collect(a) AS same CALL apoc.refactor.mergeNodes(same) YIELD node RETURN count(*)",
        );
        assert_eq!(
            rows(
                shell,
                r#"CALL gds.graph.project("g", "*", "R") YIELD graphName AS g, nodeCount AS n, relationshipCount AS r RETURN g, n, r"#
            ),
            json!([["g", 60, 50]])
        );
        let parts = r#"CALL gds.wcc.stream("g") YIELD nodeId, componentId WHERE gds.util.asNode(nodeId):B RETURN count(*), count(DISTINCT componentId)"#;
        assert_eq!(rows(shell, parts), json!([[50, 10]]));
    });
}

#[test]
fn an_id_from_another_database_is_stored_as_data() {
    on_each_layout(|shell| {
        rows(
            shell,
            r#"CREATE (n:A {_id: "own"}), (:B {_id: 7}) SET n += {_id: "u1"}"#,
        );
        let found =
            r#"MATCH (n {_id: "u1"}), (m {_id: 7}) RETURN elementId(n), properties(n), keys(m)"#;
        assert_eq!(
            rows(shell, found),
            json!([["own", { "_id": "u1" }, ["_id"]]])
        );
        rows(shell, "MATCH (n:A) REMOVE n._id");
        assert_eq!(
            rows(shell, "MATCH (n:A) RETURN n._id, keys(n)"),
            json!([["own", []]])
        );
    });
}

#[test]
fn ids_fit_a_javascript_number_and_survive_a_restore() {
    on_each_layout(|shell| {
        rows(shell, "UNWIND range(1, 300) AS k CREATE ()-[:R]->()");
        let ids = "MATCH (a)-[r]->() MATCH (b) WHERE id(b) = toFloat(id(a)) RETURN count(DISTINCT b), max(id(a)), max(id(r))";
        let found = rows(shell, ids);
        assert_eq!(found[0][0], 300);
        let is_small = |it: &Value| it.as_i64().unwrap() < 1 << 53;
        assert!(is_small(&found[0][1]) && is_small(&found[0][2]), "{found}");
        shell.says(
            0,
            "engram backup create saved && engram restore saved --space s --as copy",
            "copy",
        );
        assert_eq!(
            shell.json(0, &format!("engram query copy '{ids}'"))["rows"],
            found
        );
    });
}

#[test]
fn a_merge_and_an_import_with_times_are_checked_for_required_properties() {
    on_each_layout(|shell| {
        rows(
            shell,
            "CREATE CONSTRAINT FOR (p:P) REQUIRE p.name IS NOT NULL",
        );
        rows(shell, r#"CREATE (:N {_id: "x", name: "a"})"#);
        shell.json(0, "engram branch create s b");
        shell.json(0, "engram query s@b 'MATCH (n:N) SET n:P'");
        rows(shell, "MATCH (n:N) REMOVE n.name");
        shell.says(4, "engram merge s@b --into s", r#""x" has name = null"#);
        assert_eq!(rows(shell, "MATCH (p:P) RETURN count(p)"), json!([[0]]));
        let line = json!({ "id": "q", "content": "x", "labels": ["P"], "created_millis": 1, "updated_millis": 1 });
        shell.write("old.jsonl", line.to_string());
        shell.says(
            1,
            "engram import s --memories old.jsonl --keep-times",
            "the memory lacks it",
        );
        assert_eq!(rows(shell, "MATCH (p:P) RETURN count(p)"), json!([[0]]));
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_space_with_the_ids_of_0_3_keeps_them_in_a_branch_and_a_restored_copy() {
    let shell = Shell::new().await;
    shell.json(0, "engram space create s --replicas 1");
    shell
        .client()
        .space("s")
        .keep_ids(false, &[])
        .await
        .unwrap();
    rows(&shell, r#"CREATE ({_id: "a"})"#);
    let copies = "engram backup create saved && engram restore saved --space s --as copy";
    shell.says(0, &format!("{copies} && engram branch create s b"), "s@b");
    for name in ["s", "s@b", "copy"] {
        let found = shell.json(0, &format!("engram query {name} 'MATCH (n) RETURN id(n)'"));
        // What release 0.3 answers.
        assert_eq!(found["rows"], json!([[845_295_670_003_028_521_i64]]));
    }
}
