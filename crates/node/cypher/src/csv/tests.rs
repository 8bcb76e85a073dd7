use proptest::prelude::*;

use super::*;

/// Gives one byte at a time, so that every line end falls on the edge of a buffer.
struct Trickle<'a>(&'a [u8]);

impl Read for Trickle<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        self.0.by_ref().take(1).read(buffer)
    }
}

fn rows(text: &str, with_headers: bool) -> Vec<(i64, Result<Value>)> {
    let (mut rows, mut all) = (
        Rows::new(Trickle(text.as_bytes()), with_headers, None),
        Vec::new(),
    );
    while let Some(row) = rows.next(&mut |_| Ok(())).transpose() {
        let has_failed = row.is_err();
        all.push((rows.line(), row));
        if has_failed {
            break;
        }
    }
    all
}

fn shown(text: &str, with_headers: bool) -> String {
    let rows = rows(text, with_headers)
        .into_iter()
        .map(|(line, row)| match row {
            Ok(row) => format!("{line} {row}"),
            Err(error) => format!("{line} {}", error.message().split(';').next().unwrap()),
        });
    Vec::from_iter(rows).join("; ")
}

#[test]
fn a_file_reads_the_same_however_a_spreadsheet_saves_it() {
    let clean = "id,note\n1,\"a, b; c\n\"\"d\"\"\"\n2,\n3,\"\"\n";
    let expected = Vec::from_iter(rows(clean, true).into_iter().map(|it| it.1));
    assert_eq!(expected.len(), 3);
    for saved in [
        clean.replace('\n', "\r\n"),
        clean.replace('\n', "\r"),
        clean.trim_end().to_owned(),
        clean.replace("id,note\n", "id ,note \n  \n"),
        "id, note\n1, \"a, b; c\n\"\"d\"\"\"\n2, \n3, \"\"\n".to_owned(),
        format!("{clean},\n\n,\n\x1a"),
        "id;note\n1;\"a, b; c\n\"\"d\"\"\"\n2;\n3;\"\"\n".to_owned(),
        "\"id\"\t\"note\"\n1\t\"a, b; c\n\"\"d\"\"\"\n2\n3\t\"\"\n".to_owned(),
        "sep=|\nid|note||\n1|\"a, b; c\n\"\"d\"\"\"||\n2|||\n3|\"\" ||\n".to_owned(),
    ] {
        let read = Vec::from_iter(rows(&saved, true).into_iter().map(|it| it.1));
        assert_eq!(read, expected, "{saved:?}");
    }
}

#[test]
fn cells_keep_their_text_and_rows_their_lines() {
    assert_eq!(
        shown("a,,\"\"\n\n\"x\ny\", b\"c\n1;2", false),
        "1 ['a', null, '']; 3 ['x\\ny', ' b\"c']; 5 ['1;2']"
    );
    assert_eq!(
        shown(r#""C:\","say \"a\", \"b\"""#, false),
        r#"1 ['C:\\', 'say "a", "b"']"#
    );
    assert_eq!(
        shown("name;amt, EUR\nx;1,5", true),
        "2 {`amt, EUR`: '1,5', name: 'x'}"
    );
    assert_eq!(shown(",name\n0,Ann", true), "2 {column1: '0', name: 'Ann'}");
}

#[test]
fn backslashes_in_quotes_are_read_as_neo4j_reads_them() {
    for (line, cells) in [
        (r#""a\\b",a\\b,"a\b""#, &[r"a\b", r"a\\b", r"a\b"][..]),
        (
            r#""C:\\","5\", x","\"a\"""#,
            &[r"C:\", r#"5", x"#, r#""a""#],
        ),
        (r#""C:\","D:\""#, &[r"C:\", r"D:\"]),
    ] {
        let expected = Value::List(cells.iter().copied().collect());
        assert_eq!(rows(line, false), [(1, Ok(expected))], "{line}");
    }
}

#[test]
fn a_row_that_could_be_misread_is_named_by_its_line() {
    for (text, expected) in [
        (
            "a\n1\n\"2\n3\n",
            "3 a cell opens a double quote that nothing closes",
        ),
        (
            "a,b\n1,2\n\"x\"y,2\n",
            "3 text follows the closing quote of a cell",
        ),
        (
            "a,b\r\n\r\n1,2,3\r\n",
            "3 the row has 3 cells, but the header has 2",
        ),
        (
            "Report,,\na,b,c\n",
            "2 the row has 3 cells, but the header has 1",
        ),
        ("a,a\n", "1 two columns are named 'a'"),
    ] {
        let shown = shown(text, true);
        assert!(shown.ends_with(expected), "{shown}");
    }
    let endless = b"a\n\"".chain(std::io::repeat(b'\n'));
    let mut rows = Rows::new(endless, true, None);
    assert_eq!(rows.next(&mut |_| Ok(())).unwrap_err().code(), "RowTooLong");
}

proptest! {
    #[test]
    fn quoted_cells_read_back(table in prop::collection::vec(prop::collection::vec("[a\",;\n \\\\é]{0,5}", 1..4), 1..4)) {
        let quote = |cell: &String| format!("\"{}\"", cell.replace('\\', "\\\\").replace('"', "\"\""));
        let lines = table.iter().map(|row| Vec::from_iter(row.iter().map(quote)).join(","));
        let read = rows(&Vec::from_iter(lines).join("\r\n"), false).into_iter().map(|it| it.1.unwrap());
        let expected = table.iter().map(|row| Value::List(row.iter().map(String::as_str).collect()));
        prop_assert_eq!(Vec::from_iter(read), Vec::from_iter(expected));
    }
}
