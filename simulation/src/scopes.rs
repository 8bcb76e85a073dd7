//! Scopes in a space that splits by itself and has read replicas (ADR 0046, ADR 0047), while nodes are cut off, paused
//! and crashed.
//!
//! Each scope grows a chain of memories under the same ids, and clients read at every node. What must hold: an answer has
//! all that was acknowledged before the call, nothing that was not sent before its end, and nothing of another scope.
//! After the faults the space has split, and its replicas are equal.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use engram_client::{Client, Error, SpaceClient, types as v1};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::plan::{Fault, FaultEvent, Host, Plan};
use crate::swarm;
use crate::world::{ClientContext, World};

const SPACE: &str = "users";
const SCOPES: usize = 8;
const CHAIN: u64 = 24;
/// All chains together have about three times the size at which a partition is split.
const CONTENT_BYTES: usize = 16 << 10;
const SPLIT_BYTES: u64 = 1 << 20;
const HOPS: u32 = 3;
const FAULTS: u32 = 4;
const FAULT_EVERY: Duration = Duration::from_secs(5);
const WRITE_PAUSE: Duration = Duration::from_millis(700);
const CALL_PAUSE: Duration = Duration::from_millis(150);
const CALL_LIMIT: Duration = Duration::from_secs(2);
/// Several at one node share their confirmations.
const READERS_PER_NODE: u64 = 3;
const FINISH_LIMIT: Duration = Duration::from_secs(180);

/// What a run showed.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Report {
    pub violations: Vec<String>,
    pub answers: usize,
    /// The memories of each scope that were sent, and acknowledged.
    sent: [u64; SCOPES],
    acknowledged: [u64; SCOPES],
    is_settled: bool,
}

type Shared = Arc<Mutex<Report>>;

fn plan(seed: u64) -> Plan {
    let mut rng = StdRng::seed_from_u64(seed);
    let nodes = rng.random_range(4..=5);
    let fault = |number: u32| {
        let host = Host(rng.random_range(0..nodes));
        let length = Duration::from_millis(rng.random_range(500..4_000));
        let fault = match rng.random_range(0..3) {
            0 => Fault::Pause { host, length },
            1 => Fault::Crash { host, down: length },
            _ => Fault::Cut {
                from: vec![host],
                to: (0..nodes).map(Host).filter(|it| *it != host).collect(),
                both: true,
                length,
            },
        };
        let at = FAULT_EVERY * number + Duration::from_millis(rng.random_range(0..1_000));
        FaultEvent { at, fault }
    };
    Plan {
        nodes,
        safety: FAULT_EVERY * (FAULTS + 1),
        spaces: Vec::new(),
        workloads: Vec::new(),
        faults: (1..=FAULTS).map(fault).collect(),
        ..swarm::plan(seed)
    }
}

fn in_scope(client: &Client, scope: usize) -> SpaceClient {
    client.space(SPACE).scope(&format!("user-{scope}"))
}

fn content(scope: usize) -> String {
    scope.to_string().repeat(CONTENT_BYTES)
}

async fn create(client: Client) -> Result<(), Error> {
    let request = v1::CreateSpaceRequest {
        name: SPACE.into(),
        dimension: 2,
        replicas: 3,
        if_not_exists: true,
        ..Default::default()
    };
    client.create_space(request).await?;
    let request = v1::SetScalingRequest {
        read_replicas: Some(u32::MAX),
        split_bytes: Some(SPLIT_BYTES),
        ..Default::default()
    };
    client.space(SPACE).set_scaling(request).await.map(drop)
}

/// Whether all is written, the space has split, and every node has an equal replica of each partition.
async fn has_settled(client: Client, nodes: usize) -> Result<bool, Error> {
    let partitions = client.space(SPACE).layout().await?.partitions;
    let is_whole = |it: &v1::PartitionLayout| it.voters.len() + it.read_replicas.len() == nodes;
    Ok(partitions.len() > 1
        && partitions.iter().all(is_whole)
        && client.verify(SPACE, false).await?.equal)
}

async fn operate(context: ClientContext, nodes: usize, report: Shared) {
    let (client, clock) = (&context.client, &context.clock);
    while create(client.clone()).await.is_err() {
        clock.sleep(CALL_PAUSE).await;
    }
    let is_written = || report.lock().acknowledged == [CHAIN; SCOPES];
    while !is_written() || !has_settled(client.clone(), nodes).await.unwrap_or(false) {
        clock.sleep(WRITE_PAUSE).await;
    }
    let count = client.space(SPACE).count(Default::default()).await;
    let mut report = report.lock();
    report.is_settled = true;
    if let Some(count) = count.ok().filter(|it| it.count != CHAIN * SCOPES as u64) {
        (report.violations).push(format!("{} memories are left", count.count));
    }
}

