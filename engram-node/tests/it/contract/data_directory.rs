//! Data directories that earlier releases wrote must open whole.
//!
//! `golden/VERSION/node` is the directory of a stopped node, and `golden/VERSION/digests` records its
//! state. Equal digests mean equal memories, associations and indexes, so nothing else is compared.
//!
//! `engram-core/tests/golden` keeps the records of one partition as text, which shows what a change
//! of format changed.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use engram_client::{Client, types as v1};
use engram_cluster::config::{Config, RaftOptions, StartArgs};
use engram_cluster::os;
use engram_core::storage::RocksOptions;
use engram_demo::harness::wait::until;
use engram_server::server::{self, Server};

use crate::contract::{CURRENT_BINARY, copy, frozen};

const SPACE: &str = "kept";
/// A node fills their directories of unique values, which count in the digest of the memories. The sessions read them.
const SPACES_WITH_A_DIRECTORY: [&str; 2] = ["ledger", "ledger@audit"];
pub const LIMIT: Duration = Duration::from_secs(120);

pub fn config(directory: &Path, peer_listen: &str, join: Vec<String>) -> Config {
    let free = || Some("127.0.0.1:0".to_owned());
    let args = StartArgs {
        data_dir: Some(directory.into()),
        listen: free(),
        peer_listen: Some(peer_listen.to_owned()),
        http_listen: free(),
        join: Some(join),
        ..StartArgs::default()
    };
    Config {
        // Evidence that has grown old meanwhile would be folded, which is a change.
        fold_after: Duration::from_secs(u32::MAX.into()),
        ..args.resolve().expect("a valid configuration")
    }
}

async fn start(directory: &Path, join: Vec<String>) -> Server {
    start_with(Config {
        // So that there are snapshots, and logs that begin after them.
        raft: RaftOptions {
            snapshot_every_entries: 300,
            keep_entries: 20,
            ..RaftOptions::default()
        },
        ..config(directory, "127.0.0.1:0", join)
    })
    .await
}

/// Starts a node on an old directory again and again, and kills it at a random moment after each step of the conversion
/// has begun.
pub fn kill_conversions(directory: &Path, options: &[&str]) {
    let mut steps_seen = 0;
    for step in 1..=5 {
        let mut command = Command::new(CURRENT_BINARY);
        command
            .arg("start")
            .arg("--data-dir")
            .arg(directory)
            .args(options);
        for port in ["--listen", "--peer-listen", "--http-listen"] {
            command.args([port, "127.0.0.1:0"]);
        }
        let mut node = command.stderr(Stdio::piped()).spawn().expect("it starts");
        let mut log = BufReader::new(node.stderr.take().expect("a pipe")).lines();
        let begun = format!("step {step} of 5");
        let last = (log.by_ref().map_while(Result::ok))
            .find(|it| it.contains(&begun) || it.contains("the node serves"));
        let micros = rand::random_range(0..1_500);
        std::thread::sleep(Duration::from_micros(micros));
        node.kill().expect("killed");
        node.wait().expect("it has ended");
        println!("killed {micros} µs after {last:?}");
        steps_seen += usize::from(last.expect("a line of the log").contains(&begun));
    }
    assert!(steps_seen > 0, "no conversion has shown its progress");
}

pub async fn start_with(config: Config) -> Server {
    let starting = server::start(config, os::seams(RocksOptions::default()));
    Box::pin(starting).await.expect("the node starts")
}

pub fn client(server: &Server) -> Client {
    let endpoint = format!("http://{}", server.addresses().client);
    let client = Client::builder().endpoint(endpoint).deadline(LIMIT).build();
    client.expect("a client")
}

/// The partitions of all spaces and branches, in order. `None` unless their replicas are equal.
pub async fn verified(client: &Client) -> Option<Vec<v1::PartitionVerification>> {
    let mut partitions = BTreeMap::new();
    for space in client.list_spaces().await.ok()? {
        let history = client.space(&space.name).describe_history().await.ok()?;
        let branches = history.branches.into_iter().map(|branch| branch.name);
        for name in branches.chain([space.name]) {
            let verified = client.verify(&name, true).await.ok();
            let verified = verified.filter(|it| it.equal)?.partitions;
            partitions.extend(verified.into_iter().map(|it| (it.partition, it)));
        }
    }
    Some(partitions.into_values().collect())
}

