//! Few memories, many writers: reads at every level, blind writes, compare-and-set on what was just
//! read (also by `Update`), and now and then a forgetting. With more than three replicas, every node is
//! asked for the value after a blind write.

use rand::RngExt as _;

use super::{Actor, Remember, Task};
use crate::history::{Expected, Level};

/// Registers: few, so that operations meet.
const REGISTERS: u32 = 6;
/// Registers that are never forgotten, so that their order can be checked to the last.
const KEPT: u32 = 4;

pub async fn turn(actor: &mut Actor, task: &Task) {
    let number = actor.rng.random_range(0..REGISTERS);
    let (space, id) = (task.space.name.as_str(), format!("register-{number}"));
    match actor.rng.random_range(0..100) {
        0..=44 => {
            let level = actor.draw_level();
            actor.get(space, &id, level).await;
        }
        45..=69 => {
            let value = actor.fresh_value();
            let wanted = Remember {
                id: id.clone(),
                value,
                ..Remember::default()
            };
            let written = actor.remember(space, wanted).await;
            // Clients send linearizable reads to the leader, so only these reach a follower.
            if written.is_some() && task.space.replicas > 3 {
                actor.get_everywhere(space, &id).await;
            }
        }
        70..=94 => compare_and_set(actor, space, id).await,
        _ if number >= KEPT => {
            actor.forget_somehow(space, &id).await;
        }
        _ => {
            actor.get(space, &id, Level::Linearizable).await;
        }
    }
}

async fn compare_and_set(actor: &mut Actor, space: &str, id: String) {
    // Also on stale reads: then it mostly has to be refused.
    let level = actor.draw_level();
    let Some(found) = actor.get(space, &id, level).await else {
        return;
    };
    actor.pause().await;
    if let Some(before) = &found
        && actor.rng.random_bool(0.3)
    {
        actor.swap_by_update(space, &id, before.clone()).await;
        return;
    }
    let outdated = found.as_ref().map(|(version, _)| *version);
    let expected = match found {
        Some((version, value)) => Expected {
            version,
            value: Some(value),
        },
        None => Expected {
            version: 0,
            value: None,
        },
    };
    let value = actor.fresh_value();
    let wanted = Remember {
        id: id.clone(),
        value,
        expected: Some(expected),
        ..Remember::default()
    };
    let swapped = actor.remember(space, wanted).await;
    if let Some(outdated) = outdated.filter(|_| swapped.is_some()) {
        actor.forget_in_vain(space, &id, outdated).await;
    }
}
