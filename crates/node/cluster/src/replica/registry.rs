//! The partitions of this node, each either open or closed. Nothing here blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use engram_core::partition::Partition;
use engram_core::types::{GroupId, PartitionId};
use parking_lot::RwLock;

use super::summary::Summary;

/// Why a partition is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// For a call or a log entry: it stays open as long as there is room.
    Use,
    /// For a check or a copy: that keeps no partition open.
    Visit,
}

struct Open {
    group: GroupId,
    partition: Arc<Partition>,
    /// The number of its last use on this node; 0 if it was only visited.
    used: AtomicU64,
}

#[derive(Default)]
struct Entries {
    open: BTreeMap<PartitionId, Open>,
    closed: BTreeMap<PartitionId, (GroupId, Arc<Summary>)>,
    /// The closed ones by the time of their next work.
    schedule: BTreeSet<(u64, PartitionId)>,
    /// Groups that are handing over: their partitions take no more changes, even if they open later.
    retired: BTreeSet<GroupId>,
}

impl Entries {
    fn remove(&mut self, id: PartitionId) -> Option<Arc<Partition>> {
        if let Some(at) = self
            .closed
            .remove(&id)
            .and_then(|(_, it)| it.wake.at_millis)
        {
            self.schedule.remove(&(at, id));
        }
        self.open.remove(&id).map(|it| it.partition)
    }

    fn put_closed(&mut self, group: GroupId, id: PartitionId, summary: Summary) {
        self.remove(id);
        self.schedule
            .extend(summary.wake.at_millis.map(|at| (at, id)));
        self.closed.insert(id, (group, Arc::new(summary)));
    }
}

#[derive(Default)]
pub(super) struct Registry {
    entries: RwLock<Entries>,
    uses: AtomicU64,
    /// Partitions that were registered as closed without having been open.
    pub loads: AtomicU64,
}

impl Registry {
    fn note(&self, open: &Open, purpose: Purpose) {
        if purpose == Purpose::Use {
            let number = self.uses.fetch_add(1, Ordering::Relaxed) + 1;
            open.used.store(number, Ordering::Relaxed);
        }
    }

    /// The number of the last use of any partition.
    pub fn uses(&self) -> u64 {
        self.uses.load(Ordering::Relaxed)
    }

    /// The partition if it is open. Otherwise its group if it is closed.
    pub fn find(
        &self,
        id: PartitionId,
        purpose: Purpose,
    ) -> Result<Arc<Partition>, Option<GroupId>> {
        let entries = self.entries.read();
        let open = entries.open.get(&id).inspect(|it| self.note(it, purpose));
        let open = open.map(|it| Arc::clone(&it.partition));
        open.ok_or_else(|| entries.closed.get(&id).map(|(group, _)| *group))
    }

    pub fn group_of(&self, id: PartitionId) -> Option<GroupId> {
        let entries = self.entries.read();
        let closed = || entries.closed.get(&id).map(|(group, _)| *group);
        entries.open.get(&id).map(|it| it.group).or_else(closed)
    }

    /// Of a partition that is closed, and would serve if it were opened.
    pub fn summary(&self, id: PartitionId) -> Option<Arc<Summary>> {
        let entries = self.entries.read();
        let (group, summary) = entries.closed.get(&id)?;
        (!entries.retired.contains(group)).then(|| Arc::clone(summary))
    }

    /// How many are open, and how many closed.
    pub fn counts(&self) -> (usize, usize) {
        let entries = self.entries.read();
        (entries.open.len(), entries.closed.len())
    }

    /// In the order of their ids.
    pub fn open(&self) -> Vec<(GroupId, Arc<Partition>)> {
        let entries = self.entries.read();
        (entries
            .open
            .values()
            .map(|it| (it.group, Arc::clone(&it.partition))))
        .collect()
    }

    /// The open ones with their last uses, the least recent first, and branches before their parents.
    pub fn by_last_use(&self) -> Vec<(u64, PartitionId)> {
        let entries = self.entries.read();
        let used = entries.open.iter().rev();
        let mut used = Vec::from_iter(used.map(|(id, it)| (it.used.load(Ordering::Relaxed), *id)));
        used.sort_by_key(|(used, _)| *used);
        used
    }

    /// All partitions, in the order of their ids.
    pub fn ids(&self) -> Vec<(PartitionId, GroupId)> {
        let entries = self.entries.read();
        let closed = entries.closed.iter().map(|(id, (group, _))| (*id, *group));
        let mut ids =
            Vec::from_iter(closed.chain(entries.open.iter().map(|(id, it)| (*id, it.group))));
        // Two runs, which this sort merges.
        ids.sort();
        ids
    }

    /// The closed ones whose work is due, the most overdue first.
    pub fn due(&self, now_millis: u64, most: usize) -> Vec<PartitionId> {
        let entries = self.entries.read();
        let due = entries
            .schedule
            .iter()
            .take_while(|(at, _)| *at <= now_millis);
        due.take(most).map(|(_, id)| *id).collect()
    }

    /// Returns how many are open now.
    pub fn put_open(&self, group: GroupId, partition: Arc<Partition>, purpose: Purpose) -> usize {
        let (id, used) = (partition.id(), AtomicU64::new(0));
        let open = Open {
            group,
            partition,
            used,
        };
        self.note(&open, purpose);
        let mut entries = self.entries.write();
        if entries.retired.contains(&group) {
            open.partition.retire();
        }
        let _replaced = entries.remove(id);
        entries.open.insert(id, open);
        entries.open.len()
    }

    pub fn put_closed(&self, group: GroupId, id: PartitionId, summary: Summary) {
        self.entries.write().put_closed(group, id, summary);
        self.loads.fetch_add(1, Ordering::Release);
    }

    /// Closes a partition that nobody but the caller holds, if it is still as the summary says.
    pub fn close(&self, partition: &Arc<Partition>, summary: Summary) -> bool {
        let (id, mut entries) = (partition.id(), self.entries.write());
        let is_own = |it: &&Open| Arc::ptr_eq(&it.partition, partition);
        let Some(group) = entries.open.get(&id).filter(is_own).map(|it| it.group) else {
            return false;
        };
        // Once nobody else holds it, nobody can change it or wait for its locks.
        let is_idle = Arc::strong_count(partition) == 2
            && !partition.has_branches()
            && !partition.is_retired()
            && partition.context() == summary.context;
        if is_idle {
            entries.put_closed(group, id, summary);
        }
        is_idle
    }

    pub fn remove(&self, id: PartitionId) -> Option<Arc<Partition>> {
        self.entries.write().remove(id)
    }

    pub fn set_retired(&self, group: GroupId, is_retired: bool) {
        let retired = &mut self.entries.write().retired;
        match is_retired {
            true => retired.insert(group),
            false => retired.remove(&group),
        };
    }
}
