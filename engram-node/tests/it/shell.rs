//! Shell scripts that run `engram`, for the tests of files.

use std::path::Path;
use std::process::Command;

use engram_client::{Client, types as v1};
use serde_json::Value;

use crate::rig;

/// A shell in a scratch directory, in which `engram` talks to one node or to none.
pub struct Shell {
    directory: tempfile::TempDir,
    rig: Option<rig::Rig>,
}

impl Shell {
    pub fn offline() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self {
            directory,
            rig: None,
        }
    }

    pub async fn new() -> Self {
        let rig = Some(rig::rig(1, 1, &[]).await);
        Self {
            rig,
            ..Self::offline()
        }
    }

    pub fn client(&self) -> &Client {
        &self.rig.as_ref().expect("a node").client
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    pub fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        std::fs::write(self.path().join(name), bytes).unwrap();
    }

    /// The exit code, and standard output followed by standard error.
    pub fn run(&self, script: &str) -> (i32, String) {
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
    pub fn json(&self, exit: i32, script: &str) -> Value {
        let (actual, text) = self.run(&format!("{script} -o json"));
        assert_eq!(actual, exit, "{script}: {text}");
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{script}: {error}: {text}"))
    }

    #[track_caller]
    pub fn says(&self, exit: i32, script: &str, expected: &str) {
        let (actual, text) = self.run(script);
        assert!(
            actual == exit && text.contains(expected),
            "{script}: exit {actual}: {text}"
        );
    }

    /// All that a space holds, without versions, which count positions in its own log.
    pub async fn contents(&self, space: &str) -> (Vec<v1::Memory>, Vec<v1::Edge>) {
        let request = v1::ExportRequest {
            memories: true,
            embeddings: true,
            edges: true,
            ..Default::default()
        };
        let space = self.client().space(space);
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
}
