//! What verification has found on this node's replicas. It is kept in memory: after a restart
//! every replica is scrubbed and compared again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use engram_core::partition::Partition;
use engram_core::types::PartitionId;
use engram_proto::v1::VerificationEvent;
use engram_proto::v1::verification_event::Kind;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The scrub results and events of a node.
#[derive(Default)]
pub struct Findings {
    state: Mutex<State>,
    /// Notified when a scrub is requested.
    pub scrub_requested: Notify,
    /// Notified when a scrub has found damage.
    pub damage_found: Notify,
}

#[derive(Default)]
struct State {
    scrubs: BTreeMap<PartitionId, (Weak<Partition>, ScrubResult)>,
    /// When the last scrubs of closed partitions began. They found no damage.
    closed: BTreeMap<PartitionId, Duration>,
    requested: BTreeSet<PartitionId>,
    newly_damaged: BTreeSet<PartitionId>,
    events: BTreeMap<PartitionId, VerificationEvent>,
}

/// A finished scrub.
#[derive(Clone, Debug)]
pub struct ScrubResult {
    /// By the monotonic clock.
    pub began: Duration,
    pub damage: Option<String>,
}

impl Findings {
    /// The last scrub of this very object: one that a snapshot has replaced has other records.
    pub fn last_scrub(&self, partition: &Arc<Partition>) -> Option<ScrubResult> {
        let state = self.state.lock();
        let (of, result) = state.scrubs.get(&partition.id())?;
        std::ptr::eq(of.as_ptr(), Arc::as_ptr(partition)).then(|| result.clone())
    }

    pub fn note_scrub(&self, partition: &Arc<Partition>, result: ScrubResult) {
        let (id, mut state) = (partition.id(), self.state.lock());
        let is_newer = |(_, last): &(_, ScrubResult)| last.began > result.began;
        if state.scrubs.get(&id).is_some_and(is_newer) {
            return;
        }
        if result.damage.is_some() {
            state.newly_damaged.insert(id);
            self.damage_found.notify_one();
        }
        state.scrubs.insert(id, (Arc::downgrade(partition), result));
    }

    /// When the last scrub of a closed partition began.
    pub fn last_scrub_of_closed(&self, partition: PartitionId) -> Option<Duration> {
        self.state.lock().closed.get(&partition).copied()
    }

    /// A repair waits for recent scrubs of the other replicas, which may close the partition meanwhile.
    pub(super) fn note_closing(&self, partition: &Arc<Partition>) {
        let (last, id) = (self.last_scrub(partition), partition.id());
        let closed = &mut self.state.lock().closed;
        match last.filter(|it| it.damage.is_none()) {
            Some(last) => closed.insert(id, last.began),
            None => closed.remove(&id),
        };
    }

    pub(super) fn note_opening(&self, partition: &Arc<Partition>) {
        let began = self.state.lock().closed.remove(&partition.id());
        if let Some(began) = began {
            self.note_scrub(
                partition,
                ScrubResult {
                    began,
                    damage: None,
                },
            );
        }
    }

    /// Asks for a scrub ahead of the periodic ones.
    pub(crate) fn request_scrub(&self, partition: PartitionId) {
        self.state.lock().requested.insert(partition);
        self.scrub_requested.notify_one();
    }

    /// It stays requested until [`Self::end_request`], so that asking again does not repeat it.
    pub fn requested_scrub(&self) -> Option<PartitionId> {
        self.state.lock().requested.first().copied()
    }

    pub fn end_request(&self, partition: PartitionId) {
        self.state.lock().requested.remove(&partition);
    }

    pub fn take_newly_damaged(&self) -> BTreeSet<PartitionId> {
        std::mem::take(&mut self.state.lock().newly_damaged)
    }

    pub(crate) fn event(&self, partition: PartitionId) -> Option<VerificationEvent> {
        self.state.lock().events.get(&partition).cloned()
    }

    /// Keeps an event unless the partition's last one is the same suspicion or alarm. Returns
    /// whether it is new.
    pub fn note_event(&self, event: VerificationEvent) -> bool {
        let (id, mut state) = (PartitionId(event.partition), self.state.lock());
        let goes_on = state.events.get(&id).is_some_and(|last| {
            last.kind() != Kind::Rebuilt && (last.kind, &last.reason) == (event.kind, &event.reason)
        });
        if !goes_on {
            state.events.insert(id, event);
        }
        !goes_on
    }

    /// Ends a partition's suspicion or alarm. Returns whether it had one.
    pub fn clear_trouble(&self, partition: PartitionId) -> bool {
        let events = &mut self.state.lock().events;
        let last = events.get(&partition);
        last.is_some_and(|last| last.kind() != Kind::Rebuilt) && events.remove(&partition).is_some()
    }

    pub fn alarms(&self) -> usize {
        let state = self.state.lock();
        let events = state.events.values();
        events.filter(|event| event.kind() == Kind::Alarm).count()
    }

    /// Forgets the partitions that no longer belong on this node.
    pub fn retain(&self, belongs: impl Fn(PartitionId) -> bool) {
        let mut state = self.state.lock();
        state.scrubs.retain(|_, (of, _)| of.strong_count() > 0);
        state.closed.retain(|id, _| belongs(*id));
        state.events.retain(|id, _| belongs(*id));
    }
}

#[cfg(test)]
mod tests {
    use engram_core::storage::{Batch, MemoryStorage};
    use engram_core::types::{Decay, IndexParameters, Metric, SlotRange, SpaceConfig, SpaceId};

    use super::*;

    #[test]
    fn a_scrub_outlasts_closing_but_not_a_replacement() {
        let object = || {
            let config = SpaceConfig {
                space: SpaceId(1),
                name: "s".into(),
                dimension: 2,
                metric: Metric::L2,
                index: IndexParameters::new(1),
                embedding_model: String::new(),
                decay: Decay::None,
            };
            let storage = Arc::new(MemoryStorage::new());
            Partition::create(
                storage,
                PartitionId(1),
                config,
                SlotRange::ALL,
                &mut Batch::new(),
            )
        };
        let (findings, began) = (Findings::default(), Duration::from_secs(7));
        let [first, reopened, replaced, last] = [(); 4].map(|()| object());
        findings.note_scrub(
            &first,
            ScrubResult {
                began,
                damage: None,
            },
        );
        findings.note_closing(&first);
        findings.note_opening(&reopened);
        assert_eq!(
            findings.last_scrub(&reopened).map(|it| it.began),
            Some(began)
        );
        findings.note_closing(&replaced);
        findings.note_opening(&last);
        assert!(findings.last_scrub(&last).is_none());
    }
}
