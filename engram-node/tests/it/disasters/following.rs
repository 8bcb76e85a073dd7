//! Backups that follow a cluster. Every command for a bucket has dummy keys and a loopback endpoint.

use std::process::{Child, Command, Stdio};

use serde_json::{Value, json};

use super::bank::{self, Bank};
use crate::cypher::support::{Ask as _, create};
use crate::db::Db;
use crate::hosts::http_get;
use crate::hosts::store::Store;
use crate::promises::restore::{IDENTITY, RECIPIENT};
use crate::rig::{self, LIMIT, Rig};

const MISSING_MILLIS_MAX: u64 = 10_000;

fn timestamp(millis: u64) -> String {
    let seconds = engram_seams::time::timestamp(millis);
    seconds.replace('Z', &format!(".{:03}Z", millis % 1_000))
}

fn last_moment(db: &Db) -> u64 {
    let listed = db.json("backup list repository");
    listed["followed"]["last_millis"].as_u64().unwrap()
}

/// Killed when it is dropped.
pub struct Follower(pub Child);

impl Follower {
    pub fn start(mut command: Command) -> Self {
        Self(command.stdout(Stdio::null()).spawn().unwrap())
    }

    /// Returns once the repository has all writes so far, and the time that it has reached.
    pub async fn catch_up(&mut self, rig: &Rig, nodes: &[usize]) -> u64 {
        let now = rig.seams.clock.wall_millis();
        rig.wait("the follower did not catch up", async || {
            assert_eq!(self.0.try_wait().unwrap(), None);
            for node in nodes {
                let metrics = http_get(&rig.cluster.addresses(*node)?.http, "/metrics").await;
                let line = metrics
                    .lines()
                    .find(|it| it.starts_with("engram_backup_followed_timestamp_seconds{"));
                let seconds = line.and_then(|it| it.rsplit(' ').next()?.parse::<f64>().ok());
                if seconds.is_some_and(|it| it * 1_000.0 > now as f64) {
                    return Some(rig.seams.clock.wall_millis());
                }
            }
            None
        })
        .await
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        drop((self.0.kill(), self.0.wait()));
    }
}

fn in_bucket(db: &Db, store: &Store, line: &str) -> Command {
    let mut command = db.command(line);
    command.envs([
        ("AWS_ACCESS_KEY_ID", "dummy"),
        ("AWS_SECRET_ACCESS_KEY", "dummy"),
        ("AWS_ALLOW_HTTP", "true"),
    ]);
    command.env("AWS_ENDPOINT_URL", format!("http://{}", store.address));
    command
}

