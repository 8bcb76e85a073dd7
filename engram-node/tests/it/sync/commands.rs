//! What a person does with `engram sync`.

use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use serde_json::{Value, json};

use crate::db::{Db, column};
use crate::sync::{copy_directory, device};

pub fn conflicts_wait_for_a_choice_or_follow_a_rule(hub: &Db) {
    hub.run("space create c --keywords --partitions 3 --history off\n remember c first --id m");
    let (laptop, desk) = (
        device(hub, "c", "--name laptop"),
        device(hub, "c", "--name desk --newer"),
    );
    laptop.run("sync pull c\n update c m --content \"by the laptop\" --label red");
    desk.run("sync pull c");
    hub.run("update c m --content \"by the cluster\" --label blue");
    assert_eq!(laptop.answer("sync all c", 1)["conflicts"], 1);
    let conflict = laptop.answer("sync resolve c", 1)["conflicts"][0].take();
    assert_eq!(conflict["fields"], json!(["content"]));
    assert_eq!(
        conflict["ours"]["device"],
        laptop.json("sync status c")["device"]
    );
    assert_eq!(conflict["theirs"]["device"], Value::Null);
    assert_eq!(conflict["theirs"]["memory"]["content"], "by the cluster");
    assert!(laptop.text("sync resolve c", 1).contains("the cluster"));
    assert_eq!(laptop.error("sync unregister c", 4)["code"], "REFUSED");

    assert_eq!(laptop.json("sync resolve c m --ours")["resolved"], 1);
    laptop.run("sync push c");
    desk.run("update c m --content \"by the desk\"");
    assert_eq!(desk.json("sync all c")["resolved"], 1);
    laptop.run("sync pull c");
    for side in [hub, &laptop, &desk] {
        assert_eq!(side.memory("c", "m")["labels"], json!(["blue", "red"]));
        assert_eq!(
            column(&side.json("search c desk --mode keyword")["hits"], "id"),
            ["m"]
        );
    }
}

pub fn a_document_keeps_the_links_of_the_text_that_wins(hub: &Db) {
    let names = |side: &Db, space: &str| {
        let listed = side.json(&format!("list {space} --filter \"label = 'engram:name'\""));
        column(&listed["memories"], "id")
    };
    for (space, rule, choice, winner) in [
        ("d1", "", "--ours", "name:lisbon"),
        ("d2", "", "--theirs", "name:porto"),
        ("d3", "--ours", "", "name:lisbon"),
        ("d4", "--theirs", "", "name:porto"),
    ] {
        hub.write("trip.txt", "we went to Faro");
        hub.run(&format!("add {space} trip.txt --id k --embedder none"));
        let laptop = device(hub, space, &format!("--name laptop {rule}"));
        laptop.run(&format!("sync pull {space}"));
        laptop.run(&format!("update {space} k --content \"we went to Lisbon\""));
        hub.run(&format!("update {space} k --content \"we went to Porto\""));
        if rule.is_empty() {
            laptop.answer(&format!("sync all {space}"), 1);
            laptop.run(&format!("sync resolve {space} {choice}"));
        }
        laptop.run(&format!("sync all {space}\n sync pull {space}"));
        for side in [hub, &laptop] {
            assert_eq!(names(side, space), [winner], "{space}");
            assert_eq!(
                side.json(&format!("space describe {space}"))["edges"],
                1,
                "{space}"
            );
        }
    }
}

pub fn a_filter_keeps_a_part(hub: &Db) {
    hub.run(
        "space create f --partitions 3
         remember f one --id a --property work=true --edge r:b
         remember f two --id b --edge r:a",
    );
    let laptop = device(hub, "f", "--name laptop --filter property.work=true");
    laptop.run("sync pull f");
    assert_eq!(laptop.ids("f"), ["a"]);
    hub.run("update f b --property work=true");
    laptop.run("sync pull f");
    assert_eq!(laptop.export("f"), hub.export("f"));

    hub.run("update f a --property work=false");
    laptop.run("remember f three --id c\n sync all f");
    assert_eq!(laptop.ids("f"), ["b"]);
    assert_eq!(hub.ids("f"), ["a", "b", "c"]);
    assert_eq!(hub.json("space describe f")["edges"], 2);
}

