//! Release 0.1 and the current version together, as real processes.
//!
//! The ignored tests need the programs that `scripts/test-compat.sh` builds: run `make test-compat`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use engram_core::types::Release;
use engram_node::harness::ledger::Ledger;

use crate::contract::archives::{self, Times};
use crate::contract::command_line::{CommandLine, cluster_of, difference};
use crate::contract::{CURRENT_BINARY, frozen, program};
use crate::rig::Rig;

const VERSION: &str = env!("CARGO_PKG_VERSION");

fn built(variable: &str) -> PathBuf {
    let path = std::env::var_os(variable);
    path.unwrap_or_else(|| panic!("{variable} is not set: run `make test-compat`"))
        .into()
}

fn released_binary() -> PathBuf {
    let binary = built("ENGRAM_RELEASED_BIN");
    let output = Command::new(&binary).arg("--version").output();
    assert_eq!(output.expect("it runs").stdout, b"engram 0.1.0\n");
    binary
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs release 0.1: make test-compat"]
async fn a_program_built_with_0_1_uses_a_new_cluster_and_its_store_opens() {
    let rig = cluster_of(CURRENT_BINARY.as_ref(), 3).await;
    let store = rig.directory.path().join("embedded");
    let mut command = Command::new(built("ENGRAM_RELEASED_PROGRAM"));
    command.arg(&rig.cluster.endpoints()[0]).arg(&store);
    let output = command.output().expect("it runs");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    program::embedded::read(&store).expect("the store of 0.1 opens");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs release 0.1: make test-compat"]
async fn the_command_line_of_0_1_uses_a_new_cluster() {
    let rig = cluster_of(CURRENT_BINARY.as_ref(), 3).await;
    let old = CommandLine::new(released_binary(), &rig);
    let new = CommandLine::new(CURRENT_BINARY, &rig);
    let release = frozen::release("0.1.0");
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

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs release 0.1: make test-compat"]
async fn three_nodes_are_upgraded_from_0_1_under_load() {
    let (old, new) = (released_binary(), Path::new(CURRENT_BINARY));
    let current = Release::of(VERSION).expect("a version").to_string();
    let programs = tempfile::tempdir().expect("a directory");
    let link = programs.path().join("engram");
    install(&link, &old);
    let mut rig = cluster_of(&link, 3).await;
    rig.voters(&[]).await;
    let engram = CommandLine::new(new, &rig);
    archives::fill(&CommandLine::new(&old, &rig));
    engram.run("space alter kept --replicas 3");
    engram.run("space drop fading --yes");
    let spread = "spread kept --seed m0 --explain";
    let spread_before = engram.run(spread);

    let writers = rig.writers().await;
    rig.writes_flow(&writers.ledger).await;
    let readers = rig.readers(&writers.ledger);
    // The first node goes back once: that is allowed until the upgrade is finished.
    let steps = [
        (0, new, VERSION),
        (1, new, VERSION),
        (0, old.as_path(), "0.1.0"),
        (2, new, VERSION),
        (0, new, VERSION),
    ];
    for (step, (index, binary, version)) in steps.into_iter().enumerate() {
        if step > 0 {
            assert_eq!(engram.expect(1, "cluster upgrade")["after"], "0.1");
        }
        install(&link, binary);
        Box::pin(restart(&mut rig, &engram, &writers.ledger, index, version)).await;
        let changed = difference(&spread_before, &engram.run(spread), &|_| false);
        assert_eq!(changed, None, "after step {step}");
    }

    let upgraded = engram.run("cluster upgrade");
    assert_eq!(upgraded["before"], "0.1");
    assert_eq!(upgraded["after"], current);
    rig.writes_flow(&writers.ledger).await;
    assert_eq!(readers.stop().await, Vec::<String>::new());
    let ledger = writers.stop().await;
    rig.holds(&ledger).await;
    rig.equal(3).await;
    engram.run("verify kept --deep");
    println!("{} acknowledged writes, none lost", ledger.acknowledged());

    // From now on 0.1 refuses the data, and leaves it usable.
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
        .expect_err("0.1 does not start");
    assert!(
        refused.to_string().contains(&format!("release {current}")),
        "{refused}"
    );
    install(&link, new);
    rig.cluster.restart(2).await.expect("it starts");
    rig.stands(&ledger, 3).await;
}
