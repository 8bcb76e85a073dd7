//! The client's sync on real directories that are interrupted, restored and away for longer than the
//! hub's history. The engine's own test has far more histories and a finer oracle.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::task::Poll;

use engram_client::{Client, Registration, SpaceClient, types as v1};
use engram_node::Local;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::rig::LIMIT;
use crate::sync::copy_directory;

const SPACE: &str = "s";
const ANCHORS: [&str; 3] = ["a", "b", "c"];
const STEPS: u32 = 70;

struct Device {
    path: PathBuf,
    local: Local,
}

impl Device {
    async fn open(path: PathBuf) -> Self {
        let local = engram_node::open(&path).await.expect("it opens");
        Self { path, local }
    }

    fn space(&self) -> SpaceClient {
        self.local.with_deadline(LIMIT).space(SPACE)
    }

    async fn create(&self, partitions: u32) {
        let request = v1::CreateSpaceRequest {
            name: SPACE.into(),
            partitions,
            history_millis: Some(1_000),
            ..Default::default()
        };
        self.local
            .with_deadline(LIMIT)
            .create_space(request)
            .await
            .expect("created");
    }

    async fn sync(&self, hub: &Client) {
        let report = Box::pin(self.space().sync().all(hub))
            .await
            .expect("it syncs");
        assert_eq!(report.conflicts, 0);
    }
}

async fn remember(space: &SpaceClient, id: &str) {
    let memory = v1::Memory {
        id: id.into(),
        content: id.into(),
        ..Default::default()
    };
    space.remember(memory).await.expect("stored");
}

/// The ids, and the evidence by source.
async fn state(space: &SpaceClient) -> (BTreeSet<String>, BTreeMap<String, f64>) {
    let request = v1::ExportRequest {
        memories: true,
        edges: true,
        ..Default::default()
    };
    let (mut stream, mut state) = (
        space.export(request).await.expect("it starts"),
        (BTreeSet::new(), BTreeMap::new()),
    );
    while let Some(batch) = stream.next().await.expect("a batch") {
        state
            .0
            .extend(batch.memories.into_iter().map(|memory| memory.id));
        state.1.extend(
            batch
                .edges
                .into_iter()
                .map(|edge| (edge.from, edge.evidence)),
        );
    }
    state
}

/// Drops the future once it has waited so many times.
async fn interrupted(mut waits: u32, future: impl Future) {
    let mut future = Box::pin(future);
    std::future::poll_fn(
        |context| match (future.as_mut().poll(context), waits.checked_sub(1)) {
            (Poll::Pending, Some(left)) => {
                waits = left;
                Poll::Pending
            }
            _ => Poll::Ready(()),
        },
    )
    .await;
}

async fn run(seed: u64) {
    let (scratch, mut random) = (
        tempfile::tempdir().expect("a directory"),
        StdRng::seed_from_u64(seed),
    );
    let hub = Device::open(scratch.path().join("hub")).await;
    hub.create(3).await;
    let (client, mut devices) = (hub.local.with_deadline(LIMIT), Vec::new());
    let (mut ids, mut evidence) = (BTreeSet::from(ANCHORS.map(String::from)), BTreeMap::new());
    for id in ANCHORS {
        remember(&hub.space(), id).await;
    }
    for number in 0..random.random_range(3..=5_u32) {
        let device = Device::open(scratch.path().join(number.to_string())).await;
        device.create(1 + number % 2).await;
        let (sync, registration) = (device.space().sync(), Registration::new(number.to_string()));
        Box::pin(sync.register(&client, registration))
            .await
            .expect("registered");
        devices.push(device);
    }
    for step in 0..STEPS {
        let device = devices.swap_remove(random.random_range(0..devices.len()));
        let (space, backup) = (device.space(), device.path.with_extension("backup"));
        match random.random_range(0..20) {
            0..4 => {
                remember(&space, &step.to_string()).await;
                ids.insert(step.to_string());
            }
            4..9 => {
                let from = ANCHORS[random.random_range(0..ANCHORS.len())];
                let edge = v1::EdgeRef {
                    from: from.into(),
                    to: "a".into(),
                    relation: "r".into(),
                };
                let request = v1::AssociateRequest {
                    edge: Some(edge),
                    ..Default::default()
                };
                space.associate(request).await.expect("stored");
                *evidence.entry(from.to_owned()).or_default() += 1.0;
            }
            9 | 10 => {
                let held = state(&space).await.0;
                if let Some(id) = held.first().filter(|id| !ANCHORS.contains(&id.as_str())) {
                    space.forget(id).await.expect("forgotten");
                    ids.remove(id);
                }
            }
            11..15 => interrupted(random.random_range(0..16), space.sync().all(&client)).await,
            15 | 16 => device.sync(&client).await,
            _ => {
                // What only the lost directory has would be lost with it.
                if backup.exists() {
                    device.sync(&client).await;
                }
                device.local.close().await;
                match backup.exists() {
                    true => std::fs::remove_dir_all(&device.path)
                        .and_then(|()| std::fs::rename(&backup, &device.path))
                        .expect("restored"),
                    false => copy_directory(&device.path, &backup),
                }
                devices.push(Device::open(device.path).await);
                continue;
            }
        }
        devices.push(device);
    }
    for device in devices.iter().chain(&devices) {
        device.sync(&client).await;
    }
    for side in devices.into_iter().chain([hub]) {
        assert_eq!(
            state(&side.space()).await,
            (ids.clone(), evidence.clone()),
            "seed {seed}"
        );
        side.local.close().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_and_restored_devices_converge() {
    futures::future::join_all((0..3).map(|seed| Box::pin(run(seed)))).await;
}
