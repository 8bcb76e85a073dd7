//! The log commands of a split (ADR 0029), and how slots are divided. Field and variant order is
//! their format.
//!
//! A *parent* is copied into its *children* while it serves, and is sealed only for the last changes.
//! Every command names its attempt, so one of an abandoned attempt changes nothing.

use serde::{Deserialize, Serialize};

use crate::model::{ClientId, PartitionId, Sequence, SlotRange, SpaceConfig};
use crate::storage::Family;

/// What a partition does while a split concerns it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SplitStage {
    #[default]
    Serving,
    /// A parent that answers reads and refuses all changes.
    Sealed,
    /// A parent whose children are complete. It answers nothing, for ever.
    Retired,
    /// A child that takes records and answers nothing.
    Filling,
}

/// How far a partition is in its latest attempt.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SplitState {
    pub attempt: u64,
    pub stage: SplitStage,
    /// Pages that a child has taken.
    pub pages: u64,
}

/// Each can be applied again without harm. None takes a sequence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SplitCommand {
    /// The first command of a child.
    Create {
        config: SpaceConfig,
        slots: SlotRange,
    },
    /// Starts this attempt at a parent, or by default the next one. A sealed parent serves again.
    Begin {
        attempt: Option<u64>,
    },
    Seal {
        attempt: u64,
    },
    /// In the root of a family, this decides the split.
    Retire {
        attempt: u64,
    },
    /// Empties a child.
    Reset {
        attempt: u64,
    },
    /// Pages count from 0, so that a late copy of one cannot overwrite newer records.
    Fill {
        attempt: u64,
        page: u64,
        records: Vec<CopiedRecord>,
    },
    /// The child has all records, and serves from now on.
    Open {
        attempt: u64,
        origin: SplitOrigin,
        /// In a branch: the child that it is forked from.
        forked_from: Option<PartitionId>,
    },
}

/// A record of a parent, or its deletion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiedRecord {
    pub family: Family,
    /// Its key behind the partition's id.
    pub name: Vec<u8>,
    pub value: Option<Vec<u8>>,
}

/// What a child continues from its sealed parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SplitOrigin {
    pub sequence: Sequence,
    pub log_hash: [u8; 32],
    pub next_vector: u64,
    pub dropped_client: Option<ClientId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SplitOutcome {
    /// What a split command asked for holds.
    Done(SplitState),
    /// The split command does not fit the partition's state, and changed nothing.
    Outdated(SplitState),
    /// Any other command, at a partition that does not serve. Nothing was applied or recorded.
    NotServing,
}

impl SplitState {
    /// The state after a command; `None` if the command is outdated.
    #[must_use]
    pub fn after(self, command: &SplitCommand) -> Option<Self> {
        use SplitStage::{Filling, Retired, Sealed, Serving};
        let staged = |stage| Self { stage, ..self };
        let new = |attempt, stage| Self {
            attempt,
            stage,
            pages: 0,
        };
        match (command, self.stage) {
            (SplitCommand::Begin { attempt }, Serving | Sealed) => {
                match attempt.unwrap_or(self.attempt + 1) {
                    attempt if attempt > self.attempt => Some(new(attempt, Serving)),
                    attempt => (attempt == self.attempt).then_some(self),
                }
            }
            (SplitCommand::Reset { attempt }, Serving | Filling) if *attempt > self.attempt => {
                Some(new(*attempt, Filling))
            }
            _ if command.attempt() != Some(self.attempt) => None,
            (SplitCommand::Seal { .. }, Serving | Sealed) => Some(staged(Sealed)),
            (SplitCommand::Retire { .. }, Sealed | Retired) => Some(staged(Retired)),
            (SplitCommand::Reset { .. }, Filling) => Some(self),
            (SplitCommand::Fill { page, .. }, Filling) if *page <= self.pages => Some(Self {
                pages: self.pages.max(page + 1),
                ..self
            }),
            (SplitCommand::Open { .. }, Filling | Serving) => Some(staged(Serving)),
            _ => None,
        }
    }
}