pub fn a_branch_syncs_by_itself(hub: &Db) {
    hub.run(
        "space create b --partitions 2
         remember b inherited --id a --edge r:gone
         remember b inherited --id gone
         branch create b idea
         remember b later --id parents",
    );
    let laptop = device(hub, "b@idea", "--name laptop");
    laptop.run(
        "sync pull b@idea
         forget b@idea gone
         remember b@idea new --id mine --edge r:a
         sync push b@idea",
    );
    assert_eq!(hub.ids("b"), ["a", "gone", "parents"]);
    assert_eq!(hub.export("b@idea"), laptop.export("b@idea"));
    hub.run("merge b@idea --into b\n verify b --deep");
    assert_eq!(hub.ids("b"), ["a", "mine", "parents"]);
}

pub fn a_purge_reaches_history_and_branches(hub: &Db) {
    hub.run(
        "space create p --partitions 3
         remember p zyxqwvut --id zyxqwvut-id
         remember p harmless --id kept --edge r:zyxqwvut-id
         tag create p v1
         branch create p b",
    );
    let (laptop, desk) = (
        device(hub, "p", "--name laptop"),
        device(hub, "p", "--name desk"),
    );
    desk.run(
        "sync pull p\n tag create p v1\n branch create p b\n update p zyxqwvut-id --label edited",
    );
    laptop.run("sync pull p\n forget p zyxqwvut-id --purge\n sync push p");
    desk.run("sync all p");
    for side in [hub, &desk] {
        for revision in ["p", "p:v1", "p@b"] {
            assert_eq!(side.ids(revision), ["kept"], "{revision}");
            assert_eq!(
                side.json(&format!("neighbors {revision} kept"))["edges"],
                json!([])
            );
        }
        assert!(!side.stdout("diff p:v1 p", 0).contains("zyxqwvut"));
    }
}

pub fn refusals_name_their_cause(hub: &Db) {
    hub.run("space create r --dimension 4");
    let (laptop, register) = (
        Db::local(),
        format!("sync register r --name laptop --endpoint {}", hub.target.1),
    );
    laptop.run("space create r --dimension 8");
    let error = laptop.error(&register, 4);
    assert_eq!(error["code"], "SYNC_MODEL_MISMATCH");
    let message = error["message"].to_string();
    assert!(
        message.contains("dimension 8") && message.contains("dimension 4"),
        "{message}"
    );
    assert_eq!(laptop.error("sync push r", 4)["code"], "NOT_REGISTERED");

    let laptop = device(hub, "r", "--name laptop");
    laptop.run("remember r offline --id a");
    let error = laptop.error(&format!("{register} --filter x=1"), 4);
    assert_eq!(error["code"], "ALREADY_REGISTERED");
    let copy = Db::local();
    copy_directory(&laptop.at("data"), &copy.at("data"));
    laptop.run("sync all r");
    assert_eq!(copy.json("sync all r")["has_new_identity"], true);
    assert_eq!(
        hub.error("sync devices r --retire laptop", 4)["code"],
        "UNKNOWN_DEVICE"
    );

    let id = laptop.json("sync status r")["device"].take();
    hub.run(&format!("sync devices r --retire {id}"));
    laptop.run("remember r \"after its retirement\" --id b");
    assert_eq!(laptop.error("sync push r", 4)["code"], "DEVICE_RETIRED");
    assert_eq!(hub.ids("r"), ["a"]);
    assert_ne!(laptop.json(&register)["device"], id);
    laptop.run("sync push r");
    assert_eq!(hub.ids("r"), ["a", "b"]);
}

pub fn the_daemon_follows_both_sides(hub: &Db) {
    hub.run("space create d");
    let laptop = device(hub, "d", "--name laptop");
    let mut daemon = laptop
        .command("sync daemon d")
        .stdout(Stdio::piped())
        .spawn()
        .expect("it starts");
    let mut lines = BufReader::new(daemon.stdout.take().expect("a pipe")).lines();
    let mut until = |key: &str, value: u64| {
        let mut reports = lines
            .by_ref()
            .map(|line| serde_json::from_str::<Value>(&line.expect("a line")));
        assert!(
            reports.any(|report| report.expect("JSON")[key] == value),
            "the daemon ended"
        );
    };
    until("conflicts", 0);
    hub.run("remember d there --id a");
    until("pulled_memories", 1);
    laptop.run("remember d here --id b");
    until("pushed_memories", 1);
    assert_eq!(hub.export("d"), laptop.export("d"));

    hub.run("sync devices d --retire laptop\n remember d more --id c");
    assert_eq!(daemon.wait().expect("it ends").code(), Some(4));
}