/// The state of every partition, a line for each. Not its log, in which each look leaves a mark.
pub async fn digests(client: &Client) -> Option<String> {
    let line = |partition: &v1::PartitionVerification| {
        let replica = partition.replicas.first()?;
        let hex = |bytes: &[u8]| {
            bytes
                .iter()
                .map(|it| format!("{it:02x}"))
                .collect::<String>()
        };
        replica.error.is_empty().then(|| {
            format!(
                "partition {} memories {} edges {} index {}\n",
                partition.partition,
                hex(&replica.memory_digest),
                hex(&replica.edge_digest),
                hex(&replica.topology_digest),
            )
        })
    };
    verified(client).await?.iter().map(line).collect()
}

/// The lines of `digests` that do not depend on what a node derives after its start.
pub async fn comparable(client: &Client, digests: &str) -> Vec<String> {
    let mut lines = Vec::from_iter(digests.lines().map(str::to_owned));
    for name in SPACES_WITH_A_DIRECTORY {
        let verified = client.verify(name, false).await;
        for partition in verified.iter().flat_map(|it| &it.partitions) {
            let start = format!("partition {} ", partition.partition);
            for line in lines.iter_mut().filter(|it| it.starts_with(&start)) {
                line.replace_range(start.len()..line.find("edges").expect("a digest"), "");
            }
        }
    }
    lines
}

/// What the space says, to people.
async fn ask(client: &Client) {
    let space = client.space(SPACE);
    let kept = space.get("memory-7").await.expect("an answer");
    assert_eq!(kept.expect("it is there").content, "what is kept of 7");
    assert!(space.get("memory-100").await.expect("an answer").is_none());
    let request = v1::RecallRequest {
        query: Some(v1::recall_request::Query::Like("memory-7".into())),
        limit: 5,
        ..Default::default()
    };
    assert_eq!(
        space.recall(request).await.expect("an answer").hits.len(),
        5
    );
    let request = v1::SpreadRequest {
        seeds: vec![v1::Seed {
            id: "memory-7".into(),
            activation: None,
        }],
        ..Default::default()
    };
    let spread = space.spread(request).await.expect("an answer");
    assert!(spread.activated.iter().any(|one| one.id == "memory-35"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_earlier_releases_wrote_is_read() {
    let seams = os::seams(RocksOptions::default());
    for release in frozen::releases() {
        let directories = [(); 3].map(|()| tempfile::tempdir().expect("a directory"));
        copy(&release.join("node"), directories[0].path());
        kill_conversions(directories[0].path(), &["--fold-after-seconds=4294967295"]);
        let first = start(directories[0].path(), Vec::new()).await;
        let client = client(&first);
        let wanted = fs::read_to_string(release.join("digests")).expect("digests");
        let found = until(&*seams.clock, LIMIT, "no digests", async || {
            digests(&client).await
        });
        assert_eq!(
            comparable(&client, &found.await.expect("in time")).await,
            comparable(&client, &wanted).await,
            "{}",
            release.display()
        );
        ask(&client).await;

        // Others are sent its snapshots and what its logs have.
        let join = vec![first.addresses().peer.clone()];
        let second = start(directories[1].path(), join.clone()).await;
        let third = start(directories[2].path(), join).await;
        for space in client.list_spaces().await.expect("the spaces") {
            let altered = until(&*seams.clock, LIMIT, "no nodes to move to", async || {
                let request = v1::AlterSpaceRequest {
                    name: space.name.clone(),
                    replicas: 3,
                    dry_run: false,
                };
                let altered = client.alter_space(request).await.ok()?;
                altered.blocked.is_empty().then_some(())
            });
            altered.await.expect("in time");
        }
        let equal = until(&*seams.clock, LIMIT, "not equal", async || {
            let whole = |it: &v1::PartitionVerification| it.replicas.len() == 3;
            verified(&client).await?.iter().all(whole).then_some(())
        });
        equal.await.expect("in time");
        for server in [third, second, first] {
            server.stop().await;
        }
    }
}
