//! A hub and two devices, all spaces of the cluster ([`crate::sync`]). Each device has a client that
//! writes, syncs and resolves. A third writes to the hub, and now and then syncs a device beside its owner.
//!
//! Writes move on to other notes and edges as the run goes on. Otherwise the last removal or
//! resolution would excuse the loss of everything before it.

use std::time::Duration;

use rand::RngExt as _;
use rand::seq::IteratorRandom as _;

use super::recall::vector;
use super::{Actor, Task, request_of};
use crate::history::EdgeName;
use crate::plan::SpacePlan;
use crate::sync::{DEVICES, Direction, HUB, NOTE, SyncAnswer, SyncCall, Write};

pub const CLIENTS: u32 = DEVICES.len() as u32 + 1;
/// Memories that the edges join; written to the hub before the workload begins.
pub const ANCHORS: u32 = 3;
/// Turns after which the writes move on by one note and one edge.
const TURNS_PER_TARGET: u32 = 5;
/// Share of the syncs that are dropped halfway.
const DROPPED: f64 = 0.25;
/// Rounds of the audit, in each of which every device syncs and resolves.
const ROUNDS_MAX: u32 = 8;

/// What a client keeps from turn to turn.
#[derive(Default)]
pub struct Progress {
    has_space: bool,
    is_registered: bool,
    /// Of its last finished sync.
    length: Duration,
}

pub fn anchor(number: u32) -> String {
    format!("anchor-{}", number % ANCHORS)
}

pub async fn turn(actor: &mut Actor, progress: &mut Progress, task: &Task, turn: u32) {
    let target = turn / TURNS_PER_TARGET + actor.rng.random_range(0..2);
    let Some(device) = DEVICES.get(task.place as usize) else {
        if actor.rng.random_bool(0.85) {
            return write(actor, HUB, task, target).await;
        }
        let device = DEVICES[actor.rng.random_range(0..DEVICES.len())];
        return transfer(actor, progress, device).await;
    };
    if !progress.has_space {
        progress.has_space = create(actor, &task.space, task.place as usize).await;
        return;
    }
    match actor.rng.random_range(0..100) {
        // Until then, it writes as an ordinary space.
        0..50 if !progress.is_registered => {
            progress.is_registered = actor.sync(device, SyncCall::Register).await.is_some();
        }
        0..25 => transfer(actor, progress, device).await,
        25..30 => drop(resolve(actor, device).await),
        30..40 => remove_behind_a_push(actor, progress, device, target).await,
        _ => write(actor, device, task, target).await,
    }
}

/// The hub has two partitions, and a device one or three.
async fn create(actor: &Actor, hub: &SpacePlan, device: usize) -> bool {
    let is_wide = device == 0 && hub.dimension.is_multiple_of(3);
    let mut request = request_of(hub);
    request.name = DEVICES[device].to_owned();
    request.partitions = if is_wide { 3 } else { 1 };
    actor.create_space(request).await
}

async fn write(actor: &mut Actor, side: &str, task: &Task, target: u32) {
    match actor.rng.random_range(0..100) {
        0..55 => write_note(actor, side, format!("{NOTE}{target}"), task.space.dimension).await,
        55..88 => drop(observe(actor, side, target).await),
        _ => {
            let (from, to, base) = ends(target);
            let edge = actor.shared.current_edge(HUB, &from, &to, &base);
            dissociate(actor, side, edge).await;
        }
    }
}

async fn write_note(actor: &mut Actor, side: &str, id: String, dimension: u32) {
    let Some(SyncAnswer::Got(found)) = actor.sync(side, SyncCall::Get(id.clone())).await else {
        return;
    };
    let (version, before) = found.unzip();
    let labels = before.iter().flat_map(|it| &it.labels);
    let label = labels.choose(&mut actor.rng).cloned();
    let write = match (
        before.is_some().then(|| actor.rng.random_range(0..10)),
        label,
    ) {
        (None | Some(0), _) => Write::Remember {
            content: actor.fresh_value(),
            label: actor.fresh_value(),
            embedding: vector(&mut actor.rng, dimension),
        },
        (Some(1), _) => Write::Forget,
        (Some(2 | 3), _) => Write::SetContent(actor.fresh_value()),
        (Some(4), Some(label)) => Write::RemoveLabel(label),
        _ => Write::AddLabel(actor.fresh_value()),
    };
    let call = SyncCall::Write {
        id,
        version: version.unwrap_or(0),
        replaces: before.map(|it| write.replaces(&it)).unwrap_or_default(),
        write,
    };
    actor.sync(side, call).await;
}

