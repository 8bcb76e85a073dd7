//! Backups of a space that is written to, most of them with the chunks of the one before, and restores
//! into new spaces with another number of partitions. One client is the operator who does it; the
//! others write.

use engram_backup::{ChunkEntry, PartitionEntry};
use rand::RngExt as _;

use super::{Actor, ONE, Remember, Task, recall, request_of};
use crate::history::EdgeName;
use crate::invariant::confidence;
use crate::plan::SpacePlan;

/// What some of the edges point to; written before the workload begins.
pub const ANCHOR: &str = "anchor";
/// Turns of the operator between two backups.
const BACKUP_EVERY: u32 = 4;
/// Backups of which one is restored.
const RESTORE_EVERY: u32 = 3;
/// Partitions of a space that is restored.
const PARTITIONS_MAX: u32 = 3;
/// A restore that broke off is gone on with so often.
const RESUMPTIONS: u32 = 2;

/// What an operator remembers.
#[derive(Default)]
pub struct Operator {
    backups: u32,
    /// The last backup, by partition.
    last: Vec<PartitionEntry>,
    /// The space that was restored last, and how many were.
    restored: Option<String>,
    restores: u32,
}

pub async fn turn(actor: &mut Actor, operator: &mut Operator, task: &Task, turn: u32) {
    if task.place > 0 || turn % BACKUP_EVERY != BACKUP_EVERY - 1 {
        return write(actor, task, turn).await;
    }
    if !back_up(actor, operator, &task.space.name).await {
        return;
    }
    operator.backups += 1;
    if operator.backups.is_multiple_of(RESTORE_EVERY) {
        restore(actor, operator, &task.space).await;
    }
}

async fn write(actor: &mut Actor, task: &Task, turn: u32) {
    let space = task.space.name.as_str();
    let earlier = turn > 0 && actor.rng.random_bool(0.4);
    let number = if earlier {
        actor.rng.random_range(0..turn)
    } else {
        turn
    };
    let id = format!("kept-{}-{number}", actor.number.0);
    match actor.rng.random_range(0..100) {
        0..=9 if earlier => {
            actor.forget(space, &id, false).await;
        }
        10..=29 => {
            // Not the least of all evidence: half of it is nothing.
            let (mut edge, mut given) = actor.shared.next_contribution(space, &id, ANCHOR, "half");
            if given == 0 {
                (edge, given) = actor.shared.next_contribution(space, &id, ANCHOR, "half");
            }
            let amount = (ONE / 2, confidence(given));
            actor.contribute(space, edge, amount, false).await;
        }
        _ => {
            let with_embedding = actor.rng.random_bool(0.5);
            let embedding = match with_embedding {
                true => recall::vector(&mut actor.rng, task.space.dimension),
                false => Vec::new(),
            };
            let edge = EdgeName {
                from: id.clone(),
                to: ANCHOR.into(),
                // Each write its own: evidence of one edge has to be told apart.
                relation: format!("in-{turn}"),
            };
            let with_edge = actor.rng.random_bool(0.5);
            let wanted = Remember {
                value: actor.fresh_value(),
                id,
                embedding,
                edges: if with_edge {
                    vec![(edge, confidence(0))]
                } else {
                    Vec::new()
                },
                ..Remember::default()
            };
            actor.remember(space, wanted).await;
        }
    }
}

/// Whether all partitions are there.
async fn back_up(actor: &mut Actor, operator: &mut Operator, space: &str) -> bool {
    let Ok(described) = actor.client.describe_space(space).await else {
        return false;
    };
    let from_nothing = actor.rng.random_bool(0.2);
    let mut entries = Vec::new();
    for partition in described.partitions {
        let mut last = operator.last.iter();
        let before = last.find(|entry| entry.partition == partition.id);
        let before = before.filter(|_| !from_nothing);
        let Some(entry) = actor.back_up(space, partition.id, before).await else {
            return false;
        };
        entries.push(entry);
    }
    operator.last = entries;
    true
}

/// The space restored before goes: each costs the cluster groups of its own.
async fn restore(actor: &mut Actor, operator: &mut Operator, space: &SpacePlan) {
    if let Some(former) = operator.restored.take() {
        actor.drop_space(&former).await;
    }
    operator.restores += 1;
    let name = format!("restored-{}-{}", actor.number.0, operator.restores);
    let others = (1..=PARTITIONS_MAX).filter(|count| *count != space.partitions);
    let others: Vec<u32> = others.collect();
    let planned = SpacePlan {
        partitions: others[actor.rng.random_range(0..others.len())],
        name: name.clone(),
        ..space.clone()
    };
    if !actor.create_space(request_of(&planned)).await {
        return;
    }
    operator.restored = Some(name.clone());
    let chunks = operator.last.iter().flat_map(|entry| &entry.chunks);
    let chunks: Vec<ChunkEntry> = chunks.cloned().collect();
    // Rows that come a second time are more evidence.
    let by_rows = actor.rng.random_bool(0.4);
    let attempts = if by_rows { 1 } else { 1 + RESUMPTIONS };
    for _ in 0..attempts {
        if actor.restore(&name, &chunks, by_rows).await {
            actor.export(&name).await;
            return;
        }
        actor.pause().await;
    }
}