impl SplitCommand {
    fn attempt(&self) -> Option<u64> {
        match self {
            Self::Create { .. } => None,
            Self::Begin { attempt } => *attempt,
            Self::Seal { attempt }
            | Self::Retire { attempt }
            | Self::Reset { attempt }
            | Self::Fill { attempt, .. }
            | Self::Open { attempt, .. } => Some(*attempt),
        }
    }
}

/// Divides ranges into `wanted` in all, so that the widest is as narrow as it can be. A range that
/// stays whole is its own only part. There must be at least `wanted` slots.
#[must_use]
pub fn divide(ranges: &[SlotRange], wanted: usize) -> Vec<Vec<SlotRange>> {
    let width = |range: &SlotRange| u32::from(range.end - range.start);
    let mut counts = vec![1_u32; ranges.len()];
    for _ in ranges.len()..wanted {
        let places = (0..ranges.len()).rev();
        if let Some(widest) = places.max_by_key(|at| width(&ranges[*at]).div_ceil(counts[*at])) {
            counts[widest] += 1;
        }
    }
    let parts = |(range, count): (&SlotRange, u32)| {
        let cut = |part: u32| range.start + (part * width(range) / count) as u16;
        Vec::from_iter((0..count).map(|part| SlotRange {
            start: cut(part),
            end: cut(part + 1),
        }))
    };
    ranges.iter().zip(counts).map(parts).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn division_keeps_the_borders_and_evens_out_the_widths() {
        assert_eq!(divide(&[SlotRange::ALL], 8), [SlotRange::split_evenly(8)]);
        for (before, wanted) in [(1, 1), (2, 3), (3, 8), (7, 256)] {
            let ranges = SlotRange::split_evenly(before);
            let parts = divide(&ranges, wanted);
            for (range, parts) in ranges.iter().zip(&parts) {
                assert_eq!(parts[0].start, range.start);
                assert_eq!(parts[parts.len() - 1].end, range.end);
                assert!(parts.windows(2).all(|pair| pair[0].end == pair[1].start));
            }
            let counts = Vec::from_iter(parts.iter().map(Vec::len));
            assert_eq!(counts.iter().sum::<usize>(), wanted);
            assert!(counts.iter().all(|count| count.abs_diff(counts[0]) <= 1));
        }
    }

    #[test]
    fn an_abandoned_attempt_cannot_decide_the_split() {
        let step = |state: SplitState, command| state.after(&command);
        let first = step(SplitState::default(), SplitCommand::Begin { attempt: None }).unwrap();
        let sealed = step(first, SplitCommand::Seal { attempt: 1 }).unwrap();
        let second = step(sealed, SplitCommand::Begin { attempt: None }).unwrap();
        assert_eq!((second.attempt, second.stage), (2, SplitStage::Serving));
        assert_eq!(step(second, SplitCommand::Retire { attempt: 1 }), None);
        assert_eq!(step(second, SplitCommand::Retire { attempt: 2 }), None);
        let retired = step(sealed, SplitCommand::Retire { attempt: 1 }).unwrap();
        assert_eq!(step(retired, SplitCommand::Begin { attempt: None }), None);
    }

    #[test]
    fn a_child_that_serves_is_not_emptied_by_a_late_command() {
        let reset = SplitCommand::Reset { attempt: 3 };
        let filling = SplitState::default().after(&reset).unwrap();
        let page = |page| SplitCommand::Fill {
            attempt: 3,
            page,
            records: Vec::new(),
        };
        assert_eq!(filling.after(&page(1)), None);
        let one = filling.after(&page(0)).unwrap();
        assert_eq!(one.after(&page(0)), Some(one));
        let serving = SplitState {
            stage: SplitStage::Serving,
            ..one
        };
        assert_eq!(serving.after(&reset), None);
        assert_eq!(serving.after(&page(1)), None);
    }
}
