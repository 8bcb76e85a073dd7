//! A source tree with a database beside it.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use axum::http::StatusCode;
use axum::{Json, Router, routing::post};
use engram_client::SpaceClient;
use engram_client::types::{ExportRequest, Memory};
use engram_cluster::os;
use engram_cluster::seams::Seams;
use engram_code::index::{CacheLocation, IndexOptions, Indexer, Report};
use engram_code::schema::{self, label};
use engram_core::storage::RocksOptions;
use engram_node::Local;
use serde_json::{Value, json};

/// Memories by id, and associations by `FROM RELATION TO`.
pub type Graph = BTreeMap<String, Value>;

pub struct Tree {
    pub root: PathBuf,
    pub local: Local,
    pub seams: Seams,
    pub scratch: tempfile::TempDir,
}

impl Tree {
    pub async fn new(files: &[(&str, &str)]) -> Self {
        Self::with_config(files, "").await
    }

    /// With the embedder `mock`, whose provider answers each text by `embed`.
    pub async fn with_embedder(
        files: &[(&str, &str)],
        embed: impl Fn(&str) -> Result<[usize; 2], StatusCode> + Clone + Send + Sync + 'static,
    ) -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
            .await
            .expect("a port");
        let address = listener.local_addr().expect("an address");
        let config = format!("[embedders.mock]\nurl = \"http://{address}/v1\"\nmodel = \"mock\"\n");
        let answer = move |Json(request): Json<Value>| {
            let embedding = |(index, text): (usize, &Value)| {
                let vector = embed(text.as_str().expect("a text"));
                vector.map(|vector| json!({"index": index, "embedding": vector}))
            };
            let texts = request["input"].as_array().expect("a list").iter();
            let data: Result<Vec<Value>, StatusCode> = texts.enumerate().map(embedding).collect();
            std::future::ready(data.map(|data| Json(json!({"data": data}))))
        };
        let tree = Self::with_config(files, &config).await;
        let server = axum::serve(
            listener,
            Router::new().route("/v1/embeddings", post(answer)),
        );
        tree.seams.spawn("provider", async { drop(server.await) });
        tree
    }

    async fn with_config(files: &[(&str, &str)], config: &str) -> Self {
        let scratch = tempfile::tempdir().expect("a directory");
        let (root, database) = (scratch.path().join("tree"), scratch.path().join("memory"));
        for directory in [&root, &database] {
            fs::create_dir(directory).expect("created");
        }
        fs::write(database.join("engram.toml"), config).expect("written");
        let local = engram_node::open(database).await.expect("it opens");
        let tree = Self {
            root,
            local,
            seams: os::seams(RocksOptions::default()),
            scratch,
        };
        files.iter().for_each(|(path, text)| tree.write(path, text));
        tree
    }

    /// Also ends the requests of a run that was dropped.
    pub async fn restart(self) -> Self {
        self.local.close().await;
        let local = engram_node::open(self.scratch.path().join("memory"))
            .await
            .expect("it opens");
        Self { local, ..self }
    }

    pub fn write(&self, path: &str, content: impl AsRef<[u8]>) {
        fs::write(self.with_parent(path), content).expect("written");
    }

    pub fn rename(&self, from: &str, to: &str) {
        fs::rename(self.root.join(from), self.with_parent(to)).expect("renamed");
    }

    pub fn remove(&self, path: &str) {
        fs::remove_file(self.root.join(path)).expect("removed");
    }

    fn with_parent(&self, path: &str) -> PathBuf {
        let path = self.root.join(path);
        fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        path
    }

    pub fn git(&self, args: &[&str]) -> String {
        git(&self.root, args)
    }

    pub fn commit(&self) -> String {
        self.git(&["add", "--all"]);
        self.git(&["commit", "--quiet", "--message", "change"]);
        self.git(&["rev-parse", "HEAD"])
    }

    /// Runs `engram` with JSON output in the tree.
    pub fn engram(&self, args: &[&str]) -> Output {
        self.command(args).output().expect("it starts")
    }

    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_engram"));
        for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("ENGRAM_")) {
            command.env_remove(name);
        }
        command
            .args(args)
            .current_dir(&self.root)
            .env("ENGRAM_OUTPUT", "json");
        command.env("ENGRAM_LOCAL", self.scratch.path().join("memory"));
        command.env("XDG_CACHE_HOME", self.scratch.path().join("user-cache"));
        command
    }

    /// For a space without an embedder.
    pub fn options(&self, space: &str) -> IndexOptions {
        let mut options = IndexOptions::new(&self.root, space);
        options.embedder = Some(String::new());
        options.cache = CacheLocation::Directory(self.scratch.path().join("cache"));
        options
    }

    pub async fn indexer(&self, options: IndexOptions) -> Indexer {
        Indexer::open(&self.local, &self.seams, options)
            .await
            .expect("it opens")
    }

    pub async fn index_with(&self, options: IndexOptions) -> Report {
        self.indexer(options).await.run().await.expect("it indexes")
    }

    /// Indexes into `repo`.
    pub async fn index(&self) -> Report {
        let report = self.index_with(self.options("repo")).await;
        assert_eq!(report.warnings, [""; 0]);
        report
    }

    pub fn repo(&self) -> SpaceClient {
        self.local.space("repo")
    }

    pub async fn memory(&self, space: &str, id: &str) -> Option<Memory> {
        self.local.space(space).get(id).await.expect("readable")
    }

    /// All that a space holds but its state, including associations to missing memories.
    pub async fn graph(&self, space: &str) -> Graph {
        let request = ExportRequest {
            memories: true,
            edges: true,
            ..Default::default()
        };
        let mut batches = self
            .local
            .space(space)
            .export_with_dangling_edges(request)
            .await
            .expect("an export");
        let mut graph = Graph::new();
        while let Some(batch) = batches.next().await.expect("a batch") {
            for memory in batch
                .memories
                .iter()
                .filter(|it| it.labels != [label::INDEX])
            {
                let mut labels = memory.labels.clone();
                labels.sort();
                let value = json!({"content": memory.content, "labels": labels, "properties": memory.json_properties()});
                graph.insert(memory.id.clone(), value);
            }
            for edge in batch.edges {
                let properties = Value::from_iter(
                    edge.properties
                        .iter()
                        .map(|(key, value)| (key.clone(), value.to_json())),
                );
                let value = json!({"weight": edge.weight, "evidence": edge.evidence, "properties": properties});
                graph.insert(
                    format!("{} {} {}", edge.from, edge.relation, edge.to),
                    value,
                );
            }
        }
        graph
    }

    /// What a first run gives for the tree as it is.
    pub async fn fresh_graph(&self) -> Graph {
        let mut options = self.options("fresh");
        (options.cache, options.git) = (CacheLocation::None, false);
        self.index_with(options).await;
        let graph = self.graph("fresh").await;
        self.local.drop_space("fresh").await.expect("dropped");
        graph
    }

    pub async fn assert_equals_a_first_run(&self, space: &str) {
        assert_same(&self.graph(space).await, &self.fresh_graph().await, space);
    }
}

