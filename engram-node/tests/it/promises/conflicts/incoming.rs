//! One side of a sync forgets a memory, and the other edits it: the result is that of a merge.

use engram_core::types::HashSlot;
use serde_json::{Value, json};

use crate::db::Db;
use crate::promises::derivation::holds;
use crate::promises::rollbacks::evidence;
use crate::rig;
use crate::sync::device;

const SOURCES: [&str; 4] = ["n", "o", "gone", "secret"];

/// Returns a device of so many partitions that has all of the new space.
fn create(hub: &Db, space: &str, partitions: u32, rule: &str) -> Db {
    let create = |count| format!("space create {space} --partitions {count}");
    hub.run(&format!("{}\n remember {space} old --id m", create(3)));
    for id in SOURCES {
        hub.run(&format!("remember {space} old --id {id} --edge r:m"));
    }
    hub.run(&format!(
        "associate {space} o m --relation r --property kept=true"
    ));
    let (laptop, endpoint) = (Db::local(), &hub.target.1);
    laptop.run(&format!(
        "{}
         sync register {space} --endpoint {endpoint} --name laptop {rule}
         sync all {space}",
        create(partitions)
    ));
    laptop
}

/// `rule` decides the conflict as it arises, and `choice` afterwards.
fn race(
    hub: &Db,
    space: &str,
    (device_forgets, partitions): (bool, u32),
    (rule, choice): (&str, &str),
) {
    let laptop = create(hub, space, partitions, rule);
    let (phone, sync) = (
        device(hub, space, "--name phone"),
        format!("sync all {space}"),
    );
    let (forgets, edits) = match device_forgets {
        true => (&laptop, hub),
        false => (hub, &laptop),
    };
    phone.run(&sync);
    forgets.run(&format!(
        "forget {space} m\n forget {space} gone\n forget {space} secret --purge"
    ));
    edits.run(&format!(
        "update {space} m --content edited\n associate {space} n m --relation r"
    ));
    phone.run(&sync);
    let whole = json!({"n>m": 2.0, "o>m": 2.0});
    if rule.is_empty() {
        laptop.answer(&sync, 1);
        let shown = evidence(edits, space);
        assert_eq!(
            [&shown["n>m"], &shown["o>m"]],
            [2.0, 2.0],
            "{space}: while it is open"
        );
        laptop.run(&format!("sync resolve {space} {choice}"));
    }
    laptop.run(&sync);
    phone.run(&sync);
    for side in [&laptop, &phone] {
        assert_eq!(side.export(space), hub.export(space), "{space}");
        assert_eq!(
            side.json(&format!("sync status {space}"))["pending_edges"],
            0
        );
    }
    // An association that was wrongly left shows once both of its ends exist.
    hub.run(&format!(
        "remember {space} again --id gone\n remember {space} again --id secret"
    ));
    if device_forgets == [rule, choice].contains(&"--ours") {
        hub.run(&format!("remember {space} again --id m"));
        assert_eq!(evidence(hub, space), json!({"n>m": 1.0}), "{space}");
    } else {
        assert_eq!(evidence(hub, space), whole, "{space}");
        let edges = hub.json(&format!("neighbors {space} o"));
        assert_eq!(edges["edges"][0]["properties"], json!({"kept": true}));
    }
}

fn the_hub_detaches(hub: &Db) {
    race(hub, "h1", (false, 1), ("", "--ours"));
    race(hub, "h2", (false, 3), ("--ours", ""));
    race(hub, "h3", (false, 3), ("", "--theirs"));
}

fn the_device_detaches(hub: &Db) {
    race(hub, "d1", (true, 1), ("", "--theirs"));
    race(hub, "d2", (true, 3), ("--theirs", ""));
    race(hub, "d3", (true, 3), ("", "--ours"));
}

fn a_statement_detaches(hub: &Db) {
    let laptop = create(hub, "c", 1, "--theirs");
    let whole = evidence(hub, "c");
    laptop.run("query c \"MATCH (m {_id: 'm'}) DETACH DELETE m\"");
    hub.run("update c m --content edited");
    laptop.run("sync all c");
    assert_eq!(
        [evidence(hub, "c"), evidence(&laptop, "c")],
        [whole.clone(), whole]
    );

    // Without a conflict, one push removes them.
    laptop.run("forget c m\n sync push c");
    hub.run("remember c again --id m");
    assert_eq!(evidence(hub, "c"), json!({}));
}

fn a_purge_brings_nothing_back(hub: &Db) {
    let laptop = create(hub, "p", 3, "--ours");
    hub.run("forget p m");
    laptop.run("update p m --content edited");
    hub.answer("forget p m --purge", 1);
    laptop.run("sync all p");
    assert!(!holds(hub, "p", "edited"));
    hub.run("remember p again --id m");
    laptop.run("sync all p");
    assert_eq!(
        [evidence(hub, "p"), evidence(&laptop, "p")],
        [json!({}), json!({})]
    );
}

fn a_purge_follows_a_detach(hub: &Db) {
    let laptop = create(hub, "q", 3, "--theirs");
    laptop.run("forget q m");
    laptop.answer("forget q m --purge", 1);
    hub.run("update q m --content edited");
    laptop.run("sync all q");
    assert_eq!(laptop.json("sync status q")["pending_edges"], 0);
    assert!(!holds(hub, "q", "edited"));
    hub.run("remember q again --id m");
    assert_eq!(evidence(hub, "q"), json!({}));
}

/// The hub's partitions take turns in a pull, so the removals arrive pages before the forget.
fn a_long_pull_keeps_them(hub: &Db) {
    let laptop = create(hub, "l", 1, "--ours");
    let whole = evidence(hub, "l");
    let mut lines = String::new();
    let home = |id: &str| HashSlot::of(id).0 / 1_024;
    for id in (0..)
        .map(|it| format!("f{it}"))
        .filter(|it| home(it) == home("m"))
        .take(700)
    {
        lines += &format!("{}\n", Value::from_iter([("id", id)]));
    }
    hub.write("filler.jsonl", lines);
    hub.run("import l --memories filler.jsonl\n forget l m");
    laptop.run("update l m --content edited\n sync pull l\n sync push l");
    assert_eq!(evidence(hub, "l"), whole);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_edit_that_wins_in_a_sync_keeps_the_associations_that_a_forget_detached() {
    let rig = rig::rig(1, 1, &[]).await;
    run_cases!(
        Db::of(&rig),
        the_hub_detaches,
        the_device_detaches,
        a_statement_detaches,
        a_purge_brings_nothing_back,
        a_purge_follows_a_detach,
        a_long_pull_keeps_them,
    );
}
