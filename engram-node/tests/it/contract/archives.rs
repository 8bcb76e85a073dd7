//! Backups and exports that earlier releases wrote must restore and import whole.
//!
//! `golden/VERSION/answers.jsonl` holds commands and the JSON that the release answered for the
//! original data. A copy must give the same answers, which also protects the JSON keys.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::contract::command_line::{CommandLine, cluster_of, difference};
use crate::contract::{CURRENT_BINARY, copy, frozen, read};

const MEMORIES: usize = 24;
/// An export of 0.1 does not record the settings of its space.
const CREATE_KEPT: &str = "space create kept --dimension 4 --metric l2 --partitions 2 --replicas 1 --embedding-model toy@1";
/// A second space has the settings that would make answers depend on the time.
const CREATE_FADING: &str = "space create fading --dimension 8 --metric dot --replicas 1 --half-life 24h \
     --quantization int8 --m 8 --ef-construction 50 --refuse-local-fallback";

/// Creates the spaces `kept` and `fading`, and fills the first with every kind of record.
pub fn fill(engram: &CommandLine) {
    let memory = |n: usize| {
        let mut memory = json!({
            "id": format!("m{n}"),
            "content": format!("memory {n}: \"größer\"\n記憶"),
            "labels": [format!("group-{}", n % 3)],
            "properties": {"text": "a", "number": n as f64 + 0.5, "flag": n.is_multiple_of(2), "list": ["x", "y"]},
            "confidence": (n % 4 + 1) as f64 / 4.0,
        });
        if n % 8 != 7 {
            memory["embedding"] = json!([n as f64 / 3.0, (n * n % 17) as f64, -0.1, 1e-3]);
            memory["embedding_model"] = json!("toy@1");
        }
        format!("{memory}\n")
    };
    let edge = |n: usize| {
        let edge = json!({
            "from": format!("m{}", n % MEMORIES),
            "to": format!("m{}", (n * 5 + 1 + n / MEMORIES) % MEMORIES),
            "relation": if n.is_multiple_of(3) { "is" } else { "near" },
            "weight": (n + 1) as f64 / 64.0,
            "confidence": 0.75,
        });
        format!("{edge}\n")
    };
    let memories: String = (0..MEMORIES).map(memory).collect();
    let edges: String = (0..2 * MEMORIES).map(edge).collect();
    fs::write(engram.directory.join("memories.jsonl"), memories).expect("written");
    fs::write(engram.directory.join("edges.jsonl"), edges).expect("written");
    for line in [
        CREATE_KEPT,
        CREATE_FADING,
        "import kept --memories memories.jsonl --edges edges.jsonl",
        "remember kept gone --id gone --label temporary --property n=1 --edge is:m1=0.5",
        "forget kept gone",
        "associate kept m0 m1 --relation is --weight 0.9",
        "strengthen kept m0 m1 --relation is --confidence 0.5",
        "associate kept m2 m3 --relation locally --weight 0.8 --durability local",
        "dissociate kept m1 m6 --relation near",
    ] {
        engram.run(line);
    }
}

/// Commands whose answers together show all that [`fill`] wrote.
fn questions() -> Vec<String> {
    let ids: Vec<String> = (0..MEMORIES).map(|n| format!("m{n}")).collect();
    let mut lines = vec![
        format!("get kept --with-embedding {}", ids.join(" ")),
        "space describe kept".to_owned(),
        "space describe fading".to_owned(),
        "recall kept --like m3 --limit 5".to_owned(),
        "spread kept --seed m0 --seed m2=0.5 --hops 3 --explain".to_owned(),
        "path kept m0 m9 --by strength".to_owned(),
        "component kept m0".to_owned(),
    ];
    lines.extend(
        ids.iter()
            .map(|id| format!("neighbors kept {id} --direction both")),
    );
    lines
}

/// Writes `backup`, `export` and `answers.jsonl` into `release`, all made by `binary`.
pub async fn write(binary: &Path, release: &Path) {
    let rig = cluster_of(binary, 1).await;
    let engram = CommandLine::new(binary, &rig);
    fill(&engram);
    engram.run("backup create backup --space kept --space fading");
    engram.run("export kept --output-dir export");
    for name in ["backup", "export"] {
        copy(&engram.directory.join(name), &release.join(name));
    }
    let record =
        |line: &String| format!("{}\n", json!({"command": line, "answer": engram.run(line)}));
    let answers: String = questions().iter().map(record).collect();
    fs::write(release.join("answers.jsonl"), answers).expect("written");
}

/// Whether a copy keeps the times at which its records were written.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Times {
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
pub fn assert_answers(engram: &CommandLine, release: &Path, times: Times) {
    let varies = |key: &str| {
        ["version", "index_bytes"].contains(&key)
            || (times == Times::New && ["created_millis", "updated_millis"].contains(&key))
    };
    let recorded = read(&release.join("answers.jsonl"));
    assert!(recorded.lines().count() > MEMORIES);
    for record in recorded.lines() {
        let mut record: Value = serde_json::from_str(record).expect("JSON");
        let mut old = record["answer"].take();
        let line = record["command"].as_str().expect("a command");
        if line.starts_with("space describe") {
            // Ids and placement belong to the cluster, not to the data.
            old.as_object_mut().expect("an object").remove("partitions");
            old["space"]
                .as_object_mut()
                .expect("an object")
                .remove("id");
        }
        let mut new = engram.run(line);
        [&mut old, &mut new].into_iter().for_each(round_to_stored);
        if let Some(difference) = difference(&old, &new, &varies) {
            panic!("{}: `engram {line}`: {difference}", release.display());
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn released_backups_restore_whole() {
    for release in frozen::releases() {
        let rig = cluster_of(CURRENT_BINARY.as_ref(), 1).await;
        let engram = CommandLine::new(CURRENT_BINARY, &rig);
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
        let rig = cluster_of(CURRENT_BINARY.as_ref(), 1).await;
        let engram = CommandLine::new(CURRENT_BINARY, &rig);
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
