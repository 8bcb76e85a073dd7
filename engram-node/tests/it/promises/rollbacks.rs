//! A hub or a space whose history went back: devices resend what it lost, and its old cursors are refused.

use std::collections::BTreeMap;
use std::fs;
use std::time::UNIX_EPOCH;

use engram_core::history::Cursor;
use serde_json::{Value, json};

use crate::db::Db;
use crate::history::feed::watched;
use crate::rig::{self, Rig};
use crate::sync::{copy_directory, device};

async fn take_copy(rig: &mut Rig) {
    rig.cluster.stop(0).await.expect("it stops");
    copy_directory(rig.cluster.data_dir(0), &rig.directory.path().join("copy"));
    rig.cluster.restart(0).await.expect("it starts");
}

async fn put_back(rig: &mut Rig) {
    rig.cluster.stop(0).await.expect("it stops");
    fs::remove_dir_all(rig.cluster.data_dir(0)).expect("removed");
    copy_directory(&rig.directory.path().join("copy"), rig.cluster.data_dir(0));
    rig.cluster.restart(0).await.expect("it starts");
}

/// By `from>to`.
pub fn evidence(side: &Db, space: &str) -> Value {
    let mut edges = BTreeMap::<String, f64>::new();
    for line in side.state(space) {
        let record: Value = serde_json::from_str(&line).expect("JSON");
        if let (Some(from), Some(to)) = (record["from"].as_str(), record["to"].as_str()) {
            let sum = edges.entry(format!("{from}>{to}")).or_default();
            *sum += record["evidence"].as_f64().unwrap_or(1.0);
        }
    }
    json!(edges)
}

/// What the hub has when it is copied.
const KEPT: &str = "space create s --partitions 3
    remember s old --id a
    remember s old --id b --edge r:a
    remember s old --id c --edge r:a
    remember s old --id forgotten --edge r:a
    remember s old --id purged";

/// The desk ends with an earlier state of `b>a` than the laptop.
fn write_what_is_lost(hub: &Db, laptop: &Db, desk: &Db) {
    hub.run("remember s lost --id direct --edge r:a\n associate s b a --relation r");
    desk.run("update s b --content lost\n associate s b a --relation r\n sync all s");
    laptop.run(
        "remember s lost --id pushed
         forget s forgotten
         forget s purged --purge
         dissociate s c a --relation r
         associate s b a --relation r
         sync all s",
    );
}

fn assert_healed(hub: &Db, devices: [&Db; 2]) {
    for device in [devices[0], devices[1], devices[0]] {
        device.run("sync all s");
    }
    assert_eq!(hub.ids("s"), ["a", "b", "c", "direct", "later", "pushed"]);
    assert_eq!(hub.memory("s", "b")["content"], "lost");
    assert_eq!(
        hub.json("history s purged")["changes"][0]["kind"],
        "memory_purged"
    );
    assert_eq!(evidence(hub, "s"), json!({"b>a": 5.0, "direct>a": 1.0}));
    for device in devices {
        assert_eq!(device.export("s"), hub.export("s"));
    }
}

