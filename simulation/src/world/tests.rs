//! Copies of a space in situations that drawn faults seldom produce: a long pause, and an upgrade at a bad time.

use std::sync::Arc;
use std::time::Duration;

use engram_client::{ExportStream, types as v1};
use engram_core::partition::Partition;
use parking_lot::Mutex;

use super::World;
use crate::plan::{Host, Plan, SpacePlan};
use crate::swarm;
use crate::thread::on_own_thread;

const SEED: u64 = 1;
const LIMIT: Duration = Duration::from_secs(60);
/// Longer than an idle snapshot lasts.
const PAUSE: Duration = Duration::from_secs(90);
/// Of a MiB each: more than a connection buffers, so that the node waits for the reader.
const LARGE_MEMORIES: usize = 9;

/// Each space has two partitions with one replica.
fn calm_world(nodes: usize, spaces: &[&str]) -> World {
    let space = |name: &&str| SpacePlan {
        name: (*name).to_owned(),
        partitions: 2,
        replicas: 1,
        grows: false,
        dimension: 2,
    };
    let mut plan = Plan {
        nodes,
        tick: Duration::from_millis(10),
        spaces: spaces.iter().map(space).collect(),
        clock_offsets: vec![0; nodes],
        faults: Vec::new(),
        workloads: Vec::new(),
        ..swarm::plan(SEED)
    };
    (plan.network.loss, plan.disk.slow) = (0.0, 0.0);
    plan.options.replace_after = 10 * LIMIT;
    World::new(&plan)
}

impl World {
    fn result_of<T: Send + 'static>(
        &mut self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> T {
        let (result, work) = (Arc::new(Mutex::new(None)), Box::pin(work));
        let slot = Arc::clone(&result);
        self.spawn_client(0, async move {
            let value = work.await;
            *slot.lock() = Some(value);
        });
        let has_ended = |it: &Self| it.client_tasks() == 0;
        self.wait("a client", has_ended).expect("it ends");
        let value = result.lock().take();
        value.unwrap_or_else(|| panic!("{:?}", self.panics()))
    }

    fn pass(&mut self, length: Duration) {
        let end = self.now + length;
        while self.now < end {
            self.step();
        }
    }
}

fn memory(id: &str, bytes: usize) -> v1::Memory {
    v1::Memory {
        id: id.into(),
        content: " ".repeat(bytes),
        ..Default::default()
    }
}

/// Reads an export to its end, and returns whether it has kept its moment.
async fn finish(mut stream: ExportStream) -> bool {
    let mut memories = 0;
    loop {
        match stream.next().await {
            Ok(Some(batch)) => memories += batch.memories.len(),
            Ok(None) => break,
            Err(error) => {
                assert_eq!(error.code, "SNAPSHOT_LOST");
                return false;
            }
        }
    }
    assert_eq!(memories, LARGE_MEMORIES);
    true
}

#[test]
fn a_paused_export_keeps_its_moment_until_a_purge_waits() {
    on_own_thread(SEED, || {
        let mut world = calm_world(1, &["s"]);
        world.start().expect("it starts");
        let [space, one, other, purger] =
            [(); 4].map(|()| world.pinned_client(0, Host(0), LIMIT).space("s"));
        let (first, second) = world.result_of(async move {
            space.set_retention(0).await.expect("altered");
            for number in 0..LARGE_MEMORIES {
                let large = memory(&format!("m{number}"), 1 << 20);
                space.remember(large).await.expect("stored");
            }
            let request = v1::ExportRequest {
                memories: true,
                ..Default::default()
            };
            let first = one.export(request.clone()).await.expect("begun");
            let second = other.export(request).await.expect("begun");
            space.remember(memory("late", 1)).await.expect("stored");
            (first, second)
        });
        world.pass(PAUSE);
        assert!(world.result_of(finish(first)));
        let purge = v1::ForgetRequest {
            id: "late".into(),
            purge: true,
            ..Default::default()
        };
        world.result_of(async move {
            purger.forget_with(purge).await.expect("purged");
        });
        world.pass(PAUSE);
        assert!(!world.result_of(finish(second)));
    });
}

#[test]
fn a_split_that_spans_the_upgrade_gives_each_child_the_schema() {
    on_own_thread(SEED, || {
        let mut world = calm_world(1, &[]);
        world.start().expect("it starts");
        world.pass(Duration::from_secs(3));
        let client = world.pinned_client(0, Host(0), LIMIT);
        world.spawn_client(0, async move {
            let request = v1::CreateSpaceRequest {
                name: "s".into(),
                partitions: 1,
                replicas: 1,
                ..Default::default()
            };
            client.create_space(request).await.expect("created");
            let space = client.space("s");
            let index = space.query("CREATE INDEX FOR (n:Note) ON (n.topic)");
            Box::pin(index).await.expect("declared");
            for number in 0..LARGE_MEMORIES {
                let large = memory(&format!("m{number}"), 1 << 20);
                space.remember(large).await.expect("stored");
            }
            let request = v1::SplitSpaceRequest {
                name: "s".into(),
                partitions: 2,
                ..Default::default()
            };
            client.split_space(request).await.expect("begun");
        });
        let count = |world: &World, test: fn(&Partition) -> bool| {
            let replicas = world.open_replicas();
            replicas.iter().filter(|it| test(it)).count()
        };
        let has_begun = |it: &World| count(it, |it| it.split_state().pages > 0) > 0;
        world.wait("the copy", has_begun).expect("it begins");
        world.upgrade(Host(0), Duration::ZERO);
        let is_split = |it: &World| {
            let map = it.newest_map();
            map.is_some_and(|map| map.space("s").is_some_and(|it| it.partitions.len() == 2))
        };
        world.wait("the split", is_split).expect("it ends");
        assert_eq!(count(&world, |it| !it.has_space_schema()), 0);
        assert!(count(&world, |it| it.split_state().attempt > 1) > 0);
    });
}
