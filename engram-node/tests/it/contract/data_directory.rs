//! Data directories that earlier releases wrote must open whole.
//!
//! `golden/VERSION/node` is the directory of a stopped node, and `golden/VERSION/digests` records its
//! state. Equal digests mean equal memories, associations and indexes, so nothing else is compared.
//!
//! `engram-core/tests/golden` keeps the records of one partition as text, which shows what a change
//! of format changed.

use std::fs;
use std::path::Path;
use std::time::Duration;

use engram_client::{Client, types as v1};
use engram_core::storage::RocksOptions;
use engram_node::config::{Config, RaftOptions, StartArgs};
use engram_node::harness::wait::until;
use engram_node::seams::os;
use engram_node::server::{self, Server};
use futures::future::join_all;

use crate::contract::{copy, frozen};

const SPACE: &str = "kept";
const PARTITIONS: u32 = 2;
/// So many that windows of the index are linked.
const MEMORIES: usize = 600;
const LIMIT: Duration = Duration::from_secs(120);

async fn start(directory: &Path, join: Vec<String>) -> Server {
    let free = || Some("127.0.0.1:0".to_owned());
    let args = StartArgs {
        data_dir: Some(directory.into()),
        listen: free(),
        peer_listen: free(),
        http_listen: free(),
        join: Some(join),
        ..StartArgs::default()
    };
    let config = Config {
        // Evidence that has grown old meanwhile would be folded, which is a change.
        fold_after: Duration::from_secs(u32::MAX.into()),
        // So that there are snapshots, and logs that begin after them.
        raft: RaftOptions {
            snapshot_every_entries: 300,
            keep_entries: 20,
            ..RaftOptions::default()
        },
        ..args.resolve().expect("a valid configuration")
    };
    let starting = server::start(config, os::seams(RocksOptions::default()));
    Box::pin(starting).await.expect("the node starts")
}

fn client(server: &Server) -> Client {
    let endpoint = format!("http://{}", server.addresses().client);
    let client = Client::builder().endpoint(endpoint).deadline(LIMIT).build();
    client.expect("a client")
}

/// The state of every partition, a line for each. Not its log, in which each look leaves a mark.
async fn digests(client: &Client) -> Option<String> {
    let verified = client.verify(SPACE, true).await.ok()?;
    let line = |partition: &v1::PartitionVerification| {
        let replica = partition.replicas.first()?;
        let hex = |bytes: &[u8]| {
            bytes
                .iter()
                .map(|it| format!("{it:02x}"))
                .collect::<String>()
        };
        (replica.error.is_empty() && partition.equal).then(|| {
            format!(
                "partition {} memories {} edges {} index {}\n",
                partition.partition,
                hex(&replica.memory_digest),
                hex(&replica.edge_digest),
                hex(&replica.topology_digest),
            )
        })
    };
    verified.partitions.iter().map(line).collect()
}

fn memory(number: usize) -> v1::Memory {
    let lane = |lane: usize| ((number * 7 + lane * 3) % 101) as f32 - 50.0;
    v1::Memory {
        id: format!("memory-{number}"),
        content: format!("what is kept of {number}"),
        embedding: (0..4).map(lane).collect(),
        labels: vec![format!("of-{}", number % 3)],
        ..Default::default()
    }
}

async fn fill(client: &Client) {
    let space = v1::CreateSpaceRequest {
        name: SPACE.into(),
        dimension: 4,
        partitions: PARTITIONS,
        replicas: 1,
        ..Default::default()
    };
    client.create_space(space).await.expect("created");
    let space = client.space(SPACE);
    let numbers: Vec<usize> = (0..MEMORIES).collect();
    for some in numbers.chunks(50) {
        let written = some.iter().map(|number| space.remember(memory(*number)));
        for written in join_all(written).await {
            written.expect("remembered");
        }
    }
    for number in 0..60 {
        let edge = v1::EdgeRef {
            from: format!("memory-{number}"),
            to: format!("memory-{}", number * 5 % 60),
            relation: "leads to".into(),
        };
        let local = match number % 4 {
            0 => v1::Durability::Local,
            _ => v1::Durability::Unspecified,
        };
        let request = v1::AssociateRequest {
            edge: Some(edge.clone()),
            weight: Some(f64::from(number) / 60.0),
            durability: local.into(),
            ..Default::default()
        };
        space.associate(request).await.expect("associated");
        if number % 10 == 0 {
            let request = v1::DissociateRequest {
                edge: Some(edge),
                ..Default::default()
            };
            space.dissociate(request).await.expect("dissociated");
        }
    }
    for number in (0..MEMORIES).step_by(100) {
        let forgotten = space.forget(&format!("memory-{number}")).await;
        assert!(forgotten.expect("forgotten").existed);
    }
}

/// What the space says, to people.
async fn ask(client: &Client) {
    let space = client.space(SPACE);
    let kept = space.get("memory-7").await.expect("an answer");
    assert_eq!(kept.expect("it is there").content, memory(7).content);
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
        let first = start(directories[0].path(), Vec::new()).await;
        let client = client(&first);
        let wanted = fs::read_to_string(release.join("digests")).expect("digests");
        let found = until(&*seams.clock, LIMIT, "no digests", async || {
            digests(&client).await
        });
        assert_eq!(
            found.await.expect("in time"),
            wanted,
            "{}",
            release.display()
        );
        ask(&client).await;

        // Others are sent its snapshots and what its logs have.
        let join = vec![first.addresses().peer.clone()];
        let second = start(directories[1].path(), join.clone()).await;
        let third = start(directories[2].path(), join).await;
        let altered = until(&*seams.clock, LIMIT, "no nodes to move to", async || {
            let request = v1::AlterSpaceRequest {
                name: SPACE.into(),
                replicas: 3,
                dry_run: false,
            };
            let altered = client.alter_space(request).await.ok()?;
            altered.blocked.is_empty().then_some(())
        });
        altered.await.expect("in time");
        let equal = until(&*seams.clock, LIMIT, "not equal", async || {
            let verified = client.verify(SPACE, true).await.ok()?;
            let whole = |it: &v1::PartitionVerification| it.replicas.len() == 3;
            (verified.equal && verified.partitions.iter().all(whole)).then_some(())
        });
        equal.await.expect("in time");
        for server in [third, second, first] {
            server.stop().await;
        }
    }
}

/// Writes `node` and `digests` of the current version into `release`.
pub async fn write(release: &Path) {
    let directory = tempfile::tempdir().expect("a directory");
    let server = start(directory.path(), Vec::new()).await;
    fill(&client(&server)).await;
    server.stop().await;
    // The store writes tables of its log when it is opened.
    let server = start(directory.path(), Vec::new()).await;
    let client = client(&server);
    let seams = os::seams(RocksOptions::default());
    let settled = until(&*seams.clock, LIMIT, "no digests", async || {
        let before = digests(&client).await?;
        seams.clock.sleep(Duration::from_secs(1)).await;
        (digests(&client).await? == before).then_some(before)
    });
    let settled = settled.await.expect("in time");
    server.stop().await;
    copy(directory.path(), &release.join("node"));
    fs::write(release.join("digests"), settled).expect("written");
}
