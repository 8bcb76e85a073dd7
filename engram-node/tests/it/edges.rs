//! Real processes and several partitions: associations with properties, replacements, and detaching.

use std::process::Command;

use engram_client::types as v1;
use engram_core::limits::{EDGE_PROPERTIES_BYTES_MAX, EDGE_PROPERTIES_MAX, EDGES_PER_DETACH_MAX};
use engram_core::types::HashSlot;
use serde_json::{Value, json};

use crate::rig::{PARTITIONS, Rig, SPACE, rig};

/// The exit code and the JSON answer of a command line whose arguments hold no spaces.
fn run(rig: &Rig, line: &str, deadline: &str) -> (i32, Value) {
    let output = Command::new(env!("CARGO_BIN_EXE_engram"))
        .args(line.split(' '))
        .args(["--endpoint", &rig.cluster.endpoints().join(",")])
        .args(["--output", "json", "--deadline", deadline])
        .current_dir(rig.directory.path())
        .output()
        .unwrap();
    let json = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes);
    let answer = json(&output.stdout).or_else(|_| json(&output.stderr));
    let text = || json!(String::from_utf8_lossy(&output.stderr));
    (
        output.status.code().unwrap(),
        answer.unwrap_or_else(|_| text()),
    )
}

#[track_caller]
fn expect(rig: &Rig, exit: i32, line: &str) -> Value {
    let (actual, answer) = run(rig, line, "60s");
    assert_eq!(actual, exit, "{line:.200}: {answer}");
    answer
}

/// `[to, weight, evidence, properties]` of each out-edge, ordered by target.
#[track_caller]
fn out(rig: &Rig, space: &str, id: &str) -> Value {
    let answer = expect(rig, 0, &format!("neighbors {space} {id}"));
    let row = |it: &Value| json!([it["to"], it["weight"], it["evidence"], it["properties"]]);
    let mut rows: Vec<Value> = answer["edges"]
        .as_array()
        .unwrap()
        .iter()
        .map(row)
        .collect();
    rows.sort_by_key(|row| row[0].to_string());
    rows.into()
}

#[track_caller]
fn incoming(rig: &Rig, id: &str) -> usize {
    let line = format!("neighbors {SPACE} {id} --direction in --limit 10000");
    expect(rig, 0, &line)["edges"].as_array().unwrap().len()
}

fn write(rig: &Rig, name: &str, lines: impl IntoIterator<Item = Value>) {
    let text: String = lines.into_iter().map(|line| format!("{line}\n")).collect();
    std::fs::write(rig.directory.path().join(name), text).unwrap();
}

fn remember(rig: &Rig, ids: &[&str]) {
    write(rig, "ids.jsonl", ids.iter().map(|id| json!({ "id": id })));
    expect(rig, 0, "import test --memories ids.jsonl");
}

