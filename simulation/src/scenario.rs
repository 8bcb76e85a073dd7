//! Scenarios: short runs of a whole cluster, each with its own clients and invariant for one protocol.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use engram_client::Error;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::plan::{Fault, FaultEvent, Host, Plan, SpacePlan};
use crate::thread::on_own_thread;
use crate::world::{ClientClock, World};
use crate::{
    algorithms, commits, detaches, detours, documents, following, fragments, imports, keys, pieces,
    quotas, scopes, swarm, transactions,
};

const FAULTS: u32 = 3;
const FAULT_EVERY: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
const RETRIES_MAX: u32 = 200;
const FINISH_LIMIT: Duration = Duration::from_secs(600);

pub struct Scenario {
    pub name: &'static str,
    /// The beginnings of the names of the planted bugs that it must find.
    pub bugs: &'static [&'static str],
    /// Returns the violations of a seed. To be called inside [`on_own_thread`].
    pub run: fn(u64) -> Vec<String>,
}

pub const ALL: &[Scenario] = &[
    Scenario {
        name: "algorithms",
        bugs: &["algorithm-"],
        run: algorithms::run,
    },
    Scenario {
        name: "commits",
        // Its cases name them: `commits::aimed_seed`.
        bugs: &[],
        run: commits::run,
    },
    Scenario {
        name: "copies",
        bugs: &["copy-"],
        run: fragments::run_on_copies,
    },
    Scenario {
        name: "costs",
        bugs: &["get-reads-twice"],
        run: |_| crate::scale::costs::changes_of_get(),
    },
    Scenario {
        name: "detaches",
        bugs: &["incoming-"],
        run: detaches::run,
    },
    Scenario {
        name: "detours",
        bugs: &["detour-"],
        run: detours::run,
    },
    Scenario {
        name: "documents",
        bugs: &["repairs-are-not-resumed"],
        run: documents::run,
    },
    Scenario {
        name: "following",
        bugs: &["following-", "protection-"],
        run: following::run,
    },
    Scenario {
        name: "fragments",
        bugs: &[
            "gather-forgets-reads",
            "mirror-ignores-changes",
            "part-keeps-guessed-counts",
            "removed-ends-exist",
            "stream-sends-unchecked-rows",
        ],
        run: fragments::run,
    },
    Scenario {
        name: "imports",
        bugs: &["load-forgets-", "load-keeps-", "load-merges-"],
        run: imports::run,
    },
    Scenario {
        name: "keys",
        bugs: &["revocation-by-old-map"],
        run: |seed| keys::run(seed).violations,
    },
    Scenario {
        name: "pieces",
        bugs: &["piece-"],
        run: pieces::run,
    },
    Scenario {
        name: "quotas",
        bugs: &["quota-loan-"],
        run: quotas::run,
    },
    Scenario {
        name: "scopes",
        bugs: &["scope-", "confirmation-shared"],
        run: |seed| scopes::run(seed).violations,
    },
    Scenario {
        name: "transactions",
        bugs: &["commit-ignores-lookups", "commit-ignores-versions"],
        run: |seed| transactions::run(seed).violations,
    },
];

/// Runs one seed of a scenario on a thread of its own.
#[must_use]
pub fn violations(run: fn(u64) -> Vec<String>, seed: u64) -> Vec<String> {
    crate::run::warm_up();
    on_own_thread(seed, move || run(seed))
}

pub(crate) fn draw_fault(rng: &mut StdRng, nodes: usize) -> Fault {
    let host = Host(rng.random_range(0..nodes));
    let length = Duration::from_millis(rng.random_range(500..3_000));
    match rng.random_range(0..6) {
        0 => Fault::Pause { host, length },
        1 => Fault::Crash { host, down: length },
        2 => Fault::CrashAtWrite {
            host,
            writes: rng.random_range(1..20),
            after: rng.random(),
            down: length,
        },
        3 => Fault::Reset {
            host,
            times: 10,
            every: length / 10,
        },
        4 => Fault::Transfer {
            choice: rng.random(),
            times: 4,
            every: length / 4,
        },
        _ => Fault::Cut {
            from: vec![host],
            to: (0..nodes).map(Host).filter(|it| *it != host).collect(),
            both: rng.random(),
            length,
        },
    }
}

/// Three nodes with spaces of these names and numbers of partitions.
pub(crate) fn plan(
    seed: u64,
    spaces: &[(&str, u32)],
    draw_fault: fn(&mut StdRng, usize) -> Fault,
) -> Plan {
    let (rng, nodes) = (&mut StdRng::seed_from_u64(seed), 3);
    let fault = |number| FaultEvent {
        at: FAULT_EVERY * number + FAULT_EVERY.mul_f64(rng.random()),
        fault: draw_fault(rng, nodes),
    };
    let space = |&(name, partitions): &(&str, u32)| SpacePlan {
        name: name.to_owned(),
        partitions,
        replicas: 3,
        grows: false,
        dimension: 2,
    };
    Plan {
        nodes,
        safety: FAULT_EVERY * (FAULTS + 1),
        spaces: spaces.iter().map(space).collect(),
        workloads: Vec::new(),
        faults: (0..FAULTS).map(fault).collect(),
        ..swarm::plan(seed)
    }
}

/// Tells a client whether the faults have ended.
#[derive(Clone, Default)]
pub(crate) struct Healing(Arc<AtomicBool>);

impl Healing {
    pub fn has_begun(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// Runs client 0 beside the plan's faults, and on until it ends. Returns its error and the panics of the nodes.
pub(crate) fn play<F>(plan: &Plan, client: impl FnOnce(&mut World, Healing) -> F) -> Vec<String>
where
    F: Future<Output = Result<(), String>> + Send + 'static,
{
    let (mut world, healing) = (World::new(plan), Healing::default());
    if let Err(error) = world.start() {
        return vec![error.to_string()];
    }
    let unfinished = "the client did not finish after the faults".to_owned();
    let error = Arc::new(Mutex::new(Some(unfinished)));
    let (work, noted) = (
        Box::pin(client(&mut world, healing.clone())),
        Arc::clone(&error),
    );
    world.spawn_client(0, async move {
        let result = work.await;
        *noted.lock() = result.err();
    });
    while world.safety_elapsed() < plan.safety {
        world.step();
    }
    world.heal();
    healing.0.store(true, Ordering::Relaxed);
    while world.client_tasks() > 0 && world.safety_elapsed() < plan.safety + FINISH_LIMIT {
        world.step();
    }
    let error = error.lock().take();
    error.into_iter().chain(world.panics().to_vec()).collect()
}

/// Repeats an idempotent call until it is acknowledged.
pub(crate) async fn retry<T, F>(clock: &ClientClock, call: impl Fn() -> F) -> Result<T, String>
where
    F: Future<Output = Result<T, Error>>,
{
    for _ in 0..RETRIES_MAX {
        match Box::pin(call()).await {
            Ok(answer) => return Ok(answer),
            Err(_) => clock.sleep(RETRY_PAUSE).await,
        }
    }
    let last = Box::pin(call()).await;
    last.map_err(|error| format!("a call keeps failing: {error}"))
}
