//! Cypher transactions (ADR 0050) on a space of one partition, and on a space that is split and in its scopes, while
//! nodes are cut off, paused and crashed.
//!
//! The workload and its checker are in `engram-serializability`. What must hold: the history is strictly serializable.
//! After the faults everything can be read, no split is unfinished, and all replicas are equal.

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use engram_client::{Client, Error};
use engram_serializability::{
    Outcome, Record, SCOPED_SPACE, SINGLE_SPACE, Transaction, Verdict, Workload, audits, check,
    execute,
};
use futures::future::join_all;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::plan::{Fault, FaultEvent, Host, Plan, SpacePlan};
use crate::scenario::draw_fault;
use crate::split::{Split, draw_ambush};
use crate::swarm;
use crate::world::{ClientContext, World};

const FAULTS: u32 = 3;
const FAULT_EVERY: Duration = Duration::from_secs(3);
const SAFETY: Duration = FAULT_EVERY.saturating_mul(FAULTS + 1);
/// Clients that find the primary. Each node also has one that asks only that node.
const ROUTING_CLIENTS: usize = 3;
const RACE_PAUSE: Duration = Duration::from_millis(400);
const CALL_LIMIT: Duration = Duration::from_secs(2);
const FINISH_LIMIT: Duration = Duration::from_secs(180);

/// What a run showed.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Report {
    pub violations: Vec<String>,
    pub history: Vec<Record>,
    pub verdict: Verdict,
}

#[derive(Default)]
pub(crate) struct State {
    pub workload: Workload,
    pub history: Vec<Record>,
    /// Calls and replies so far.
    time: usize,
    is_stopped: bool,
    is_settled: bool,
}

pub(crate) type Shared = Arc<Mutex<State>>;

fn plan(seed: u64) -> Plan {
    let rng = &mut StdRng::seed_from_u64(seed);
    let nodes = rng.random_range(3..=4);
    let mut faults = Vec::from_iter((1..=FAULTS).map(|number| FaultEvent {
        at: FAULT_EVERY * number - Duration::from_millis(rng.random_range(0..1_000)),
        fault: draw_fault(rng, nodes),
    }));
    let split = Fault::Split(Split {
        space: SCOPED_SPACE.to_owned(),
        partitions: 2,
        ambush: rng.random_bool(0.5).then(|| draw_ambush(rng)),
    });
    // A read replica runs transactions on its own snapshot, which the primary then validates.
    let read_replicas = Fault::ReadReplicas {
        space: SINGLE_SPACE.to_owned(),
        count: 1,
    };
    for (latest, fault) in [(SAFETY / 2, split), (FAULT_EVERY, read_replicas)] {
        let at = latest.mul_f64(rng.random());
        faults.push(FaultEvent { at, fault });
    }
    faults.sort_by_key(|event| event.at);
    let space = |name: &str| SpacePlan {
        name: name.to_owned(),
        partitions: 1,
        replicas: 3,
        grows: false,
        dimension: 2,
    };
    Plan {
        nodes,
        safety: SAFETY,
        spaces: vec![space(SINGLE_SPACE), space(SCOPED_SPACE)],
        workloads: Vec::new(),
        faults,
        ..swarm::plan(seed)
    }
}

/// Records one attempt, and returns whether it committed.
pub(crate) async fn attempt(client: &Client, transaction: Transaction, state: &Shared) -> bool {
    let at = {
        let mut state = state.lock();
        state.time += 1;
        let record = Record {
            transaction: transaction.clone(),
            began: state.time,
            outcome: Outcome::Unknown,
        };
        state.history.push(record);
        state.history.len() - 1
    };
    let result = Box::pin(execute(client, &transaction)).await;
    let (mut state, is_committed) = (state.lock(), result.is_ok());
    state.time += 1;
    state.history[at].outcome = match result {
        Ok(answers) => Outcome::Committed(state.time, answers),
        Err(it) if it.outcome == engram_client::Outcome::NotApplied => Outcome::Refused(it.code),
        Err(_) => Outcome::Unknown,
    };
    is_committed
}

async fn race(mut context: ClientContext, client: Client, state: Shared) {
    while !state.lock().is_stopped {
        let racers = state.lock().workload.race(&mut context.rng);
        join_all(racers.map(|it| attempt(&client, it, &state))).await;
        let pause = RACE_PAUSE.mul_f64(context.rng.random_range(0.0..2.0));
        context.clock.sleep(pause).await;
    }
}

async fn has_settled(client: &Client) -> Result<bool, Error> {
    let progress = client.split_progress(SCOPED_SPACE).await?;
    Ok(progress.partitions == progress.target_partitions
        && client.verify(SCOPED_SPACE, true).await?.equal
        && client.verify(SINGLE_SPACE, true).await?.equal)
}

async fn audit(context: ClientContext, state: Shared) {
    let (client, clock) = (&context.client, &context.clock);
    while !has_settled(client).await.unwrap_or(false) {
        clock.sleep(RACE_PAUSE).await;
    }
    let audits = audits(&state.lock().history);
    let reads = audits.iter().map(|audit| async {
        while !attempt(client, audit.clone(), &state).await {
            clock.sleep(RACE_PAUSE).await;
        }
    });
    join_all(reads).await;
    state.lock().is_settled = true;
}

fn spawn_racers(world: &mut World, nodes: usize, state: &Shared) {
    for number in 0..nodes + ROUTING_CLIENTS {
        let context = world.client_with(number, number, |it| it.deadline(CALL_LIMIT));
        let client = match number < nodes {
            true => world.pinned_client(number, Host(number), CALL_LIMIT),
            false => context.client.clone(),
        };
        world.spawn_client(number, race(context, client, Arc::clone(state)));
    }
}

/// To be called inside [`on_own_thread`](crate::thread::on_own_thread).
#[must_use]
pub fn run(seed: u64) -> Report {
    let plan = plan(seed);
    let (mut world, state) = (World::new(&plan), Shared::default());
    if let Err(error) = world.start() {
        return Report {
            violations: vec![error.to_string()],
            ..Report::default()
        };
    }
    spawn_racers(&mut world, plan.nodes, &state);
    while world.safety_elapsed() < plan.safety {
        world.step();
    }
    world.heal();
    state.lock().is_stopped = true;
    let (auditor, healed) = (world.client(0), world.now());
    world.spawn_client(0, audit(auditor, Arc::clone(&state)));
    while !state.lock().is_settled && world.now() - healed < FINISH_LIMIT {
        world.step();
    }
    let state = std::mem::take(&mut *state.lock());
    let verdict = check(&state.history);
    let mut violations = Vec::from_iter(verdict.violations.iter().map(|it| it.message.clone()));
    if !state.is_settled {
        violations.push("after the faults, replicas differ or cannot be read".to_owned());
    }
    violations.extend(world.panics().iter().cloned());
    Report {
        violations,
        history: state.history,
        verdict,
    }
}