const LATER: &str = "remember s later --id later\n associate s b a --relation r";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_devices_give_an_older_hub_back_what_it_lost() {
    let mut rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    hub.run(KEPT);
    let [laptop, desk] = ["laptop", "desk"].map(|it| device(&hub, "s", &format!("--name {it}")));
    laptop.run("sync all s");
    desk.run("sync all s");
    // No device has it yet, and it is not lost: its removal after the rollback holds.
    hub.run("associate s a c --relation r");
    take_copy(&mut rig).await;
    write_what_is_lost(&hub, &laptop, &desk);
    put_back(&mut rig).await;
    hub.run(&format!("{LATER}\n dissociate s a c --relation r"));
    assert_healed(&hub, [&desk, &laptop]);

    // The copy does not know the identities that the devices have now.
    put_back(&mut rig).await;
    assert_healed(&hub, [&laptop, &desk]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_devices_catch_up_a_hub_that_comes_from_a_backup() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    hub.run(&format!("{KEPT}\n remember s old --id early --edge r:a"));
    let [laptop, desk, away] =
        ["laptop", "desk", "away"].map(|it| device(&hub, "s", &format!("--name {it}")));
    for device in [&laptop, &desk, &away] {
        device.run("sync all s");
    }
    hub.run("forget s early\n update s a --content newer\n backup create saved --space s");
    write_what_is_lost(&hub, &laptop, &desk);
    hub.run(&format!(
        "space drop s --yes\n restore saved --space s --partitions 2\n {LATER}"
    ));
    // It has not heard of the last changes before the backup, and must not undo them.
    away.run("sync all s");
    assert_healed(&hub, [&laptop, &desk]);
    assert_eq!(away.memory("s", "a")["content"], "newer");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_change_conflicts_with_a_later_one_and_an_unknown_device_joins_again() {
    let mut rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    hub.run("space create s\n remember s old --id a\n remember s old --id b");
    let laptop = device(&hub, "s", "--name laptop");
    take_copy(&mut rig).await;
    hub.run("update s a --content lost");
    laptop.run("sync all s");
    let desk = device(&hub, "s", "--name desk");
    desk.run("sync all s\n forget s b\n remember s lost --id c\n sync all s");
    put_back(&mut rig).await;
    hub.run("update s a --content later");

    assert_eq!(laptop.answer("sync all s", 1)["conflicts"], 1);
    let conflict = laptop.answer("sync resolve s", 1)["conflicts"][0].take();
    let contents = ["ours", "theirs"].map(|side| conflict[side]["memory"]["content"].clone());
    assert_eq!(contents, ["lost", "later"]);
    laptop.run("sync resolve s --ours\n sync all s");

    assert_eq!(desk.error("sync all s", 4)["code"], "UNKNOWN_DEVICE");
    let other = rig::rig(1, 1, &[]).await;
    let other = (Db::of(&other), other);
    other.0.run("space create s\n remember s foreign --id z");
    let elsewhere = format!(
        "sync register s --name desk --endpoint {}",
        other.0.target.1
    );
    for _ in 0..2 {
        assert_eq!(desk.error(&elsewhere, 4)["code"], "ALREADY_REGISTERED");
    }
    let endpoint = &hub.target.1;
    desk.run(&format!(
        "sync register s --name desk --endpoint {endpoint}\n sync all s"
    ));
    assert_eq!(hub.ids("s"), ["a", "c"]);
    assert_eq!(hub.memory("s", "a")["content"], "lost");
    assert_eq!(desk.export("s"), hub.export("s"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_restore_does_not_hide_what_the_first_has_lost() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    hub.run(KEPT);
    let laptop = device(&hub, "s", "--name laptop");
    laptop.run("sync all s");
    hub.run("backup create first --space s\n associate s a b --relation r");
    laptop.run("associate s b c --relation r\n sync all s");
    let expected = evidence(&hub, "s");
    hub.run(
        "space drop s --yes
         restore first --space s
         backup create second --space s
         space drop s --yes
         restore second --space s",
    );
    laptop.run("sync all s");
    for side in [&hub, &laptop] {
        assert_eq!(evidence(side, "s"), expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_was_written_between_two_restores_conflicts_with_the_second() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    hub.run("space create s --partitions 2\n remember s monday --id a");
    let laptop = device(&hub, "s", "--name laptop");
    laptop.run("sync all s");
    hub.run(
        "backup create saved --space s --id monday
         update s a --content tuesday
         backup create saved --space s --id tuesday
         space drop s --yes
         restore saved --id monday
         update s a --content hub",
    );
    laptop.run("sync all s\n update s a --content laptop\n sync all s");
    hub.run("space drop s --yes\n restore saved --id tuesday");
    assert_eq!(laptop.answer("sync all s", 1)["conflicts"], 1);
    let contents = [&hub, &laptop].map(|it| it.memory("s", "a")["content"].take());
    assert_eq!(contents, ["tuesday", "laptop"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_brings_no_dropped_constraint_back_to_a_device() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    hub.run("space create s --partitions 2\n remember s old --id a");
    let laptop = device(&hub, "s", "--name laptop");
    laptop.run("sync all s");
    let statement = |text: &str| hub.run(&format!("query s \"{text}\""));
    statement("CREATE CONSTRAINT one FOR (n:N) REQUIRE n.key IS UNIQUE");
    hub.run("backup create saved --space s");
    for number in 0..10 {
        statement(&format!("CREATE INDEX FOR (n:N) ON (n.p{number})"));
    }
    statement("DROP CONSTRAINT one");
    laptop.run("sync all s");
    hub.run("space drop s --yes\n restore saved");
    let has_constraint = |side: &Db| {
        side.stdout("query s \"SHOW CONSTRAINTS YIELD name\"", 0)
            .contains("\"one\"")
    };
    assert_eq!(laptop.answer("sync all s", 1)["conflicts"], 1);
    assert_eq!([&hub, &laptop].map(has_constraint), [true, false]);
    laptop.run("sync resolve s --ours\n sync all s");
    assert_eq!([&hub, &laptop].map(has_constraint), [false, false]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_device_recognises_the_same_backup_twice() {
    let rig = rig::rig(1, 1, &[]).await;
    let hub = Db::of(&rig);
    hub.run("space create s\n remember s old --id a");
    let laptop = device(&hub, "s", "--name laptop");
    laptop.run("sync all s");
    hub.run("backup create saved --space s");
    laptop.run("forget s a\n remember s new --id a\n sync all s");
    for _ in 0..2 {
        hub.run("space drop s --yes\n restore saved --space s");
        laptop.run("sync all s");
        assert_eq!(hub.memory("s", "a")["content"], "new");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quick_restart_stamps_no_write_ahead_of_the_clock() {
    let now = || UNIX_EPOCH.elapsed().expect("a time").as_millis() as u64;
    let mut rig = rig::rig(1, 1, &[]).await;
    let db = Db::of(&rig);
    db.run("space create s");
    // The bound of stamps gets its lead while the node writes.
    let end = now() + 6_000;
    while now() < end {
        db.run("remember s old --id a");
    }
    take_copy(&mut rig).await;
    db.run("remember s new --id b");
    let written = db.json("history s b")["changes"][0]["millis"].as_u64();
    assert!(written.expect("a time") <= now());
}

fn cursor(db: &Db) -> String {
    db.json("list s")["cursor"]
        .as_str()
        .expect("a cursor")
        .to_owned()
}

fn write_six(db: &Db, content: &str) {
    (0..6).for_each(|number| db.run(&format!("remember s {content} --id n{number}")));
}

/// The watch comes last, since it would not end if it took the cursor.
fn assert_refused(db: &Db, cursor: &str) {
    for line in [
        format!("get s n0 --as-of {cursor}"),
        format!("diff s:{cursor} s"),
        format!("revert s --to {cursor}"),
        format!("branch create s b --from {cursor}"),
        format!("watch s --from {cursor}"),
    ] {
        assert_eq!(db.error(&line, 4)["code"], "CURSOR_DIVERGED", "{line}");
    }
}

#[test]
fn a_cursor_of_another_cluster_or_of_a_dropped_space_is_refused() {
    let (old, new) = (Db::local(), Db::local());
    old.run(
        "space create s\n remember s one --id a\n remember s two --id b\n remember s three --id c",
    );
    let (before, saved) = (cursor(&old), old.at("saved"));
    old.run("backup create saved");
    new.run(&format!("restore \"{}\"", saved.display()));
    write_six(&new, "later");
    assert_refused(&new, &before);

    old.run("space drop s --yes\n space create s");
    write_six(&old, "later");
    assert_refused(&old, &before);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_cursors_that_a_rollback_has_passed_are_refused() {
    let mut rig = rig::rig(1, 1, &[]).await;
    let db = Db::of(&rig);
    db.run("space create s --partitions 1\n remember s old --id a");
    let kept = cursor(&db);
    take_copy(&mut rig).await;
    db.run("remember s lost --id b");
    let listed = cursor(&db);
    let tagged = db.json("tag create s v1")["cursor"].take();
    let mut feed = rig
        .client
        .space("s")
        .watch(Default::default())
        .await
        .expect("it starts");
    db.run("remember s lost --id c");
    while feed.next().await.expect("a page").changes.is_empty() {}
    let followed = feed.cursor().to_owned();
    drop(feed);
    put_back(&mut rig).await;
    assert_refused(&db, &listed);

    write_six(&db, "later");
    let mut released = Cursor::parse(&kept).expect("a cursor");
    released.anchors.clear();
    for partitions in [1, 3] {
        db.run(&format!("space alter s --partitions {partitions}"));
        for lost in [&listed, tagged.as_str().expect("a cursor"), &followed] {
            assert_refused(&db, lost);
        }
        for valid in [kept.clone(), released.to_string()] {
            assert_eq!(db.ids(&format!("s:{valid}")), ["a"]);
            watched(&db, &format!("s --from {valid}"), 6);
        }
    }
}
