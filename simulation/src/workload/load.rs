//! New spaces that are filled by bulk loads while faults happen, then read whole and written to. A load
//! whose outcome is not known is repeated under its id; into some spaces somebody writes first, and the
//! load is refused. Some loads come twice at the same time, and somebody writes meanwhile.

use std::sync::Arc;
use std::time::Duration;

use engram_client::{Error, ErrorKind, Importer, Outcome, Records, SpaceClient, types as v1};
use engram_core::rows::{EdgeRow, PackedProperties, PackedRow};
use engram_core::types::{Value, Values};
use rand::RngExt as _;

use super::{Actor, ONE, Remember, Task, request_of};
use crate::history::{EdgeName, EdgeSeen, Rows};
use crate::plan::SpacePlan;

/// Turns of one space, the last of which drops it or leaves it for the audit.
const LIFE: u32 = 5;
/// Attempts at one load.
const ATTEMPTS: u32 = 6;
/// A node that holds batches reports every second.
const SILENCE_LIMIT: Duration = Duration::from_secs(10);
/// Share of the spaces that somebody writes to before they are loaded, of those that are loaded twice at
/// the same time, and of those that are dropped.
const WRITTEN_FIRST: f64 = 0.2;
const AT_ONCE: f64 = 0.5;
const DROPPED: f64 = 0.7;
/// Of those that come twice: how much later the second one comes, and how many writes there are, with what
/// pauses.
const LATER_MAX: Duration = Duration::from_millis(300);
const GUESTS: usize = 4;
/// The property in which each observation of a loaded edge says whether it is the last.
const IS_LAST: &str = "is_last_of_load";

/// The properties of the observations of one edge.
pub(super) fn properties(observations: usize) -> impl Iterator<Item = Values> {
    (1..=observations)
        .map(move |n| [(IS_LAST.to_owned(), Value::Boolean(n == observations))].into())
}

/// Whether a load has kept properties that a later row replaced.
pub(super) fn is_outdated(edge: &v1::Edge) -> bool {
    edge.properties.get(IS_LAST) == Some(&serde_json::Value::Bool(false).into())
}

fn name(actor: &Actor, life: u32) -> String {
    format!("loaded-{}-{life}", actor.number.0)
}

pub async fn turn(actor: &mut Actor, task: &Task, turn: u32) {
    let name = name(actor, turn / LIFE);
    match turn % LIFE {
        0 => fill(actor, task, &name).await,
        1 | 3 => {
            actor.export(&name).await;
        }
        2 => write(actor, &name).await,
        _ => {
            if actor.rng.random_bool(DROPPED) {
                actor.drop_space(&name).await;
            }
        }
    }
}

async fn fill(actor: &mut Actor, task: &Task, name: &str) {
    let partitions = actor.rng.random_range(1..=3);
    let space = SpacePlan {
        name: name.to_owned(),
        partitions,
        ..task.space.clone()
    };
    if !actor.create_space(request_of(&space)).await {
        return;
    }
    if actor.rng.random_bool(WRITTEN_FIRST) {
        write(actor, name).await;
    }
    let load = Arc::new(rows(actor));
    if actor.rng.random_bool(AT_ONCE) {
        fill_at_once(actor, name, &load, partitions).await;
    }
    for _ in 0..ATTEMPTS {
        let through = actor.anywhere();
        let filled = actor.bulk_load(&through, name, &load, partitions).await;
        if filled == Some(true) {
            return;
        }
        actor.pause().await;
    }
}

/// Two callers with the same load, and one who writes again and again meanwhile.
async fn fill_at_once(actor: &mut Actor, name: &str, load: &Arc<Rows>, partitions: u32) {
    let [one, other] = std::array::from_fn(|_| actor.anywhere());
    let writer = actor.asked(true);
    let later = millis(actor, LATER_MAX);
    let guests: Vec<_> = (0..GUESTS)
        .map(|_| (millis(actor, LATER_MAX), guest(actor)))
        .collect();
    let actor = &*actor;
    let first = actor.bulk_load(&one, name, load, partitions);
    let second = async {
        actor.clock.sleep(later).await;
        actor.bulk_load(&other, name, load, partitions).await
    };
    let writes = async {
        for (pause, wanted) in guests {
            actor.clock.sleep(pause).await;
            actor.remember_through(&writer, name, wanted).await;
        }
    };
    futures::join!(first, second, writes);
}

fn millis(actor: &mut Actor, max: Duration) -> Duration {
    Duration::from_millis(actor.rng.random_range(0..=max.as_millis() as u64))
}

/// A memory that no load has.
fn guest(actor: &mut Actor) -> Remember {
    Remember {
        id: format!("guest-{}", actor.rng.random_range(0..4)),
        value: actor.fresh_value(),
        ..Remember::default()
    }
}

async fn write(actor: &mut Actor, name: &str) {
    let wanted = guest(actor);
    actor.remember(name, wanted).await;
}

fn rows(actor: &mut Actor) -> Rows {
    let memories: u32 = actor.rng.random_range(1..=80);
    let id = |number: u32| format!("row-{number}");
    let value = |number| (id(number), actor.fresh_value());
    let values = (0..memories).map(value).collect();
    let mut edges = Vec::new();
    for from in 0..memories {
        for step in 1..=from % 4 {
            edges.push(EdgeSeen {
                edge: EdgeName {
                    from: id(from),
                    to: id((from + step * 7) % memories),
                    relation: format!("r{step}"),
                },
                // Products of these are whole units.
                weight: ONE / 16 * u64::from(1 + (from + step) % 16),
                evidence: ONE / u64::from(1_u32 << (from % 5)),
            });
        }
    }
    Rows {
        id: actor.rng.random(),
        memories: values,
        edges,
    }
}

/// An importer whose batches the node holds. It is a refusal if they would take the log.
pub async fn held(space: &SpaceClient, id: [u8; 16], repeated: bool) -> Result<Importer, Error> {
    let offer = v1::LoadOffer {
        id: id.to_vec().into(),
        records: 0,
        repeated,
    };
    let mut importer = space.importer().stall_limit(SILENCE_LIMIT);
    match Box::pin(importer.offer(offer)).await? {
        Some(_) => Ok(importer),
        None => Err(Error {
            kind: ErrorKind::Unavailable,
            code: "LOAD_DECLINED".into(),
            message: "the batches would take the log".into(),
            outcome: Outcome::NotApplied,
            retryable: false,
            hint: String::new(),
            leader_hint: None,
        }),
    }
}

/// Rows for a direct import. `properties` has one entry for each edge.
pub fn packed_edges(edges: Vec<v1::ImportEdge>, properties: &[Values]) -> Records {
    let mut rows = Vec::new();
    for (position, edge) in edges.into_iter().enumerate() {
        let packed = properties.get(position).map(PackedProperties::pack);
        let row = EdgeRow {
            from: &edge.from,
            to: &edge.to,
            relation: &edge.relation,
            weight: edge.weight,
            confidence: edge.confidence,
            replaces: false,
            properties: PackedProperties(packed.as_deref().unwrap_or_default()),
        };
        PackedRow::Edge(row).pack(&mut rows);
    }
    Records::Rows(rows.into())
}
