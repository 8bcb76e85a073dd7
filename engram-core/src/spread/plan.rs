//! What is decided before the first message of a spread: the query, and which node reads which partition.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::packed::{Section, Sections};
use super::parameters::{SpreadParameters, SpreadParametersError};
use super::rules::{NotLinear, check_rules};
use super::wire::{Arrival, QueryId};
use crate::limits;
use crate::planted;
use crate::types::{HashSlot, MemoryHash, NodeId, PartitionId, SlotRange};

/// One attempt of one query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpreadPlan {
    pub query: QueryId,
    pub attempt: u32,
    pub coordinator: NodeId,
    /// In the order of their slots. Messages name a partition by its *place*, its position here.
    pub partitions: Vec<PartitionPlan>,
    pub mode: SpreadMode,
    pub parameters: SpreadParameters,
    /// For the adjacency: the filter as the caller wrote it; empty: none.
    pub filter: String,
    /// For the adjacency: the time at which decay is read.
    pub now_millis: u64,
    /// A participant's copy has only those of its partitions.
    pub seeds: Vec<Seed>,
}

/// A partition, with the slots whose memories it holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionPlan {
    pub partition: PartitionId,
    pub slots: SlotRange,
    /// The node that reads it. Without one, what goes to the partition is missing.
    pub node: Option<NodeId>,
}

/// Activation injected at hop 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seed {
    pub memory: MemoryHash,
    pub slot: HashSlot,
    pub amount: u64,
}

impl Seed {
    pub(super) fn arrival(&self) -> Arrival {
        Arrival {
            target: self.memory,
            amount: self.amount,
            best: None,
        }
    }
}

/// How a spread runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SpreadMode {
    /// Hop by hop, the same bits on every layout.
    #[default]
    Exact,
    /// No node waits for another, and the answer bounds what it lacks.
    Async {
        /// Amounts below it count and do not travel on.
        cut_off: u64,
    },
}

/// Why a plan makes no sense.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    #[error(transparent)]
    Parameters(#[from] SpreadParametersError),
    #[error("partition {0} is listed twice in the plan")]
    PartitionTwice(PartitionId),
    #[error("the partitions do not cover every hash slot exactly once, see slot {slot}")]
    Slots { slot: u16 },
    #[error("node {0} is not a participant of the spread")]
    NotAParticipant(NodeId),
    #[error("a seed belongs to a partition of another node")]
    ForeignSeed,
    #[error("the spread has {actual} seeds; at most {max} are allowed", max = limits::SEEDS_MAX)]
    TooManySeeds { actual: usize },
    #[error(transparent)]
    NotLinear(#[from] NotLinear),
}

impl SpreadPlan {
    /// What a participant checks before it relies on the plan.
    pub(super) fn check(&self) -> Result<(), PlanError> {
        self.parameters.check()?;
        if self.is_async() {
            check_rules(&self.parameters)?;
        }
        if self.seeds.len() > limits::SEEDS_MAX {
            let actual = self.seeds.len();
            return Err(PlanError::TooManySeeds { actual });
        }
        let mut covered = 0;
        for PartitionPlan { slots, .. } in &self.partitions {
            if slots.start != covered || slots.end <= slots.start {
                return Err(PlanError::Slots { slot: covered });
            }
            covered = slots.end;
        }
        match covered == limits::HASH_SLOTS {
            true => Ok(()),
            false => Err(PlanError::Slots { slot: covered }),
        }
    }

    /// Puts the partitions in order, and checks all that a coordinator relies on.
    pub(super) fn checked(mut self) -> Result<Self, PlanError> {
        self.partitions.sort_unstable_by_key(|it| it.slots.start);
        let mut ids = BTreeSet::new();
        if let Some(twice) = self.partitions.iter().find(|it| !ids.insert(it.partition)) {
            return Err(PlanError::PartitionTwice(twice.partition));
        }
        self.check().map(|()| self)
    }

    pub(super) fn is_async(&self) -> bool {
        self.mode != SpreadMode::Exact
    }

    /// The participants.
    pub(super) fn nodes(&self) -> BTreeSet<NodeId> {
        // Collecting would first sort the nodes of all partitions.
        let mut nodes = BTreeSet::new();
        nodes.extend(self.partitions.iter().filter_map(|it| it.node));
        nodes
    }

    /// The node that reads the partition at a place, if there is such a place.
    pub(super) fn node_at(&self, place: usize) -> Option<NodeId> {
        self.partitions.get(place)?.node
    }

    /// The place of the partition that holds a slot.
    #[inline]
    pub(super) fn place(&self, slot: HashSlot) -> usize {
        let after = self.partitions.partition_point(|it| {
            let start = it.slots.start;
            start < slot.0 || start == slot.0 && !planted!("border-slot-misplaced")
        });
        after.saturating_sub(1)
    }

    /// The seeds, as the arrivals of hop 0.
    pub(super) fn seed_sections(&self) -> Vec<Section> {
        let mut sections = Sections::new(self.partitions.len(), 0);
        for seed in &self.seeds {
            let section = sections.to(self.place(seed.slot));
            section.named.push(&seed.arrival());
        }
        sections.finish()
    }
}
