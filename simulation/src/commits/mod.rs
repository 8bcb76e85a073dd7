//! Transactions across partitions (ADR 0064), with rivals and faults that are aimed at the steps of their commit.
//!
//! What must hold: each episode is strictly serializable, with its plain calls, tags, exports and backups. Locks and
//! decisions follow the rules of `locks.rs`. In the end none remains, a transaction commits, and all replicas are equal.

mod calls;
mod cases;
mod episode;
mod locks;
mod model;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use engram_client::Client;
use engram_serializability::SCOPED_SPACE as SPACE;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use self::calls::Caller;
use self::cases::{AIMED, Case, Harm, Lane, READERS, choose};
use self::locks::LockWatcher;
use self::model::Op;
use crate::plan::{Host, Plan, SpacePlan};
use crate::swarm;
use crate::world::{ClientContext, World};

const DRAWN_EPISODES: usize = 2;
const TICK: Duration = Duration::from_millis(5);
const CALL_LIMIT: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_secs(1);
const FINISH_LIMIT: Duration = Duration::from_secs(30);

/// Whether a client's work has succeeded, once it has ended.
type Pending = Arc<OnceLock<bool>>;

struct Run {
    world: World,
    context: ClientContext,
    /// A client for each node, which asks no other.
    pinned: Vec<Client>,
    locks: LockWatcher,
    episodes: usize,
}

/// The seed of this number among those that begin with the case for a planted bug, if it has one.
#[must_use]
pub fn aimed_seed(bug: &str, number: u64) -> Option<u64> {
    let case = AIMED.iter().position(|it| it.bugs.contains(&bug))?;
    Some(number * AIMED.len() as u64 + case as u64)
}

fn plan(seed: u64, cases: &[Case], rng: &mut StdRng) -> Plan {
    let has = |harm| cases.iter().any(|it| it.harm == harm);
    let mut plan = Plan {
        // With a fourth node, some views are on other nodes.
        nodes: 3 + usize::from(has(Harm::Move) || rng.random_bool(0.2)),
        tick: TICK,
        spaces: vec![SpacePlan {
            name: SPACE.to_owned(),
            partitions: 2 + u32::from(!has(Harm::Split) && rng.random_bool(0.2)),
            replicas: 3,
            grows: false,
            dimension: rng.random_range(2..=3),
        }],
        clock_offsets: (0..4).map(|_| rng.random_range(-100..=100)).collect(),
        faults: Vec::new(),
        workloads: Vec::new(),
        ..swarm::plan(seed)
    };
    (plan.network.delay_min, plan.network.delay_max) = (TICK, TICK * rng.random_range(2..=3));
    plan.options.replace_after = 10 * FINISH_LIMIT;
    if matches!(cases[0].harm, Harm::Crash(_) | Harm::Move) {
        // The replica then gets its locks from a snapshot.
        (plan.options.snapshot_every, plan.options.keep) = (5, 1);
        plan.options.small_snapshot = u64::MAX;
    }
    plan
}

impl Run {
    fn new(plan: &Plan) -> Result<Self, String> {
        let mut world = World::new(plan);
        world.start().map_err(|error| error.to_string())?;
        Ok(Self {
            context: world.client_with(0, 0, |it| it.deadline(CALL_LIMIT)),
            pinned: (0..world.nodes())
                .map(|it| world.pinned_client(0, Host(it), CALL_LIMIT))
                .collect(),
            world,
            locks: LockWatcher::default(),
            episodes: 0,
        })
    }

    /// Steps the world, and returns whether the condition came true in time.
    fn until(&mut self, limit: Duration, is_met: impl Fn(&Self) -> bool) -> Result<bool, String> {
        let ends = self.world.now() + limit;
        while !is_met(self) {
            if self.world.now() >= ends {
                return Ok(false);
            }
            self.world.step();
            self.locks.look(&self.world)?;
            if let Some(panic) = self.world.panics().first() {
                return Err(panic.clone());
            }
        }
        Ok(true)
    }

    fn pause(&mut self, length: Duration) -> Result<(), String> {
        self.until(length, |_| false).map(drop)
    }

    fn require(&mut self, complaint: &str, is_met: impl Fn(&Self) -> bool) -> Result<(), String> {
        let is_met = self.until(FINISH_LIMIT, is_met)?;
        is_met.then_some(()).ok_or_else(|| complaint.to_owned())
    }

    fn start(&mut self, work: impl Future<Output = bool> + Send + 'static) -> Pending {
        let (pending, work) = (Pending::default(), Box::pin(work));
        let result = Arc::clone(&pending);
        self.world.spawn_client(0, async move {
            let _first = result.set(work.await);
        });
        pending
    }