/// Memories in all partitions, each with an association to every target.
fn point_to(rig: &Rig, sources: usize, targets: &[&str]) {
    let ids = || (0..sources).map(|n| format!("s{n}"));
    let edge = |from: &String, to: &str| json!({"from": from, "to": to, "relation": "r"});
    let edges = ids().flat_map(|from| targets.iter().map(move |to| edge(&from, to)));
    write(rig, "m.jsonl", ids().map(|id| json!({ "id": id })));
    write(rig, "e.jsonl", edges);
    expect(rig, 0, "import test --memories m.jsonl --edges e.jsonl");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn properties_merge_are_replaced_and_go_with_their_edge() {
    let rig = rig(3, 3, &[]).await;
    remember(&rig, &["a", "b"]);
    let associate = |exit, rest: &str| {
        expect(
            &rig,
            exit,
            &format!("associate test a b --relation r {rest}"),
        )
    };
    associate(
        0,
        r#"--weight 0.9 --confidence 0.8 --source me --property n=1 --property at={"id":[18446744073709551615,null]}"#,
    );
    let at = json!({"id": [u64::MAX, null]});
    let first = json!([["b", 0.9, 0.8, {"source": "me", "n": 1, "at": at}]]);
    assert_eq!(out(&rig, SPACE, "a"), first);
    associate(0, "--weight 0.9 --confidence 0.1 --property n=2");
    let merged = json!([["b", 0.9, 0.9, {"source": "me", "n": 2, "at": at}]]);
    assert_eq!(out(&rig, SPACE, "a"), merged);

    let large = format!("--property k={}", "x".repeat(EDGE_PROPERTIES_BYTES_MAX));
    let many = (0..EDGE_PROPERTIES_MAX).map(|n| format!("--property k{n}=1"));
    for rest in [large, many.collect::<Vec<_>>().join(" ")] {
        assert_eq!(associate(4, &rest)["error"]["code"], "TOO_LARGE");
    }
    associate(2, "--source me --durability local");
    assert_eq!(out(&rig, SPACE, "a"), merged);

    for _ in 0..2 {
        associate(0, "--replace --weight 0.3 --property n=3");
        assert_eq!(out(&rig, SPACE, "a"), json!([["b", 0.3, 1.0, {"n": 3}]]));
    }
    rig.equal(3).await;
    expect(&rig, 0, "dissociate test a b --relation r");
    associate(0, "--weight 0.7");
    assert_eq!(out(&rig, SPACE, "a"), json!([["b", 0.7, 1.0, null]]));
    rig.equal(3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replacing_by_source_leaves_other_associations_alone() {
    let rig = rig(1, 1, &[]).await;
    remember(&rig, &["a", "b", "c", "d", "e"]);
    expect(&rig, 0, "associate test a b --relation r --source person");
    expect(
        &rig,
        0,
        "associate test a c --relation r --durability local",
    );
    let replace = |exit, rest: &str| {
        expect(
            &rig,
            exit,
            &format!("replace-edges test a --source bot {rest}"),
        )
    };
    let [b, c] = [
        json!(["b", 1.0, 1.0, {"source": "person"}]),
        json!(["c", 1.0, 1.0, null]),
    ];
    for _ in 0..2 {
        let answer = replace(
            0,
            "--weighted-edge r b 0.1 --weighted-edge r c 0.1 --weighted-edge r d 0.1",
        );
        assert_eq!(
            (&answer["written"], &answer["removed"]),
            (&json!(1), &json!(0))
        );
        assert_eq!(answer["skipped"][1]["to"], "c");
        let expected = json!([b, c, ["d", 0.1, 1.0, {"source": "bot"}]]);
        assert_eq!(out(&rig, SPACE, "a"), expected);
    }
    assert_eq!(
        replace(4, "--edge-to r e --edge-to r e")["error"]["code"],
        "EDGE_TWICE"
    );
    assert_eq!(replace(0, "--edge-to r e")["removed"], 1);
    assert_eq!(
        out(&rig, SPACE, "a"),
        json!([b, c, ["e", 1.0, 1.0, {"source": "bot"}]])
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_that_replaces_can_be_repeated_and_copies_keep_properties() {
    let rig = rig(1, 1, &[]).await;
    remember(&rig, &["a", "b", "c"]);
    let line = |weight: f64, properties: Value| json!({"from": "a", "to": "b", "relation": "r", "weight": weight, "properties": properties});
    // The last line for a -> b is in another batch than the first two.
    let between = (0..4_200).map(|n| json!({"from": "c", "to": n.to_string(), "relation": "r"}));
    let properties = json!({"source": "file", "at": {"line": 3}});
    let lines = [line(0.9, properties.clone()), line(0.3, properties.clone())].into_iter();
    let last = [line(0.6, properties.clone())];
    write(&rig, "e.jsonl", lines.chain(between).chain(last));
    expect(&rig, 0, "associate test a b --relation r --property old=1");
    expect(
        &rig,
        0,
        "associate test a c --relation r --weight 0.9 --confidence 0.7",
    );
    let expected = json!([["b", 0.6, 3.0, properties], ["c", 0.9, 0.7, null]]);
    for _ in 0..2 {
        let answer = expect(&rig, 0, "import test --edges e.jsonl --replace");
        assert_eq!(answer["edges"], 4_203);
        assert_eq!(out(&rig, SPACE, "a"), expected);
    }

    expect(&rig, 0, "export test --output-dir exported");
    expect(&rig, 0, "import copy --create --from exported");
    expect(&rig, 0, "backup create saved --space test");
    expect(&rig, 0, "restore saved --space test --as restored");
    let edges = async |space: &str| {
        let request = v1::NeighborsRequest {
            id: "a".into(),
            ..Default::default()
        };
        rig.client
            .space(space)
            .neighbors(request)
            .await
            .unwrap()
            .edges
    };
    for space in ["copy", "restored"] {
        assert_eq!(edges(space).await, edges(SPACE).await, "{space}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_memory_under_a_detached_id_has_no_incoming_associations() {
    let rig = rig(1, 1, &[]).await;
    let targets = ["kept", "plain", "purged", "one", "two"];
    remember(&rig, &targets);
    remember(&rig, &["hub"]);
    point_to(&rig, 30, &targets);
    // More than one log entry in each partition.
    let many = PARTITIONS as usize * (EDGES_PER_DETACH_MAX + 100);
    point_to(&rig, many, &["hub"]);
    expect(
        &rig,
        0,
        "associate test kept hub --relation r --durability local",
    );

    let stale = expect(&rig, 4, "forget test hub --expected-version 999999");
    assert_eq!(stale["error"]["code"], "VERSION_MISMATCH");
    assert_eq!(expect(&rig, 0, "forget test hub")["detached"], many + 1);
    expect(&rig, 0, "forget test plain");
    expect(&rig, 0, "forget test purged --purge");
    expect(&rig, 0, "remember test --id one --label old");
    expect(&rig, 0, "remember test --id two --label old");
    let answer = expect(&rig, 0, r#"forget test --filter label="old" --yes"#);
    assert_eq!(
        (&answer["forgotten"], &answer["detached"]),
        (&json!(2), &json!(60))
    );

    let ids = ["hub", "purged", "one", "two", "plain", "kept"];
    remember(&rig, &ids);
    assert_eq!(ids.map(|id| incoming(&rig, id)), [0, 0, 0, 0, 0, 30]);
    rig.equal(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeating_an_interrupted_detachment_finishes_it() {
    let mut rig = rig(3, 1, &[]).await;
    let version = expect(&rig, 0, "remember test --id hub")["version"].clone();
    point_to(&rig, 30, &["hub"]);
    let slot = u32::from(HashSlot::of("hub").0);
    let partitions = rig.led().await;
    let holds_hub = |it: &&v1::Partition| (it.slot_start..it.slot_end).contains(&slot);
    let home = partitions.iter().find(holds_hub).unwrap().primary;
    let other = partitions
        .iter()
        .find(|it| it.primary != home)
        .unwrap()
        .primary;
    let nodes = rig.client.nodes().await.unwrap();
    let address = &nodes
        .iter()
        .find(|it| it.id == other)
        .unwrap()
        .client_address;
    let index = rig
        .cluster
        .endpoints()
        .iter()
        .position(|it| it == address)
        .unwrap();

    rig.kill(index);
    let line = format!("forget test hub --expected-version {version}");
    let (exit, answer) = run(&rig, &line, "4s");
    assert_eq!(
        (exit, &answer["error"]["outcome"]),
        (3, &json!("unknown")),
        "{answer}"
    );
    rig.cluster.restart(index).await.unwrap();
    rig.whole(1).await;

    // The node's job of repairs may be first, and then leaves nothing for the repetition.
    let (_, answer) = run(&rig, &line, "60s");
    assert!(
        answer["detached"].as_u64() > Some(0) || answer["error"]["code"] == "VERSION_MISMATCH",
        "{answer}"
    );
    remember(&rig, &["hub"]);
    assert_eq!(incoming(&rig, "hub"), 0);
}
