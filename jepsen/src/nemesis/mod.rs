//! Nemeses: each injects one kind of fault again and again, undoes it, and proves that it took effect.

mod backup;
mod bit_flip;
mod clock;
mod corrupt;
mod delay;
mod disk_full;
mod drain;
mod fsync_failure;
mod join;
mod kill;
mod loss;
mod moves;
mod partition;
mod pause;
mod power_cut;
mod restart;
mod scaling;
mod split;

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use futures::future::LocalBoxFuture;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::events::{Actor, Event, Kind};
use crate::workload::AVAILABILITY;

pub use self::bit_flip::BIT_FLIP;
pub use self::corrupt::CORRUPT;

pub const ALL: &[Nemesis] = &[
    kill::KILL,
    kill::KILL_ALL,
    kill::KILL_LAST,
    pause::PAUSE,
    restart::RESTART,
    partition::HALVES,
    partition::ONE,
    partition::ONE_WAY,
    partition::BRIDGE,
    partition::FLAPPING,
    delay::DELAY,
    loss::LOSS,
    disk_full::DISK_FULL,
    power_cut::LOST_WRITES,
    power_cut::TORN_WRITES,
    fsync_failure::FSYNC_FAILURE,
    BIT_FLIP,
    CORRUPT,
    clock::CLOCK,
    join::JOIN,
    moves::MOVE,
    split::SPLIT,
    scaling::AUTO_SPLIT,
    scaling::READ_REPLICAS,
    drain::DRAIN,
    backup::BACKUP,
];

/// The combinations that `--nemesis all` includes.
pub const COMBINATIONS: &[&str] = &[
    "kill+partition-halves+clock",
    "lost-writes+partition-one",
    "move+kill+loss",
    "split+kill",
    "auto-split+kill",
    "read-replicas+kill+partition-one",
];

/// Typical length of a fault. It is longer than an election, and shorter in short runs.
const UNIT_MAX: Duration = Duration::from_secs(4);
/// The same under the workload `availability`, whose limits a fault has to outlast.
const TIMED_UNIT: Duration = Duration::from_secs(9);

/// What a nemesis changes. Two of one layer would undo each other's faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layer {
    Processes,
    Network,
    Clock,
    Administration,
}

/// What a nemesis needs before the run. If the machine lacks it, the run is skipped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    Shim,
    Delay,
    SpareNode,
}

/// What shows that a fault took effect; `None` if nothing does.
pub type Proof = Option<String>;

pub struct Nemesis {
    pub name: &'static str,
    pub summary: &'static str,
    pub layer: Layer,
    pub needs: &'static [Need],
    /// Calls [`Context::begin`], injects one fault, and undoes it.
    pub inject: for<'a> fn(&'a Context<'a>) -> LocalBoxFuture<'a, Result<Proof>>,
}

/// Parses `none`, a name, or names joined by `+`.
pub fn parse(combination: &str) -> Result<Vec<&'static Nemesis>> {
    let mut found: Vec<&Nemesis> = Vec::new();
    for name in combination.split('+').filter(|name| *name != "none") {
        let nemesis = ALL.iter().find(|it| it.name == name);
        let nemesis = nemesis
            .with_context(|| format!("no nemesis is called {name:?}; see `engram-jepsen list`"))?;
        ensure!(
            found.iter().all(|it| it.layer != nemesis.layer),
            "{combination} has two nemeses of the layer {:?}; separate them with a comma",
            nemesis.layer
        );
        found.push(nemesis);
    }
    Ok(found)
}

impl Nemesis {
    /// Alternates quiet periods and faults until `end`, and finishes with a quiet period.
    pub async fn run(&self, cluster: &Cluster, end: Duration) -> Result<()> {
        let context = Context::new(self, cluster);
        context.rest().await;
        loop {
            let injected = (self.inject)(&context).await;
            if context.has_begun.take() {
                let proof = injected.as_ref().ok().and_then(Option::as_ref);
                context.record("stop", json!({"nemesis": self.name, "proof": proof}));
            }
            injected?;
            context.round.set(context.round.get() + 1);
            context.rest().await;
            if cluster.recorder.elapsed() + context.unit > end {
                return Ok(());
            }
        }
    }
}

