//! History with real processes: past states, branches, merges, the change feed and purges.

mod branches;
mod diffs;
mod feed;
mod merges;
mod past;
mod purges;
mod refusals;
#[path = "../rig/mod.rs"]
mod rig;

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::process::{Command, Output};

use serde_json::Value;

/// The command line on a cluster or a directory, run in a scratch directory of its own.
struct Db {
    target: (&'static str, String),
    partitions: u32,
    scratch: tempfile::TempDir,
}

impl Db {
    fn local() -> Self {
        Self {
            target: ("ENGRAM_LOCAL", "data".to_owned()),
            partitions: 1,
            scratch: tempfile::tempdir().expect("a directory"),
        }
    }

    fn of(rig: &rig::Rig) -> Self {
        Self {
            target: ("ENGRAM_ENDPOINT", rig.cluster.endpoints().join(",")),
            partitions: rig::PARTITIONS,
            ..Self::local()
        }
    }

    fn at(&self, name: &str) -> PathBuf {
        self.scratch.path().join(name)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::write(self.at(name), content).expect("written");
    }

    /// Words are separated by spaces, except between double quotes.
    fn command(&self, line: &str) -> Command {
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

    fn output(&self, line: &str) -> Output {
        self.command(line).output().expect("it runs")
    }

    fn stdout(&self, line: &str, exit: i32) -> String {
        let output = self.output(line);
        assert_eq!(output.status.code(), Some(exit), "{line}: {output:?}");
        String::from_utf8(output.stdout).expect("UTF-8")
    }

    fn answer(&self, line: &str, exit: i32) -> Value {
        serde_json::from_str(&self.stdout(line, exit)).expect("JSON")
    }

    fn json(&self, line: &str) -> Value {
        self.answer(line, 0)
    }

    fn text(&self, line: &str, exit: i32) -> String {
        self.stdout(&format!("{line} --output table"), exit)
    }

    /// One command on each line.
    fn run(&self, script: &str) {
        for line in script.lines().filter(|line| !line.trim().is_empty()) {
            self.stdout(line, 0);
        }
    }

    fn error(&self, line: &str, exit: i32) -> Value {
        let output = self.output(line);
        assert_eq!(output.status.code(), Some(exit), "{line}: {output:?}");
        serde_json::from_slice::<Value>(&output.stderr).expect("JSON")["error"].take()
    }

    fn create(&self, space: &str) {
        self.run(&format!(
            "space create {space} --partitions {}",
            self.partitions
        ));
    }

    fn memory(&self, space: &str, id: &str) -> Value {
        self.json(&format!("get {space} {id}"))["memories"][0].take()
    }

    fn ids(&self, space: &str) -> Vec<String> {
        let listed = self.json(&format!("list {space} --all"));
        let mut ids = column(&listed["memories"], "id");
        ids.sort();
        ids
    }

    /// The lines of an export of a revision.
    fn export(&self, revision: &str) -> BTreeSet<String> {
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
    fn state(&self, revision: &str) -> Vec<String> {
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
fn column(list: &Value, key: &str) -> Vec<String> {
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_commands_on_three_nodes() {
    let rig = rig::rig(3, 3, &[]).await;
    run_cases!(
        Db::of(&rig),
        past::vectors_and_walks_answer_as_they_did,
        past::text_answers_as_it_did,
        merges::changes_combine,
        merges::conflicts_wait_for_a_choice,
        merges::revert_goes_back,
        diffs::a_diff_applies_repeatably,
        feed::a_filter_shows_what_enters_and_leaves,
        purges::by_id_and_by_filter,
    );
}

#[test]
fn the_commands_in_local_mode() {
    run_cases!(
        Db::local(),
        merges::revert_goes_back,
        feed::a_filter_shows_what_enters_and_leaves,
    );
}