/// The source, the target and the base of the relation of an edge that all sides share.
fn ends(target: u32) -> (String, String, String) {
    (anchor(target), anchor(target + 1), format!("to-{target}"))
}

async fn observe(actor: &mut Actor, side: &str, target: u32) -> EdgeName {
    let (from, to, base) = ends(target);
    let (edge, number) = actor.shared.next_contribution(HUB, &from, &to, &base);
    let call = SyncCall::Observe(edge.clone(), number);
    actor.sync(side, call).await;
    edge
}

async fn dissociate(actor: &mut Actor, side: &str, edge: EdgeName) {
    let read = actor.sync(side, SyncCall::Evidence(edge.clone())).await;
    if let Some(SyncAnswer::Evidence(seen @ 1..)) = read {
        actor.sync(side, SyncCall::Dissociate(edge, seen)).await;
    }
}

/// The hub removes an observation that the device may push again, because it missed the answer.
async fn remove_behind_a_push(actor: &mut Actor, progress: &Progress, device: &str, target: u32) {
    let edge = observe(actor, device, target).await;
    let limit = progress.length.mul_f64(actor.rng.random_range(0.3..0.8));
    let call = SyncCall::Transfer(Direction::Push, Some(limit));
    actor.sync(device, call).await;
    dissociate(actor, HUB, edge).await;
}

async fn transfer(actor: &mut Actor, progress: &mut Progress, device: &str) {
    let direction = match actor.rng.random_range(0..4) {
        0 => Direction::Push,
        1 => Direction::Pull,
        _ => Direction::Both,
    };
    let is_dropped = actor.rng.random_bool(DROPPED);
    let limit = is_dropped.then(|| progress.length.mul_f64(actor.rng.random()));
    let (call, began) = (SyncCall::Transfer(direction, limit), actor.clock.now());
    if let Some(SyncAnswer::Transferred { .. }) = actor.sync(device, call).await {
        progress.length = actor.clock.now() - began;
    }
}

/// Decides all open conflicts of a device. `None` if a call failed.
async fn resolve(actor: &mut Actor, device: &str) -> Option<()> {
    let SyncAnswer::Conflicts(open) = actor.sync(device, SyncCall::Conflicts).await? else {
        return None;
    };
    for conflict in open {
        let call = SyncCall::Resolve {
            conflict,
            keeps_ours: actor.rng.random_bool(0.5),
        };
        actor.sync(device, call).await?;
    }
    Some(())
}

/// The audit: syncs and resolves until a whole round is idle, and then exports all sides. `None` if a
/// call failed, or if the devices do not settle.
pub async fn settle(actor: &mut Actor, hub: &SpacePlan) -> Option<()> {
    for (number, device) in DEVICES.into_iter().enumerate() {
        create(actor, hub, number).await.then_some(())?;
        actor.sync(device, SyncCall::Register).await?;
    }
    for _ in 0..ROUNDS_MAX {
        if round(actor).await? {
            for side in [HUB].into_iter().chain(DEVICES) {
                actor.sync(side, SyncCall::Export).await?;
            }
            return Some(());
        }
    }
    None
}

/// Says whether it was idle.
async fn round(actor: &mut Actor) -> Option<bool> {
    let mut is_idle = true;
    for device in DEVICES {
        let call = SyncCall::Transfer(Direction::Both, None);
        if actor.sync(device, call).await? != (SyncAnswer::Transferred { is_idle: true }) {
            is_idle = false;
            resolve(actor, device).await?;
        }
    }
    Some(is_idle)
}
