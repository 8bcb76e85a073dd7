//! What a statement sends when each node has one partition (ADR 0065).
//!
//! What must hold: a grouped count sends bytes in proportion to its groups, whatever the size of the graph, and a pattern
//! of k hops takes k rounds and a constant number more.

use engram_client::{Client, Error, Query, SpaceClient, types as v1};

use super::{PAUSE, SEED, Traffic, finish, plan, prepare, wait};
use crate::world::World;
use crate::{run, thread};

/// The items for each partition, before and after the graph grows.
const ITEMS: [usize; 2] = [64, 256];
const GROUPS: [usize; 2] = [2, 8];
const HOPS: [usize; 4] = [1, 2, 3, 4];
/// The planner's questions and the page with the lookup. Without a direction, the last hop has a page of its own, and
/// each page asks whether its last targets exist. Their properties take the last round.
const FIXED_ROUNDS_MAX: u64 = 5;
/// What a group takes for each partition at most: its sort key, its key and its count.
const GROUP_BYTES_MAX: f64 = 32.0;
/// Counts and ids take a byte more or less.
const TOLERANCE: f64 = 1.1;
/// Background work falls into some calls, so the lowest count is kept.
const CALLS: usize = 5;
const DIRECTIONS: [&str; 3] = ["-[:NEXT]->", "<-[:NEXT]-", "-[:NEXT]-"];

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Costs {
    pub nodes: usize,
    /// The bytes on all connections for a grouped count, by the size of the graph and the number of groups.
    pub bytes: [[f64; GROUPS.len()]; ITEMS.len()],
    /// As `PROFILE` shows them, by the number of hops. Each is the most for any direction.
    pub rounds: [u64; HOPS.len()],
}

impl Costs {
    #[must_use]
    pub fn are_within_bounds(&self) -> bool {
        let ([small, large], more_groups) = (self.bytes, (GROUPS[1] - GROUPS[0]) as f64);
        let group_bytes = (large[1] - large[0]) / more_groups / self.nodes as f64;
        (small.iter().zip(large)).all(|(small, large)| large <= small * TOLERANCE)
            && (1.0..=GROUP_BYTES_MAX).contains(&group_bytes)
            && (self.rounds.iter().zip(HOPS))
                .all(|(rounds, hops)| *rounds <= hops as u64 + FIXED_ROUNDS_MAX)
    }
}

async fn create(client: Client, partitions: u32) -> Result<SpaceClient, Error> {
    let request = v1::CreateSpaceRequest {
        name: "items".into(),
        dimension: 1,
        partitions,
        replicas: 1,
        ..Default::default()
    };
    Ok(client.space(client.create_space(request).await?.name))
}

/// Each item leads to the next two.
async fn add_items(space: SpaceClient, numbers: std::ops::Range<usize>) -> Result<(), Error> {
    let item = |n: usize| v1::Memory {
        id: format!("i{n}"),
        labels: vec!["Item".into()],
        properties: [("n".to_owned(), serde_json::Value::from(n as f64).into())].into(),
        ..Default::default()
    };
    let edge = |(n, step): (usize, usize)| v1::EdgeWrite {
        from: format!("i{n}"),
        to: format!("i{}", n + step),
        relation: "NEXT".into(),
        ..Default::default()
    };
    let mut importer = space.importer();
    importer
        .send(numbers.clone().map(item).collect(), Vec::new())
        .await?;
    importer.finish().await?;
    let request = v1::ImportEdgesRequest {
        edges: numbers.flat_map(|n| [(n, 1), (n, 2)]).map(edge).collect(),
        ..Default::default()
    };
    space.import_edges(request).await.map(drop)
}

fn ask(world: &mut World, space: &SpaceClient, text: &str) -> Result<v1::QueryResponse, String> {
    let (space, query) = (space.clone(), Query::new(text));
    finish(world, async move { Box::pin(space.query(query)).await })
}

fn bytes_of(world: &mut World, space: &SpaceClient, groups: usize) -> Result<f64, String> {
    let (text, mut lowest) = (
        format!("MATCH (i:Item) RETURN i.n % {groups}, count(*)"),
        f64::MAX,
    );
    for _ in 0..CALLS {
        let before = Traffic::so_far(world);
        assert_eq!(ask(world, space, &text)?.rows.len(), groups);
        lowest = lowest.min(Traffic::so_far(world).minus(before).bytes);
    }
    Ok(lowest)
}

fn rounds_of(
    world: &mut World,
    space: &SpaceClient,
    hop: &str,
    hops: usize,
) -> Result<u64, String> {
    let pattern = format!("(:Item {{n: 20}}){}(last)", vec![hop; hops].join("()"));
    let text = format!("PROFILE MATCH {pattern} RETURN sum(last.n)");
    // The first run takes the planner's samples.
    ask(world, space, &text)?;
    let plan = ask(world, space, &text)?.plan;
    let details = plan
        .iter()
        .find(|it| it.name == "Network")
        .map(|it| &it.details);
    let rounds =
        details.and_then(|it| it.strip_prefix("rounds: ")?.split_once(',')?.0.parse().ok());
    rounds.ok_or_else(|| format!("{text} shows no rounds: {plan:?}"))
}

/// # Errors
/// When the cluster does not come up, the space is placed unevenly, or a call fails.
pub fn measure(nodes: usize) -> Result<Costs, String> {
    run::warm_up();
    thread::on_own_thread(SEED, move || {
        let mut plan = plan(nodes);
        // So that few heartbeats fall into a call.
        plan.options.heartbeat = super::costs::HEARTBEAT;
        let mut world = World::new(&plan);
        world.start().map_err(|error| error.to_string())?;
        let space = prepare(&mut world, nodes, move |it| create(it, nodes as u32))?;
        let (mut bytes, mut rounds, mut items) =
            ([[0.0; GROUPS.len()]; ITEMS.len()], [0; HOPS.len()], 0);
        for (size, bytes) in ITEMS.into_iter().zip(&mut bytes) {
            let numbers = std::mem::replace(&mut items, size * nodes)..items;
            finish(&mut world, Box::pin(add_items(space.clone(), numbers)))?;
            wait(&mut world, PAUSE);
            for (groups, bytes) in GROUPS.into_iter().zip(bytes) {
                *bytes = bytes_of(&mut world, &space, groups)?;
            }
        }
        for (hops, most) in HOPS.into_iter().zip(&mut rounds) {
            for hop in DIRECTIONS {
                *most = rounds_of(&mut world, &space, hop, hops)?.max(*most);
            }
        }
        Ok(Costs {
            nodes,
            bytes,
            rounds,
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_decide_the_bytes_and_hops_the_rounds() {
        // Shrunken limits cut pages short.
        if !engram_core::planted::COMPILED_IN {
            let costs = measure(4).expect("all calls succeed");
            assert!(costs.are_within_bounds(), "{costs:?}");
        }
    }
}
