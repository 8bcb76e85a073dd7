//! `engram bench`.

use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::local::{Dir, eventually};

const SMALL: &str = "bench --memories=60 --dimension=8 --associations=3";

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

fn spaces(dir: &Dir) -> Vec<String> {
    let listed = dir.json(&["space", "list"]);
    let name = |space: &Value| space["name"].as_str().expect("a name").to_owned();
    let spaces = listed["spaces"].as_array().expect("a list");
    spaces.iter().map(name).collect()
}

#[test]
fn a_closed_loop_leaves_only_what_was_there() {
    let dir = Dir::with_space();
    let line = format!("{SMALL} --prefix=s --clients=2 --warm-up=50ms --duration=300ms");
    let report = dir.json(&words(&line));
    assert_eq!(report["load"]["memories"], 60);
    assert_eq!(report["load"]["edges"], 180);
    assert_eq!(report["total"]["failed"], 0);
    assert_eq!(report["run"]["target_reached"], Value::Null);
    assert_eq!(spaces(&dir), ["s"]);
    assert_eq!(dir.count("s", ""), 0);
}

#[test]
fn an_open_loop_sends_every_operation_and_can_keep_its_space() {
    let dir = Dir::new();
    // With a client for each of the 100 operations, none waits for another.
    let line = format!(
        "{SMALL} --partitions=2 --prefix=team-a/ --keep --rate=200 --warm-up=0s --duration=500ms"
    );
    let output = dir.run(&words(&line));
    let report: Value = serde_json::from_slice(&output.stdout).expect("JSON");
    let is_reached = report["run"]["target_reached"] == true;
    assert_eq!(output.status.code(), Some(i32::from(!is_reached)));
    let count = |value: &Value| value.as_u64().expect("a count");
    let succeeded = count(&report["total"]["succeeded"]);
    assert_eq!(succeeded + count(&report["run"]["unsent"]), 100, "{report}");
    for name in words("write get recall filtered-recall spread search") {
        let operation = &report["operations"][name];
        assert_eq!(operation["errors"], json!([]), "{name}");
        let millis = |key: &str| operation["latency_millis"][key].as_f64().expect(name);
        assert!(
            ["p50", "p90", "p99", "p99_9", "max"]
                .map(millis)
                .is_sorted()
        );
    }
    let name = report["space"]["name"].as_str().expect("a name");
    assert!(name.starts_with("team-a/"), "{name}");
    let written = count(&report["operations"]["write"]["succeeded"]);
    assert_eq!(dir.count(name, ""), 60 + written);
}

#[test]
fn a_missed_rate_is_reported() {
    let line = format!("{SMALL} --rate=10000000 --clients=1 --warm-up=0s --duration=1s -o table");
    let output = Dir::new().run(&words(&line));
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let text = String::from_utf8_lossy(&output.stdout);
    for expected in ["P99.9", "10,000,000/s was not reached", "never sent"] {
        assert!(text.contains(expected), "{text}");
    }
}

#[tokio::test]
async fn an_interrupt_drops_the_space() {
    let dir = Dir::with_space();
    let line = format!("{SMALL} --rate=5 --duration=2m");
    let bench = dir.spawn(&words(&line));
    eventually("the scratch space", async || spaces(&dir).len() == 2).await;
    kill_process(Pid::from_child(&bench), Signal::INT).expect("it runs");
    let output = bench.wait_with_output().expect("it ends");
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    let error: Value = serde_json::from_slice(&output.stderr).expect("JSON");
    assert_eq!(error["error"]["code"], "BENCH_INTERRUPTED");
    assert_eq!(spaces(&dir), ["s"]);
}

#[test]
fn bad_options_create_no_space() {
    let dir = Dir::with_space();
    for (option, exit, reason) in [
        ("--memories=1000000001", 2, "1000000000"),
        ("--clients=0", 2, "4096"),
        ("--mix=put", 2, "not an operation"),
        ("--memories=5", 2, "less than --memories"),
        ("--dimension=0", 2, "recalls need"),
        ("--associations=0", 2, "spreads need"),
        ("--content-bytes=3", 2, "searches need"),
        ("--prefix=s@", 4, "space name"),
    ] {
        let output = dir.run(&["bench", option]);
        assert_eq!(output.status.code(), Some(exit), "{option}: {output:?}");
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(text.contains(reason), "{option}: {text}");
    }
    assert_eq!(spaces(&dir), ["s"]);
}
