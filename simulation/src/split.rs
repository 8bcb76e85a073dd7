//! Splits of spaces (ADR 0029): which a seed has, and how its history reads afterwards.
//!
//! A child continues the sequence of its parent, so a position in a parent is the same position in each
//! child. [`Lineage`] restates all answers for the partitions that exist at the end. The judges then
//! hold a memory to one order across its splits, without knowing of them.

use std::collections::BTreeMap;
use std::time::Duration;

use engram_cluster::control::ClusterMap;
use engram_core::split::SplitStage;
use engram_core::types::{MemoryId, SlotRange};
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use crate::history::{Op, Outcome, Positions, Record};
use crate::plan::{Fault, FaultEvent, Plan, WorkloadKind};
use crate::revision::HistoryCall;

/// Share of the seeds with splits.
const SEEDS: f64 = 0.2;
/// In them, the share of the spaces that are split, and of those that are split twice.
const SPACES: f64 = 0.7;
const TWICE: f64 = 0.3;
/// Share of the splits with an ambush.
const AMBUSHED: f64 = 0.75;
/// Their judges name partitions, or their clients make spaces of their own.
const NEVER_SPLIT: [WorkloadKind; 3] = [
    WorkloadKind::Backup,
    WorkloadKind::Load,
    WorkloadKind::Spaces,
];

/// An operator asks for more partitions, and asks again until the cluster accepts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Split {
    pub space: String,
    pub partitions: u32,
    pub ambush: Option<Ambush>,
}

/// Harms the first node that has a replica in this stage. Faults at drawn times seldom meet a seal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ambush {
    pub stage: SplitStage,
    /// Whether that replica leads its group, or follows.
    pub leads: bool,
    pub harm: Harm,
    pub length: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harm {
    Crash,
    Pause,
    SlowDisk,
    /// From all other nodes. Clients still reach it.
    Cut,
    /// It hears nothing from the leader of the control group, so its map stays old.
    OldMap,
}

pub(crate) fn add_splits(rng: &mut StdRng, plan: &mut Plan) {
    if !rng.random_bool(SEEDS) {
        return;
    }
    let may_split = |name: &str| NEVER_SPLIT.iter().all(|kind| kind.name() != name);
    for space in plan.spaces.iter().filter(|space| may_split(&space.name)) {
        if !rng.random_bool(SPACES) {
            continue;
        }
        let (mut at, mut partitions) = (4_000, space.partitions);
        for latest in [40_000, 55_000] {
            at = rng.random_range(at..=latest);
            partitions += rng.random_range(1..=2);
            let fault = Fault::Split(Split {
                space: space.name.clone(),
                partitions,
                ambush: rng.random_bool(AMBUSHED).then(|| draw_ambush(rng)),
            });
            let at = Duration::from_millis(at);
            plan.faults.push(FaultEvent { at, fault });
            if !rng.random_bool(TWICE) {
                break;
            }
        }
    }
    plan.faults.sort_by_key(|event| event.at);
}

pub(crate) fn draw_ambush(rng: &mut StdRng) -> Ambush {
    use Harm::{Crash, Cut, OldMap, Pause, SlowDisk};
    let stages = [SplitStage::Filling, SplitStage::Sealed, SplitStage::Retired];
    let harms = [Crash, Crash, Pause, SlowDisk, Cut, OldMap, OldMap];
    Ambush {
        stage: *stages.choose(rng).unwrap_or(&SplitStage::Sealed),
        leads: rng.random_bool(0.5),
        harm: *harms.choose(rng).unwrap_or(&Crash),
        length: Duration::from_millis(rng.random_range(500..=8_000)),
    }
}

/// What has become of the partitions that splits have replaced.
#[derive(Clone, Debug, Default)]
pub struct Lineage {
    /// The partitions that have the slots of each replaced one now.
    heirs: BTreeMap<u64, Vec<u64>>,
    /// The slots of all partitions of the spaces that were split.
    slots: BTreeMap<u64, SlotRange>,
}

impl Lineage {
    #[must_use]
    pub fn of(map: &ClusterMap) -> Self {
        let mut lineage = Self::default();
        for (space, parent) in map.all_replaced() {
            let heirs = space.partitions_within(parent.slots).map(|it| it.id.0);
            lineage.heirs.insert(parent.id.0, heirs.collect());
            let slots = space.partitions.iter().map(|it| (it.id.0, it.slots));
            lineage.slots.extend(slots);
        }
        lineage
    }

    /// The partitions that stand for this one at the end: itself, unless it was split.
    #[must_use]
    pub fn heirs(&self, partition: u64) -> Vec<u64> {
        let heirs = self.heirs.get(&partition).cloned();
        heirs.unwrap_or_else(|| vec![partition])
    }

    /// Names today's partitions in an answer; in one about a single memory, only the one that has it.
    pub fn restate(&self, record: &mut Record) {
        let Outcome::Acked { positions, .. } = &mut record.outcome else {
            return;
        };
        let home = subject(&record.op).and_then(|id| MemoryId::new(id).ok());
        let concerns = |heir: &u64| {
            let both = self.slots.get(heir).zip(home.as_ref());
            both.is_none_or(|(slots, home)| slots.contains(home.hash_slot()))
        };
        let mut restated = Positions::new();
        for (partition, sequence) in &*positions {
            for heir in self.heirs(*partition).into_iter().filter(concerns) {
                let known = restated.entry(heir).or_default();
                *known = (*known).max(*sequence);
            }
        }
        *positions = restated;
    }
}

/// The memory whose partition alone takes an operation.
fn subject(op: &Op) -> Option<&str> {
    match op {
        Op::Remember { id, .. }
        | Op::Get { id, .. }
        | Op::Forget { id, .. }
        | Op::History(HistoryCall::Remember { id, .. } | HistoryCall::Forget(id)) => Some(id),
        Op::Contribute { edge, .. }
        | Op::Dissociate { edge, .. }
        | Op::History(HistoryCall::Observe(edge, _)) => Some(&edge.from),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Answer, build};

    fn restated(lineage: &Lineage, op: Op) -> Positions {
        let mut record = build::acked(1, (1, 2), op, Answer::Written { version: 9 }, 9);
        lineage.restate(&mut record);
        record.positions().cloned().unwrap()
    }

    #[test]
    fn a_position_in_a_parent_counts_in_the_children_that_it_concerns() {
        let halves = SlotRange::split_evenly(2);
        let lineage = Lineage {
            heirs: BTreeMap::from([(1, vec![5, 6])]),
            slots: BTreeMap::from([(5, halves[0]), (6, halves[1])]),
        };
        let is_first = halves[0].contains(MemoryId::new("a").unwrap().hash_slot());
        let home = if is_first { 5 } else { 6 };
        let write = build::write("a", "value");
        assert_eq!(restated(&lineage, write.clone()), [(home, 9)].into());
        assert_eq!(restated(&lineage, Op::Export), [(5, 9), (6, 9)].into());
        assert_eq!(restated(&Lineage::default(), write), [(1, 9)].into());
    }
}