#[tokio::test(flavor = "multi_thread", worker_threads = 3)]
async fn all_nodes_are_lost_and_a_bucket_has_all_but_the_last_seconds() {
    let (mut old, store) = (rig::rig(3, 3, &[]).await, Store::start().await);
    let (db, accounts) = (Db::of(&old), create(&old.client, "bank", 2, 3).await);
    let bank = Bank::open(&accounts, &old.seams).await;
    let follow = format!("backup create s3://b/p --follow --recipient {RECIPIENT}");
    let mut follower = Follower::start(in_bucket(&db, &store, &follow));
    follower.catch_up(&old, &[0, 1, 2]).await;
    db.run("space alter bank --partitions 4");
    let split_millis = follower.catch_up(&old, &[0, 1, 2]).await;
    // A slow failover is a gap, which must begin after that time.
    follower.catch_up(&old, &[0, 1, 2]).await;
    old.kill(0);
    follower.catch_up(&old, &[1, 2]).await;
    let count = bank.acknowledged().len();
    old.wait("no transfers", async || {
        (bank.acknowledged().len() > count + 10).then_some(())
    })
    .await;
    old.kill(1);
    old.kill(2);
    let (lost_millis, acknowledged) = (old.seams.clock.wall_millis(), bank.acknowledged());
    drop((bank, follower, old));
    let is_plain = |bytes: &[u8]| bytes.windows(7).any(|it| it == b"balance");
    assert!(
        !store
            .contents
            .lock()
            .objects
            .values()
            .any(|it| is_plain(it))
    );

    let new = rig::rig(1, 1, &[]).await;
    let db = Db::of(&new);
    db.write("identity", IDENTITY);
    let run = |line: &str| in_bucket(&db, &store, line).output().unwrap();
    let refused = run(&follow);
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("follows another cluster"),
        "{refused:?}"
    );
    assert!(
        run("backup verify s3://b/p --identity identity")
            .status
            .success()
    );
    for (name, millis) in [("newest", lost_millis), ("earlier", split_millis)] {
        let as_of = match name {
            "newest" => String::new(),
            _ => format!("--as-of {}", timestamp(millis)),
        };
        let restored = run(&format!(
            "restore s3://b/p --identity identity --space bank --as {name} --replicas 1 {as_of}"
        ));
        assert!(restored.status.success(), "{restored:?}");
        let space = new.client.with_deadline(LIMIT).space(name);
        assert_eq!(bank::total(&space).await, bank::TOTAL, "{name}");
        let transfers = bank::transfers(&space).await;
        assert_eq!(
            space.one("MATCH (t:Transfer) RETURN count(t)").await,
            transfers.len()
        );
        let first_missing = acknowledged.iter().find(|it| !transfers.contains(&it.0));
        let missing_millis = first_missing.map_or(0, |it| millis.saturating_sub(it.1));
        assert!(
            missing_millis <= MISSING_MILLIS_MAX,
            "{name}: {missing_millis} ms"
        );
        assert!(name == "newest" || !transfers.contains(&acknowledged[count + 5].0));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_moment_has_the_records_and_settings_of_its_time() {
    let rig = rig::rig(1, 1, &[]).await;
    let (db, space) = (Db::of(&rig), create(&rig.client, "s", 3, 1).await);
    space.run("UNWIND range(1, 300) AS i CREATE (:N {_id: 'n' + toString(i), i: i, _embedding: [1, i]})-[:R {i: i}]->(:M)").await;
    let follow = || Follower::start(db.command("backup create repository --follow --space s"));
    let (mut follower, mut moments) = (follow(), Vec::new());
    follower.catch_up(&rig, &[0]).await;
    let changes = [
        "MATCH (n:N) WHERE n.i % 7 = 0 DETACH DELETE n",
        "MATCH (n:N)-[r]->(m) WHERE n.i % 3 = 0 SET r.i = -r.i, n:Third CREATE (n)-[:R {second: true}]->(m)",
        "CREATE CONSTRAINT FOR (n:N) REQUIRE n.i IS UNIQUE",
        "MATCH (n:N)-[r]->() WHERE n.i % 6 = 0 AND r.second IS NULL DELETE r",
    ];
    for (number, text) in changes.into_iter().enumerate() {
        // A new follower continues where the killed one was.
        if number == 2 {
            drop(follower);
            db.run("forget s n1 --purge\n space alter s --protect");
            follower = follow();
        }
        space.run(text).await;
        follower.catch_up(&rig, &[0]).await;
        moments.push((last_moment(&db), space.graph().await));
    }
    drop(follower);
    for (number, (millis, graph)) in moments.into_iter().enumerate() {
        db.run(&format!(
            "restore repository --space s --as m{number} --as-of {}",
            timestamp(millis)
        ));
        assert!(
            rig.client.space(format!("m{number}")).graph().await == graph,
            "moment {number}"
        );
    }
    let twin = rig.client.space("m3").error("CREATE (:N {i: 2})").await;
    assert!(twin.code.contains("CONSTRAINT"), "{twin:?}");
    let early = db.error(
        "restore repository --space s --as early --as-of 2020-01-01T00:00:00Z",
        4,
    );
    assert!(
        early["message"].as_str().unwrap().contains("2020-01-01"),
        "{early}"
    );
    db.run("backup verify repository");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_time_without_a_follower_is_refused_and_an_idle_time_is_not() {
    let rig = rig::rig(1, 1, &[]).await;
    let (db, now) = (Db::of(&rig), || rig.seams.clock.wall_millis());
    let restore = |name: &str, millis| {
        format!(
            "restore repository --space test --as {name} --as-of {}",
            timestamp(millis)
        )
    };
    let follow = || Follower::start(db.command("backup create repository --follow"));
    db.run("remember test first --id a");
    let mut follower = follow();
    follower.catch_up(&rig, &[0]).await;
    db.run(&restore("idle", now()));
    assert_eq!(db.ids("idle"), ["a"]);
    follower.catch_up(&rig, &[0]).await;
    drop(follower);
    let before = last_moment(&db);
    db.run("remember test second --id b");
    let paused = now();

    let refusal = |moments: &[u64]| {
        let message = db.error(&restore("gap", paused), 4)["message"].to_string();
        for millis in moments {
            let time = engram_core::time::format(*millis as i64);
            assert!(message.contains(&time), "{message}");
        }
    };
    refusal(&[before]);
    let mut follower = follow();
    follower.catch_up(&rig, &[0]).await;
    let gaps = db.json("backup list repository")["followed"]["gaps"].take();
    let mut all = gaps.as_array().unwrap().iter();
    let gap = all.find(|it| it["from_millis"] == before).expect("the gap");
    let after = gap["to_millis"].as_u64().unwrap();
    refusal(&[before, after]);
    db.run(&[restore("before", before), restore("after", after)].join("\n"));
    assert_eq!([db.ids("before").len(), db.ids("after").len()], [1, 2]);
    assert_eq!(db.error("get gap a", 4)["code"], "UNKNOWN_SPACE");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_purged_memory_leaves_the_repository_with_the_retention() {
    fn holds(directory: &std::path::Path, text: &[u8]) -> bool {
        let mut paths = std::fs::read_dir(directory)
            .into_iter()
            .flatten()
            .flatten()
            .map(|it| it.path());
        paths.any(|it| {
            holds(&it, text)
                || std::fs::read(it).is_ok_and(|it| it.windows(text.len()).any(|it| it == text))
        })
    }
    let rig = rig::rig(1, 1, &[]).await;
    let (db, secret) = (Db::of(&rig), "Zyxqwvutsr");
    db.run(&format!(
        "remember test {secret} --id secret\n remember test stays --id stays"
    ));
    let mut follower =
        Follower::start(db.command("backup create repository --follow --retention 5s"));
    follower.catch_up(&rig, &[0]).await;
    assert!(holds(&db.at("repository"), secret.as_bytes()));
    db.run("forget test secret --purge");
    let is_gone = async || (!holds(&db.at("repository"), secret.as_bytes())).then_some(());
    rig.wait("the repository kept the purged memory", is_gone)
        .await;
    drop(follower);
    let first = db.json("backup list repository")["followed"]["first_millis"]
        .as_u64()
        .unwrap();
    db.run(&format!(
        "restore repository --space test --as first --as-of {}",
        timestamp(first)
    ));
    db.run("restore repository --space test --as copy");
    assert_eq!(db.ids("copy"), ["stays"]);
}

#[test]
fn a_backup_has_all_settings_and_a_protected_space_is_not_dropped() {
    let (old, new) = (Db::local(), Db::local());
    old.run("space create s\n space alter s --protect\n space alter s --read-replicas 2\n space alter s --split-at 5GiB");
    old.run("quota s --each-scope --memories 7\n quota s --scope ann --memories 9");
    old.run(&format!("backup create {}", new.at("repository").display()));
    new.run("restore repository");
    for db in [&old, &new] {
        let refused = db.error("space drop s --yes", 4);
        assert!(
            refused["message"].as_str().unwrap().contains("--unprotect"),
            "{refused}"
        );
    }
    let settings = |db: &Db| {
        let described = db.json("space describe s");
        let limit =
            |scope| db.json(&format!("quota s --scope {scope}"))["memories"]["limit"].take();
        Value::from_iter([described["scaling"].clone(), limit("ann"), limit("bob")])
    };
    assert_eq!(settings(&new), settings(&old));
    assert_eq!(
        (&settings(&new)[0]["read_replicas"], &settings(&new)[2]),
        (&json!(2), &json!(7))
    );
    new.run("space alter s --unprotect\n space drop s --yes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_renews_tags_after_a_purge_beside_other_commands() {
    let rig = rig::rig(1, 1, &[]).await;
    let db = Db::of(&rig);
    db.run("remember test secret --id secret\n tag create test v1\n backup create repository --id follow-1st");
    let mut follower = Follower::start(db.command("backup create repository --follow"));
    follower.catch_up(&rig, &[0]).await;
    // As a long restore does.
    let lock = std::fs::File::open(db.at("repository/lock")).unwrap();
    lock.lock_shared().unwrap();
    db.run("forget test secret --purge --wait");
    let bases = async || {
        (std::fs::read_dir(db.at("repository/backups"))
            .unwrap()
            .count()
            > 2)
        .then_some(())
    };
    rig.wait("the purge caused no full backup", bases).await;
    db.run("space create fresh --replicas 1\n remember fresh text --id new");
    follower.catch_up(&rig, &[0]).await;
    drop((lock, follower));

    db.run(
        "backup create repository --space fresh --id partial\n backup remove repository follow-1st",
    );
    db.run("space drop test --yes\n space drop fresh --yes\n restore repository");
    assert_eq!((db.ids("test:v1").len(), db.ids("fresh").len()), (0, 1));
}
