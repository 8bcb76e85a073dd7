//! Updates, expiry, listing, counting and forgetting by filter, in batches ([`crate::edit`]).
//!
//! A write of unknown outcome may still happen at any time, and so may an earlier attempt of a
//! `ForgetWhere`. After either, the client writes no more to that batch.

use rand::RngExt as _;
use serde_json::{Value, json};

use super::{Actor, Task};
use crate::edit::{Call, Change, Condition, Edit, Expiry, Item};
use crate::history::Level;

/// Memories of a batch: more than fit into a page.
const MEMORIES: u32 = 4;
const FIRST_OWNER: u64 = 1 << 60;
const BATCHES_PER_CLIENT: u64 = 1 << 12;

/// The batch that a client works on.
#[derive(Default)]
pub struct Batch {
    number: u64,
    /// Memories whose first write was acknowledged.
    written: u32,
}

pub async fn turn(actor: &mut Actor, batch: &mut Batch, task: &Task) {
    let space = task.space.name.as_str();
    let owner = FIRST_OWNER + u64::from(actor.number.0) * BATCHES_PER_CLIENT + batch.number;
    let call = draw_call(actor, owner, batch.written);
    let is_remember = matches!(call, Call::Remember { .. });
    let forgets = matches!(call, Call::ForgetWhere(_));
    let done = actor.edit(space, Edit { owner, call }).await;
    if forgets && done.is_some() {
        actor.list_batch(space, owner).await;
    }
    if forgets || done.is_none() {
        *batch = Batch {
            number: batch.number + 1,
            written: 0,
        };
    } else if is_remember && done == Some(true) {
        batch.written = MEMORIES.min(batch.written + 1);
    }
}

fn draw_call(actor: &mut Actor, owner: u64, written: u32) -> Call {
    let id = |number: u32| format!("item-{owner}-{number}");
    if written == 0 || (written < MEMORIES && actor.rng.random_bool(0.6)) {
        return draw_remember(actor, owner, id(written));
    }
    let id = id(actor.rng.random_range(0..written));
    let level = match actor.rng.random_bool(0.5) {
        true => Level::Linearizable,
        false => Level::Session,
    };
    match actor.rng.random_range(0..100) {
        0..=4 => draw_remember(actor, owner, id),
        5..=49 => Call::Update {
            id,
            change: draw_change(actor),
        },
        50..=74 => Call::List(draw_condition(actor), level),
        75..=92 => Call::Count(draw_condition(actor), level),
        _ => Call::ForgetWhere(draw_condition(actor)),
    }
}

fn draw_remember(actor: &mut Actor, owner: u64, id: String) -> Call {
    let properties = [("owner", owner.into()), ("detail", draw_detail(actor))];
    let item = Item {
        content: actor.fresh_value(),
        labels: [draw_label(actor)].into(),
        properties: properties
            .map(|(key, value)| (key.to_owned(), value))
            .into(),
    };
    let expiry = match actor.rng.random_bool(0.25) {
        true => draw_expiry(actor),
        false => Expiry::Never,
    };
    Call::Remember { id, item, expiry }
}

fn draw_change(actor: &mut Actor) -> Change {
    match actor.rng.random_range(0..10) {
        0 => Change::Content(actor.fresh_value()),
        1 => Change::AddLabel(draw_label(actor)),
        2 => Change::RemoveLabel(draw_label(actor)),
        3..=5 => Change::Set("detail".into(), draw_detail(actor)),
        6 => Change::Set("serial".into(), actor.rng.random::<u64>().into()),
        7 => Change::Unset("detail".into()),
        _ => Change::Expiry(draw_expiry(actor)),
    }
}

fn draw_condition(actor: &mut Actor) -> Condition {
    match actor.rng.random_range(0..6) {
        0 => Condition::All,
        1 => Condition::Label(draw_label(actor)),
        2 => Condition::NotLabel(draw_label(actor)),
        _ => Condition::RankAtLeast(actor.rng.random_range(1..4)),
    }
}

fn draw_label(actor: &mut Actor) -> String {
    format!("label-{}", actor.rng.random_range(0..2))
}

fn draw_detail(actor: &mut Actor) -> Value {
    json!({ "rank": actor.rng.random_range(0..4_i64), "notes": [null, "text", 0.5] })
}

fn draw_expiry(actor: &mut Actor) -> Expiry {
    let all = [
        Expiry::Never,
        Expiry::LongAgo,
        Expiry::Soon,
        Expiry::FarAhead,
    ];
    all[actor.rng.random_range(0..all.len())]
}
