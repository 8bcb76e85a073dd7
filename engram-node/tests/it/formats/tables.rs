//! CSV and TSV as people save them.

use engram_import_export::formats::lines::LINE_BYTES_MAX;
use serde_json::json;

use crate::formats::{Shell, counts};

/// With `|` for the separator.
const CLEAN: &str = "id|content|labels|zip|price|count|sold\n\
    007|\"Café, \"\"Quay\"\";\nnorth\"|shop|10115|1.5|3|true\n\
    7|Mill||01067|1234.25|n/a|FALSE\n";

#[tokio::test(flavor = "multi_thread")]
async fn ordinary_files_give_the_result_of_the_clean_one() {
    let shell = Shell::new().await;
    let expected = json!([
        ["007", "Café, \"Quay\";\nnorth", ["shop"], {"id": "007", "zip": "10115", "price": 1.5, "count": 3, "sold": true}],
        ["7", "Mill", [], {"id": "7", "zip": "01067", "price": 1234.25, "sold": false}],
    ]);
    let with = |separator: &str| CLEAN.replace('|', separator);
    let csv = with(",");
    let utf16 =
        |text: String, unit: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(unit).collect();
    let (header, rows) = csv.split_once('\n').unwrap();
    let variants: Vec<Vec<u8>> = vec![
        csv.clone().into(),
        CLEAN.into(),
        with("\t").into(),
        with(" , ").into(),
        with(";")
            .replace("1.5", "1,5")
            .replace("1234.25", "1.234,25")
            .into(),
        format!("sep=;\r\n{}", with(";").replace('\n', "\r\n")).into(),
        csv.replace('\n', "\r").into(),
        format!("\u{feff}{}", csv.trim_end()).into(),
        utf16(format!("\u{feff}{}", with("\t")), u16::to_le_bytes),
        utf16(format!("\u{feff}{csv}"), u16::to_be_bytes),
        format!("\"Shops\" by id,,\n# made today\n,,,\n\n{csv},,,,\n  \n").into(),
        format!(
            "{header},,\n{}",
            rows.replace("true", "true,,").replace("FALSE", "FALSE,,")
        )
        .into(),
        csv.replace("id,content,labels", " id ,Content,LABELS")
            .into(),
        csv.replace("\n7,", &format!("\n{header}\n7,")).into(),
        format!(",{header}\n0,{}", rows.replace("\n7,", "\n1,7,")).into(),
    ];
    shell.json(0, "engram space create s");
    for (number, variant) in variants.into_iter().enumerate() {
        shell.write("f", variant);
        let summary = shell.json(0, "engram import s f");
        assert_eq!(counts(&summary), [2, 0, 0], "variant {number}");
        assert_eq!(shell.memories("s").await, expected, "variant {number}");
    }
    for script in [
        "gzip <f | engram import p --create -",
        "engram import q --create --memories <(cat f)",
    ] {
        assert_eq!(counts(&shell.json(0, script)), [2, 0, 0], "{script}");
    }
    assert_eq!(shell.memories("p").await, expected);
}

#[test]
fn an_ambiguous_file_names_the_flag_that_settles_it() {
    let shell = Shell::offline();
    let property = |value| json!({"id": "a", "properties": {"id": "a", "n": value}});
    let cases = [
        ("id;n\na;1,234\n", "--decimal comma", property(json!(1.234))),
        ("id;n\na;1.234\n", "--decimal point", property(json!(1.234))),
        (
            "id,n\na,\"1,234\"\n",
            "--column n=string",
            property(json!("1,234")),
        ),
        (
            "id,n\na,\"5 inch\nb,x\n",
            "--no-quotes",
            property(json!("\"5 inch")),
        ),
        (
            "id,n\n7.0,1\n",
            "--column id=int",
            json!({"id": "7", "properties": {"id": 7, "n": 1}}),
        ),
        ("id,n,n\na,1,2\n", "--column 3=skip", property(json!(1))),
        (
            "ann,bob\ncy,di\n",
            "--no-header",
            json!({"from": "ann", "to": "bob", "relation": "related"}),
        ),
    ];
    for (text, flag, expected) in cases {
        shell.write("f", text);
        shell.says(2, "engram import s --dry-run f", flag);
        assert_eq!(shell.first(text, flag), expected, "{text}");
    }
    shell.write("f", "name,n\na,1\n");
    shell.says(2, "engram import s --dry-run f", "--column NAME=id");
    assert_eq!(
        shell.first("name,n\na,1\n", "--column Name=id"),
        json!({"id": "a", "properties": {"name": "a", "n": 1}})
    );
    shell.says(
        2,
        "engram import s --dry-run f --column name=id --column m=skip",
        "no table has",
    );
    shell.write("f", "id,from,to,text\n1,a,b,hello\n");
    shell.says(2, "engram import s --dry-run f", "--memories or --edges");
    shell.says(
        2,
        "engram import s --dry-run --edges f --edges f",
        "given twice",
    );

    let russian = b"id,n\na,\xcc\xe0\xff\xea\n";
    assert_eq!(
        shell.first(russian, "--encoding windows-1251"),
        property(json!("Маяк"))
    );
    shell.says(
        2,
        "engram import s --dry-run f",
        "line 2 is not valid UTF-8",
    );
    assert_eq!(
        shell.first("x,y\nid,n\na,1\n", "--header-line 2"),
        property(json!(1))
    );
    assert_eq!(
        shell.first("id:n\na:1\n", "--separator :"),
        property(json!(1))
    );
    shell.write(
        "f",
        format!(
            "id,n\na,1\nb,\"{}",
            "x\n".repeat(LINE_BYTES_MAX / 2 + 10_000)
        ),
    );
    shell.says(
        2,
        "engram import s --dry-run f",
        "line 3: the row is longer than",
    );

    let written: Vec<_> = std::fs::read_dir(shell.path()).unwrap().collect();
    assert_eq!(written.len(), 1, "a dry run writes nothing");
}

