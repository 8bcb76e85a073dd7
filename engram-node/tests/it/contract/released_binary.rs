//! Each release and the current version together, as real processes.
//!
//! The ignored tests need the programs that `scripts/test-compat.sh` builds: run `make test-compat`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use engram_core::transaction::SCHEMA_LABEL;
use engram_core::types::Release;
use engram_node::harness::ledger::Ledger;
use serde_json::{Value, json};

use crate::contract::archives::{self, Times};
use crate::contract::command_line::{CommandLine, cluster_of, difference};
use crate::contract::sessions::{self, Session, Upgrade};
use crate::contract::{CURRENT_BINARY, VERSION, frozen, program};
use crate::rig::Rig;

const UNIQUE_NUMBER: &str = "CREATE CONSTRAINT one_number FOR (n:Step) REQUIRE n.number IS UNIQUE";
/// Each index with a call that finds all notes in it.
const NOTE_INDEXES: [(&str, &str); 2] = [
    (
        "CREATE FULLTEXT INDEX texts FOR (n:Note) ON EACH [n.text]",
        "db.index.fulltext.queryNodes('texts', 'lighthouse')",
    ),
    (
        "CREATE VECTOR INDEX places FOR (n:Note) ON n.place OPTIONS {indexConfig: {`vector.dimensions`: 2}}",
        "db.index.vector.queryNodes('places', 10, [1.0, 0.0])",
    ),
];

/// A program that `scripts/test-compat.sh` has built from the release.
fn built(version: &str, program: &str) -> PathBuf {
    let releases = std::env::var_os("ENGRAM_RELEASES");
    let releases = releases.expect("ENGRAM_RELEASES is set: run `make test-compat`");
    Path::new(&releases).join(version).join(program)
}

fn released_binary(version: &str) -> PathBuf {
    let binary = built(version, "engram");
    let output = Command::new(&binary).arg("--version").output();
    let printed = String::from_utf8(output.expect("it runs").stdout);
    assert_eq!(printed.expect("text"), format!("engram {version}\n"));
    binary
}

