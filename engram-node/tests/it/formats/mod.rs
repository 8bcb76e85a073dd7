//! CSV, edge lists, GraphML and Parquet, through `engram import` and `engram export`.

mod exports;
mod graphs;
mod guesses;
mod parquet;
mod tables;

use std::path::Path;
use std::process::Command;

use engram_client::types as v1;
use serde_json::{Value, json};

use crate::rig;

/// A shell in a scratch directory, in which `engram` talks to one node or to none.
struct Shell {
    directory: tempfile::TempDir,
    rig: Option<rig::Rig>,
}

impl Shell {
    fn offline() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self {
            directory,
            rig: None,
        }
    }

    async fn new() -> Self {
        let rig = Some(rig::rig(1, 1, &[]).await);
        Self {
            rig,
            ..Self::offline()
        }
    }

    fn path(&self) -> &Path {
        self.directory.path()
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        std::fs::write(self.path().join(name), bytes).unwrap();
    }

    /// The exit code, and standard output followed by standard error.
    fn run(&self, script: &str) -> (i32, String) {
        let target = match &self.rig {
            Some(rig) => format!("--endpoint {}", rig.cluster.endpoints().join(",")),
            None => "--local database".to_owned(),
        };
        let prelude = format!(r#"engram() {{ "$BINARY" "$@" {target} --deadline 60s; }}"#);
        let output = Command::new("bash")
            .args(["-c", &format!("{prelude}\n{script}")])
            .env("BINARY", env!("CARGO_BIN_EXE_engram"))
            .current_dir(self.path())
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.code().unwrap_or(-1), text)
    }

    #[track_caller]
    fn json(&self, exit: i32, script: &str) -> Value {
        let (actual, text) = self.run(&format!("{script} -o json"));
        assert_eq!(actual, exit, "{script}: {text}");
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{script}: {error}: {text}"))
    }

    #[track_caller]
    fn says(&self, exit: i32, script: &str, expected: &str) {
        let (actual, text) = self.run(script);
        assert!(
            actual == exit && text.contains(expected),
            "{script}: exit {actual}: {text}"
        );
    }

    /// What a dry run makes of the first record of a file with these bytes.
    #[track_caller]
    fn first(&self, bytes: impl AsRef<[u8]>, options: &str) -> Value {
        self.write("f", bytes);
        self.json(0, &format!("engram import s --dry-run f {options}"))["files"][0]["first_record"]
            .take()
    }

    /// The warnings of a dry run of a file with these bytes, one on each line.
    #[track_caller]
    fn warnings(&self, bytes: impl AsRef<[u8]>, options: &str) -> String {
        self.write("f", bytes);
        let summary = self.json(0, &format!("engram import s --dry-run f {options}"));
        let warnings = summary["warnings"].as_array().unwrap().iter();
        Vec::from_iter(warnings.filter_map(Value::as_str)).join("\n")
    }

    /// All that a space holds, without versions, which count positions in its own log.
    async fn contents(&self, space: &str) -> (Vec<v1::Memory>, Vec<v1::Edge>) {
        let request = v1::ExportRequest {
            memories: true,
            embeddings: true,
            edges: true,
            ..Default::default()
        };
        let space = self.rig.as_ref().unwrap().client.space(space);
        let mut stream = space.export_with_dangling_edges(request).await.unwrap();
        let (mut memories, mut edges) = (Vec::new(), Vec::new());
        while let Some(batch) = stream.next().await.unwrap() {
            memories.extend(batch.memories);
            edges.extend(batch.edges);
        }
        memories.iter_mut().for_each(|memory| memory.version = 0);
        memories.sort_by(|one, other| one.id.cmp(&other.id));
        edges.sort_by_key(|edge| (edge.from.clone(), edge.relation.clone(), edge.to.clone()));
        (memories, edges)
    }

    /// `[id, content, labels, properties]` of each memory.
    async fn memories(&self, space: &str) -> Value {
        let memories = self.contents(space).await.0.into_iter();
        memories
            .map(|it| json!([it.id, it.content, it.labels, it.json_properties()]))
            .collect()
    }

    /// `[from, relation, to, weight, evidence, properties]` of each association.
    async fn edges(&self, space: &str) -> Value {
        let edges = self.contents(space).await.1.into_iter();
        edges
            .map(|it| {
                json!([
                    it.from,
                    it.relation,
                    it.to,
                    it.weight,
                    it.evidence,
                    it.json_properties()
                ])
            })
            .collect()
    }
}

fn counts(summary: &Value) -> [u64; 3] {
    ["memories", "edges", "rejected"].map(|key| summary[key].as_u64().unwrap())
}
