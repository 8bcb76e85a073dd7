//! `add`, `search` and `context` with the real binary. The tests of `model` use the built-in model.

mod accents;
mod changing;
mod contents;
mod context;
mod conversations;
mod converted;
mod copies;
mod documents;
mod exports;
mod files;
mod forgetting;
mod forms;
mod model;
mod model_settings;
mod notes;
pub mod provider;
mod rate_limits;
mod searching;
mod time;
mod transcripts;

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use serde_json::Value;

const PLACES: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../tools/demo/assets/places.jsonl"
);
/// Of `PLACES`, `charles-bridge` names the river and `vltava` has the answer.
const QUESTION: &str = "How long is the river that Charles Bridge crosses?";

/// A scratch directory with files, and a database in `memory`.
struct Project {
    root: PathBuf,
    /// Where commands run.
    working: PathBuf,
    _scratch: tempfile::TempDir,
}

impl Project {
    fn new() -> Self {
        let scratch = tempfile::tempdir().expect("a directory");
        let root = scratch.path().canonicalize().expect("it exists");
        Self {
            working: root.clone(),
            root,
            _scratch: scratch,
        }
    }

    /// With a space `s` of several partitions.
    fn with_partitions() -> Self {
        let project = Self::new();
        project.json(&["space", "create", "s", "--keywords", "--partitions", "3"]);
        project
    }

    fn at(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        let path = self.at(name);
        fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        fs::write(path, content).expect("written");
    }

    fn copy(&self, from: &Path, to: &str) {
        for file in files_below(from) {
            let name = file.strip_prefix(from).expect("below it").display();
            self.write(&format!("{to}/{name}"), fs::read(&file).expect("readable"));
        }
    }

    /// The command, with pipes.
    fn command(&self, words: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_engram"));
        for (name, _) in std::env::vars() {
            if name.starts_with("ENGRAM_") && !name.starts_with("ENGRAM_MODEL_") {
                command.env_remove(name);
            }
        }
        command
            .args(words)
            .env("ENGRAM_LOCAL", self.at("memory"))
            .env("ENGRAM_OUTPUT", "json")
            .env("ENGRAM_DEADLINE", "120s")
            .current_dir(&self.working)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    fn run_with(&self, words: &[&str], stdin: &str) -> Output {
        let mut child = self.command(words).spawn().expect("it starts");
        let mut pipe = child.stdin.take().expect("a pipe");
        pipe.write_all(stdin.as_bytes()).expect("written");
        drop(pipe);
        child.wait_with_output().expect("it ends")
    }

    fn json_with(&self, words: &[&str], stdin: &str) -> Value {
        let output = self.run_with(words, stdin);
        assert!(output.status.success(), "{words:?}: {output:?}");
        serde_json::from_slice(&output.stdout).expect("JSON")
    }

    fn json(&self, words: &[&str]) -> Value {
        self.json_with(words, "")
    }

    /// Standard output and standard error of a command for people.
    fn text(&self, words: &[&str]) -> (String, String) {
        let output = self.run_with(&[words, &["--output", "table"]].concat(), "");
        assert!(output.status.success(), "{words:?}: {output:?}");
        let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
        (text(output.stdout), text(output.stderr))
    }

    /// The message of a command that fails with this exit code.
    fn error(&self, words: &[&str], exit: i32) -> String {
        let output = self.run_with(words, "");
        assert_eq!(output.status.code(), Some(exit), "{words:?}: {output:?}");
        let error: Value = serde_json::from_slice(&output.stderr).expect("JSON");
        error["error"]["message"]
            .as_str()
            .expect("a message")
            .to_owned()
    }

    /// Adds to the space `s`, which has no embedder.
    fn add(&self, words: &[&str]) -> Value {
        self.json(&[&["add", "s", "--embedder", "none"], words].concat())
    }

    fn list(&self, filter: &str) -> Vec<Value> {
        list(&self.json(&["list", "s", "--all", "--filter", filter])["memories"])
    }

    /// The sorted ids of the documents in `s`.
    fn documents(&self) -> Vec<String> {
        let mut documents = ids(&self.list("property.engram.chunk = 0").into());
        documents.sort();
        documents
    }

    fn hits(&self, space: &str, question: &str, options: &[&str]) -> Value {
        self.json(&[&["search", space, question], options].concat())["hits"].take()
    }
}

fn list(value: &Value) -> Vec<Value> {
    value.as_array().expect("a list").clone()
}

fn ids(members: &Value) -> Vec<String> {
    let id = |member: &Value| member["id"].as_str().expect("an id").to_owned();
    list(members).iter().map(id).collect()
}

fn scores(hits: &Value) -> Vec<(String, u64)> {
    let bits = |hit: &Value| hit["score"].as_f64().expect("a score").to_bits();
    ids(hits)
        .into_iter()
        .zip(list(hits).iter().map(bits))
        .collect()
}

/// Documents added, unchanged, removed and skipped.
fn counts(summary: &Value) -> [u64; 4] {
    ["added", "unchanged", "removed", "skipped"].map(|key| summary[key].as_u64().expect("a count"))
}

/// Markdown with one chunk for each section.
fn sections(topic: &str, count: usize) -> String {
    let section = |number| {
        let sentence = format!("entry {number} on {topic} was checked and filed at the office. ");
        format!("## part {number}\n\n{}\n\n", sentence.repeat(13))
    };
    (0..count).map(section).collect()
}

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let below = |path: PathBuf| match path.is_dir() {
        true => files_below(&path),
        false => Vec::from_iter(path.is_file().then_some(path)),
    };
    let entries = fs::read_dir(directory).expect("a directory");
    entries
        .flat_map(|entry| below(entry.expect("an entry").path()))
        .collect()
}
