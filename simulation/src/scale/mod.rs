//! What a write, a recall and a spread send over the network, by the size of the cluster.
//!
//! One client makes one call at a time on a world without faults, so nothing is batched. A message
//! is one write to a connection or one datagram, the client's included. What the idle cluster sends
//! in the same time is subtracted.

pub(crate) mod costs;
pub mod spreads;
pub mod statements;
mod workload;

use std::sync::Arc;
use std::time::Duration;

use engram_client::{Client, SpaceClient};
use parking_lot::Mutex;

pub use workload::Operation;

use crate::plan::{DiskPlan, NetworkPlan, NodePlan, Plan};
use crate::world::World;
use crate::{run, swarm, thread};

const SEED: u64 = 1;
const TICK: Duration = Duration::from_millis(1);
/// For gossip to settle, primaries to be balanced and arrays to be built, and the time over which idle traffic is counted.
const PAUSE: Duration = Duration::from_secs(5);
const STATUS_PAUSE: Duration = Duration::from_millis(100);
/// For the commit notices of the last call.
const DRAIN: Duration = Duration::from_millis(100);
/// Simulated time in which the client must finish a phase.
const PHASE_LIMIT: Duration = Duration::from_secs(600);

/// Messages and their bytes, without the headers of TCP and IP. Datagrams count as messages only.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct Traffic {
    pub messages: f64,
    pub bytes: f64,
}

/// The traffic of one space.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Costs {
    /// Of one node in a second, while the space's groups are awake.
    pub idle: Traffic,
    /// Of one call, in the order of [`Operation::ALL`].
    pub calls: Vec<Traffic>,
}

impl Traffic {
    fn so_far(world: &World) -> Self {
        let counts = world.coverage();
        Self {
            messages: (counts.get("messages") + counts.get("datagrams")) as f64,
            bytes: counts.get("message bytes") as f64,
        }
    }

    fn minus(self, other: Self) -> Self {
        Self {
            messages: self.messages - other.messages,
            bytes: self.bytes - other.bytes,
        }
    }

    fn times(self, factor: f64) -> Self {
        Self {
            messages: self.messages * factor,
            bytes: self.bytes * factor,
        }
    }
}

/// Makes `calls` calls of each operation on a space with three replicas.
///
/// # Errors
/// When the cluster does not come up, the space is placed unevenly, or a call fails.
pub fn measure(nodes: usize, partitions: u32, calls: u64) -> Result<Costs, String> {
    run::warm_up();
    thread::on_own_thread(SEED, move || {
        let mut world = World::new(&plan(nodes));
        world.start().map_err(|error| error.to_string())?;
        let create = move |client| async move { workload::prepare(&client, partitions).await };
        let space = prepare(&mut world, nodes, create)?;
        let idle = idle_traffic(&mut world);
        let cost = |operation: Operation| {
            let space = space.clone();
            let work = async move {
                for number in 0..calls {
                    operation.perform(&space, number).await?;
                }
                Ok(())
            };
            Ok(traffic_of(&mut world, idle, work)?.times(1.0 / calls as f64))
        };
        let calls = Operation::ALL.into_iter().map(cost);
        Ok(Costs {
            calls: calls.collect::<Result<_, String>>()?,
            idle: idle.times(1.0 / nodes as f64),
        })
    })
}

/// Of the whole cluster in a second.
fn idle_traffic(world: &mut World) -> Traffic {
    wait(world, PAUSE);
    let before = Traffic::so_far(world);
    wait(world, PAUSE);
    (Traffic::so_far(world).minus(before)).times(1.0 / PAUSE.as_secs_f64())
}

fn traffic_of(
    world: &mut World,
    idle: Traffic,
    work: impl Future<Output = Result<(), engram_client::Error>> + Send + 'static,
) -> Result<Traffic, String> {
    let (before, began) = (Traffic::so_far(world), world.now());
    finish(world, work)?;
    wait(world, DRAIN);
    let background = idle.times((world.now() - began).as_secs_f64());
    Ok(Traffic::so_far(world).minus(before).minus(background))
}

/// Creates the space, spread evenly over the nodes. Placement avoids nodes that gossip has not
/// reported yet, so a space created at once would have every partition on the contacted node.
fn prepare<F: Future<Output = Result<SpaceClient, engram_client::Error>> + Send>(
    world: &mut World,
    nodes: usize,
    create: impl FnOnce(Client) -> F + Send + 'static,
) -> Result<SpaceClient, String> {
    wait(world, PAUSE);
    let context = world.client(0);
    let (client, clock) = (context.client, context.clock);
    let (space, placed) = finish(world, async move {
        while client.status().await?.nodes_alive != nodes as u32 {
            clock.sleep(STATUS_PAUSE).await;
        }
        let space = create(client.clone()).await?;
        Ok((space, client.partitions(None).await?))
    })?;
    let hosts = placed.iter().flat_map(|it| &it.replicas);
    let hosts = Vec::from_iter(hosts.map(|replica| replica.node));
    let held = |node: &u64| hosts.iter().filter(|it| *it == node).count();
    let most = hosts.iter().map(held).max().unwrap_or(0);
    if most > hosts.len().div_ceil(nodes) {
        return Err(format!(
            "the space is placed unevenly: one node has {most} of its {} replicas",
            hosts.len()
        ));
    }
    Ok(space)
}

fn plan(nodes: usize) -> Plan {
    let drawn = swarm::plan(SEED);
    let defaults = engram_cluster::config::RaftOptions::default();
    Plan {
        nodes,
        tick: TICK,
        network: NetworkPlan {
            delay_min: TICK,
            delay_max: TICK,
            loss: 0.0,
            duplicates: 0.0,
            reordered: 0.0,
        },
        disk: DiskPlan {
            sync_min: TICK,
            sync_max: TICK,
            slow: 0.0,
        },
        options: NodePlan {
            snapshot_every: defaults.snapshot_every_entries,
            keep: defaults.keep_entries,
            payload: defaults.payload_entries_max,
            heartbeat: defaults.heartbeat,
            marks_before_ack: false,
            replace_after: PHASE_LIMIT,
            // Idle traffic must be the same in every phase.
            rest_after: PHASE_LIMIT,
            // A call must cost the same however many came before it.
            copies: false,
            zones: 1,
            ..drawn.options
        },
        clock_offsets: Vec::new(),
        spaces: Vec::new(),
        faults: Vec::new(),
        workloads: Vec::new(),
        ..drawn
    }
}

fn wait(world: &mut World, length: Duration) {
    let end = world.now() + length;
    while world.now() < end {
        world.step();
    }
}

/// Steps the world until the client has done `work`.
fn finish<T: Send + 'static>(
    world: &mut World,
    work: impl Future<Output = Result<T, engram_client::Error>> + Send + 'static,
) -> Result<T, String> {
    let outcome = Arc::new(Mutex::new(None));
    let noted = Arc::clone(&outcome);
    world.spawn_client(0, async move {
        let done = work.await;
        *noted.lock() = Some(done);
    });
    let end = world.now() + PHASE_LIMIT;
    while world.now() < end {
        world.step();
        if let Some(done) = outcome.lock().take() {
            return done.map_err(|error| error.to_string());
        }
    }
    Err(format!("the client did not finish in {PHASE_LIMIT:?}"))
}
