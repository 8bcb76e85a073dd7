//! Four clients of one space: a writer, a watcher, one that branches and merges, and one that tags
//! ([`crate::revision`]).
//!
//! Half of the spaces keep their changes for two seconds only. Tags and branches would pin them, so
//! there these two clients only write in the first half of the run.

use std::collections::VecDeque;
use std::time::Duration;

use engram_client::WatchStream;
use engram_core::history::Cursor;
use rand::RngExt as _;

use super::recall::vector;
use super::{Actor, Remember, Task};
use crate::revision::{CONTESTED, HistoryCall, NOTE, Point, SHORT_RETENTION_MILLIS};

pub const CLIENTS: u32 = 4;
/// Memories that the edges join; written before the workload begins.
pub const HUBS: u32 = 3;
/// Notes of each client in the space itself.
const NOTES: u32 = 4;
/// Writes to a branch before each merge: more than one command merges.
const BRANCH_WRITES: u32 = 8;
/// Tags, and branches, that are kept at once.
const KEPT: usize = 3;
/// Share of the merges whose coordinator crashes.
const AMBUSHED: f64 = 0.35;
const KEEP_FOR_EVER: i64 = -1;
/// Longer than a short retention and the wait for a trim.
const WATCHER_PAUSE: Duration = Duration::from_secs(5);

/// What a client keeps from turn to turn.
#[derive(Default)]
pub struct Progress {
    has_set_retention: bool,
    stream: Option<WatchStream>,
    /// Its tags or branches, the oldest first.
    names: VecDeque<String>,
    /// The branch that it writes to, and whether that has writes to merge.
    branch: Option<(String, bool)>,
    /// A memory of the space that is to be purged.
    secret: Option<String>,
}

pub fn hub(number: u32) -> String {
    format!("hub-{}", number % HUBS)
}

pub async fn turn(actor: &mut Actor, progress: &mut Progress, task: &Task, turn: u32) {
    let is_short = !task.space.dimension.is_multiple_of(2);
    let may_pin = !is_short || turn >= task.operations / 2;
    match task.place {
        0 if !progress.has_set_retention && turn.is_multiple_of(2) => {
            let call = HistoryCall::SetRetention(match is_short {
                true => SHORT_RETENTION_MILLIS,
                false => KEEP_FOR_EVER,
            });
            progress.has_set_retention = actor.history(&task.space.name, call).await;
        }
        1 => watch(actor, progress, &task.space.name).await,
        2 if may_pin => Box::pin(branch(actor, progress, task, turn)).await,
        3 if may_pin && turn.is_multiple_of(2) => tag(actor, progress, task, turn).await,
        _ => {
            let id = format!("{NOTE}{}-{}", task.place, actor.rng.random_range(0..NOTES));
            let call = match actor.rng.random_bool(0.15) {
                true => HistoryCall::Forget(id),
                false => draw_write(actor, task, id),
            };
            actor.history(&task.space.name, call).await;
        }
    }
}

/// The space and its branches add to the same edges.
fn draw_write(actor: &mut Actor, task: &Task, id: String) -> HistoryCall {
    if actor.rng.random_bool(0.45) {
        let from = actor.rng.random_range(0..HUBS);
        let (space, from, to) = (&task.space.name, hub(from), hub(from + 1));
        let (edge, number) = actor.shared.next_contribution(space, &from, &to, "to");
        return HistoryCall::Observe(edge, number);
    }
    HistoryCall::Remember {
        id: match actor.rng.random_bool(0.15) {
            true => CONTESTED.to_owned(),
            false => id,
        },
        value: actor.fresh_value(),
        embedding: vector(&mut actor.rng, task.space.dimension),
    }
}

async fn watch(actor: &mut Actor, progress: &mut Progress, space: &str) {
    let Some(cursor) = actor.shared.cursor.lock().clone() else {
        actor.history(space, HistoryCall::Read(Point::Start)).await;
        return;
    };
    // A read as of a cursor inside a command leaves that command out.
    let is_whole = |it: Cursor| it.positions.values().all(|position| position.skip == 0);
    match actor.rng.random_range(0..10) {
        0 => {
            progress.stream = None;
            actor.clock.sleep(WATCHER_PAUSE).await;
        }
        1 | 2 => progress.stream = None,
        3 if Cursor::parse(&cursor).is_some_and(is_whole) => {
            let call = HistoryCall::Read(Point::Cursor(cursor));
            actor.history(space, call).await;
        }
        _ => {}
    }
    actor.follow(space, &mut progress.stream, actor.every).await;
}