/// Declares the tests that run once for each release.
macro_rules! for_release {
    ($module:ident, $version:literal) => {
        mod $module {
            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            #[ignore = "needs the release's programs: make test-compat"]
            async fn its_libraries_use_a_new_cluster_and_their_store_opens() {
                Box::pin(super::use_released_libraries($version)).await;
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            #[ignore = "needs the release's programs: make test-compat"]
            async fn its_command_line_uses_a_new_cluster() {
                Box::pin(super::use_released_command_line($version)).await;
            }

            #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
            #[ignore = "needs the release's programs: make test-compat"]
            async fn three_nodes_are_upgraded_under_load() {
                Box::pin(super::upgrade_under_load($version)).await;
            }
        }
    };
}

for_release!(release_0_1, "0.1.0");
for_release!(release_0_2, "0.2.0");
for_release!(release_0_3, "0.3.0");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the release's programs: make test-compat"]
async fn the_command_line_and_a_device_of_0_2_use_every_kind_of_space_on_a_new_node() {
    Box::pin(repeat_sessions("0.2.0")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the release's programs: make test-compat"]
async fn the_command_line_and_a_device_of_0_3_use_every_kind_of_space_on_a_new_node() {
    Box::pin(repeat_sessions("0.3.0")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the release's programs: make test-compat"]
async fn only_the_client_of_0_3_counts_schemas_which_it_does_before_it_looks_for_duplicates() {
    let rig = cluster_of(CURRENT_BINARY.as_ref(), 1).await;
    let old = CommandLine::new(released_binary("0.3.0"), &rig);
    let new = CommandLine::new(CURRENT_BINARY, &rig);
    let count = format!("count graph --filter label='{SCHEMA_LABEL}'");
    old.run("space create graph --keywords --replicas 1 --partitions 1");
    assert_eq!(old.run(&count)["count"], 0);
    query(&old, 0, UNIQUE_NUMBER);
    assert_eq!(old.run(&count)["count"], 1);
    assert_eq!(old.run("count graph")["count"], 0);
    assert_eq!(new.run(&count)["count"], 0);
}

async fn repeat_sessions(released: &str) {
    let (release, binary) = (frozen::release(released), released_binary(released));
    for session in [
        Session::Node,
        Session::Tenants,
        Session::Backup,
        Session::Exports,
    ] {
        Box::pin(sessions::repeat(
            &release,
            session,
            Upgrade::Pending,
            &binary,
        ))
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_program_written_for_0_1_runs_with_the_current_crates() {
    let rig = cluster_of(CURRENT_BINARY.as_ref(), 1).await;
    let store = rig.directory.path().join("embedded");
    program::embedded::write(&store).expect("written");
    program::embedded::read(&store).expect("read");
    let endpoints = rig.cluster.endpoints();
    let run = Box::pin(program::client::run(&endpoints[0], "program"));
    run.await.expect("it runs");
}

async fn use_released_libraries(released: &str) {
    let rig = cluster_of(CURRENT_BINARY.as_ref(), 3).await;
    let store = rig.directory.path().join("embedded");
    let mut command = Command::new(built(released, "released_program"));
    command.arg(&rig.cluster.endpoints()[0]).arg(&store);
    let output = command.output().expect("it runs");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    program::embedded::read(&store).expect("the released store opens");
}

async fn use_released_command_line(released: &str) {
    let rig = cluster_of(CURRENT_BINARY.as_ref(), 3).await;
    let old = CommandLine::new(released_binary(released), &rig);
    let new = CommandLine::new(CURRENT_BINARY, &rig);
    let release = frozen::release(released);
    archives::fill(&old);
    archives::assert_answers(&old, &release, Times::New);

    for line in [
        "export kept --output-dir export",
        "import bulk --bulk --create --dimension 4 --memories export/memories-without-embedding.jsonl",
        "backup create backup --space kept",
        "backup verify backup",
        "space drop kept --yes",
        "restore backup",
    ] {
        old.run(line);
    }
    archives::assert_answers(&old, &release, Times::New);

    for line in [
        "space alter kept --replicas 3",
        "cluster health --wait",
        "cluster drain 2",
        "cluster undrain 2",
        "cluster rebalance",
        "cluster health --wait",
        "cluster probe",
        "cluster partitions",
        "cluster nodes",
        "verify kept --deep",
    ] {
        old.run(line);
    }
    assert_eq!(old.run("cluster status")["version"], VERSION);

    // Both command lines give the same exit codes, error codes and JSON keys.
    for (exit, line, code) in [
        (0, "space list", None),
        (0, "backup list backup", None),
        (0, "cluster conflicts kept", None),
        (0, "cluster upgrade --dry-run", None),
        (1, "get kept m0 gone", None),
        (1, "forget kept gone", None),
        (4, "get nowhere m0", Some("UNKNOWN_SPACE")),
        (4, "recall kept --like gone", Some("UNKNOWN_MEMORY")),
        (4, "recall kept --like m7", Some("NO_EMBEDDING")),
        (
            4,
            "remember kept x --id m0 --expected-version 0",
            Some("VERSION_MISMATCH"),
        ),
        (4, "space create kept --dimension 5", Some("SPACE_EXISTS")),
    ] {
        let (before, now) = (old.expect(exit, line), new.expect(exit, line));
        assert_eq!(before["error"]["code"].as_str(), code, "{line}");
        assert_eq!(
            before["error"]["outcome"].as_str(),
            code.map(|_| "not applied"),
            "{line}"
        );
        let wording = |key: &str| ["message", "next"].contains(&key);
        assert_eq!(difference(&before, &now, &wording), None, "{line}");
    }
}

/// Makes `link`, by which the nodes are started, point to `binary`. Running nodes are not affected.
fn install(link: &Path, binary: &Path) {
    drop(fs::remove_file(link));
    std::os::unix::fs::symlink(binary, link).expect("linked");
}

/// Restarts one node with the installed binary, by the steps in
/// docs/guides/operations/upgrading.md.
async fn restart(
    rig: &mut Rig,
    engram: &CommandLine,
    ledger: &Ledger,
    index: usize,
    version: &str,
) {
    let node = rig.cluster.addresses(index).expect("started").node;
    engram.run(&format!("cluster maintenance on {node}"));
    rig.cluster.stop(index).await.expect("it stops");
    rig.writes_flow(ledger).await;
    rig.cluster.restart(index).await.expect("it starts");
    rig.wait("the node did not report its version", async || {
        let nodes = rig.client.nodes().await.ok()?;
        nodes
            .iter()
            .any(|it| it.id == node && it.version == version)
            .then_some(())
    })
    .await;
    engram.run(&format!("cluster maintenance off {node}"));
    engram.run("cluster health --wait");
    rig.writes_flow(ledger).await;
    rig.stands(ledger, 3).await;
}

/// Adds text on a branch of a new space, merges it, splits the space and finds the text.
fn use_features_of_0_2(engram: &CommandLine, space: &str) {
    for line in [
        format!("space create {space} --keywords --replicas 3"),
        format!("branch create {space} draft"),
        format!("add {space}@draft inputs/documents.jsonl"),
        format!("merge {space}@draft --into {space}"),
        format!("space alter {space} --partitions 2"),
    ] {
        engram.run(&line);
    }
    let found = engram.run(&format!("search {space} lighthouse --mode keyword"));
    assert!(found.to_string().contains("has a lighthouse"), "{found}");
    engram.run(&format!("verify {space} --deep"));
    engram.run(&format!("branch drop {space} draft --yes"));
    engram.run(&format!("space drop {space} --yes"));
}

fn query(engram: &CommandLine, exit: i32, statement: &str) -> Value {
    engram.expect_words(exit, &["query", "graph", statement].map(str::to_owned))
}

/// Commits a transaction, and checks that the constraint which the release stored still refuses a duplicate.
fn use_features_of_0_3(engram: &CommandLine, step: usize) {
    let create = format!("CREATE (:Step {{number: {step}}})");
    query(engram, 0, &create);
    let refused = query(engram, 4, &create);
    assert!(refused.to_string().contains("one_number"), "{refused}");
    search_declared_indexes(engram, step);
    engram.run("verify graph --deep");
}

/// Takes the earlier notes out of the indexes that the release declared, adds one, and finds only that.
fn search_declared_indexes(engram: &CommandLine, step: usize) {
    query(
        engram,
        0,
        "MATCH (n:Note) SET n.text = 'harbour', n.place = null",
    );
    let create = format!("CREATE (:Note {{step: {step}, text: 'lighthouse', place: [1.0, 0.5]}})");
    query(engram, 0, &create);
    for (_, call) in NOTE_INDEXES {
        let found = query(
            engram,
            0,
            &format!("CALL {call} YIELD node RETURN node.step"),
        );
        assert_eq!(found["rows"], json!([[step]]), "{call}");
    }
}

async fn upgrade_under_load(released: &str) {
    let (old, new) = (released_binary(released), Path::new(CURRENT_BINARY));
    let release_of = |version| Release::of(version).expect("a version").to_string();
    let (previous, current) = (release_of(released), release_of(VERSION));
    let programs = tempfile::tempdir().expect("a directory");
    let link = programs.path().join("engram");
    install(&link, &old);
    let mut rig = cluster_of(&link, 3).await;
    rig.voters(&[]).await;
    let engram = CommandLine::new(new, &rig);
    archives::fill(&CommandLine::new(&old, &rig));
    engram.run("space alter kept --replicas 3");
    engram.run("space drop fading --yes");
    let has_cypher = Release::of(released) >= Some(Release::THIRD);
    if has_cypher {
        engram.run("space create graph --keywords --replicas 3");
        query(&engram, 0, UNIQUE_NUMBER);
        for (create, _) in NOTE_INDEXES {
            query(&engram, 0, create);
        }
    }
    let spread = "spread kept --seed m0 --explain";
    let spread_before = engram.run(spread);

    let writers = rig.writers().await;
    rig.writes_flow(&writers.ledger).await;
    let readers = rig.readers(&writers.ledger);
    // The first node goes back once: that is allowed until the upgrade is finished.
    let steps = [
        (0, new, VERSION),
        (1, new, VERSION),
        (0, old.as_path(), released),
        (2, new, VERSION),
        (0, new, VERSION),
    ];
    for (step, (index, binary, version)) in steps.into_iter().enumerate() {
        if step > 0 {
            assert_eq!(engram.expect(1, "cluster upgrade")["after"], previous);
        }
        install(&link, binary);
        Box::pin(restart(&mut rig, &engram, &writers.ledger, index, version)).await;
        let changed = difference(&spread_before, &engram.run(spread), &|_| false);
        assert_eq!(changed, None, "after step {step}");
        if released != "0.1.0" {
            use_features_of_0_2(&engram, &format!("step-{step}"));
        }
        if has_cypher {
            use_features_of_0_3(&engram, step);
        }
    }

    let upgraded = engram.run("cluster upgrade");
    assert_eq!(upgraded["before"], previous);
    assert_eq!(upgraded["after"], current);
    use_features_of_0_2(&engram, "upgraded");
    if has_cypher {
        use_features_of_0_3(&engram, steps.len());
    }
    rig.writes_flow(&writers.ledger).await;
    assert_eq!(readers.stop().await, Vec::<String>::new());
    let ledger = writers.stop().await;
    rig.holds(&ledger).await;
    rig.equal(3).await;
    engram.run("verify kept --deep");
    println!("{} acknowledged writes, none lost", ledger.acknowledged());

    // From now on the old release refuses the data, and leaves it usable.
    let last = rig.cluster.client_of(2).expect("a client");
    rig.wait("the node did not learn of the upgrade", async || {
        (last.status().await.ok()?.release == current).then_some(())
    })
    .await;
    rig.cluster.stop(2).await.expect("it stops");
    install(&link, &old);
    let refused = rig
        .cluster
        .restart(2)
        .await
        .expect_err("the old release does not start");
    assert!(
        refused.to_string().contains(&format!("release {current}")),
        "{refused}"
    );
    install(&link, new);
    rig.cluster.restart(2).await.expect("it starts");
    rig.stands(&ledger, 3).await;
}
