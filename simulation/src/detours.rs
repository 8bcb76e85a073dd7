//! One link of three nodes is cut, and then another, while a client at each node writes and reads (ADR 0006).
//!
//! What must hold: a call succeeds unless it is sent within [`BOUND`] of the beginning of a cut, and a read shows the
//! last acknowledged write.

use std::time::Duration;

use engram_client::{Client, types as v1};
use futures::future::try_join_all;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use crate::plan::{Fault, FaultEvent, Host, Plan};
use crate::scenario::{self, Healing};
use crate::world::ClientClock;

const SPACE: &str = "bridge";
/// What the manual promises.
const BOUND: Duration = Duration::from_secs(5);
const CUTS: u32 = 2;
const CUT_EVERY: Duration = Duration::from_secs(9);
const CUT_LENGTH: Duration = Duration::from_secs(8);
const CALL_LIMIT: Duration = Duration::from_secs(3);
const CALL_PAUSE: Duration = Duration::from_millis(300);
/// The calls of each node that must be sent outside the bound, so that a run proves something.
const CHECKED_CALLS_MIN: u64 = 6;

fn plan(seed: u64) -> Plan {
    let (rng, mut hosts) = (&mut StdRng::seed_from_u64(seed), [0, 1, 2].map(Host));
    let cut = |number| {
        hosts.shuffle(rng);
        FaultEvent {
            at: CUT_EVERY * number + Duration::from_secs(1).mul_f64(rng.random()),
            fault: Fault::Cut {
                from: vec![hosts[0]],
                to: vec![hosts[1]],
                both: rng.random_bool(0.7),
                length: CUT_LENGTH,
            },
        }
    };
    let mut plan = Plan {
        safety: CUT_EVERY * CUTS,
        faults: (0..CUTS).map(cut).collect(),
        ..scenario::plan(seed, &[(SPACE, 3)], scenario::draw_fault)
    };
    plan.spaces[0].replicas = if rng.random() { 1 } else { 3 };
    plan
}

struct Caller {
    host: Host,
    client: Client,
    clock: ClientClock,
    /// When each cut begins.
    cuts: Vec<Duration>,
    healing: Healing,
}

impl Caller {
    async fn write_and_read(&self, number: u64) -> Result<Vec<String>, engram_client::Error> {
        let space = self.client.space(SPACE);
        // No id is written twice, so a write of unknown outcome cannot overtake a later one.
        let id = format!("{}-{number}", self.host.0);
        let memory = v1::Memory {
            id: id.clone(),
            ..Default::default()
        };
        Box::pin(space.remember(memory)).await?;
        let found = Box::pin(space.get(&id)).await?;
        Ok(found.into_iter().map(|it| it.id).collect())
    }

    async fn work(self) -> Result<(), String> {
        let (host, mut number, mut checked) = (self.host, 0, 0);
        while !self.healing.has_begun() {
            let sent = self.clock.now();
            let found = self.write_and_read(number).await;
            let is_excused = |cut: &Duration| sent < *cut + BOUND && *cut <= self.clock.now();
            match found {
                Ok(found) if found.is_empty() => {
                    return Err(format!("{host:?} lost write {number}"));
                }
                _ if self.cuts.iter().any(is_excused) => {}
                Ok(_) => checked += 1,
                Err(error) => {
                    return Err(format!(
                        "{host:?} at {sent:?}, cuts at {:?}: {error}",
                        self.cuts
                    ));
                }
            }
            number += 1;
            self.clock.sleep(CALL_PAUSE).await;
        }
        match checked >= CHECKED_CALLS_MIN {
            true => Ok(()),
            false => Err(format!("{host:?} answered only {checked} calls")),
        }
    }
}

/// To be called inside [`on_own_thread`](crate::thread::on_own_thread).
#[must_use]
pub fn run(seed: u64) -> Vec<String> {
    let plan = plan(seed);
    scenario::play(&plan, |world, healing| {
        let clock = world.client(0).clock;
        let began = clock.now().saturating_sub(world.safety_elapsed());
        let caller = |host| Caller {
            host,
            client: world.pinned_client(0, host, CALL_LIMIT),
            clock: clock.clone(),
            cuts: plan.faults.iter().map(|it| began + it.at).collect(),
            healing: healing.clone(),
        };
        let callers = Vec::from_iter((0..plan.nodes).map(Host).map(caller));
        async move {
            try_join_all(callers.into_iter().map(Caller::work))
                .await
                .map(drop)
        }
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_cut_link_stops_no_client_for_long() {
        assert_eq!(crate::scenario::violations(super::run, 1), [""; 0]);
    }
}
