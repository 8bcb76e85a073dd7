//! The program `engram-jepsen`: one short run, its cleanup, and its report in a browser.
#![cfg(target_os = "linux")]

use std::fs;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_demo::harness::wait::until;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

/// Markup that a report must show as text.
const MARKUP: &str = "<img id=injected src=x></title></svg><script>document.body.remove()</script>";

fn jepsen(line: &str, path: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_engram-jepsen"));
    command.args(line.split(' ')).arg(path);
    command
}

/// Runs a command that must end with `code`, and returns what it printed.
fn expect(code: i32, mut command: Command) -> String {
    let Output {
        status,
        stdout,
        stderr,
    } = command.output().expect("it starts");
    let printed = String::from_utf8_lossy(&[stdout, stderr].concat()).into_owned();
    assert_eq!(status.code(), Some(code), "{printed}");
    printed
}

fn files(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).expect("a directory");
    let names = entries.map(|it| it.expect("an entry").file_name());
    let mut names: Vec<String> = names.map(|it| it.to_string_lossy().into()).collect();
    names.sort();
    names
}

#[test]
fn all_workloads_survive_a_power_cut_and_the_history_checks_again() {
    let output = tempfile::tempdir().expect("a directory");
    // A rate that unoptimised nodes sustain on two cores. Above it, creating a branch misses its deadline.
    let line = "run --nemesis lost-writes --tls --time 25 --rate 80 --output";
    let ran = expect(0, jepsen(line, output.path()));
    assert_eq!(
        files(output.path()).join(" "),
        "history.edn history.jsonl n1.log n2.log n3.log report.html result.json"
    );
    let checked = expect(0, jepsen("check", output.path()));
    assert!(checked.contains("linearizable") && ran.starts_with(&checked));
    assert!(expect(2, jepsen(line, output.path())).contains("not empty"));
}

#[test]
fn a_fault_that_cannot_be_injected_is_skipped() {
    let output = tempfile::tempdir().expect("a directory");
    // Without a compiler, there is no library that shifts clocks.
    let mut command = jepsen("run --nemesis clock --output", output.path());
    command.env("PATH", "").env_remove("CC");
    let printed = expect(4, command);
    assert!(printed.contains("skipped") && printed.contains("cannot build the library"));
}

#[test]
fn a_node_that_is_cut_off_is_unready_and_clients_move_on() {
    let output = tempfile::tempdir().expect("a directory");
    let line = "run --workload availability --nemesis partition-one --time 5 --output";
    assert!(expect(0, jepsen(line, output.path())).contains("longest stall"));
}

#[test]
fn one_cut_link_stalls_no_client() {
    let output = tempfile::tempdir().expect("a directory");
    let line = "run --workload availability --nemesis partition-bridge --tls --time 5 --output";
    assert!(expect(0, jepsen(line, output.path())).contains("longest stall"));
}

#[tokio::test]
async fn a_signal_leaves_no_process_and_no_data() {
    let output = tempfile::tempdir().expect("a directory");
    let mut command = jepsen("run --time 600 --output", output.path());
    let mut run = command.stderr(Stdio::null()).spawn().expect("it starts");
    let children = format!("/proc/{0}/task/{0}/children", run.id());
    let has_nodes = async || {
        let listed = fs::read_to_string(&children).ok()?;
        (listed.split_whitespace().count() == 3).then_some(listed)
    };
    let clock = os::seams(RocksOptions::default()).clock;
    let nodes = until(&*clock, Duration::from_secs(90), "no nodes", has_nodes).await;
    kill_process(Pid::from_child(&run), Signal::TERM).expect("a signal");
    assert_eq!(run.wait().expect("it ends").code(), Some(130));
    for node in nodes.expect("three nodes").split_whitespace() {
        assert!(!Path::new("/proc").join(node).exists(), "{node} still runs");
    }
    assert_eq!(files(output.path()), ["n1.log", "n2.log", "n3.log"]);
}

/// A history in which an acknowledged write is lost during a fault.
fn lost_write() -> String {
    let settings = json!({"nodes": 3, "workloads": ["register"], "nemeses": [MARKUP]});
    let fault = json!({"nemesis": MARKUP, "fault": MARKUP, "proof": MARKUP});
    let events = [
        (json!("harness"), "info", "run", settings),
        (json!(0), "invoke", "write", json!([0, 41])),
        (json!(0), "ok", "write", json!([0, 41])),
        (json!("nemesis"), "info", "start", fault.clone()),
        (json!("nemesis"), "info", "stop", fault),
        (json!(0), "invoke", "read", json!([0, null])),
        (json!(0), "ok", "read", json!([0, null])),
        (json!("harness"), "info", "end", Value::Null),
    ];
    let lines = (0_u64..)
        .zip(events)
        .map(|(index, (process, kind, f, value))| {
            let event = json!({
                "index": index, "time": index * 1_000_000_000, "process": process, "type": kind,
                "workload": "register", "f": f, "value": value, "error": MARKUP,
            });
            format!("{event}\n")
        });
    lines.collect()
}

#[test]
#[ignore = "needs chromium: make test runs it where that is installed"]
fn a_browser_shows_the_report_of_a_violation() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = |name| directory.path().join(name);
    fs::write(path("history.jsonl"), lost_write()).expect("written");
    let mut check = jepsen("check", directory.path());
    check.arg("--output").arg(path("out"));
    expect(1, check);

    let mut browser = Command::new("chromium");
    browser.args(["--headless", "--no-sandbox", "--disable-gpu", "--dump-dom"]);
    browser.arg("--disable-background-networking");
    browser.arg("--host-resolver-rules=MAP * ~NOTFOUND");
    browser.arg(format!("--user-data-dir={}", path("profile").display()));
    browser.arg(path("out/report.html"));
    let page = expect(0, browser);
    for part in [
        "<td>register</td><td><span class=\"failed\">failed</span>",
        "register 0 is not linearizable",
        "<td>write</td><td>[0,41]",
        "<svg id=\"latency\"",
        "<svg id=\"throughput\"",
        "<td>2.00 s</td>",
        "&lt;img id=injected",
    ] {
        assert!(page.contains(part), "{part} is missing from {page}");
    }
    assert_eq!(page.matches("<rect class=\"band\"").count(), 2);
    assert!(!page.contains("<img") && !page.contains("<script"));
}
