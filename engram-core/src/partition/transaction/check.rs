//! Tests the reads of a view against later changes and against locks (ADR 0064).
//!
//! What must hold: changes and locks come from one published state, so a transaction that commits meanwhile is among
//! one or the other.

use super::GraphView;
use crate::partition::changes::{ChangePin, Runs};
use crate::partition::records::StateRecord;
use crate::partition::{Locks, Partition};
use crate::planted;
use crate::split::SplitStage;
use crate::storage::StorageError;
use crate::transaction::{
    ConflictKey, Observation, Premises, ReadKeys, TransactionId, Verdict, WriteKeys,
};

/// A published state, as it differs from a view.
struct Later {
    runs: Runs,
    locks: Locks,
    state: [u128; 2],
}

fn digests(state: &StateRecord) -> [u128; 2] {
    [state.memory_digest, state.edge_digest]
}

impl Partition {
    /// `None` if this replica cannot tell.
    fn since(&self, pin: &ChangePin) -> Option<Later> {
        let (pinned, published) = (pin.state()?, self.published.read());
        if published.dropped
            || !matches!(
                published.split.stage,
                SplitStage::Serving | SplitStage::Sealed
            )
        {
            return None;
        }
        let state = digests(&published.state);
        // The partition may have been closed and opened again. Only a branch changes without a command of its own.
        let is_same = pinned.sequence == published.state.sequence
            && published.history.settings.fork.is_none();
        let runs = match self.change_tracker.conflicts.since(pin) {
            _ if planted!("check-compares-digests") && digests(pinned) == state => Runs::default(),
            Some(runs) => runs,
            None if is_same || planted!("check-trusts-lost-ring") => Runs::default(),
            None => return None,
        };
        let locks = match planted!("check-ignores-locks") {
            false => published.locks.clone(),
            true => Locks::default(),
        };
        Some(Later { runs, locks, state })
    }

    /// The keys of all changes since a view of this partition, and of all locks.
    #[must_use]
    pub fn unsettled(&self, pin: &ChangePin) -> WriteKeys {
        let Some(later) = self.since(pin) else {
            return WriteKeys::everything();
        };
        let locked = later.locks.iter().map(|it| &it.keys);
        WriteKeys::summary(locked.chain(later.runs.keys()))
    }

    /// Whether the reads of a view of this partition have held ever since, and no other transaction is about to change them.
    #[must_use]
    pub fn check(&self, pin: &ChangePin, reads: &ReadKeys, own: Option<TransactionId>) -> Verdict {
        let Some(Later { runs, locks, state }) = self.since(pin) else {
            return Verdict::CannotTell;
        };
        if !reads.is_empty() && runs.keys().any(|it| reads.meets(it)) {
            return Verdict::Changed;
        }
        let blocking = locks
            .iter()
            .filter(|it| Some(it.id) != own && reads.meets(&it.keys));
        match blocking.map(|it| (it.age, it.id)).min() {
            Some((age, id)) => Verdict::Locked { age, id },
            None => Verdict::Clear {
                state,
                has_locks: !locks.is_empty(),
            },
        }
    }

    /// Whether a view may still be checked.
    #[must_use]
    pub fn has_pinned_views(&self) -> bool {
        self.change_tracker.conflicts.has_pins()
    }

    /// Makes the checks of all views so far fail. A purge in a parent changes what its branch shows.
    pub fn discard_change_ring(&self) {
        self.change_tracker.conflicts.reset();
    }
}

impl GraphView {
    #[must_use]
    pub fn pin(&self) -> ChangePin {
        self.pin.clone()
    }

    /// The transactions that were prepared in this state.
    #[must_use]
    pub fn locks(&self) -> &Locks {
        &self.locks
    }

    #[must_use]
    pub fn locked_keys(&self) -> WriteKeys {
        WriteKeys::summary(self.locks.iter().map(|it| &it.keys))
    }

    /// A transaction that is about to change what a commit has read. This state must satisfy the premises.
    pub(in crate::partition) fn blocking_lock(
        &self,
        premises: &Premises,
    ) -> Result<Option<TransactionId>, StorageError> {
        if self.locks.is_empty() {
            return Ok(None);
        }
        let reads = match &premises.observed {
            Some(observed) => self
                .logged(premises.now_millis)
                .read_keys(observed.iter().map(|it| &it.0))?,
            None => ReadKeys::everything(),
        };
        let blocking = self.locks.iter().find(|it| reads.meets(&it.keys));
        Ok(blocking.map(|it| it.id))
    }

    /// The keys of observations, with the far ends of their edges.
    pub(in crate::partition) fn read_keys<'a>(
        &self,
        observations: impl IntoIterator<Item = &'a Observation>,
    ) -> Result<ReadKeys, StorageError> {
        let mut keys = Vec::new();
        for observation in observations {
            observation.push_keys(&mut keys);
            let Some(ends) = self.far_ends(observation)? else {
                return Ok(ReadKeys::everything());
            };
            keys.extend(ends.into_iter().map(|it| ConflictKey::existence(it.0)));
        }
        Ok(ReadKeys::from_iter(keys))
    }
}
