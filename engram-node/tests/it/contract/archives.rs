//! Backups and exports that earlier releases wrote must restore and import whole.
//!
//! `golden/VERSION/answers.jsonl` holds commands and the JSON that the release answered for the
//! original data. A copy must give the same answers, which also protects the JSON keys.

use std::path::Path;

use serde_json::{Value, json};

use crate::contract::changes::{self, Recorded};
use crate::contract::command_line::{CommandLine, cluster_of, difference};
use crate::contract::{copy, frozen, read};

const MEMORIES: usize = 24;
/// An export of 0.1 does not record the settings of its space.
const CREATE_KEPT: &str = "space create kept --dimension 4 --metric l2 --partitions 2 --replicas 1 --embedding-model toy@1";
/// A second space has the settings that would make answers depend on the time.
const CREATE_FADING: &str = "space create fading --dimension 8 --metric dot --replicas 1 --half-life 24h \
     --quantization int8 --m 8 --ef-construction 50";

/// Whether a copy keeps the times at which its records were written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Times {
    Kept,
    New,
}

/// Release 0.1 showed a weight of 0.8 as 0.8000000000465661. Both stand for one multiple of 2^-32.
fn round_to_stored(answer: &mut Value) {
    const UNITS: f64 = 4_294_967_296.0;
    match answer {
        Value::Array(items) => items.iter_mut().for_each(round_to_stored),
        Value::Object(fields) => {
            for (key, value) in fields {
                match (key.as_str(), value.as_f64()) {
                    ("weight" | "evidence", Some(number)) => {
                        *value = json!((number * UNITS).round() / UNITS);
                    }
                    _ => round_to_stored(value),
                }
            }
        }
        _ => {}
    }
}

/// Asserts that `engram` answers as `release` did.
fn assert_answers(engram: &CommandLine, release: &Path, times: Times) {
    let varies = |key: &str| {
        // A copy has its own log, index and history.
        [
            "version",
            "index_bytes",
            "bytes",
            "changes",
            "oldest_millis",
        ]
        .contains(&key)
            || (times == Times::New && ["created_millis", "updated_millis"].contains(&key))
    };
    let recorded = read(&release.join("answers.jsonl"));
    assert!(recorded.lines().count() > MEMORIES);
    for record in recorded.lines() {
        let mut record: Value = serde_json::from_str(record).expect("JSON");
        let answer = record["answer"].take();
        let line = record["command"].as_str().expect("a command");
        let expected = changes::expected(Recorded {
            release: frozen::version(release),
            words: line.split_whitespace().map(str::to_owned).collect(),
            exit: 0,
            answer,
        });
        let mut old = expected.answer;
        if line.starts_with("space describe") {
            // Ids and placement belong to the cluster, not to the data.
            old.as_object_mut().expect("an object").remove("partitions");
            old["space"]
                .as_object_mut()
                .expect("an object")
                .remove("id");
        }
        let mut new = engram.expect_words(expected.exit, &expected.words);
        [&mut old, &mut new].into_iter().for_each(round_to_stored);
        if let Some(difference) = difference(&old, &new, &varies) {
            panic!("{}: `engram {line}`: {difference}", release.display());
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_backups_restore_whole() {
    for release in frozen::releases() {
        let rig = cluster_of(1).await;
        let engram = CommandLine::new(&rig);
        copy(&release.join("backup"), &engram.directory.join("backup"));
        engram.run("backup verify backup");
        engram.run("restore backup");
        assert_answers(&engram, &release, Times::Kept);
        // The old repository also takes new backups.
        engram.run("backup create backup");
        engram.run("backup verify backup");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_exports_import_whole() {
    for release in frozen::releases() {
        let rig = cluster_of(1).await;
        let engram = CommandLine::new(&rig);
        copy(&release.join("export"), &engram.directory.join("export"));
        for line in [
            CREATE_KEPT,
            CREATE_FADING,
            "import kept --memories export/memories.jsonl --embeddings export/embeddings.f32.npy \
             --edges export/edges.jsonl",
            "import kept --memories export/memories-without-embedding.jsonl",
        ] {
            engram.run(line);
        }
        assert_answers(&engram, &release, Times::New);
    }
}
