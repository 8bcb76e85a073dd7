//! Real processes under load: killed in turn, paused, restarted one by one, with a full or damaged disk. After
//! each: every acknowledged write is there once, replicas are at their number and equal.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use engram_client::types as v1;
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_demo::harness::processes::{Fate, LocalCluster};

use crate::rig::{self, Rig, SPACE, nothing_failed, rig};

/// Enough for a question to reach a process that stands still.
const ASKED_BEFORE: Duration = Duration::from_millis(200);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_node_is_killed_in_turn() {
    let mut rig = rig(3, 3, &[]).await;
    let writers = rig.writers().await;
    let ledger = writers.ledger.clone();
    rig.writes_flow(&ledger).await;
    for index in 0..3 {
        rig.kill(index);
        rig.writes_flow(&ledger).await;
        rig.cluster
            .restart(index)
            .await
            .unwrap_or_else(|error| panic!("it comes back: {error}"));
        rig.stands(&ledger, 3).await;
    }
    let ledger = writers.stop().await;
    rig.holds(&ledger).await;
    rig.equal(3).await;
}

/// What a register of the partition that node `primary` leads holds, written through the others.
async fn write_register(rig: &Rig, value: &str) {
    let memory = v1::Memory {
        id: "register".into(),
        content: value.into(),
        ..Default::default()
    };
    let space = rig.client.space(SPACE);
    rig.wait("the register was not written", async || {
        space.remember(memory.clone()).await.ok().map(drop)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_paused_primary_shows_nothing_stale_when_it_goes_on() {
    let rig = rig(3, 3, &[]).await;
    write_register(&rig, "before").await;
    let writers = rig.writers().await;
    let ledger = writers.ledger.clone();
    let slot = engram_core::types::MemoryId::new("register")
        .expect("an id")
        .hash_slot();
    for round in 0..3 {
        let partitions = rig.led().await;
        let holds = |it: &&v1::Partition| (it.slot_start..it.slot_end).contains(&u32::from(slot.0));
        let old = partitions
            .iter()
            .find(holds)
            .expect("its partition")
            .clone();
        let index = rig.cluster.index_of(old.primary).expect("one of ours");
        // Its connections stay open; it believes to lead when it wakes up.
        let paused = rig.cluster.client_of(index).expect("an endpoint");
        paused.status().await.expect("an answer");
        rig.cluster.pause(index).expect("paused");
        rig.wait("nobody else became primary", async || {
            let partitions = rig.partitions().await;
            let now = partitions.iter().find(holds)?;
            (now.primary != 0 && now.primary != old.primary).then_some(())
        })
        .await;
        let value = format!("round {round}");
        write_register(&rig, &value).await;
        let read = || v1::GetRequest {
            ids: vec!["register".into()],
            consistency: v1::Consistency::Linearizable.into(),
            ..Default::default()
        };
        // Asked while it stands still: it finds the question when it wakes up.
        let space = paused.space(SPACE);
        let waking = async {
            rig.seams.clock.sleep(ASKED_BEFORE).await;
            rig.cluster.resume(index).expect("resumed");
        };
        let (answer, ()) = futures::future::join(space.get_with(read()), waking).await;
        if let Ok(answer) = answer {
            assert_eq!(answer.memories[0].content, value, "a stale answer");
        }
        // And until it answers: every answer is the new value.
        rig.wait("the resumed node did not answer", async || {
            let answer = paused.space(SPACE).get_with(read()).await.ok()?;
            let content = answer.memories.first().map(|memory| memory.content.clone());
            assert_eq!(content.as_deref(), Some(value.as_str()), "a stale answer");
            Some(())
        })
        .await;
        rig.writes_flow(&ledger).await;
        rig.stands(&ledger, 3).await;
    }
    let ledger = writers.stop().await;
    rig.holds(&ledger).await;
    rig.equal(3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rolling_restart_fails_no_call() {
    let mut rig = rig(3, 3, &[]).await;
    let writers = rig.writers().await;
    let ledger = writers.ledger.clone();
    rig.writes_flow(&ledger).await;
    let readers = rig.readers(&ledger);
    for index in 0..3 {
        let node = rig.cluster.addresses(index).expect("started").node;
        rig.set(node, v1::NodeState::Maintenance).await;
        rig.leads_nothing(node).await;
        // As an application does that makes sure of its space when it starts.
        rig.space(3).await;
        rig.cluster
            .stop(index)
            .await
            .unwrap_or_else(|error| panic!("it stops: {error}"));
        rig.writes_flow(&ledger).await;
        rig.cluster
            .restart(index)
            .await
            .unwrap_or_else(|error| panic!("it comes back: {error}"));
        rig.stands(&ledger, 3).await;
        rig.set(node, v1::NodeState::Active).await;
        rig.writes_flow(&ledger).await;
    }
    let failed = readers.stop().await;
    assert!(failed.is_empty(), "reads failed: {failed:#?}");
    let ledger = writers.stop().await;
    let audit = ledger.check(&rig.client.space(SPACE)).await;
    let audit = audit.expect("an answer");
    assert!(audit.holds(), "{audit:#?}");
    nothing_failed(&ledger, &audit);
    rig.equal(3).await;
}

/// The file that the store of a node appends to.
fn write_ahead_log(rig: &Rig, index: usize) -> PathBuf {
    let files = std::fs::read_dir(rig.cluster.data_dir(index).join("store")).expect("a store");
    let files = files.map(|entry| entry.expect("an entry").path());
    let logs = files.filter(|path| path.extension().is_some_and(|it| it == "log"));
    logs.max().expect("a log")
}

/// Until a node's marks are of more than its logs have now. The next ones may be of before.
async fn marked_further(rig: &Rig, index: usize) {
    let marks = || std::fs::read(rig.cluster.data_dir(index).join("log-marks")).ok();
    for _ in 0..2 {
        let before = marks();
        let changed = async || (marks() != before).then_some(());
        rig.wait("no marks were written", changed).await;
    }
}

/// To the store that is a torn tail. Only the marks tell that it was acknowledged.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_disk_has_lost_what_it_confirmed_is_brought_back() {
    let mut rig = rig(3, 3, &[]).await;
    let writers = rig.writers().await;
    let ledger = writers.ledger.clone();
    rig.writes_flow(&ledger).await;
    let path = write_ahead_log(&rig, 2);
    let kept = path.metadata().expect("a file").len() + 10;
    marked_further(&rig, 2).await;
    rig.kill(2);
    let file = std::fs::File::options().write(true).open(path);
    file.and_then(|file| file.set_len(kept)).expect("cut");
    rig.cluster
        .restart(2)
        .await
        .unwrap_or_else(|error| panic!("it comes back: {error}"));
    rig.stands(&ledger, 3).await;
    let log = std::fs::read_to_string(rig.directory.path().join("node-3.log"));
    assert!(log.expect("its log").contains("ends short"), "not noticed");
    // It counts again.
    rig.kill(0);
    rig.writes_flow(&ledger).await;
    let ledger = writers.stop().await;
    rig.holds(&ledger).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_store_does_not_open_says_what_to_do_and_is_replaced() {
    let mut rig = rig(4, 3, &["--replace-after-seconds", "8"]).await;
    let writers = rig.writers().await;
    rig.writes_flow(&writers.ledger).await;
    rig.voters(&[]).await;
    let node = rig.cluster.addresses(2).expect("started").node;
    assert!(rig.hosts().await.contains_key(&node), "it has no replica");
    rig.kill(2);
    let path = write_ahead_log(&rig, 2);
    let mut bytes = std::fs::read(&path).expect("read");
    // In the first record's checksum: a length that is wrong may look like a torn tail.
    bytes[0] ^= 1;
    std::fs::write(&path, bytes).expect("written");
    let refused = rig.cluster.restart(2).await.expect_err("it does not start");
    let said = refused.to_string();
    assert!(
        said.contains("is corrupt") && said.contains("decommission"),
        "{said}"
    );
    rig.replaced(&[node], 3).await;
    rig.stands(&writers.ledger, 3).await;
    writers.stop().await;
}

/// A file system of its own, which is full soon.
pub struct SmallDisk {
    path: PathBuf,
}

impl SmallDisk {
    pub fn mount(path: &Path) -> Self {
        std::fs::create_dir_all(path).expect("made");
        let mounted = Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=160m", "tmpfs"])
            .arg(path)
            .output()
            .expect("mount runs");
        let reason = String::from_utf8_lossy(&mounted.stderr);
        assert!(mounted.status.success(), "cannot mount a tmpfs: {reason}");
        Self {
            path: path.to_owned(),
        }
    }

    fn ballast(&self) -> PathBuf {
        self.path.join("ballast")
    }

    /// Takes all the room that is left.
    pub fn fill(&self) {
        use std::io::Write as _;
        let mut file = std::fs::File::options()
            .append(true)
            .create(true)
            .open(self.ballast())
            .expect("made");
        let block = vec![1; 64 << 10];
        while file.write_all(&block).is_ok() {}
    }

    pub fn make_room(&self) {
        std::fs::remove_file(self.ballast()).expect("removed");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        drop(Command::new("umount").arg("-l").arg(&self.path).status());
    }
}

/// A cluster whose third node, or only one, has a small disk.
pub async fn with_small_disk(nodes: usize, options: &[&str]) -> (SmallDisk, Rig) {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let seams = os::seams(RocksOptions::default());
    let binary = Path::new(env!("CARGO_BIN_EXE_engram"));
    let clock = seams.clock.clone();
    let cluster = LocalCluster::new(binary, directory.path(), nodes, Fate::Bound, clock)
        .with_options(options);
    let replicas = nodes.min(3);
    let disk = SmallDisk::mount(cluster.data_dir(replicas - 1));
    (
        disk,
        rig::start(cluster, directory, seams, replicas as u32).await,
    )
}

/// Writes until the third node has used up its reserve and falls behind; answers its id.
async fn overflow(rig: &Rig, disk: &SmallDisk) -> u64 {
    let node = rig.cluster.addresses(2).expect("started").node;
    assert!(rig.hosts().await.contains_key(&node), "it has no replica");
    disk.fill();
    let (space, mut number) = (rig.client.space(SPACE), 0);
    rig.wait("the full node went on as if nothing was", async || {
        number += 1;
        let memory = v1::Memory {
            id: format!("large-{number}"),
            content: "x".repeat(1 << 20),
            ..Default::default()
        };
        space.remember(memory).await.ok()?;
        // More than its reserve could take.
        (number >= 8).then_some(())
    })
    .await;
    rig.leads_nothing(node).await;
    node
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the right to mount: make test runs it where it has that right"]
async fn a_node_whose_disk_stays_full_is_replaced() {
    let (disk, mut rig) = with_small_disk(4, &["--replace-after-seconds", "8"]).await;
    let writers = rig.writers().await;
    let node = overflow(&rig, &disk).await;
    rig.replaced(&[node], 3).await;
    rig.stands(&writers.ledger, 3).await;
    // Its process has run all the time.
    rig.kill(2);
    let ledger = writers.stop().await;
    rig.holds(&ledger).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs the right to mount: make test runs it where it has that right"]
async fn a_full_disk_of_one_node_loses_nothing() {
    let (disk, rig) = with_small_disk(3, &[]).await;
    let writers = rig.writers().await;
    let ledger = writers.ledger.clone();
    rig.writes_flow(&ledger).await;
    overflow(&rig, &disk).await;
    rig.writes_flow(&ledger).await;
    disk.make_room();
    // It catches up without a restart.
    rig.stands(&ledger, 3).await;
    let ledger = writers.stop().await;
    rig.holds(&ledger).await;
    rig.equal(3).await;
    drop(rig);
    drop(disk);
}
