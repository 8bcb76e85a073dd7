//! One side forgets a memory and the other edits it: the winner's associations come with it.

mod documents;
mod incoming;

use serde_json::json;

use super::rollbacks::evidence;
use crate::db::Db;
use crate::rig;
use crate::sync::device;

fn create(db: &Db, space: &str) {
    db.run(&format!(
        "space create {space} --partitions 2
         remember {space} old --id n
         remember {space} old --id m --edge r:n
         associate {space} m n --relation r
         associate {space} n m --relation r"
    ));
}

fn edit(space: &str) -> String {
    format!("update {space} m --content edited\n associate {space} m n --relation r")
}

/// `rule` decides the conflict as it arises, and `choice` afterwards.
fn in_sync(hub: &Db, space: &str, device_forgets: bool, (rule, choice): (&str, &str)) {
    create(hub, space);
    let laptop = device(hub, space, &format!("--name laptop {rule}"));
    let sync = format!("sync all {space}");
    laptop.run(&sync);
    let (forgets, edits) = if device_forgets {
        (&laptop, hub)
    } else {
        (hub, &laptop)
    };
    forgets.run(&format!("forget {space} m"));
    edits.run(&edit(space));
    let whole = json!({"m>n": 3.0, "n>m": 1.0});
    if rule.is_empty() {
        laptop.answer(&sync, 1);
        assert_eq!(evidence(edits, space), whole, "{space}: while it is open");
        laptop.run(&format!("sync resolve {space} {choice}"));
    }
    laptop.run(&sync);
    assert_eq!(laptop.export(space), hub.export(space), "{space}");
    assert_eq!(
        laptop.json(&format!("sync status {space}"))["pending_edges"],
        0
    );
    if device_forgets == [rule, choice].contains(&"--ours") {
        // Only the observation that the forget had not seen is left.
        hub.run(&format!("remember {space} again --id m"));
        assert_eq!(evidence(hub, space), json!({"m>n": 1.0}), "{space}");
    } else {
        assert_eq!(hub.memory(space, "m")["content"], "edited", "{space}");
        assert_eq!(evidence(hub, space), whole, "{space}");
    }
}

fn the_device_forgets(hub: &Db) {
    in_sync(hub, "d1", true, ("", "--theirs"));
    in_sync(hub, "d2", true, ("--theirs", ""));
    in_sync(hub, "d3", true, ("", "--ours"));
}

fn the_hub_forgets(hub: &Db) {
    in_sync(hub, "h1", false, ("", "--ours"));
    in_sync(hub, "h2", false, ("--ours", ""));
    in_sync(hub, "h3", false, ("", "--theirs"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_edit_that_wins_in_a_sync_keeps_its_associations() {
    let rig = rig::rig(1, 1, &[]).await;
    run_cases!(Db::of(&rig), the_device_forgets, the_hub_forgets);
}

#[test]
fn an_association_that_outlives_its_removal_in_a_merge_keeps_its_properties() {
    let db = Db::local();
    let write = "associate s m n --relation r --property kept=true";
    db.run(&format!(
        "space create s
         remember s old --id m
         remember s old --id n
         {write}
         branch create s b
         dissociate s@b m n --relation r
         dissociate s m n --relation r
         {write}
         merge s@b --into s"
    ));
    assert_eq!(
        db.json("neighbors s m")["edges"][0]["properties"],
        json!({"kept": true})
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rule_that_decides_a_document_counts_its_links_once() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    hub.write("trip.txt", "we went to Faro");
    hub.run("add s trip.txt --id k --embedder none");
    let laptop = device(&hub, "s", "--name laptop --theirs");
    laptop.run("sync pull s\n update s k --content \"we went to Lisbon\"");
    hub.run("update s k --content \"we went to Porto\"");
    let links = evidence(&hub, "s");
    laptop.run("sync all s");
    assert_eq!(
        [evidence(&hub, "s"), evidence(&laptop, "s")],
        [links.clone(), links]
    );
}
