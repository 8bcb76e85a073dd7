//! CSV, edge lists, GraphML and Parquet, through `engram import` and `engram export`.

mod exports;
mod graphs;
mod guesses;
mod parquet;
mod tables;

use serde_json::{Value, json};

use crate::shell::Shell;

impl Shell {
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
