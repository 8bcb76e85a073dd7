//! Walks over a graph that lies across partitions: what lies around memories, what is connected with
//! them, and paths, while edges come and go, and memories too.

use rand::RngExt as _;

use super::{Actor, ONE, Remember, Task};
use crate::history::{Direction, Level};
use crate::invariant::confidence;

/// Memories of the graph; written before the workload begins.
pub const MEMORIES: u32 = 20;
/// Hops of a path at most.
const HOPS_MAX: u32 = 8;
const REACHES_IN_A_ROW: u32 = 3;

pub fn memory(number: u32) -> String {
    format!("place-{number}")
}

pub async fn turn(actor: &mut Actor, task: &Task) {
    let space = task.space.name.as_str();
    let number = actor.rng.random_range(0..MEMORIES);
    let (from, to) = (memory(number), memory(actor.rng.random_range(0..MEMORIES)));
    match actor.rng.random_range(0..100) {
        0..=19 => {
            let to = way_on(actor, number);
            join(actor, space, &from, &to).await;
        }
        20..=25 => {
            let to = way_on(actor, number);
            let edge = actor
                .shared
                .current_edge(space, &from, &to, way(&from, &to));
            actor.dissociate(space, edge, false).await;
        }
        26..=29 => {
            actor.forget(space, &from, false).await;
        }
        30..=39 => {
            let wanted = Remember {
                id: from,
                value: actor.fresh_value(),
                ..Remember::default()
            };
            actor.remember(space, wanted).await;
        }
        40..=69 => {
            let hops = actor.rng.random_range(0..=4);
            let hops = (hops > 0).then_some(hops);
            let direction = draw_direction(actor);
            let level = draw_level(actor);
            actor
                .neighborhood(space, vec![from], (direction, hops), level)
                .await;
        }
        // The first call has the node build an index, from which it may answer the others.
        70..=75 => {
            for _ in 0..REACHES_IN_A_ROW {
                let (to, level) = (
                    memory(actor.rng.random_range(0..MEMORIES)),
                    draw_level(actor),
                );
                actor.reaches(space, (from.clone(), to), level).await;
            }
        }
        _ => {
            let hops = actor.rng.random_range(1..=HOPS_MAX);
            let direction = draw_direction(actor);
            let (strongest, level) = (actor.rng.random_bool(0.5), draw_level(actor));
            actor
                .find_path(space, (from, to), (direction, hops), strongest, level)
                .await;
        }
    }
}

/// Where the graph's edges lead from a memory: to two more, in two parts of the graph. A few that
/// come later join the parts.
pub fn ways(from: u32) -> [String; 2] {
    [2, 8].map(|step| memory((from + step) % MEMORIES))
}

fn way_on(actor: &mut Actor, from: u32) -> String {
    match actor.rng.random_bool(0.9) {
        true => ways(from)[actor.rng.random_range(0..2)].clone(),
        false => memory(actor.rng.random_range(0..MEMORIES)),
    }
}

fn draw_direction(actor: &mut Actor) -> Direction {
    match actor.rng.random_range(0..3) {
        0 => Direction::Out,
        1 => Direction::In,
        _ => Direction::Both,
    }
}

/// Of answers of what is now the most can be said.
fn draw_level(actor: &mut Actor) -> Level {
    match actor.rng.random_bool(0.7) {
        true => Level::Linearizable,
        false => actor.draw_level(),
    }
}

/// The relation says how strong all evidence of an edge is, so that its weight is known whatever of
/// it counts.
fn way(from: &str, to: &str) -> &'static str {
    ["whole", "half", "quarter"][(from.len() + 2 * to.len() + to.ends_with('3') as usize) % 3]
}

/// Evidence for an edge; whether it was acknowledged.
pub async fn join(actor: &mut Actor, space: &str, from: &str, to: &str) -> bool {
    let way = way(from, to);
    let weight = match way {
        "whole" => ONE,
        "half" => ONE / 2,
        _ => ONE / 4,
    };
    let (edge, number) = loop {
        let (edge, number) = actor.shared.next_contribution(space, from, to, way);
        // A quarter of the least of all evidence is nothing.
        if number > 0 {
            break (edge, number);
        }
    };
    let amount = (weight, confidence(number));
    actor.contribute(space, edge, amount, false).await
}