async fn write(context: ClientContext, scope: usize, report: Shared) {
    let space = in_scope(&context.client, scope);
    for number in 0..CHAIN {
        let edge = |to: u64| v1::OutEdge {
            to: to.to_string(),
            relation: "follows".into(),
            ..Default::default()
        };
        let request = v1::RememberRequest {
            memory: Some(v1::Memory {
                id: number.to_string(),
                content: content(scope),
                ..Default::default()
            }),
            edges: number.checked_sub(1).map(edge).into_iter().collect(),
            ..Default::default()
        };
        report.lock().sent[scope] += 1;
        while space.remember_with(request.clone()).await.is_err() {
            context.clock.sleep(CALL_PAUSE).await;
        }
        report.lock().acknowledged[scope] += 1;
        context.clock.sleep(WRITE_PAUSE).await;
    }
}

/// Makes one linearizable call. Returns what it was, the number in its answer, and what that may be.
async fn ask(
    client: Client,
    (kind, scope): (u32, usize),
    report: Shared,
) -> Result<(&'static str, u64, RangeInclusive<u64>), Error> {
    let (space, before) = (in_scope(&client, scope), report.lock().acknowledged);
    let newest = before[scope].checked_sub(1).map(|it| it.to_string());
    Ok(match (kind, newest) {
        (0, _) => {
            let count = client.space(SPACE).count(Default::default()).await?.count;
            let sent = report.lock().sent.iter().sum();
            ("a count of the space", count, before.iter().sum()..=sent)
        }
        (1, Some(id)) => {
            let is_own = (space.get(&id).await?).is_some_and(|it| it.content == content(scope));
            ("a get of its own memory", is_own.into(), 1..=1)
        }
        (2, Some(id)) => {
            let activation = None;
            let request = v1::SpreadRequest {
                seeds: vec![v1::Seed { id, activation }],
                hops: HOPS,
                require_complete: true,
                ..Default::default()
            };
            let reach = before[scope].min(u64::from(HOPS) + 1);
            let activated = space.spread(request).await?.activated_total;
            ("a spread", activated, reach..=reach)
        }
        _ => {
            let count = space.count(Default::default()).await?.count;
            ("a count", count, before[scope]..=report.lock().sent[scope])
        }
    })
}

async fn read(context: ClientContext, client: Client, mut rng: StdRng, report: Shared) {
    loop {
        let (kind, scope) = (rng.random_range(0..4), rng.random_range(0..SCOPES));
        if let Ok((what, found, allowed)) = ask(client.clone(), (kind, scope), report.clone()).await
        {
            let mut report = report.lock();
            report.answers += 1;
            if !allowed.contains(&found) {
                let violation = format!("scope {scope}: {what} gave {found}, not {allowed:?}");
                report.violations.push(violation);
            }
        }
        let pause = CALL_PAUSE.mul_f64(rng.random_range(0.0..2.0));
        context.clock.sleep(pause).await;
    }
}

/// To be called inside [`on_own_thread`](crate::thread::on_own_thread).
#[must_use]
pub fn run(seed: u64) -> Report {
    let plan = plan(seed);
    let (mut world, report) = (World::new(&plan), Shared::default());
    if let Err(error) = world.start() {
        return Report {
            violations: vec![error.to_string()],
            ..Report::default()
        };
    }
    let operator = world.client(0);
    world.spawn_client(0, operate(operator, plan.nodes, Arc::clone(&report)));
    for scope in 0..SCOPES {
        let writer = world.client(0);
        world.spawn_client(0, write(writer, scope, Arc::clone(&report)));
    }
    let mut rng = StdRng::seed_from_u64(!seed);
    for host in (0..plan.nodes).map(Host) {
        for _ in 0..READERS_PER_NODE {
            let number = 1 + host.0;
            let (context, rng) = (world.client(number), StdRng::seed_from_u64(rng.random()));
            let client = world.pinned_client(number, host, CALL_LIMIT);
            world.spawn_client(number, read(context, client, rng, Arc::clone(&report)));
        }
    }
    while world.safety_elapsed() < plan.safety {
        world.step();
    }
    world.heal();
    let healed = world.now();
    while !report.lock().is_settled && world.now() - healed < FINISH_LIMIT {
        world.step();
    }
    let mut report = std::mem::take(&mut *report.lock());
    if !report.is_settled {
        let violation = "the space did not split and settle after the faults";
        report.violations.push(violation.into());
    }
    report.violations.extend(world.panics().iter().cloned());
    report
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::thread::on_own_thread;

    fn check(seeds: std::ops::Range<u64>) {
        crate::run::warm_up();
        for seed in seeds {
            let report = on_own_thread(seed, move || run(seed));
            assert!(
                report.violations.is_empty() && report.answers > 100,
                "seed {seed}: {report:#?}"
            );
        }
    }

    #[test]
    fn scopes_keep_their_answers_while_their_space_splits() {
        check(0..1);
    }

    #[test]
    #[ignore = "long: part of make test-long"]
    fn scopes_keep_their_answers_in_forty_runs() {
        check(1..41);
    }
}
