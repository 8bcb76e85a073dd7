//! One side of a sync changes a semantic memory while a purge on the other side replaces it.

use serde_json::{Value, json};

use super::derivation::{add_episodes, semantic};
use super::rollbacks::evidence;
use crate::db::Db;
use crate::rig;
use crate::sync::device;

/// Runs `change` for each side that can purge, and for each way in which the sync can begin. It gets the space, the
/// id of its semantic memory, and the two sides. `check` gets the space and each side after the sync.
async fn with_purges(change: impl Fn(&str, &str, [&Db; 2]), check: impl Fn(&str, &Db)) {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    for (hub_purges, first) in [
        (true, "push"),
        (true, "pull"),
        (false, "push"),
        (false, "pull"),
    ] {
        let space = &format!("hub-purges-{hub_purges}-{first}");
        add_episodes(&hub, space, "tea");
        hub.run(&format!(
            "consolidate {space}\n remember {space} note --id n\n remember {space} note --id m"
        ));
        let id = semantic(&hub, space).0;
        hub.run(&format!(
            "associate {space} {id} n --relation see\n associate {space} {id} m --relation see"
        ));
        let laptop = device(&hub, space, "--name laptop");
        laptop.run(&format!("sync all {space}"));
        match hub_purges {
            true => change(space, &id, [&hub, &laptop]),
            false => change(space, &id, [&laptop, &hub]),
        }
        laptop.run(&format!("sync {first} {space}\n sync all {space}"));
        for side in [&hub, &laptop] {
            check(space, side);
        }
    }
}

/// The evidence of each association, with `S` for the id of the semantic memory.
fn associations(space: &str, side: &Db) -> Value {
    let text = evidence(side, space).to_string();
    serde_json::from_str(&text.replace(&semantic(side, space).0, "S")).expect("JSON")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sync_brings_no_removed_association_back() {
    let change = |space: &str, id: &str, [purger, other]: [&Db; 2]| {
        other.run(&format!(
            "dissociate {space} a {id} --relation instance_of\n dissociate {space} {id} m --relation see"
        ));
        purger.run(&format!("forget {space} b --purge"));
    };
    let expected = json!({"c>S": 1.0, "d>S": 1.0, "S>n": 1.0});
    with_purges(change, |space, side| {
        assert_eq!(associations(space, side), expected, "{space}")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sync_brings_no_forgotten_semantic_memory_back() {
    let change = |space: &str, id: &str, [purger, other]: [&Db; 2]| {
        other.run(&format!("forget {space} {id}"));
        purger.run(&format!("forget {space} b --purge"));
    };
    let expected = ["a", "c", "d", "m", "n"];
    with_purges(change, |space, side| {
        assert_eq!(side.ids(space), expected, "{space}")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_both_sides_copy_to_a_successor_counts_once() {
    let change = |space: &str, id: &str, [one, other]: [&Db; 2]| {
        other.run(&format!(
            "dissociate {space} a {id} --relation instance_of\n associate {space} {id} n --relation see"
        ));
        for side in [one, other] {
            side.run(&format!("forget {space} b --purge"));
        }
    };
    let expected = json!({"c>S": 1.0, "d>S": 1.0, "S>m": 1.0, "S>n": 2.0});
    with_purges(change, |space, side| {
        assert_eq!(associations(space, side), expected, "{space}")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn purges_of_two_episodes_leave_one_successor() {
    let change = |space: &str, _: &str, [one, other]: [&Db; 2]| {
        one.run(&format!("forget {space} b --purge"));
        other.run(&format!("forget {space} a --purge"));
    };
    let expected = json!({"c>S": 1.0, "d>S": 1.0, "S>m": 1.0, "S>n": 1.0});
    with_purges(change, |space, side| {
        assert_eq!(associations(space, side), expected, "{space}")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_does_not_replace_what_a_user_has_set_on_the_hub() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    add_episodes(&hub, "s", "tea");
    hub.run("consolidate s");
    let laptop = device(&hub, "s", "--name laptop");
    laptop.run("sync all s\n forget s b --purge");
    hub.run("forget s b --purge");
    let id = semantic(&hub, "s").0;
    hub.run(&format!(
        "associate s a {id} --relation instance_of --confidence 0.5 --replace"
    ));
    laptop.run("sync all s");
    for side in [&hub, &laptop] {
        let evidence = |id| side.json(&format!("neighbors s {id}"))["edges"][0]["evidence"].take();
        assert_eq!(["a", "c"].map(evidence), [0.5, 1.0]);
    }
}
