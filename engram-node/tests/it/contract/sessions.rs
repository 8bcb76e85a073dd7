//! Every kind of space that a release wrote must answer as it did, and stay usable.
//!
//! `golden/VERSION/sessions` holds commands with the exit codes and JSON that the release gave on
//! copies of its own files. `scripts/freeze_release.py` lists the commands. Release 0.1 has no sessions.

use std::path::Path;

use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_core::types::Release;
use engram_demo::harness::processes::{Fate, LocalCluster};
use serde::Deserialize;
use serde_json::Value;

use crate::contract::changes::{self, Recorded};
use crate::contract::command_line::{CommandLine, difference};
use crate::contract::data_directory::kill_conversions;
use crate::contract::{CURRENT_BINARY, VERSION, copy, frozen, read};

#[derive(Deserialize)]
struct Step {
    words: Vec<String>,
    exit: i32,
    answer: Value,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Session {
    /// Reads each kind of space in `node`. Then it adds text, merges the branch, syncs `device`,
    /// splits again, indexes more code and consolidates.
    Node,
    /// Uses the keys in `tenants`, up to the quota.
    Tenants,
    /// Restores `archives/backup` on an empty node.
    Backup,
    /// Imports the other directories of `archives` on an empty node.
    Exports,
    /// Restores two moments of the following backup in `followed` on an empty node.
    Followed,
}

/// Repeats a session with the current version.
async fn repeat(release: &Path, session: Session) {
    let (name, files) = match session {
        Session::Node => ("node", release.to_owned()),
        Session::Tenants => ("tenants", release.join("tenants")),
        Session::Backup => ("backup", release.to_owned()),
        Session::Exports => ("exports", release.to_owned()),
        Session::Followed => ("followed", release.to_owned()),
    };
    let scratch = tempfile::tempdir().expect("a directory");
    let directory = scratch.path();
    copy(&files, directory);
    let token_file = format!("--token-file={}", directory.join("tokens").display());
    let mut options = vec!["--fold-after-seconds=4294967295"];
    if session == Session::Tenants {
        options.extend([token_file.as_str(), "--insecure"]);
    }
    let clock = os::seams(RocksOptions::default()).clock;
    let cluster = LocalCluster::new(CURRENT_BINARY.as_ref(), directory, 1, Fate::Bound, clock);
    let mut cluster = cluster.with_options(&options);
    if matches!(session, Session::Node | Session::Tenants) {
        copy(&files.join("node"), cluster.data_dir(0));
        kill_conversions(cluster.data_dir(0), &options);
    }
    cluster.start().await.expect("the node starts");

    let engram = CommandLine::at(&cluster, directory);
    engram.run("cluster health --wait");
    let steps = read(&release.join(format!("sessions/{name}.jsonl")));
    assert!(!steps.is_empty());
    let mut differences = Vec::new();
    for step in steps.lines() {
        let step: Step = serde_json::from_str(step).expect("a step");
        let mut step = changes::expected(Recorded {
            release: frozen::version(release),
            words: step.words,
            exit: step.exit,
            answer: step.answer,
        });
        let mut answer = engram.expect_words(step.exit, &step.words);
        if step.words[0] == "diff" {
            sort_each_kind(&mut step.answer);
            sort_each_kind(&mut answer);
        }
        if let Some(difference) = difference(&step.answer, &answer, &|_| false) {
            let line = step.words.join(" ");
            differences.push(format!("`engram {line}`: {difference}"));
        }
    }
    assert!(
        differences.is_empty(),
        "{}: {differences:#?}",
        release.display()
    );
}

/// A diff promises only the order of its kinds of operation. Within a kind it follows the log, and a restore
/// sends its removals concurrently.
fn sort_each_kind(diff: &mut Value) {
    let lines = diff.as_array_mut().map_or(&mut [][..], Vec::as_mut_slice);
    for kind in lines.chunk_by_mut(|a, b| a["op"] == b["op"]) {
        kind.sort_by_key(|line| ["id", "from", "relation", "to"].map(|key| line[key].to_string()));
    }
}

#[test]
fn a_diff_is_sorted_within_its_kinds_only() {
    let line = |op: &str, id: &str| serde_json::json!({ "op": op, "id": id });
    let mut diff = Value::from([line("z", "2"), line("z", "1"), line("a", "0")]);
    sort_each_kind(&mut diff);
    let sorted = Value::from([line("z", "1"), line("z", "2"), line("a", "0")]);
    assert_eq!(diff, sorted);
}

async fn repeat_for_all_releases(session: Session) {
    let first = match session {
        Session::Followed => "0.4.0",
        _ => "0.2.0",
    };
    for release in frozen::releases_from(first) {
        Box::pin(repeat(&release, session)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_kind_of_space_is_usable() {
    repeat_for_all_releases(Session::Node).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_and_quotas_hold() {
    repeat_for_all_releases(Session::Tenants).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_kind_of_space_is_restored_and_imported() {
    repeat_for_all_releases(Session::Backup).await;
    repeat_for_all_releases(Session::Exports).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_moments_of_a_following_backup_are_restored() {
    repeat_for_all_releases(Session::Followed).await;
}

#[tokio::test]
async fn a_cluster_of_0_3_takes_the_current_release_at_its_first_start() {
    let scratch = tempfile::tempdir().expect("a directory");
    let clock = os::seams(RocksOptions::default()).clock;
    let mut cluster = LocalCluster::new(
        CURRENT_BINARY.as_ref(),
        scratch.path(),
        1,
        Fate::Bound,
        clock,
    );
    copy(&frozen::release("0.3.0").join("node"), cluster.data_dir(0));
    cluster.start().await.expect("the node starts");
    let engram = CommandLine::at(&cluster, scratch.path());
    engram.run("cluster health --wait");
    engram.run("space create spanned --keywords --partitions 2");
    let query = |exit, text: &str| {
        engram.expect_words(exit, &["query", "spanned", text].map(str::to_owned))
    };
    let writes = [
        "UNWIND range(1, 8) AS n CREATE (:A {_id: 'a' + n, n: n})",
        "CREATE CONSTRAINT FOR (a:A) REQUIRE a.n IS UNIQUE",
    ];
    let count = || query(0, "MATCH (a:A) RETURN count(a) AS n")["rows"].take();
    let release = Release::of(VERSION).expect("a version").to_string();
    assert_eq!(engram.run("cluster upgrade --dry-run")["before"], release);
    for text in writes {
        query(0, text);
    }
    assert_eq!(count(), serde_json::json!([[8]]));
}

#[test]
fn a_directory_of_0_4_has_the_rules_of_0_5_at_once_and_lists_what_breaks_them() {
    let scratch = tempfile::tempdir().expect("a directory");
    copy(&frozen::release("0.4.0").join("node"), scratch.path());
    let engram = |words: &[&str]| {
        let mut command = std::process::Command::new(CURRENT_BINARY);
        let local = command.args(words).arg("--local").arg(scratch.path());
        let output = local.arg("--output=json").output().expect("it runs");
        (output.status.code(), output.stdout)
    };
    let twin = "remember scoped --scope bob --id k3 --label Key --property cut=1";
    assert_eq!(engram(&Vec::from_iter(twin.split(' '))).0, Some(4));
    let list = "CALL engram.duplicates() YIELD scope, first, second RETURN scope, first, second";
    let listed: Value = serde_json::from_slice(&engram(&["query", "scoped", list]).1).unwrap();
    assert_eq!(listed["rows"], serde_json::json!([["bob", "k1", "k2"]]));
}

#[test]
fn a_local_command_says_once_that_it_has_upgraded_the_directory() {
    let scratch = tempfile::tempdir().expect("a directory");
    copy(&frozen::release("0.4.0").join("node"), scratch.path());
    let says_so = || {
        let mut command = std::process::Command::new(CURRENT_BINARY);
        let list = command
            .args(["space", "list", "--output", "table", "--local"])
            .arg(scratch.path());
        let output = list.output().expect("it runs");
        assert!(output.status.success());
        String::from_utf8_lossy(&output.stderr).contains("the data directory is upgraded")
    };
    assert_eq!([says_so(), says_so()], [true, false]);
}