/// What a nemesis works with.
pub struct Context<'a> {
    pub cluster: &'a Cluster,
    pub unit: Duration,
    name: &'static str,
    rng: RefCell<StdRng>,
    round: Cell<usize>,
    has_begun: Cell<bool>,
}

impl<'a> Context<'a> {
    fn new(nemesis: &Nemesis, cluster: &'a Cluster) -> Self {
        let settings = &cluster.settings;
        let seed = settings.seed ^ ((nemesis.layer as u64 + 1) << 60);
        Self {
            cluster,
            unit: match settings
                .workloads
                .iter()
                .any(|it| it == AVAILABILITY.name())
            {
                true => TIMED_UNIT,
                false => UNIT_MAX.min(Duration::from_secs(settings.seconds) / 5),
            },
            name: nemesis.name,
            rng: RefCell::new(StdRng::seed_from_u64(seed)),
            round: Cell::new(0),
            has_begun: Cell::new(false),
        }
    }

    fn record(&self, f: &str, value: Value) {
        let event = Event::new(Actor::Nemesis, Kind::Info, f, value);
        self.cluster.recorder.record(event);
    }

    pub fn begin(&self, fault: &str) {
        self.begin_split(fault, &[]);
    }

    /// The nodes in the slots `cut_off` will reach no majority.
    pub fn begin_split(&self, fault: &str, cut_off: &[usize]) {
        self.has_begun.set(true);
        let mut value = json!({"nemesis": self.name, "fault": fault});
        if !cut_off.is_empty() {
            value["cut_off"] = cut_off.iter().map(|slot| slot + 1).collect();
        }
        self.record("start", value);
    }

    /// Number of earlier injections.
    pub fn round(&self) -> usize {
        self.round.get()
    }

    pub fn random(&self, range: Range<u64>) -> u64 {
        self.rng.borrow_mut().random_range(range)
    }

    pub fn choose<'b, T>(&self, items: &'b [T]) -> Option<&'b T> {
        items.get(self.random(0..items.len().max(1) as u64) as usize)
    }

    /// The members in random order.
    pub fn shuffled(&self) -> Vec<usize> {
        let mut members = self.cluster.members();
        members.shuffle(&mut *self.rng.borrow_mut());
        members
    }

    /// Between one node and the largest minority.
    pub fn minority(&self) -> Vec<usize> {
        let mut members = self.shuffled();
        let most = (members.len() as u64 - 1) / 2;
        members.truncate(self.random(1..most + 1) as usize);
        members
    }

    /// One node; each member has its turn.
    pub fn victim(&self) -> usize {
        let members = self.cluster.members();
        let first = self.cluster.settings.seed as usize % members.len();
        members[(first + self.round()) % members.len()]
    }

    /// Lets a fault last.
    pub async fn hold(&self) {
        self.sleep_percent(75..150).await;
    }

    /// Lets the cluster work without a fault.
    pub async fn rest(&self) {
        self.sleep_percent(60..110).await;
    }

    async fn sleep_percent(&self, of_unit: Range<u64>) {
        let duration = self.unit * self.random(of_unit) as u32 / 100;
        self.cluster.sleep(duration).await;
    }
}

/// A proof from a counter.
fn counted<T: Default + PartialOrd + std::fmt::Display>(count: &T, what: &str) -> Proof {
    (*count > T::default()).then(|| format!("{what}: {count}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_nemeses_of_different_layers_combine() {
        for combination in COMBINATIONS {
            assert!(parse(combination).unwrap().len() > 1);
        }
        assert!(parse("none").unwrap().is_empty());
        for wrong in ["kill+pause", "kill+", "kil"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
