//! Cutting logs behind a new snapshot: those of purged partitions, and those of the parents of splits.

use std::time::Duration;

use engram_core::command::PartitionCommand;
use engram_core::types::{GroupId, PartitionId};
use engram_proto::convert::encode_group_command;

use super::{Purging, RENEW_WAIT};
use crate::consensus::{Compaction, LogMoment};

/// How long cutting a log may take. Raft forgets to delete entries that it meant to delete while
/// it led and replicated them; a newer snapshot reminds it.
const CUT_WAIT: Duration = Duration::from_secs(5);

/// A log that is being cut.
#[derive(Clone, Copy, Default)]
pub(super) struct Cut {
    /// What it held at first.
    moment: Option<LogMoment>,
    /// Since when the snapshot is there.
    cutting_since: Option<Duration>,
    /// The present snapshot will do if it has all that was applied.
    takes_any_snapshot: bool,
}

impl Cut {
    /// For a partition that is gone. No snapshot after its drop has it, so the group needs no further entry, which
    /// nobody might propose.
    pub fn after_drop() -> Self {
        Self {
            takes_any_snapshot: true,
            ..Self::default()
        }
    }
}

/// The log of a partition that a split has replaced and dropped.
#[derive(Clone, Copy)]
pub(super) enum FormerLog {
    Cutting(Cut),
    /// No snapshot can be made before the group has another entry.
    Idle(Cut),
    Done,
}

impl Purging {
    /// Brings the log and the snapshot of a group one step further from what they held at the first call.
    pub(super) async fn cut(&self, group: GroupId, cut: &mut Cut) -> Option<Compaction> {
        // Also before the first call: that snapshot may show an older state.
        if self.consensus.builds_snapshot(group) {
            return Some(Compaction::UnderWay);
        }
        if cut.moment.is_none() {
            let moment = self.consensus.stored_moment(group).await?;
            cut.moment = Some(match cut.takes_any_snapshot {
                true => moment.with_any_snapshot(),
                false => moment,
            });
        }
        let compaction = self.consensus.compact(group, cut.moment?).await;
        let now = self.seams.clock.monotonic();
        if compaction == Some(Compaction::Cutting)
            && now.saturating_sub(*cut.cutting_since.get_or_insert(now)) >= CUT_WAIT
        {
            *cut = Cut::default();
        }
        compaction
    }

    /// A split leaves the entries of its parent in a group that other spaces share. No later purge
    /// would reach them there.
    pub(super) async fn compact_former_logs(&mut self) {
        let map = self.router.map();
        for (_, place) in map.all_replaced() {
            let (id, group) = (place.id, place.group);
            if self.replicas.group_of(id).is_some() || self.consensus.log_moment(group).is_none() {
                self.former.remove(&id);
                continue;
            }
            let mut cut = match self.former.get(&id) {
                Some(FormerLog::Done) => continue,
                Some(FormerLog::Cutting(cut) | FormerLog::Idle(cut)) => *cut,
                None => Cut::after_drop(),
            };
            let log = match self.cut(group, &mut cut).await {
                Some(Compaction::Done) if self.consensus.clear_leftovers(group).await => {
                    self.replicas.cleared().note_removal();
                    FormerLog::Done
                }
                Some(Compaction::WantsEntry) => {
                    if !map.draining().any(|it| it.id == id) {
                        self.drop_again(group, id).await;
                    }
                    FormerLog::Idle(cut)
                }
                _ => FormerLog::Cutting(cut),
            };
            self.former.insert(id, log);
        }
    }

    /// Gives a group that this node leads an entry which changes nothing any more.
    pub(super) async fn drop_again(&self, group: GroupId, id: PartitionId) {
        if self.router.here().leads(group) {
            let release = self.router.map().entry_release();
            let entry = encode_group_command(release, id, &PartitionCommand::Drop);
            drop(self.consensus.propose(group, entry, RENEW_WAIT).await);
        }
    }

    /// Whether this node still has the records or the log of a partition that a split replaced with `id`.
    pub(super) async fn holds_ancestor(&self, id: PartitionId) -> bool {
        let map = self.router.map();
        let Some((space, place)) = map.partition(id) else {
            return false;
        };
        let ancestors = space.lineage(place).skip(1);
        for (_, ancestor) in Vec::from_iter(ancestors.filter_map(|id| map.replaced(id))) {
            match self.former.get(&ancestor.id) {
                Some(FormerLog::Done) => {}
                // The node does not host that group, or not any more.
                None if !map.hosts(ancestor.group).contains(&self.router.local())
                    && self.consensus.log_moment(ancestor.group).is_none() => {}
                None | Some(FormerLog::Cutting(_)) => return true,
                // Its leader may be done, and then proposes nothing.
                Some(FormerLog::Idle(_)) => {
                    let others = self.replicas.by_group().remove(&ancestor.group);
                    if let Some(other) = others.and_then(|mut it| it.pop_first()) {
                        self.renew(other).await;
                    }
                    return true;
                }
            }
        }
        false
    }
}