#[test]
fn a_row_of_data_is_not_taken_for_the_header() {
    let shell = Shell::offline();
    for text in [
        ",name,kind\n0,x,id\n",
        "name,note\nann,went from here to there\n",
    ] {
        shell.write("f", text);
        shell.says(
            2,
            "engram import s --dry-run f",
            "line 1: no column is an id",
        );
    }
    shell.write("f", "id,a\nx,1\nkey,b,c\n");
    shell.says(
        1,
        "engram import s --dry-run f",
        "line 3: the row has 3 cells",
    );
    assert_eq!(
        shell.first("id,Name,camelCase,X,x\na,1,2,3,4\n", "")["properties"],
        json!({"id": "a", "Name": 1, "camelCase": 2, "X": 3, "x": 4})
    );
}

#[test]
fn a_row_of_totals_is_no_record() {
    let shell = Shell::offline();
    shell.write("f", "id,n\n1,1.5\n2,3\nTotal,4.5\n");
    let summary = shell.json(1, "engram import s --dry-run f");
    assert_eq!(counts(&summary), [2, 0, 1]);
    assert_eq!(summary["files"][0]["first_record"]["properties"]["id"], 1);
    shell.write("f", "id,founded\nShell,1907\nEni,1953\nTotal,1924\n");
    assert_eq!(
        counts(&shell.json(0, "engram import s --dry-run f")),
        [3, 0, 0]
    );
}

#[test]
fn a_column_has_one_type() {
    let shell = Shell::offline();
    let text = "id\tphone\tbig\tip\tcountry\ttags\tname\tn:int\tlist:long[]\trdf:type\tvector\n\
        a\t4930\t1\t192.168.100.200\tNA\t['x', 'y']\t\"Al\" Smith\t007\t1;2\tt\t[1. 2.]\n\
        b\t+4930\t99999999999999999999\t100.100.100.100\tDE\t[]\t'=x\t\t\t\t\n";
    let properties = json!({
        "id": "a", "phone": "4930", "big": "1", "ip": "192.168.100.200", "country": "NA", "tags": ["x", "y"],
        "name": "\"Al\" Smith", "n": 7, "list": [1, 2], "rdf:type": "t",
    });
    let expected = json!({"id": "a", "properties": properties, "embedding": [1.0, 2.0]});
    assert_eq!(shell.first(text, ""), expected);
    shell.says(
        0,
        "engram import s --dry-run f",
        "property list (list of int)",
    );
    shell.write("f", "id,n\na,1\nb,2\nc,about 3\n");
    shell.says(
        0,
        "engram import s --dry-run f",
        "line 4: \"about 3\" is not a number",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_rows_go_to_the_report_with_their_lines() {
    let shell = Shell::new().await;
    let rows = "Title\r\nid,n:int\r\n\"a\r\nb\",1\r\n\r\nc,x\r\nd,1,2\r\n,3\r\nfooter\r\ne,5\r\n";
    shell.write("f", rows);
    assert_eq!(
        counts(&shell.json(1, "engram import s --dry-run f")),
        [2, 0, 4]
    );
    assert_eq!(
        counts(&shell.json(1, "engram import s --create f")),
        [2, 0, 4]
    );
    let report = std::fs::read_to_string(shell.path().join("s-rejected.jsonl")).unwrap();
    let found = report.lines().map(|line| {
        let reject: serde_json::Value = line.parse().unwrap();
        json!([reject["line"], reject["record"]])
    });
    let expected = json!([[6, "c,x"], [7, "d,1,2"], [8, ",3"], [9, "footer"]]);
    assert_eq!(found.collect::<serde_json::Value>(), expected);
    shell.says(
        4,
        "engram import s f --on-error stop",
        "line 6: column \"n:int\": \"x\" is not an integer",
    );
    shell.says(2, "engram import s x=f --report f", "would overwrite");
}
