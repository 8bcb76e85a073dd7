//! The shape of trees, the forms that clients send, and the wording of errors.

use super::ast::{Body, ClauseKind, Expr, ExprKind, Literal, ProjectionItem};
use super::parse;

fn items(list: &str) -> Vec<ProjectionItem> {
    let Body::Query(query) = parse(&format!("RETURN {list}")).unwrap().body else {
        panic!("not a query");
    };
    let ClauseKind::Return(body) = &query.parts[0].clauses[0].kind else {
        panic!("not a RETURN");
    };
    body.items.clone()
}

fn expr(text: &str) -> Expr {
    items(text).remove(0).expr
}

#[test]
fn operators_bind_as_their_brackets_say() {
    for (text, bracketed) in [
        (
            "a OR b XOR c AND NOT d = e",
            "a OR (b XOR (c AND (NOT (d = e))))",
        ),
        (
            "a = b IN c + d * e ^ -f.g",
            "a = (b IN (c + (d * (e ^ (-(f.g))))))",
        ),
        ("a + b IS NULL = c", "((a + b) IS NULL) = c"),
        ("a IS NOT :: INT", "NOT (a IS TYPED INTEGER)"),
        ("a<-1", "a < (-1)"),
        ("(a)-(b)", "a - b"),
        ("(a)--(1)", "a - (-(1))"),
        ("[x IN xs WHERE x:A|B | x]", "[x IN xs WHERE (x:A|B) | x]"),
        ("[x IN xs WHERE x:A | x]", "[x IN xs WHERE (x:A) | x]"),
        ("[(a)-->(b) WHERE b:A | b]", "[(a)-->(b) WHERE (b:A) | b]"),
        ("[x IN xs, 1]", "[(x IN xs), 1]"),
        ("[null IN xs]", "[(null IN xs)]"),
        ("count(ALL a) + abs(all IN b)", "count(a) + abs((all) IN b)"),
        (
            "CASE a WHEN 1, > 2 THEN b WHEN IS NULL THEN c END",
            "[` subject` IN [a] | CASE WHEN ` subject` = 1 OR ` subject` > 2 THEN b WHEN ` subject` IS NULL THEN c END][0]",
        ),
        ("a[1..2]", "a[(1)..(2)]"),
    ] {
        assert_eq!(expr(text), expr(bracketed), "{text}");
    }
}

#[test]
fn literals_are_decoded() {
    let string = |text: &str| Literal::String(text.to_owned());
    for (text, literal) in [
        ("-9223372036854775808", Literal::Int(i64::MIN)),
        ("1_000", Literal::Int(1000)),
        ("0x1e", Literal::Int(30)),
        ("-0o17", Literal::Int(-15)),
        (".5e-1", Literal::Float(0.05)),
        ("1.5f", Literal::Float(1.5)),
        (r"'\uD83D\uDE00 \u00e9\n'", string("😀 é\n")),
        (r"'\d+ C:\Users'", string(r"\d+ C:\Users")),
        (r#""it's ""so""""#, string(r#"it's "so""#)),
    ] {
        assert_eq!(expr(text).kind, ExprKind::Literal(literal), "{text}");
    }
}

#[test]
fn a_column_is_named_by_its_alias_its_variable_or_its_text() {
    let items = items("1 AS `a``b`, `x y`, n {.a}, (1 +  2) /* c */, cOunt( * ), नाम्");
    let names = Vec::from_iter(items.iter().map(|item| item.name.text.as_str()));
    assert_eq!(names, ["a`b", "x y", "n", "(1 +  2)", "cOunt( * )", "नाम्"]);
}

#[test]
fn the_forms_that_clients_send_parse() {
    for text in [
        "\u{feff}CYPHER 5 runtime=slotted EXPLAIN // a\r\nRETURN 1;;\r\n",
        "MATCH (start:Match)-[order:IN]->(end) RETURN CASE WHEN start.end THEN end END AS limit",
        "MATCH (count) RETURN count {.a}, count { (count)--() }, $map.key, $0, $`a b`",
        "MATCH (n:!A&(B|%) WHERE n.a)<-[:A|:B*..3 {a: 1}]-(IS C) USING INDEX n:A(a) RETURN n",
        "MATCH p = ANY SHORTEST (a)-[:A]->{1,3}(b), q = allShortestPaths((a)-[*]-(b)) RETURN p",
        "MATCH ((a)-->(b))+ ((c)-->(d)){2,} (e)-->(f) RETURN 1",
        "MERGE (n:$($a)) ON CREATE SET n:$(b):C, n[k] = 1 ON MATCH SET n += m REMOVE n:$(b), n.a",
        "UNWIND $a AS r CALL (r) { CREATE () } IN TRANSACTIONS OF $n ROWS",
        "CREATE index = (a)",
        "CREATE INDEX IF NOT EXISTS FOR (n:`a b`) ON (n.a, n.b)",
        "CREATE INDEX for FOR ()-[e:A]-() ON (e.uuid)",
        "CREATE VECTOR INDEX $name IF NOT EXISTS FOR (n:A) ON n.a OPTIONS {indexConfig: {`vector.dimensions`: toInteger($n)}}",
        "CREATE FULLTEXT INDEX a FOR (n:A|B) ON EACH [n.a, n.b]",
        "CREATE CONSTRAINT IF NOT EXISTS FOR (n:A) REQUIRE (n.a, n.b) IS UNIQUE",
        "DROP CONSTRAINT a IF EXISTS",
        "CREATE DATABASE `a-b` IF NOT EXISTS WAIT",
        "SHOW FULLTEXT INDEXES",
        "SHOW INDEXES YIELD name, type AS t ORDER BY name WHERE t = 'VECTOR' RETURN name",
    ] {
        assert_eq!(parse(text).err(), None, "{text}");
    }
}

#[test]
fn an_error_says_where_and_what_was_expected() {
    for (text, message) in [
        (
            "",
            "line 1, column 1: expected a clause, found the end of the statement",
        ),
        (
            "MATCH (é:A\r\n  RETURN é",
            "line 2, column 3: expected '{', WHERE or ')', found 'RETURN'",
        ),
        (
            "RETURN 'é' + )",
            "line 1, column 14: expected an expression, found ')'",
        ),
        (
            "MTACH (n)",
            "line 1, column 1: expected a clause, found 'MTACH'; did you mean MATCH?",
        ),
        (
            "MATCH (n) WHERE RETURN n",
            "line 1, column 17: expected an expression, found 'RETURN'",
        ),
        ("RETURN 'a", "line 1, column 8: this string is never closed"),
        (
            "RETURN 1 /* a",
            "line 1, column 10: this comment is never closed",
        ),
        (
            "RETURN 1; RETURN 2",
            "line 1, column 11: a second statement starts here; send one at a time",
        ),
        (
            "MATCH (n:$a)",
            "line 1, column 10: a parameter as a label is written $($a)",
        ),
    ] {
        assert_eq!(parse(text).unwrap_err().to_string(), message);
    }
}

#[test]
fn every_prefix_of_a_statement_gets_an_answer() {
    let text = r"MATCH p = (é:A|B {a: -1.e3})<-[r*1..2]-(`b`) WHERE [x IN $`l` | '\u00e9\\'][..1] /* c */ RETURN count { (é) }";
    for (end, _) in text.char_indices() {
        let error = parse(&text[..end]).err();
        assert!(error.is_none_or(|error| error.position().is_some()));
    }
}
