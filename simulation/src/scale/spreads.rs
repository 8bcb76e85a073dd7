//! What a small spread sends follows the nodes that it reaches, not the size of the cluster (ADR 0005).

use std::time::Duration;

use engram_client::{Client, Error, SpaceClient, types as v1};

use super::{PAUSE, SEED, finish, plan, prepare, wait};
use crate::world::World;
use crate::{run, thread};

const HOPS: u32 = 3;
/// Of each kind. Each has one memory more than hops, so a spread reaches as many nodes at most.
const CHAINS: u64 = 20;
/// Heartbeats come in bursts, so messages are counted over whole multiples of all their periods.
const PERIOD: Duration = Duration::from_secs(1);
/// Subtracting the idle traffic leaves an error of less than this.
const ERROR_MAX: f64 = 0.5;

/// Messages between nodes per spread.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Messages {
    /// Along a chain in one scope.
    pub in_one_partition: f64,
    /// Along a chain whose memories are placed by their hashes, in `exact` and in `async` mode.
    pub crossing: [f64; 2],
}

impl Messages {
    /// None in one partition, and otherwise at most two for each round and node reached.
    #[must_use]
    pub fn are_within_bounds(&self) -> bool {
        let crossing_max = f64::from(2 * (HOPS + 1) * (HOPS + 1));
        self.in_one_partition < ERROR_MAX && self.crossing.iter().all(|it| *it <= crossing_max)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Call {
    InScope,
    Crossing(v1::SpreadMode),
}

fn place(space: &SpaceClient, is_scoped: bool, chain: u64) -> SpaceClient {
    match is_scoped {
        true => space.scope(&chain.to_string()),
        false => space.clone(),
    }
}

async fn create(client: Client, partitions: u32) -> Result<SpaceClient, Error> {
    let request = v1::CreateSpaceRequest {
        name: "chains".into(),
        dimension: 1,
        partitions,
        replicas: 1,
        ..Default::default()
    };
    let space = client.space(client.create_space(request).await?.name);
    for (chain, is_scoped) in (0..CHAINS).flat_map(|it| [(it, false), (it, true)]) {
        for link in 0..=HOPS {
            let edge = v1::OutEdge {
                to: format!("{chain}-{}", link + 1),
                relation: "next".into(),
                ..Default::default()
            };
            let request = v1::RememberRequest {
                memory: Some(v1::Memory {
                    id: format!("{chain}-{link}"),
                    ..Default::default()
                }),
                edges: vec![edge],
                ..Default::default()
            };
            place(&space, is_scoped, chain)
                .remember_with(request)
                .await?;
        }
    }
    Ok(space)
}

async fn make(space: SpaceClient, call: Call, count: u64) -> Result<(), Error> {
    for chain in (0..count).map(|it| it % CHAINS) {
        let space = place(&space, !matches!(call, Call::Crossing(_)), chain);
        let (id, activation) = (format!("{chain}-0"), None);
        let mut request = v1::SpreadRequest {
            seeds: vec![v1::Seed { id, activation }],
            hops: HOPS,
            ..Default::default()
        };
        if let Call::Crossing(mode) = call {
            request.set_mode(mode);
        }
        let activated = space.spread(request).await?.activated_total;
        assert_eq!(activated, u64::from(HOPS) + 1, "along chain {chain}");
    }
    Ok(())
}

/// Makes `calls` spreads of each kind, in a space with one partition on each node.
///
/// # Errors
/// When the cluster does not come up, the space is placed unevenly, or a call fails.
pub fn measure(nodes: usize, calls: u64) -> Result<Messages, String> {
    run::warm_up();
    thread::on_own_thread(SEED, move || {
        let mut world = World::new(&plan(nodes));
        world.start().map_err(|error| error.to_string())?;
        let space = prepare(&mut world, nodes, move |it| create(it, nodes as u32))?;
        // The first calls learn the layout, and open connections and streams.
        let kinds = [
            Call::InScope,
            Call::Crossing(v1::SpreadMode::Exact),
            Call::Crossing(v1::SpreadMode::Async),
        ];
        wait(&mut world, PAUSE);
        for call in kinds {
            finish(&mut world, make(space.clone(), call, 2 * CHAINS))?;
        }
        wait(&mut world, PAUSE);
        let (idle, periods) = count(&mut world, |world| {
            wait(world, PAUSE);
            Ok(())
        })?;
        let idle = idle / periods;
        let mut messages = |call| -> Result<f64, String> {
            let work = make(space.clone(), call, calls);
            let (sent, periods) = count(&mut world, |world| finish(world, work))?;
            Ok((sent - idle * periods) / calls as f64)
        };
        Ok(Messages {
            in_one_partition: messages(kinds[0])?,
            crossing: [messages(kinds[1])?, messages(kinds[2])?],
        })
    })
}

/// The messages between nodes during the work and until the end of its last period, and the number of periods.
fn count(
    world: &mut World,
    work: impl FnOnce(&mut World) -> Result<(), String>,
) -> Result<(f64, f64), String> {
    let sent = |world: &World| world.coverage().get("messages between nodes");
    let (before, began) = (sent(world), world.now());
    work(world)?;
    let taken = world.now() - began;
    let periods = taken.div_duration_f64(PERIOD).ceil();
    wait(world, PERIOD.mul_f64(periods).saturating_sub(taken));
    Ok(((sent(world) - before) as f64, periods))
}