    fn finish(
        &mut self,
        work: impl Future<Output = bool> + Send + 'static,
    ) -> Result<bool, String> {
        let pending = self.start(work);
        self.require("a call does not end", |_| pending.get().is_some())?;
        Ok(pending.get() == Some(&true))
    }

    /// Repeats the work until it succeeds.
    fn insist<F>(&mut self, complaint: &str, work: impl Fn() -> F) -> Result<(), String>
    where
        F: Future<Output = bool> + Send + 'static,
    {
        let ends = self.world.now() + FINISH_LIMIT;
        while !self.finish(work())? {
            if self.world.now() >= ends {
                return Err(complaint.to_owned());
            }
            self.pause(RETRY_PAUSE)?;
        }
        Ok(())
    }

    /// One race of the list workload, which goes on beside the next episode. Returns the check of its history.
    fn race_for_lists(&mut self) -> impl FnOnce(&mut Self) -> Result<(), String> + use<> {
        let lists = crate::transactions::Shared::default();
        let racers = lists.lock().workload.race(&mut self.context.rng);
        for racer in racers {
            let host = self.context.rng.random_range(0..self.pinned.len());
            let (client, lists) = (self.pinned[host].clone(), Arc::clone(&lists));
            self.start(async move { crate::transactions::attempt(&client, racer, &lists).await });
        }
        move |run: &mut Self| {
            let (client, audits) = (
                run.context.client.clone(),
                engram_serializability::audits(&lists.lock().history),
            );
            for audit in audits {
                run.insist("the lists cannot be read", || {
                    let (client, audit, lists) =
                        (client.clone(), audit.clone(), Arc::clone(&lists));
                    async move { crate::transactions::attempt(&client, audit, &lists).await }
                })?;
            }
            let history = &lists.lock().history;
            let violation = engram_serializability::check(history).violations.pop();
            violation.map_or(Ok(()), |it| Err(format!("{}: {history:?}", it.message)))
        }
    }

    fn disable_history(&mut self) -> Result<(), String> {
        let space = self.context.client.space(SPACE);
        self.insist("history stays on", || {
            let space = space.clone();
            async move { Box::pin(space.set_retention(0)).await.is_ok() }
        })?;
        self.pause(2 * RETRY_PAUSE)
    }

    fn settle(&mut self) -> Result<(), String> {
        self.world.heal();
        self.require("a split does not end", |it| {
            it.world
                .observe_splits()
                .iter()
                .all(|it| it.partitions == it.agreed)
        })?;
        let caller = self.next_caller(false);
        let writes = Lane::Transaction(&[Op::Derive(0, 1), Op::Derive(1, 0)]);
        self.insist("after the faults, nothing commits", || {
            caller
                .clone()
                .run(writes, tokio::sync::oneshot::channel().1)
        })?;
        self.require("after the faults, a lock or a decision remains", |it| {
            !it.world
                .open_replicas()
                .iter()
                .any(|it| it.has_transactions())
        })?;
        self.insist("after the faults, replicas differ", || {
            let client = caller.client.clone();
            async move {
                Box::pin(client.verify(SPACE, true))
                    .await
                    .is_ok_and(|it| it.equal)
            }
        })
    }

    /// A client with new cells and an empty history.
    fn next_caller(&mut self, is_scoped: bool) -> Caller {
        self.episodes += 1;
        Caller {
            client: self.context.client.clone(),
            seams: self.context.seams.clone(),
            label: format!("cell{}", self.episodes),
            is_scoped,
            is_mirrored: false,
            history: Arc::default(),
        }
    }
}

fn play(seed: u64) -> Result<(), String> {
    let rng = &mut StdRng::seed_from_u64(seed);
    let mut cases = vec![AIMED[seed as usize % AIMED.len()]];
    cases.extend((0..DRAWN_EPISODES).map(|_| cases::draw(rng)));
    let mut run = Run::new(&plan(seed, &cases, rng))?;
    if cases[0].must_conflict {
        // Only then does a record come and go without a trace in the digests.
        run.disable_history()?;
    }
    run.play(&cases[0], None)?;
    // Some lists are in scopes, beside which no directory is filled.
    let (listed, others): (Vec<&Case>, _) = cases[1..].iter().partition(|it| it.is_listed);
    for case in listed {
        run.play(case, Some(choose(rng, READERS)))?;
    }
    let check_lists = run.race_for_lists();
    for case in others {
        run.play(case, Some(choose(rng, READERS)))?;
    }
    check_lists(&mut run)?;
    run.settle()?;
    tracing::info!(faults = ?run.world.faults(), prepared = run.locks.prepared.len(), trace = run.world.trace());
    Ok(())
}

/// Returns the first violation. To be called inside [`on_own_thread`](crate::thread::on_own_thread).
#[must_use]
pub fn run(seed: u64) -> Vec<String> {
    Vec::from_iter(play(seed).err())
}
