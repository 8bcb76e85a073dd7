//! A restore gives back the system, and an encrypted repository gives away nothing.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use engram_api::tokens::{self, Role};
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_demo::harness::processes::{Fate, LocalCluster};
use engram_demo::harness::wait::until;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, copy};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

use super::files;
use crate::db::{Db, column};
use crate::rig;
use crate::text::provider::Provider;

const ROOT: &str = "--token dummy-root-token";
/// A key pair from the tests of the `age` crate.
pub const RECIPIENT: &str = "age1t7rxyev2z3rw82stdlrrepyc39nvn86l5078zqkf5uasdy86jp6svpy7pa";
pub const IDENTITY: &str =
    "AGE-SECRET-KEY-1GQ9778VQXMMJVE8SK7J6VT8UJ4HDQAJUVSFCWCM02D8GEWQ72PVQ2Y5J33";
/// The key pair whose secret is 32 bytes of 0x42.
const OTHER_RECIPIENT: &str = "age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj";
const OTHER_IDENTITY: &str =
    "AGE-SECRET-KEY-1GFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPYYSJZGFPQ4EGAEX";

/// One node with a token file. It must be dropped before the directory of its `Db`.
async fn secured() -> (Db, LocalCluster) {
    let mut db = Db::local();
    db.write(
        "tokens",
        tokens::line("root", Role::Admin, "dummy-root-token"),
    );
    let (file, clock) = (
        db.at("tokens"),
        os::seams(RocksOptions::default()).clock.clone(),
    );
    let binary = Path::new(env!("CARGO_BIN_EXE_engram"));
    let mut cluster = LocalCluster::new(binary, db.scratch.path(), 1, Fate::Bound, clock)
        .with_options(&["--insecure", "--token-file", file.to_str().unwrap()]);
    cluster.start().await.expect("the node starts");
    db.target = ("ENGRAM_ENDPOINT", cluster.endpoints().join(","));
    (db, cluster)
}

