//! The command line as tests of several commands use it.

#![allow(dead_code, reason = "each test uses its part")]

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};

use serde_json::Value;

use crate::rig;

/// The command line on a cluster or a directory, run in a scratch directory of its own.
pub struct Db {
    pub target: (&'static str, String),
    pub partitions: u32,
    pub scratch: tempfile::TempDir,
}

impl Db {
    pub fn local() -> Self {
        Self {
            target: ("ENGRAM_LOCAL", "data".to_owned()),
            partitions: 1,
            scratch: tempfile::tempdir().expect("a directory"),
        }
    }

    pub fn of(rig: &rig::Rig) -> Self {
        Self {
            target: ("ENGRAM_ENDPOINT", rig.cluster.endpoints().join(",")),
            partitions: rig::PARTITIONS,
            ..Self::local()
        }
    }

    pub fn at(&self, name: &str) -> PathBuf {
        self.scratch.path().join(name)
    }

    pub fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.at(name), content).expect("written");
    }

    /// Words are separated by spaces, except between double quotes.
    pub fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_engram"));
        for (number, part) in line.split('"').enumerate() {
            match number % 2 {
                0 => command.args(part.split_whitespace()),
                _ => command.arg(part),
            };
        }
        command
            .current_dir(self.scratch.path())
            .env_clear()
            .env(self.target.0, &self.target.1)
            .env("ENGRAM_DEADLINE", "60s")
            .env("ENGRAM_OUTPUT", "json");
        command
    }

    pub fn output(&self, line: &str) -> Output {
        self.command(line).output().expect("it runs")
    }

    pub fn stdout(&self, line: &str, exit: i32) -> String {
        let output = self.output(line);
        assert_eq!(output.status.code(), Some(exit), "{line}: {output:?}");
        String::from_utf8(output.stdout).expect("UTF-8")
    }

    pub fn answer(&self, line: &str, exit: i32) -> Value {
        serde_json::from_str(&self.stdout(line, exit)).expect("JSON")
    }

    pub fn json(&self, line: &str) -> Value {
        self.answer(line, 0)
    }

    pub fn text(&self, line: &str, exit: i32) -> String {
        self.stdout(&format!("{line} --output table"), exit)
    }

    /// One command on each line.
    pub fn run(&self, script: &str) {
        for line in script.lines().filter(|line| !line.trim().is_empty()) {
            self.stdout(line, 0);
        }
    }

    pub fn error(&self, line: &str, exit: i32) -> Value {
        let output = self.output(line);
        assert_eq!(output.status.code(), Some(exit), "{line}: {output:?}");
        serde_json::from_slice::<Value>(&output.stderr).expect("JSON")["error"].take()
    }

    pub fn create(&self, space: &str) {
        self.run(&format!(
            "space create {space} --partitions {}",
            self.partitions
        ));
    }

    pub fn memory(&self, space: &str, id: &str) -> Value {
        self.json(&format!("get {space} {id}"))["memories"][0].take()
    }

    pub fn ids(&self, space: &str) -> Vec<String> {
        let listed = self.json(&format!("list {space} --all"));
        let mut ids = column(&listed["memories"], "id");
        ids.sort();
        ids
    }

    /// The lines of an export of a revision.
    pub fn export(&self, revision: &str) -> BTreeSet<String> {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().display();
        self.json(&format!("export {revision} --output-dir \"{path}\""));
        let read = |name| fs::read_to_string(directory.path().join(name)).unwrap_or_default();
        let mut lines = BTreeSet::new();
        for file in fs::read_dir(directory.path()).expect("readable") {
            let name = file.expect("an entry").file_name();
            if name.to_string_lossy().ends_with(".jsonl") {
                // Equal lines of one association add up, so each is numbered.
                for line in read(name).lines() {
                    let mut numbered = (0..).map(|number| format!("{number} {line}"));
                    lines.extend(numbered.find(|it| !lines.contains(it)));
                }
            }
        }
        lines
    }

    /// An export without the times, which a merge, a revert and an import set anew.
    pub fn state(&self, revision: &str) -> Vec<String> {
        let timeless = |line: &String| {
            let mut record: Value =
                serde_json::from_str(line.split_once(' ').expect("a number").1).expect("JSON");
            let fields = record.as_object_mut().expect("an object");
            fields.retain(|key, _| !["created_millis", "updated_millis"].contains(&key.as_str()));
            record.to_string()
        };
        let mut lines = Vec::from_iter(self.export(revision).iter().map(timeless));
        lines.sort();
        lines
    }
}

/// The text under `key` in each member of a list.
pub fn column(list: &Value, key: &str) -> Vec<String> {
    let members = list.as_array().expect("a list").iter();
    let text = |it: &Value| it[key].as_str().unwrap_or_default().to_owned();
    members.map(text).collect()
}

/// Runs the cases side by side, each in spaces of its own.
macro_rules! run_cases {
    ($db:expr, $($case:path),* $(,)?) => {
        std::thread::scope(|scope| {
            $(
                let (db, thread) = ($db, std::thread::Builder::new().name(stringify!($case).into()));
                thread.spawn_scoped(scope, move || $case(&db)).expect("a thread");
            )*
        })
    };
}