#[track_caller]
pub fn assert_same(actual: &Graph, expected: &Graph, context: &str) {
    for key in actual.keys().chain(expected.keys()) {
        assert_eq!(actual.get(key), expected.get(key), "{key} in {context}");
    }
}

pub fn is_derived(edge: &Value) -> bool {
    edge["properties"]["source"] == schema::SOURCE
}

pub fn git(directory: &Path, args: &[&str]) -> String {
    let mut command = Command::new("git");
    for (name, _) in std::env::vars().filter(|(name, _)| name.starts_with("GIT_")) {
        command.env_remove(name);
    }
    command
        .env("GIT_CONFIG_GLOBAL", "/dev/null")
        .env("GIT_CONFIG_NOSYSTEM", "1");
    command.args(["-c", "user.name=test", "-c", "user.email=test@example.com"]);
    let output = command
        .args(args)
        .current_dir(directory)
        .output()
        .expect("git is installed");
    assert!(output.status.success(), "{args:?}: {output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

pub const AUTH: &str = "\
class Auth:
    \"\"\"Checks tokens.\"\"\"

    def login(self, token):
        return check(token)


def check(token):
    return len(token) > 3
";

pub const APP: &str = "\
from auth import check


def main(session):
    session.close()
    return check('secret')
";

pub const SMALL: [(&str, &str); 2] = [("auth.py", AUTH), ("app.py", APP)];
