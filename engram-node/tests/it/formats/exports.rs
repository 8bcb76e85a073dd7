//! Every format of export imports back to the same data.

use serde_json::json;

use crate::formats::{Shell, counts};

const TEXTS: [&str; 14] = [
    "=1+1",
    "'=x",
    "+49",
    "-",
    "@a",
    "\t=x",
    "a;=b\n-c\r\n",
    " padded ",
    "007",
    "1,234",
    "NA",
    "\"q\" <&> 🫖",
    "[x]",
    "#a",
];

#[tokio::test(flavor = "multi_thread")]
async fn every_format_copies_the_space_and_only_spreadsheets_get_apostrophes() {
    let shell = Shell::new().await;
    let mut memories =
        String::from("{\"id\":\"bare\",\"confidence\":0.3,\"expires_at_millis\":99999999999999}\n");
    let mut edges = String::from("{\"from\":\"bare\",\"to\":\"gone\",\"relation\":\"r\"}\n");
    for (number, text) in TEXTS.iter().enumerate() {
        let properties = json!({
            "note": text, *text: 1, "id": "x", "vector": "1;2", "zip": "10115", "count": number, "share": 1.234,
            "flag": true, "big": u64::MAX, "empty": "", "none": null, "nested": {"a": [1, null, text]},
            "mixed": if number == 0 { json!(1) } else { json!("1") }, "source": "s", "Name": "n", "type": "Directed",
        });
        let memory = json!({
            "id": text, "content": text, "labels": [text, "x"], "embedding": [-0.1, 1e-9, number],
            "embedding_model": "m", "properties": properties, "updated_millis": 1_700_000_000_000_u64,
        });
        memories += &format!("{memory}\n");
        let edge = json!({
            "from": text, "to": "bare", "relation": text, "weight": 0.125, "confidence": 0.7,
            "properties": properties, "updated_millis": 1_700_000_000_001_u64,
        });
        edges += &format!("{edge}\n").repeat(1 + number % 2);
    }
    shell.write("m", memories);
    shell.write("e", edges);
    shell.json(0, "engram import s --create --keep-times m e");
    let original = shell.contents("s").await;
    for format in ["csv", "tsv", "neo4j", "gremlin", "graphml", "parquet"] {
        shell.json(
            0,
            &format!("engram export s --format {format} --output-dir {format}"),
        );
        let summary = shell.json(
            0,
            &format!("engram import {format} --create --from {format}"),
        );
        assert_eq!(counts(&summary), [15, 15, 0], "{format}");
        assert_eq!(shell.contents(format).await, original, "{format}");
    }
    for format in ["neo4j", "gremlin"] {
        let text = shell.run(&format!("cat {format}/memories.csv")).1;
        for exact in ["\n+49,+49,", "\n@a,@a,", ",\"a;=b\n-c\r\n\",", "\n'=x,'=x,"] {
            assert!(text.contains(exact), "{format}: {exact}");
        }
    }
    let of_0_4 = "id:ID,content:string,confidence:double,updated_millis:long\na,'+49,1.0,1\n";
    assert_eq!(shell.first(of_0_4, "")["content"], "+49");
    for file in ["csv/memories.csv", "csv/edges.csv", "tsv/memories.tsv"] {
        let text = std::fs::read_to_string(shell.path().join(file)).unwrap();
        assert!(text.contains("'=1+1"), "{file}");
        for cell in text.split([',', ';', '\t', '\n', '\r']) {
            let start = cell.strip_prefix('"').unwrap_or(cell).trim_start();
            assert!(!start.starts_with(['=', '+', '-', '@']), "{file}: {cell}");
        }
    }
    shell.says(
        2,
        "engram export s --format csv --output-dir csv",
        "already exists",
    );

    shell.write("m", "{\"id\":\"bell\",\"content\":\"\\u0007\"}");
    shell.json(0, "engram import s m");
    shell.says(
        2,
        "engram export s --format graphml --output-dir bell",
        "another --format",
    );
    shell.says(
        2,
        "engram import bell --create --from bell",
        "bell/space.json does not exist",
    );

    shell.json(0, "engram space create empty");
    for format in ["csv", "graphml", "parquet"] {
        shell.json(
            0,
            &format!("engram export empty --force --format {format} --output-dir none"),
        );
        assert_eq!(
            counts(&shell.json(0, "engram import empty --from none")),
            [0, 0, 0]
        );
    }
}
