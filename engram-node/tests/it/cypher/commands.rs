//! `engram query` with a statement or a file.

use serde_json::json;

use super::{rows, with_space};
use crate::shell::Shell;

const COUNT: &str = "MATCH (n) RETURN count(n)";

#[tokio::test]
async fn json_has_columns_and_rows_with_plain_values() {
    let shell = Shell::new().await;
    shell.json(0, "engram space create s --partitions 1");
    let create = r#"CREATE (:P {born: date("1990-01-02"), _content: "hi"})-[:KNOWS {n: 1}]->(:Q)"#;
    let created = shell.json(0, &format!("engram query s '{create}'"));
    assert_eq!(created["changes"]["nodes_created"], 2);

    let read = "MATCH (a)-[r]->(b) RETURN a, r, b, elementId(a), elementId(r), elementId(b)";
    let row = rows(&shell, read)[0].take();
    let (a, r, b) = (&row[3], &row[4], &row[5]);
    let properties = json!({"born": "1990-01-02"});
    let expected = [
        json!({"id": a, "labels": ["P"], "properties": properties, "content": "hi"}),
        json!({"id": r, "type": "KNOWS", "start": a, "end": b, "properties": {"n": 1}}),
        json!({"id": b, "labels": ["Q"], "properties": {}}),
    ];
    assert_eq!(row.as_array().unwrap()[..3], expected);
    assert_eq!(
        shell.json(0, "engram query s --stale 'RETURN 1 AS a, 2.0 AS b;'"),
        json!({"columns": ["a", "b"], "rows": [[1, 2.0]]})
    );
}

#[test]
fn parameters_are_json_or_text_and_never_code() {
    let shell = with_space();
    shell.write(
        "p.json",
        "\u{feff}{\"a\": 0, \"d\": {\"$date\": \"2026-05-01\"}}",
    );
    let options = r#"--params-file p.json --param a=3 --param b=007 --param 'c=" CREATE () //'"#;
    let line = format!("engram query s 'RETURN $a + 1, $b, $c, $d.year' {options}");
    let expected = json!([[4, "007", "\" CREATE () //", 2026]]);
    assert_eq!(shell.json(0, &line)["rows"], expected);
    shell.says(4, "engram query s 'RETURN $a'", "try: --param NAME=VALUE");
}

#[test]
fn text_stays_text_in_a_table_and_in_a_spreadsheet() {
    let shell = with_space();
    let line = r#"engram query s 'RETURN $a AS a, -1 AS b, null AS c' --param 'a="=1,\u001b[2J"'"#;
    let (exit, table) = shell.run(line);
    let words = Vec::from_iter(table.split_whitespace()).join(" ");
    assert_eq!((exit, &*words), (0, r"a b c =1,\u{1b}[2J -1 null 1 row"));
    let csv = "a,b,c\n\"'=1,\x1b[2J\",-1,\n".to_owned();
    assert_eq!(shell.run(&format!("{line} -o csv")), (0, csv));
}

#[test]
fn changes_and_plans_are_shown() {
    let shell = with_space();
    shell.says(0, "engram query s 'CREATE (), ()'", "nodes created: 2");
    shell.says(0, "engram query s 'EXPLAIN CREATE ()'", "ESTIMATED ROWS");
    let profiled = shell.json(0, &format!("engram query s 'PROFILE {COUNT}'"));
    assert_eq!(profiled["rows"], json!([[2]]));
    assert_eq!(profiled["plan"][0]["rows"], 1);
}

#[test]
fn a_syntax_error_shows_its_line_with_a_caret() {
    let shell = with_space();
    let line = "engram query s 'MATCH (n)\nRETURN )'";
    shell.says(4, line, "error: line 2, column 8: ");
    shell.says(4, line, "\n  | RETURN )\n  |        ^");
    let error = shell.json(4, line)["error"].take();
    assert_eq!(error["code"], "SYNTAX_ERROR");
    assert_eq!(error["outcome_code"], "not_applied");
    shell.says(2, "engram query s ' ; '", "the statement is empty");
}

#[test]
fn a_file_runs_however_it_was_saved() {
    let shell = with_space();
    let text = "\u{feff}// one; two\r\nCREATE ({name: 'é;'});\r\n/* ; */ CREATE ()\r\n";
    let utf16 = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
    shell.write("a.cypher", text);
    shell.write("b.cypher", utf16);
    for line in [
        "engram query s --file a.cypher",
        "engram query s --file - < b.cypher",
        "gzip < b.cypher | engram query s",
    ] {
        shell.says(0, line, "nodes created: 1");
    }
    let names = "MATCH (n) RETURN n.name AS name, count(*) ORDER BY name";
    assert_eq!(rows(&shell, names), json!([["é;", 3], [null, 3]]));
}

#[test]
fn a_file_stops_at_its_first_error_and_a_transaction_leaves_nothing() {
    let shell = with_space();
    shell.write("f", "CREATE ();\n\nCREATE (); RETURN );\nCREATE ();");
    let place = "error: f, line 3, column 19: ";
    shell.says(4, "engram query s --file f --transaction", place);
    assert_eq!(rows(&shell, COUNT), json!([[0]]));
    shell.says(4, "engram query s --file f", place);
    assert_eq!(rows(&shell, COUNT), json!([[2]]));

    shell.write("f", "CREATE (); CREATE ()");
    shell.says(0, "engram query s --file f --transaction", "nodes created");
    assert_eq!(rows(&shell, COUNT), json!([[4]]));
}

#[test]
fn a_file_can_begin_and_end_transactions() {
    let shell = with_space();
    let kept = ":param n => 1 + 1\n:begin\nCREATE ({n: $n});\n:commit\n";
    shell.write(
        "f",
        [kept, ":begin\nCREATE ();\n:rollback\n:begin\nCREATE ();"].concat(),
    );
    shell.says(2, "engram query s --file f", "ends inside a transaction");
    assert_eq!(rows(&shell, "MATCH (n) RETURN n.n"), json!([[2]]));
}

#[test]
fn scopes_the_past_and_read_only_apply() {
    let shell = with_space();
    shell.json(0, "engram query s --scope u1 'CREATE (:A)'");
    shell.json(0, "engram tag create s v1");
    shell.json(0, "engram query s --scope u1 'CREATE (:A)'");
    for (options, count) in [("u1", 2), ("u2", 0), ("u1 --as-of v1", 1)] {
        let answer = shell.json(0, &format!("engram query s '{COUNT}' --scope {options}"));
        assert_eq!(answer["rows"], json!([[count]]), "{options}");
    }
    shell.says(4, "engram query s --read-only 'CREATE ()'", "READ_ONLY");
}

#[test]
fn older_commands_number_parallel_associations_for_people_only() {
    let shell = with_space();
    let create = "CREATE (a)-[:KNOWS]->(b), (a)-[:KNOWS]->(b) RETURN elementId(a)";
    let id = rows(&shell, create)[0][0].take();
    let line = format!("engram neighbors s {id}");
    shell.says(0, &line, "KNOWS #2");
    assert!(
        shell
            .json(0, &line)
            .to_string()
            .contains(r"KNOWS\u001fengram#000001")
    );
}
