//! An import does what its options say, and names every default that it uses.

use serde_json::json;

use crate::formats::{Shell, counts};

#[tokio::test(flavor = "multi_thread")]
async fn several_columns_make_one_id() {
    let shell = Shell::new().await;
    shell.write("m", "item,shop\n1,a\n1,b\nc,a:b\nb:c,a\n");
    shell.write("e", "s,i,to\nb,1,a:1\n");
    let options = "--column shop=id --column item=id --column s=from --column i=from";
    let summary = shell.json(0, &format!("engram import s --create m e {options}"));
    assert_eq!(summary["edges_with_missing_end"], 0);
    let memories = json!([
        ["a:1", "", [], {"shop": "a", "item": "1"}],
        ["a:b\\:c", "", [], {"shop": "a", "item": "b:c"}],
        ["a\\:b:c", "", [], {"shop": "a:b", "item": "c"}],
        ["b:1", "", [], {"shop": "b", "item": "1"}],
    ]);
    assert_eq!(shell.memories("s").await, memories);
    let edges = json!([["b:1", "related", "a:1", 1.0, 1.0, {}]]);
    assert_eq!(shell.edges("s").await, edges);
}

#[test]
fn no_option_is_ignored_without_a_word() {
    let shell = Shell::offline();
    let table = "id,a,b\nx,1,2\n";
    shell.write("f", table);
    for (options, cause) in [
        ("--column a=content --column b=content", "second column"),
        ("--column a=id --column a=content", "both id and content"),
        ("--column a=int --column 2=string", "both int and string"),
    ] {
        shell.says(2, &format!("engram import s --dry-run f {options}"), cause);
    }
    for (text, options, warning) in [
        (
            table,
            "--column a=weight",
            "--column a=weight has no effect",
        ),
        (table, "--undirected", "--undirected has no effect"),
        (table, "--require-ends", "--require-ends has no effect"),
        (
            r#"{"id":"x"}"#,
            "--separator ';'",
            "--separator has no effect",
        ),
    ] {
        let warnings = shell.warnings(text, options);
        assert!(warnings.contains(warning), "{options}: {warnings}");
    }
    shell.write("f", "from,to,relation\na,b,r\n");
    shell.says(
        0,
        "engram import s --dry-run knows=f",
        "\"knows\" is not used",
    );
    assert_eq!(shell.warnings(table, "--column a=content"), "");
}

#[test]
fn a_default_for_a_missing_value_is_named() {
    let shell = Shell::offline();
    for (text, warning) in [
        (
            "from,to,weight\na,b,0.1\na,c,\n",
            "1 record has no weight, so it is 1; the first is on line 3",
        ),
        (
            "from,to,weight\na,b,n/a\n",
            "1 of 1 rows, so their weight is 1",
        ),
        (
            "from,to,relation\na,b,r\na,c,\n",
            "1 of 2 rows, so their relation is related",
        ),
        (
            "{\"id\":\"a\",\"confidence\":null}\n{\"id\":\"b\",\"confidence\":0.5}",
            "1 record has no confidence",
        ),
    ] {
        let warnings = shell.warnings(text, "");
        assert!(warnings.contains(warning), "{text}: {warnings}");
    }
    assert_eq!(shell.warnings("a b\nc d\n", ""), "");
}

#[test]
fn dates_and_amounts_are_named_and_converted_on_request() {
    let shell = Shell::offline();
    let table = |cells: [&str; 2]| format!("id\tv\na\t{}\nb\t{}\n", cells[0], cells[1]);
    for (cells, to, expected) in [
        (
            ["01/02/2024", "31/01/2024"],
            "date-dmy",
            json!({"$date": "2024-02-01"}),
        ),
        (
            ["01/02/2024", "1/31/2024"],
            "date-mdy",
            json!({"$date": "2024-01-02"}),
        ),
        (
            ["Feb 1, 2024 3:04 PM", "n/a"],
            "date",
            json!({"$localdatetime": "2024-02-01T15:04"}),
        ),
        (["$1,212.5", "7"], "number", json!(1212.5)),
        (["(12,50 €)", "3 €"], "number", json!(-12.5)),
    ] {
        let (text, flag) = (table(cells), format!("--column v={to}"));
        let warnings = shell.warnings(&text, "");
        assert!(warnings.contains(&format!("; {flag} ")), "{warnings}");
        assert_eq!(shell.first(&text, &flag)["properties"]["v"], expected);
    }
    let proven = shell.first(table(["01/02/2024", "31/01/2024"]), "--column v=date");
    assert_eq!(proven["properties"]["v"]["$date"], "2024-02-01");
    for (cells, to, exit, cause) in [
        (
            ["01/02/2024", "03/04/2024"],
            "date",
            2,
            "v=date-mdy (month first)",
        ),
        (
            ["31/01/2024", "01/31/2024"],
            "date",
            2,
            "v=date-mdy (month first)",
        ),
        (["31/01/2024", "01/31/2024"], "date-dmy", 1, "line 3"),
        (["31/01/24", "01/02/24"], "date-dmy", 0, "1969 to 2068"),
        (["$5", "€5"], "number", 2, "another unit"),
        (["1.200 €", "5 €"], "number", 2, "--decimal comma"),
    ] {
        shell.write("f", table(cells));
        let import = format!("engram import s --dry-run f --column v={to}");
        shell.says(exit, &import, cause);
    }
    for cells in [["2024-01-31", "2024-02-01 09:00"], ["1.2.10", "A12"]] {
        assert_eq!(shell.warnings(table(cells), ""), "");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_without_records_is_a_warning() {
    let shell = Shell::new().await;
    let graph = "<graphml><graph edgedefault=\"directed\"/></graphml>";
    for (number, (text, is_created)) in [
        ("", false),
        ("[]", false),
        ("# Nodes: 0\n", false),
        ("id,content,embedding\n", false),
        ("id,content\n", true),
        ("from,to\n", true),
        (graph, true),
    ]
    .into_iter()
    .enumerate()
    {
        shell.write("f", text);
        let import = format!("engram import s{number} --create f");
        shell.says(0, &import, "warning: f has no records");
        let described = shell.run(&format!("engram space describe s{number}"));
        assert_eq!(described.0 == 0, is_created, "{text}");
    }
    shell.write("f", "#Order,total\n#1001,2\n");
    shell.says(2, "engram import s --create f", "--header-line");
    let summary = shell.json(0, ": | engram import s --create - --column name=id");
    assert_eq!(counts(&summary), [0, 0, 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn create_accepts_an_existing_space_unless_an_option_contradicts_it() {
    let shell = Shell::new().await;
    shell.json(0, "engram space create s --dimension 2 --metric l2");
    shell.write("f", "id\na\n");
    shell.says(0, "engram import s --create f", "its metric is l2");
    shell.says(
        4,
        "engram import s --create f --metric dot",
        "is l2, not dot",
    );
    shell.says(0, "engram import s f --metric dot", "without --create");
    shell.says(
        0,
        "echo id,n >f; echo b,1 >>f; engram import s f --keep-times",
        "no timestamp",
    );
}
