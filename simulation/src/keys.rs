//! API keys on a cluster whose nodes are cut off, paused and crashed (ADR 0032).
//!
//! An operator creates keys and revokes each a little later, while a client for each node keeps using
//! them. What must hold: no call that is sent [`BOUND`] after a revocation was acknowledged is accepted.

use std::sync::Arc;
use std::time::Duration;

use engram_client::{Client, types as v1};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::plan::{Fault, FaultEvent, Host, Plan};
use crate::swarm;
use crate::world::{ClientContext, World};

/// What the manual promises.
const BOUND: Duration = Duration::from_secs(2);
const KEYS: usize = 4;
/// How long a key is valid. Each key meets one fault.
const KEY_LIFE: Duration = Duration::from_secs(5);
const CALL_PAUSE: Duration = Duration::from_millis(150);
const CALL_LIMIT: Duration = Duration::from_millis(500);
/// How long the operator may take after the faults.
const FINISH_LIMIT: Duration = Duration::from_secs(120);

/// What a run showed.
#[derive(Debug, Default)]
pub struct Report {
    pub violations: Vec<String>,
    pub accepted: usize,
    pub refused_as_revoked: usize,
    /// When the revocation of each key was acknowledged.
    revoked: Vec<Duration>,
}

fn secret(key: usize) -> String {
    format!("engram_key_{key:064x}")
}

fn plan(seed: u64) -> Plan {
    let mut rng = StdRng::seed_from_u64(seed);
    let nodes = if rng.random_bool(0.5) { 3 } else { 4 };
    let mut faults = Vec::new();
    for key in 0..KEYS as u32 {
        let host = Host(rng.random_range(0..nodes));
        // Shortly before the revocation, and until well after its bound.
        let at = KEY_LIFE * (key + 1) - Duration::from_millis(rng.random_range(0..1_000));
        let length = Duration::from_millis(rng.random_range(3_500..5_000));
        let mut add = |fault| faults.push(FaultEvent { at, fault });
        let to = (0..nodes).map(Host).filter(|it| *it != host).collect();
        match rng.random_range(0..4) {
            0 => add(Fault::Pause { host, length }),
            kind => {
                add(Fault::Cut {
                    from: vec![host],
                    to,
                    both: true,
                    length,
                });
                if kind == 1 {
                    add(Fault::Crash {
                        host,
                        down: length / 4,
                    });
                }
            }
        }
    }
    let drawn = swarm::plan(seed);
    Plan {
        nodes,
        safety: KEY_LIFE * (KEYS as u32 + 1),
        spaces: Vec::new(),
        workloads: Vec::new(),
        faults,
        ..drawn
    }
}

/// Repeats each command until it is acknowledged, as its client library would with more time.
async fn operate(context: ClientContext, report: Arc<Mutex<Report>>) {
    let (client, clock) = (&context.client, &context.clock);
    let began = clock.now();
    for key in 0..KEYS {
        let request = v1::CreateKeyRequest {
            name: format!("key-{key}"),
            role: v1::KeyRole::Read.into(),
            spaces: vec!["*".into()],
            secret: secret(key),
            ..Default::default()
        };
        while let Err(error) = client.create_key(request.clone()).await {
            if !error.retryable {
                report
                    .lock()
                    .violations
                    .push(format!("creating key {key}: {error}"));
                return;
            }
            clock.sleep(CALL_PAUSE).await;
        }
        clock
            .sleep((began + KEY_LIFE * (key as u32 + 1)).saturating_sub(clock.now()))
            .await;
        while client.revoke_key(&request.name).await.is_err() {
            clock.sleep(CALL_PAUSE).await;
        }
        report.lock().revoked.push(clock.now());
    }
}

async fn use_key(
    context: ClientContext,
    client: Client,
    (key, host): (usize, Host),
    report: Arc<Mutex<Report>>,
) {
    let (client, clock) = (client.with_deadline(CALL_LIMIT), &context.clock);
    clock.sleep(KEY_LIFE * key as u32).await;
    loop {
        let sent = clock.now();
        let result = client.list_spaces().await;
        {
            let mut report = report.lock();
            let since = report.revoked.get(key).map(|at| sent.saturating_sub(*at));
            match result {
                Ok(_) if since.is_some_and(|since| since > BOUND) => {
                    let violation =
                        format!("{host:?} accepted key {key} {since:?} after its revocation");
                    report.violations.push(violation);
                }
                Ok(_) => report.accepted += 1,
                Err(error) => report.refused_as_revoked += usize::from(error.code == "KEY_REVOKED"),
            }
        }
        clock.sleep(CALL_PAUSE).await;
    }
}

/// To be called inside [`on_own_thread`](crate::thread::on_own_thread).
#[must_use]
pub fn run(seed: u64) -> Report {
    let plan = plan(seed);
    let mut world = World::new(&plan);
    world.require_token("dummy-root-token");
    let report = Arc::new(Mutex::new(Report::default()));
    if let Err(error) = world.start() {
        return Report {
            violations: vec![error.to_string()],
            ..Report::default()
        };
    }
    let operator = world.client_with(0, 0, |it| it.attempt_timeout(CALL_LIMIT));
    world.spawn_client(0, operate(operator, Arc::clone(&report)));
    for host in (0..plan.nodes).map(Host) {
        for key in 0..KEYS {
            let number = 1 + host.0;
            let (context, client) = (
                world.client(number),
                world.pinned_client_with_key(number, host, &secret(key)),
            );
            world.spawn_client(
                number,
                use_key(context, client, (key, host), Arc::clone(&report)),
            );
        }
    }
    while world.safety_elapsed() < plan.safety {
        world.step();
    }
    world.heal();
    let healed = world.now();
    while report.lock().revoked.len() < KEYS && world.now() - healed < FINISH_LIMIT {
        world.step();
    }
    let mut report = std::mem::take(&mut *report.lock());
    if report.revoked.len() < KEYS {
        report
            .violations
            .push("the keys could not be revoked after the faults".into());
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
            assert!(report.violations.is_empty(), "seed {seed}: {report:#?}");
            assert!(
                report.accepted > 0 && report.refused_as_revoked > 0,
                "seed {seed}: {report:#?}"
            );
        }
    }

    #[test]
    fn no_revoked_key_is_accepted() {
        check(0..1);
    }

    #[test]
    #[ignore = "long: part of make test-long"]
    fn no_revoked_key_is_accepted_in_forty_runs() {
        check(1..41);
    }
}
