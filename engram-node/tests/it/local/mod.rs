//! Local mode, from Rust and from the command line.

mod bench;
mod checkpoints;
mod codes;
mod commands;
mod deleted;
mod directories;
mod file_references;
mod reports;
mod sharing;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_demo::harness::processes::{Fate, LocalCluster};
use engram_demo::harness::wait::until;
use serde_json::Value;

const BINARY: &str = env!("CARGO_BIN_EXE_engram");
const LIMIT: Duration = Duration::from_secs(120);

/// A data directory that does not exist yet, in a scratch directory.
struct Dir {
    path: PathBuf,
    scratch: tempfile::TempDir,
}

impl Dir {
    fn new() -> Self {
        Self::named("data")
    }

    fn named(name: &str) -> Self {
        let scratch = tempfile::tempdir().expect("a directory");
        let path = scratch.path().join(name);
        Self { path, scratch }
    }

    /// With the space `s`, which has no dimension.
    fn with_space() -> Self {
        let dir = Self::new();
        dir.json(&["space", "create", "s"]);
        dir
    }

    /// A cluster of `nodes` that is not started yet, and the directory of its first node.
    fn of_cluster(nodes: usize) -> (Self, LocalCluster) {
        let mut dir = Self::new();
        let clock = os::seams(RocksOptions::default()).clock;
        let cluster = LocalCluster::new(
            Path::new(BINARY),
            dir.scratch.path(),
            nodes,
            Fate::Bound,
            clock,
        );
        dir.path = cluster.data_dir(0).to_owned();
        (dir, cluster)
    }

    /// A path in the scratch directory.
    fn beside(&self, name: &str) -> String {
        let path = self.scratch.path().join(name);
        path.to_str().expect("UTF-8").to_owned()
    }

    fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(BINARY);
        command
            .env_clear()
            .env("ENGRAM_OUTPUT", "json")
            .env("ENGRAM_DEADLINE", "120s");
        command.args(words).arg("--local").arg(&self.path);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    fn spawn(&self, words: &[&str]) -> Child {
        self.command(words).spawn().expect("it starts")
    }

    fn run(&self, words: &[&str]) -> Output {
        self.spawn(words).wait_with_output().expect("it ends")
    }

    /// The answer of a command that succeeds and writes nothing to standard error.
    fn json(&self, words: &[&str]) -> Value {
        answer(self.spawn(words))
    }

    /// The error of a command that ends with this exit code.
    fn error(&self, words: &[&str], exit: i32) -> Value {
        let output = self.run(words);
        assert_eq!(output.status.code(), Some(exit), "{words:?}: {output:?}");
        serde_json::from_slice::<Value>(&output.stderr).expect("JSON")["error"].take()
    }

    fn count(&self, space: &str, filter: &str) -> Value {
        self.json(&["count", space, "--filter", filter])["count"].take()
    }
}

fn answer(child: Child) -> Value {
    let output = child.wait_with_output().expect("it ends");
    assert!(
        output.status.success() && output.stderr.is_empty(),
        "{output:?}"
    );
    serde_json::from_slice(&output.stdout).expect("JSON")
}

async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let clock = os::seams(RocksOptions::default()).clock;
    let waited = until(&*clock, LIMIT, what, async || holds().await.then_some(()));
    waited.await.unwrap_or_else(|late| panic!("{late}"));
}

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).expect("a directory");
    let below = |path: PathBuf| match path.is_dir() {
        true => files_below(&path),
        false => vec![path],
    };
    entries
        .flat_map(|entry| below(entry.expect("an entry").path()))
        .collect()
}
