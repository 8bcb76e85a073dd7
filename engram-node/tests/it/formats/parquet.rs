//! Parquet as pyarrow writes it.

use serde_json::json;

use crate::formats::{Shell, counts};

/// Two row groups of one row, with zstd and snappy. `fixed` is a fixed-size list of float32, `large`
/// a large list of float64, and `at` a timestamp in nanoseconds.
const FILE: &[u8] = include_bytes!("pyarrow.parquet");

#[tokio::test(flavor = "multi_thread")]
async fn any_list_of_floats_can_be_the_embedding() {
    let shell = Shell::new().await;
    shell.write("f", FILE);
    shell.says(2, "engram import s --create f", "--column NAME=embedding");
    let expected = json!([
        ["1", "kettle", ["a", "b"], {"id": 1, "text": "kettle", "zip": "007", "score": 0.1, "meta": {"k": 1}, "at": {"$datetime": "1969-12-31T23:59:58.500000001Z"}}],
        ["2", "", [], {"id": 2}],
    ]);
    for (used, other) in [("fixed", "large"), ("large", "fixed")] {
        let options =
            format!("--create --metric l2 --column {used}=embedding --column {other}=skip");
        let summary = shell.json(0, &format!("gzip <f | engram import {used} - {options}"));
        assert_eq!(counts(&summary), [2, 0, 0]);
        assert_eq!(shell.memories(used).await, expected);
        let memories = shell.contents(used).await.0.into_iter();
        assert_eq!(
            Vec::from_iter(memories.map(|it| it.embedding)),
            [[0.1, -2.0], [3.0, 4.0]]
        );
    }
}

#[test]
fn a_damaged_file_is_an_error_and_never_a_crash() {
    let shell = Shell::offline();
    let import = "engram import s --dry-run f --column large=skip";
    shell.write("f", &FILE[..FILE.len() - 1]);
    shell.says(2, import, "truncated");
    let mut refused = 0;
    for at in (4..FILE.len()).step_by(FILE.len() / 25) {
        let mut bytes = FILE.to_vec();
        bytes[at] ^= 0xff;
        shell.write("f", bytes);
        let (exit, text) = shell.run(import);
        assert!((0..=2).contains(&exit), "byte {at}: exit {exit}: {text}");
        refused += usize::from(exit == 2);
    }
    assert!(refused > 0);
}

#[test]
fn a_small_file_that_expands_is_refused() {
    let shell = Shell::offline();
    // Each has the columns `id` and `big`.
    let files: [(&[u8], &str); 3] = [
        // One text of 700 MB.
        (include_bytes!("long-text.parquet"), "beyond 384 MiB"),
        // A list that names one dictionary entry of 1 MB 2,000 times.
        (include_bytes!("repeated-text.parquet"), "beyond 16 MiB"),
        // One list of 100,000 numbers, and many empty ones.
        (
            include_bytes!("long-list.parquet"),
            "more than 65536 values",
        ),
    ];
    for (bytes, cause) in files {
        shell.write("f", bytes);
        shell.says(2, "engram import s --dry-run f", cause);
        shell.json(0, "engram import s --dry-run f --column big=skip");
    }
}

/// With checksums and no compression. `span` is an `INTERVAL`.
const NESTED: &[u8] = include_bytes!("nested.parquet");

#[test]
fn nested_values_keep_their_types_and_checksums_are_verified() {
    let shell = Shell::offline();
    let uuid = "00000000-0000-0000-0000-000000000007";
    let properties = json!({
        "event": {"at": "1970-01-01T00:00:01.000000002", "score": 0.1},
        "seen": {"quay": ["1970-01-01T00:00:00.000000003Z"]},
        "id": "a",
        "uuids": [uuid],
        "words": ["kettle", "kettles"],
    });
    let record = shell.first(NESTED, "--column span=skip");
    assert_eq!(record["properties"], properties);
    let (exit, text) = shell.run("engram import s --dry-run f");
    assert!(
        exit == 2 && text.contains("INTERVAL") && !text.contains("panicked"),
        "{text}"
    );

    let mut changed = NESTED.to_vec();
    changed[NESTED.windows(4).position(|it| it == b"quay").unwrap()] = b'Q';
    shell.write("f", changed);
    shell.says(
        2,
        "engram import s --dry-run f --column span=skip",
        "checksum",
    );
}