fn left_out(report: &Value) -> Vec<String> {
    column(&report["left_out"], "kind")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn keys_quotas_schedules_and_devices_come_back() {
    let ((old, _old_node), (new, _new_node)) = tokio::join!(secured(), secured());
    let root = |db: &Db, line: &str| db.json(&format!("{line} {ROOT}"));
    let key = |line: &str| {
        let created = root(&old, &format!("key create {line}"));
        format!("--token {}", created["secret"].as_str().expect("a secret"))
    };
    root(
        &old,
        "space create notes --dimension 2 --partitions 2 --replicas 1",
    );
    root(&old, "remember notes tea --id a");
    root(&old, "branch create notes idea");
    root(&old, "space alter notes@idea --refractory 3s");
    root(&old, "quota notes --memories 50");
    root(&old, "quota future --memories 7");
    root(&old, "consolidate notes --every 24h --min-size 3");
    let device = format!("--local phone --endpoint {}", old.target.1);
    root(&old, &format!("sync register notes --name phone {device}"));
    let revoked = key("app --role write --space notes");
    root(&old, "key revoke app");
    let app = key("app --role admin --space notes");
    key("wide --role read --space *");

    let repository = old.at("backups");
    let place = repository.display();
    let saved = root(&old, &format!("backup create {place} --id all"));
    let counts = |report: &Value| {
        json!(["keys", "quotas", "schedules", "devices"].map(|it| &report["state"][it]))
    };
    assert_eq!(
        (counts(&saved), left_out(&saved)),
        (json!([3, 2, 1, 1]), vec![])
    );
    assert_eq!(files::search(&repository, &["engram_key_"]), []);
    let confined = old.json(&format!("backup create {place} --id confined {app}"));
    assert_eq!(
        (counts(&confined), left_out(&confined)),
        (json!([0, 1, 1, 1]), vec!["keys".to_owned()])
    );
    root(&old, &format!("backup remove {place} confined"));

    let restored = root(&new, &format!("restore {place}"));
    assert_eq!(
        (counts(&restored), left_out(&restored)),
        (counts(&saved), vec![])
    );
    assert_eq!(root(&new, "key list"), root(&old, "key list"));
    assert_eq!(
        root(&new, "sync devices notes"),
        root(&old, "sync devices notes")
    );
    for (line, expected) in [
        ("quota notes", "50"),
        ("consolidate notes --show-schedule", "\"min_size\":3"),
        ("space describe notes@idea", "\"refractory_millis\":3000"),
    ] {
        let shown = root(&new, line).to_string();
        assert!(shown.contains(expected), "{line}: {shown}");
    }
    new.json(&format!("get notes a {app}"));
    new.error(&format!("get notes a {revoked}"), 4);

    let copy = format!("restore {place} --space notes --as copy {ROOT}");
    let text = new.text(&copy, 0);
    assert!(
        text.contains("left out: keys") && text.contains("left out: devices"),
        "{text}"
    );
    assert!(text.contains("1 schedule, 1 quota"), "{text}");

    // A tenant restores no key; and no restore undoes a revocation.
    let resume = format!("restore {place} --only keys");
    let by_tenant = new.json(&format!("{resume} {app}"));
    assert_eq!(by_tenant["state"]["keys"], 0, "{by_tenant}");
    root(&new, "key revoke app");
    assert_eq!(left_out(&root(&new, &resume)), ["keys"]);
    new.error(&format!("get notes a {app}"), 4);
}

/// Changes both sides of `space@idea`. All weights differ, so evidence that counts twice shows.
fn diverge(db: &Db, space: &str, round: u32) {
    let (parent, branch) = (round * 2, round * 2 + 1);
    db.run(&format!(
        "associate {space} a b --relation r --weight 0.{parent}1
         associate {space}@idea a b --relation r --weight 0.{branch}3
         associate {space}@idea b a --relation r --weight 0.{branch}7
         remember {space}@idea draft{round} --id c
         remember {space}@idea new --id new{round}"
    ));
}

fn merges_as_before(db: &Db, space: &str, before: &[&str]) {
    let merge = |space: &str, direction: &str| match direction {
        "up" => db.run(&format!("merge {space}@idea --into {space}")),
        _ => db.run(&format!("merge {space} --into {space}@idea")),
    };
    db.run(&format!(
        "space create {space} --dimension 2 --partitions 2 --replicas 1
         remember {space} one --id a
         remember {space} two --id b
         associate {space} a b --relation r --weight 0.9
         branch create {space} idea"
    ));
    for (round, direction) in (0..).zip(before) {
        diverge(db, space, round);
        db.run(&format!("tag create {space} v{round}"));
        merge(space, direction);
    }
    if !before.is_empty() {
        db.run(&format!("forget {space} new0"));
    }
    diverge(db, space, 3);
    // The second restore is of a backup of the first.
    db.run(&format!(
        "backup create {space}.1 --space {space}
         restore {space}.1 --space {space} --as {space}-once --partitions 3
         backup create {space}.2 --space {space}-once
         restore {space}.2 --space {space}-once --as {space}-twice"
    ));
    let names = [
        space.to_owned(),
        format!("{space}-once"),
        format!("{space}-twice"),
    ];
    for (direction, line) in [("up", ""), ("down", "@idea")] {
        let states = names.each_ref().map(|name| {
            merge(name, direction);
            db.state(&format!("{name}{line}"))
        });
        assert_eq!(states[1], states[0], "{space}, {direction}");
        assert_eq!(states[2], states[0], "{space}, {direction}, restored twice");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_branch_merges_as_the_original_does() {
    let rig = rig::rig(1, 1, &[]).await;
    let db = &Db::of(&rig);
    let cases: [(&str, &[&str]); 3] = [
        ("never", &[]),
        ("up", &["down", "up"]),
        ("down", &["up", "down"]),
    ];
    std::thread::scope(|scope| {
        for (space, before) in cases {
            scope.spawn(move || merges_as_before(db, space, before));
        }
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_encrypted_backup_needs_its_identity_only_to_be_read() {
    let rig = rig::rig(1, 1, &[]).await;
    let db = Db::of(&rig);
    db.write(
        "key",
        format!("\u{feff}# public key: {RECIPIENT}\r\n{IDENTITY}\r\n"),
    );
    db.write("other", OTHER_IDENTITY);
    db.write(
        "recipients",
        format!("{RECIPIENT}\r\n{OTHER_RECIPIENT}\r\n"),
    );
    db.run(
        "space create diary --dimension 2 --partitions 2 --replicas 1
         remember diary rendezvous --id tuesday --label private
         tag create diary winter",
    );
    let create =
        |id: &str, to: &str| db.json(&format!("backup create r --space diary --id {id} {to}"));
    let to_one = format!("--recipient {RECIPIENT}");
    assert_ne!(create("first", &to_one)["new_chunks"], 0);
    assert_eq!(create("second", &to_one)["new_chunks"], 0);
    let readable = [
        "diary",
        "rendezvous",
        "tuesday",
        "private",
        "winter",
        RECIPIENT,
    ];
    assert_eq!(files::search(&db.at("r"), &readable), []);

    let refusal = |line: &str, exit| db.error(line, exit).to_string();
    assert!(refusal("backup create r", 4).contains("this one would not be"));
    assert!(!refusal(&format!("backup create r --recipient {IDENTITY}"), 2).contains(IDENTITY));
    assert!(refusal("restore r", 4).contains("no identity"));
    for line in ["restore r", "backup list r", "backup verify r"] {
        assert!(refusal(&format!("{line} --identity other"), 4).contains("other keys"));
    }
    let listed = db.json("backup list r");
    assert_eq!(column(&listed["backups"], "id"), ["first", "second"]);
    assert!(!listed.to_string().contains("diary"));
    assert!(db.text("backup list r --identity key", 0).contains("diary"));
    assert_eq!(
        db.json("backup verify r")["not_decrypted"],
        json!(["first", "second"])
    );
    assert_eq!(
        db.json("backup verify r --identity key")["not_decrypted"],
        json!([])
    );
    assert_eq!(db.json("backup remove r first")["chunks_removed"], 0);
    db.json("restore r --identity key --space diary --as copy");
    assert_eq!(db.export("copy:winter"), db.export("diary:winter"));

    // A new recipient cannot read the old chunks, so they are not reused.
    create("third", "--recipients-file recipients");
    db.json("restore r --id third --identity other --space diary --as shared");
    assert_eq!(db.export("shared"), db.export("diary"));

    let third = fs::read(db.at("r/backups/third")).unwrap();
    db.write("r/backups/third", &third[..third.len() - 1]);
    db.error("backup remove r second", 4);
    db.write("r/backups/third", third);
    assert_ne!(db.json("backup remove r second")["chunks_removed"], 0);
    db.json("backup verify r --identity other");
    for prefix in fs::read_dir(db.at("r/chunks")).unwrap() {
        for chunk in fs::read_dir(prefix.unwrap().path()).unwrap() {
            fs::write(chunk.unwrap().path(), "damaged").unwrap();
        }
    }
    assert_ne!(db.answer("backup verify r", 1)["damage"], json!([]));
}

#[test]
fn what_a_restore_left_out_is_added_without_records() {
    let db = Db::local();
    db.run(
        "space create s --dimension 2
         remember s secret --id p
         remember s gone --id f
         remember s kept --id k
         consolidate s --every 24h
         quota s --memories 50
         backup create r --id one
         space drop s --yes
         quota s --memories none",
    );
    let first = db.json("restore r --without quotas --without schedules");
    assert_eq!(left_out(&first), ["quotas", "schedules"]);
    db.run("forget s p --purge\n forget s f");
    let refusal = db.error("restore r", 4);
    assert!(refusal.to_string().contains("already exists"), "{refusal}");
    let added = db.json("restore r --only quotas");
    assert_eq!(
        [&added["state"]["quotas"], &added["state"]["schedules"]],
        [1, 0]
    );
    assert_eq!(db.ids("s"), ["k"]);
    assert_eq!(db.json("quota s")["memories"]["limit"], 50);
    let has_schedule = || {
        let shown = db.output("consolidate s --show-schedule").stdout;
        String::from_utf8_lossy(&shown).contains("86400000")
    };
    assert!(!has_schedule());
    db.run("restore r --only schedules");
    assert!(has_schedule());
}

#[test]
fn a_schedule_that_forgets_is_restored_paused_and_dangling_associations_are_named() {
    let db = Db::local();
    db.run(
        "space create s --dimension 2
         remember s text --id c
         associate s absent c --relation r
         consolidate s --every 24h --forget-older-than 1s",
    );
    assert_eq!(left_out(&db.json("backup create r")), ["associations"]);
    db.run("space drop s --yes");
    for (name, restore) in [
        ("s", "restore r"),
        ("copy", "restore r --space s --as copy"),
    ] {
        let report = db.json(restore);
        assert_eq!(left_out(&report), ["associations"]);
        assert_eq!(report["paused_schedules"], json!([name]));
        let shown = db.json(&format!("consolidate {name} --show-schedule"));
        assert_eq!(
            (&shown["paused"], &shown["every_millis"]),
            (&json!(true), &json!(86_400_000))
        );
    }
    assert_eq!(db.json("consolidate s --resume-schedule")["paused"], false);
    assert_eq!(db.json("consolidate copy --show-schedule")["paused"], true);
}

#[test]
fn a_space_that_fills_its_quota_is_restored_under_it() {
    let db = Db::local();
    let line = |number| {
        format!(
            "{}\n",
            json!({"id": format!("m{number}"), "content": "text"})
        )
    };
    db.write("m.jsonl", String::from_iter((0..20).map(line)));
    db.run(
        "space create s --keywords
         quota s --memories 20
         import s --memories m.jsonl
         tag create s v
         forget s m1
         backup create r --id one
         space drop s --yes
         restore r",
    );
    assert_eq!([db.ids("s").len(), db.ids("s:v").len()], [19, 20]);
    db.run("space drop s --yes\n quota s --memories 5");
    let refusal = db.error("restore r", 4).to_string();
    assert!(
        refusal.contains("engram quota s --memories none"),
        "{refusal}"
    );
    db.run("quota s --memories none\n restore r");
    assert_eq!(db.ids("s").len(), 19);
}

/// More than the largest chunk, and less than a third of the space `large`.
const BYTES_BEFORE_RELEASE: u64 = 9 << 20;

/// Passes a connection to `node`, whose answers beyond [`BYTES_BEFORE_RELEASE`] wait for `release`.
async fn relay(
    mut near: TcpStream,
    node: String,
    release: CancellationToken,
) -> std::io::Result<u64> {
    let mut far = TcpStream::connect(node).await?;
    near.set_nodelay(true)?;
    far.set_nodelay(true)?;
    let (mut requests, mut to_client) = near.split();
    let (answers, mut to_node) = far.split();
    let answering = async move {
        let mut first = answers.take(BYTES_BEFORE_RELEASE);
        copy(&mut first, &mut to_client).await?;
        release.cancelled().await;
        let mut rest = first.into_inner();
        copy(&mut rest, &mut to_client).await
    };
    tokio::select! {
        ended = copy(&mut requests, &mut to_node) => ended,
        ended = answering => ended,
    }
}

/// Returns the address of a [`relay`].
async fn start_relay(node: String, release: CancellationToken) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    tokio::spawn(async move {
        while let Ok((near, _)) = listener.accept().await {
            tokio::spawn(relay(near, node.clone(), release.clone()));
        }
    });
    address.to_string()
}

/// A backup of the spaces `large` and `small` that is stopped after its first chunk.
struct StoppedBackup(Child);

impl StoppedBackup {
    async fn start(db: &Db, partitions: u32) -> Self {
        let line = |number| json!({"id": format!("m{number}"), "content": "x".repeat(200_000)});
        let lines = (0..150).map(|number| format!("{}\n", line(number)));
        db.write("m.jsonl", String::from_iter(lines));
        db.run(&format!(
            "space create large --dimension 2 --partitions {partitions}
             import large --memories m.jsonl
             space create small --dimension 2"
        ));
        // Without the relay, the backup could finish before the signal arrives.
        let release = CancellationToken::new();
        let address = start_relay(db.target.1.clone(), release.clone()).await;
        let mut backup = db.command("backup create r --parallel 1");
        backup.env(db.target.0, address);
        let backup = Self(backup.stdout(Stdio::piped()).spawn().expect("it starts"));
        let has_chunk = || fs::read_dir(db.at("r/chunks")).is_ok_and(|mut it| it.next().is_some());
        wait_until(rig::LIMIT, has_chunk).await;
        backup.signal("-STOP");
        release.cancel();
        backup
    }

    fn signal(&self, name: &str) {
        let mut kill = Command::new("kill");
        let sent = kill.args([name, &self.0.id().to_string()]).status();
        assert!(sent.expect("kill runs").success());
    }

    fn report(mut self) -> String {
        self.signal("-CONT");
        let report = std::io::read_to_string(self.0.stdout.take().expect("piped")).expect("text");
        assert!(self.0.wait().expect("it ends").success(), "{report}");
        report
    }
}

impl Drop for StoppedBackup {
    fn drop(&mut self) {
        drop(self.0.kill().and_then(|()| self.0.wait()));
    }
}

async fn wait_until(limit: Duration, holds: impl Fn() -> bool) {
    let clock = os::seams(RocksOptions::default()).clock.clone();
    let held = until(&*clock, limit, "it did not happen", async || {
        holds().then_some(())
    });
    held.await.expect("in time");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_whole_backup_outlasts_the_drop_of_a_space() {
    let rig = rig::rig(1, 1, &[]).await;
    let db = Db::of(&rig);
    let backup = StoppedBackup::start(&db, 4).await;
    db.run("space drop small --yes");
    assert!(backup.report().contains("small was dropped"));
    db.run("restore r --space large --as copy");
    assert!(db.export("copy") == db.export("large"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_that_loses_its_snapshot_begins_again_at_a_later_moment() {
    for splits in [false, true] {
        let mut rig = rig::rig(1, 1, &[]).await;
        let db = Db::of(&rig);
        let backup = StoppedBackup::start(&db, 2).await;
        for number in 0..4 {
            db.run(&format!("remember large later --id n{number}"));
        }
        if splits {
            db.run("space alter large --partitions 4");
        } else {
            rig.cluster.kill(0).expect("killed");
            rig.cluster.restart(0).await.expect("back");
        }
        let report: Value = serde_json::from_str(&backup.report()).expect("JSON");
        assert_eq!(report["spaces"][0]["memories"], 154, "{report}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_backup_does_not_keep_a_dropped_space_on_disk() {
    let rig = rig::rig(1, 1, &[]).await;
    let db = Db::of(&rig);
    let backup = StoppedBackup::start(&db, 1).await;
    db.run("space drop large --yes");
    // A view that is merely idle is held for a minute.
    let is_compacted = || db.output("compact").status.success();
    wait_until(Duration::from_secs(45), is_compacted).await;
    assert!(backup.report().contains("large was dropped"));
}

#[test]
fn a_restore_that_lacks_an_embedder_says_where_it_stopped_and_resumes() {
    let (mut db, provider) = (Db::local(), Provider::listen());
    fs::create_dir(db.at("data")).expect("created");
    db.write("data/engram.toml", &provider.config);
    db.run(
        "space create first --embedder none
         space create second --embedder mock
         remember first one --id a
         remember second two --id b
         backup create r --id whole",
    );
    db.target.1 = "new".to_owned();
    let error = db.error("restore r", 4).to_string();
    for part in [
        "space second: ",
        "first is unusable",
        "the same command again",
    ] {
        assert!(error.contains(part), "{error}");
    }
    db.write("new/engram.toml", &provider.config);
    db.run("restore r");
    assert_eq!([db.ids("first"), db.ids("second")], [["a"], ["b"]]);
}
