//! What a repair found and what it loses.

use engram_core::types::{GroupId, PartitionId};

/// The result of planning a repair.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Report {
    /// The damage, one sentence each.
    pub findings: Vec<String>,
    pub groups: Vec<GroupReport>,
    /// The damage reaches the end of the write-ahead log, so [`GroupReport::lost_entries`] may miss the
    /// newest acknowledged writes.
    pub is_tail_lost: bool,
}

impl Report {
    #[must_use]
    pub fn needs_repair(&self) -> bool {
        !self.findings.is_empty()
    }

    /// Whether entries of a partition may be gone for good, and with them one part or the decision of a transaction.
    #[must_use]
    pub fn may_split_transactions(&self) -> bool {
        self.groups_with_losses().next().is_some()
    }

    /// The groups of partitions whose entries may be gone for good.
    pub(super) fn groups_with_losses(&self) -> impl Iterator<Item = GroupId> {
        let losing = self.groups.iter().filter(|it| {
            let loses =
                self.is_tail_lost || it.lost_entries > 0 || it.outcome != Outcome::Continues;
            loses && it.group != GroupId::CONTROL && !it.outcome.is_restored()
        });
        losing.map(|it| it.group)
    }
}

/// What becomes of one Raft group's replica.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GroupReport {
    pub group: GroupId,
    /// The group's partitions, each with the name of its space.
    pub partitions: Vec<(String, PartitionId)>,
    /// Index of the last log entry that is kept.
    pub kept_index: Option<u64>,
    /// Log entries after `kept_index` that are known to have existed. Unreadable bytes may have held more.
    pub lost_entries: u64,
    pub outcome: Outcome,
}

/// What a repair does with a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Other voters exist. The replica keeps its valid log and does not vote until it has caught up.
    Fenced,
    /// As `Fenced`, but the replica starts empty.
    Reset,
    /// This is the only voter. The group continues from the last entry that is kept.
    Continues,
    /// This is the only voter, and records are missing or do not match their digests.
    Incomplete,
    /// This is the only voter, and the group's creation is lost.
    Removed,
}

impl Outcome {
    /// Whether other replicas restore what this one lost.
    #[must_use]
    pub fn is_restored(self) -> bool {
        matches!(self, Self::Fenced | Self::Reset)
    }

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Fenced => "fenced",
            Self::Reset => "reset",
            Self::Continues => "continues",
            Self::Incomplete => "incomplete",
            Self::Removed => "removed",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_loss_that_no_replica_restores_can_split_a_transaction() {
        for (outcome, lost_entries, is_tail_lost, splits) in [
            (Outcome::Continues, 1, false, true),
            (Outcome::Continues, 0, true, true),
            (Outcome::Continues, 0, false, false),
            (Outcome::Fenced, 1, true, false),
        ] {
            let group = GroupReport {
                group: GroupId(5),
                partitions: Vec::new(),
                kept_index: None,
                lost_entries,
                outcome,
            };
            let report = Report {
                findings: Vec::new(),
                groups: vec![group],
                is_tail_lost,
            };
            assert_eq!(report.may_split_transactions(), splits, "{report:?}");
        }
    }
}
