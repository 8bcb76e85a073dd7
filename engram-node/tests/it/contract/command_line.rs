//! Runs the `engram` binary against a cluster, and compares its JSON answers.

use std::path::{Path, PathBuf};
use std::process::Command;

use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_demo::harness::processes::{Fate, LocalCluster};
use serde_json::Value;

use crate::contract::CURRENT_BINARY;
use crate::rig::{self, Rig};

/// Starts `nodes` processes, with a space that has a replica on each.
pub async fn cluster_of(nodes: u32) -> Rig {
    let directory = tempfile::tempdir().expect("a directory");
    let seams = os::seams(RocksOptions::default());
    let clock = seams.clock.clone();
    let binary = CURRENT_BINARY.as_ref();
    let cluster = LocalCluster::new(binary, directory.path(), nodes as usize, Fate::Bound, clock);
    Box::pin(rig::start(cluster, directory, seams, nodes)).await
}

pub struct CommandLine {
    endpoints: String,
    /// The working directory of the commands.
    pub directory: PathBuf,
}

impl CommandLine {
    pub fn new(rig: &Rig) -> Self {
        Self::at(&rig.cluster, rig.directory.path())
    }

    pub fn at(cluster: &LocalCluster, directory: &Path) -> Self {
        Self {
            endpoints: cluster.endpoints().join(","),
            directory: directory.to_owned(),
        }
    }

    /// Sends the token in `admin.token`, if there is that file and `words` name no other.
    pub fn expect_words(&self, exit: i32, words: &[String]) -> Value {
        let mut command = Command::new(CURRENT_BINARY);
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("ENGRAM_") {
                command.env_remove(name);
            }
        }
        if self.directory.join("admin.token").exists() {
            command.env("ENGRAM_CLIENT_TOKEN_FILE", "admin.token");
        }
        let output = command
            .args(
                words
                    .iter()
                    .map(|it| it.replace("$ENDPOINT", &self.endpoints)),
            )
            .args(["--output", "json", "--deadline", "60s"])
            .env("ENGRAM_ENDPOINT", &self.endpoints)
            .current_dir(&self.directory)
            .output()
            .expect("the binary runs");
        let line = words.join(" ");
        let [answer, errors] =
            [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
        let context = format!("engram {line}\n{answer}{errors}");
        assert_eq!(output.status.code(), Some(exit), "{context}");
        let json = match answer.trim() {
            "" => errors.lines().last().unwrap_or_default(),
            answer => answer,
        };
        // JSON Lines become an array.
        let lines = |_| json.lines().map(serde_json::from_str::<Value>).collect();
        let value = serde_json::from_str::<Value>(json).or_else(lines);
        value.unwrap_or_else(|error: serde_json::Error| panic!("{error}: {context}"))
    }

    /// Runs `line`, split at spaces, and returns its answer.
    pub fn run(&self, line: &str) -> Value {
        let words: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        self.expect_words(0, &words)
    }
}

/// What `scripts/freeze_release.py` records in place of a value that differs from run to run.
const VARIES: &str = "<varies>";

/// The first part of `old` that `new` lacks or has with another value. `new` may have more keys.
/// Keys for which `varies` holds, or whose value is [`VARIES`], must exist but may differ.
pub fn difference(old: &Value, new: &Value, varies: &dyn Fn(&str) -> bool) -> Option<String> {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => old.iter().find_map(|(key, old)| {
            let inner = match new.get(key) {
                None => " is missing".to_owned(),
                Some(_) if varies(key) => return None,
                Some(new) => difference(old, new, varies)?,
            };
            Some(format!(".{key}{inner}"))
        }),
        (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
            let mut pairs = old.iter().zip(new).enumerate();
            pairs.find_map(|(at, (old, new))| {
                Some(format!("[{at}]{}", difference(old, new, varies)?))
            })
        }
        _ => (old != new && *old != VARIES).then(|| format!(" was {old}, is {new}")),
    }
}

#[test]
fn a_lost_key_or_changed_value_is_a_difference_and_a_new_key_is_not() {
    use serde_json::json;
    let old = json!({"hits": [{"id": "a", "score": 0.5, "version": 1}]});
    let compare = |hits| difference(&old, &json!({ "hits": hits }), &|key| key == "version");
    assert_eq!(
        compare(json!([{"id": "a", "score": 0.5, "version": 2, "new": 1}])),
        None
    );
    let lost = compare(json!([{"id": "a", "score": 0.5}]));
    assert_eq!(lost.as_deref(), Some(".hits[0].version is missing"));
    let changed = compare(json!([{"id": "a", "score": 0.6, "version": 1}]));
    assert_eq!(changed.as_deref(), Some(".hits[0].score was 0.5, is 0.6"));
    assert!(compare(json!([])).is_some());

    let masked = |new| difference(&json!({ "at": VARIES }), &new, &|_| false);
    assert_eq!(masked(json!({"at": 7})), None);
    assert_eq!(masked(json!({})).as_deref(), Some(".at is missing"));
}
