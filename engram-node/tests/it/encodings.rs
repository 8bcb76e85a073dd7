//! Every reader refuses a file in another encoding than UTF-8 by its line, and reads it once the encoding is named.

use serde_json::json;

use crate::shell::Shell;

const INVALID: &str = "line 2 is not valid UTF-8";

/// Writes the files in Windows-1250.
fn with_files(files: &[(&str, &str)]) -> Shell {
    let shell = Shell::offline();
    shell.says(
        0,
        "mkdir d; engram space create s --partitions 4 --keywords",
        "",
    );
    for (name, text) in files {
        let parts = Vec::from_iter(text.split("Łódź").map(str::as_bytes));
        shell.write(name, parts.join(&b"\xa3\xf3d\x9f"[..]));
    }
    shell
}

fn count_of_texts(shell: &Shell, expected: u64) {
    let listed = shell.json(0, "engram list s");
    let memories = listed["memories"].as_array().unwrap();
    let has_city =
        |it: &&serde_json::Value| it["content"].as_str().is_some_and(|it| it.contains("Łódź"));
    assert_eq!(
        memories.iter().filter(has_city).count() as u64,
        expected,
        "{listed}"
    );
}

#[test]
fn add_reads_files_directories_and_chats() {
    let files = [
        ("d/a.txt", "one\nŁódź"),
        ("d/b.md", "two\nŁódź"),
        ("d/c.csv", "name,city\nAnn,Łódź"),
        ("d/d.jsonl", "\n{\"text\": \"four Łódź\"}"),
        ("d/e.html", "<p>five\nŁódź"),
        (
            "chat.txt",
            "13/5/23, 12:30 - Ann: hi\n13/5/23, 12:31 - Bo: Łódź",
        ),
    ];
    let shell = with_files(&files);
    for (name, _) in &files[..5] {
        shell.says(2, &format!("engram add s {name}"), INVALID);
    }
    shell.says(2, "engram add s --messages chat.txt", INVALID);
    shell.says(0, "engram add s d", "--encoding");
    assert_eq!(shell.json(0, "engram list s")["memories"], json!([]));
    shell.says(0, "engram add s d --no-links --encoding windows-1250", "");
    count_of_texts(&shell, 5);
    shell.says(0, "engram add s --messages chat.txt --encoding cp1250", "");
    let listed = shell.json(0, "engram list s").to_string();
    assert!(listed.contains("Bo: Łódź"), "{listed}");
}

#[test]
fn import_reads_tables_json_and_graphml() {
    let node = |id| {
        format!(
            "\n<graphml><key id='c' for='node' attr.name='content'/><graph><node id='{id}'><data key='c'>Łódź</data></node></graph></graphml>"
        )
    };
    let plain = node("c");
    let declared = format!("<?xml version='1.0' encoding='windows-1250'?>{}", node("d"));
    let files = [
        ("a.csv", "id,content\na,Łódź"),
        (
            "b.jsonl",
            "{\"id\": \"first\"}\n{\"id\": \"b\", \"content\": \"Łódź\"}",
        ),
        ("c.xml", plain.as_str()),
        ("d.xml", declared.as_str()),
    ];
    let shell = with_files(&files);
    for (name, _) in &files[..3] {
        shell.says(2, &format!("engram import s {name}"), INVALID);
    }
    assert_eq!(shell.json(0, "engram list s")["memories"], json!([]));
    for (name, _) in &files[..3] {
        shell.says(
            0,
            &format!("engram import s {name} --encoding windows-1250"),
            "",
        );
    }
    shell.says(0, "engram import s d.xml", "");
    count_of_texts(&shell, 4);
}

#[test]
fn query_reads_statements_and_csv_files() {
    let shell = with_files(&[("a.csv", "id;city\n1;Łódź"), ("a.cypher", "RETURN\n'Łódź'")]);
    let load = |flag: &str, clause: &str| {
        format!(
            r#"engram query s --csv a.csv {flag} 'LOAD CSV WITH HEADERS FROM "file:///a.csv" AS row {clause} RETURN row.city'"#
        )
    };
    shell.says(4, &load("", ""), INVALID);
    shell.says(2, "engram query s --file a.cypher", INVALID);
    let (flag, clause) = (
        "--encoding windows-1250",
        r#"ENCODING "windows-1250" FIELDTERMINATOR ";""#,
    );
    let script = format!("engram query s --file a.cypher {flag}");
    for command in [load(flag, ""), load("", clause), load(flag, clause), script] {
        assert_eq!(
            shell.json(0, &command)["rows"],
            json!([["Łódź"]]),
            "{command}"
        );
    }
}