async fn tag(actor: &mut Actor, progress: &mut Progress, task: &Task, turn: u32) {
    let (space, tags) = (&task.space.name, &mut progress.names);
    if tags.len() > KEPT
        && let Some(oldest) = tags.pop_front()
    {
        actor.history(space, HistoryCall::DropTag(oldest)).await;
    }
    let name = if tags.is_empty() || actor.rng.random_bool(0.25) {
        let name = format!("tag-{turn}");
        let call = HistoryCall::CreateTag(name.clone());
        if !actor.history(space, call).await {
            return;
        }
        tags.push_back(name.clone());
        name
    } else {
        tags[actor.rng.random_range(0..tags.len())].clone()
    };
    let call = HistoryCall::Read(Point::Tag(name));
    actor.history(space, call).await;
}

async fn branch(actor: &mut Actor, progress: &mut Progress, task: &Task, turn: u32) {
    let space = &task.space.name;
    progress.branch = match progress.branch.take() {
        None => fork(actor, progress, space, turn).await,
        Some((branch, false)) => {
            for number in 0..BRANCH_WRITES {
                let call = draw_write(actor, task, format!("{NOTE}merged-{turn}-{number}"));
                if !actor.history(&branch, call).await {
                    break;
                }
            }
            Some((branch, true))
        }
        Some((branch, true)) => {
            let goes_on = merge(actor, space, &branch).await;
            goes_on.then_some((branch, false))
        }
    };
    if actor.rng.random_bool(0.2) {
        keep_or_purge_secret(actor, progress, space, turn).await;
    }
}

async fn fork(
    actor: &mut Actor,
    progress: &mut Progress,
    space: &str,
    turn: u32,
) -> Option<(String, bool)> {
    if progress.names.len() >= KEPT
        && let Some(oldest) = progress.names.pop_front()
    {
        actor.history(&oldest, HistoryCall::DropBranch).await;
    }
    let name = format!("branch-{turn}");
    let branch = format!("{space}@{name}");
    let is_created = actor.history(space, HistoryCall::CreateBranch(name)).await;
    progress.names.extend(is_created.then(|| branch.clone()));
    is_created.then_some((branch, false))
}

/// Returns whether the branch is used further. After a failure it seldom is, because another merge
/// would complete one that the cluster has left half done.
async fn merge(actor: &mut Actor, space: &str, branch: &str) -> bool {
    let from = |source: &str| HistoryCall::Merge {
        source: source.to_owned(),
    };
    let is_merged = if actor.rng.random_bool(AMBUSHED) {
        let down = Duration::from_millis(actor.rng.random_range(100..=3_000));
        actor.merge_in_ambush(space, branch.to_owned(), down).await
    } else {
        actor.history(space, from(branch)).await
    };
    if !is_merged {
        return actor.rng.random_bool(0.25);
    }
    let read = HistoryCall::Read(Point::Now);
    match actor.rng.random_range(0..5) {
        0 => actor.history(space, from(branch)).await,
        1 => actor.history(branch, from(space)).await && actor.history(branch, read).await,
        2 => actor.history(space, read).await,
        _ => true,
    };
    actor.rng.random_bool(0.85)
}

/// These are ordinary operations, so the disks are searched for what was purged.
async fn keep_or_purge_secret(actor: &mut Actor, progress: &mut Progress, space: &str, turn: u32) {
    if let Some(id) = progress.secret.take() {
        actor.forget(space, &id, true).await;
        return;
    }
    let id = format!("secret-{turn}");
    let wanted = Remember {
        id: id.clone(),
        value: actor.fresh_value(),
        ..Remember::default()
    };
    progress.secret = actor.remember(space, wanted).await.map(|_| id);
}
