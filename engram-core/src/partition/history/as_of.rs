//! A past state as a partition that only reads.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use super::branch::LayeredStorage;
use super::inherit::Inheritance;
use crate::history::HistoryError;
use crate::limits::PAST_STATES_KEPT;
use crate::partition::Partition;
use crate::types::Sequence;

/// The past states of a partition that were read lately, the latest last. In a past state itself, its origin.
#[derive(Default)]
pub struct PastStates {
    kept: Mutex<Vec<Kept>>,
    /// Held while one is derived, so that readers of the same state wait for it.
    deriving: Mutex<()>,
    /// The partition, and the purges that it had applied.
    origin: Option<(Weak<Partition>, u64)>,
}

struct Kept {
    state: Arc<Partition>,
    /// Since the last eviction.
    was_used: bool,
}

impl PastStates {
    pub fn clear(&self) {
        self.kept.lock().clear();
    }

    pub fn is_past(&self) -> bool {
        self.origin.is_some()
    }

    /// Whether a past state may no longer be read: its history was trimmed or purged, or its origin is gone.
    pub fn is_outdated(&self, at: Sequence) -> bool {
        let Some((origin, purges)) = &self.origin else {
            return false;
        };
        origin.upgrade().is_none_or(|origin| {
            let published = origin.published.read();
            published.dropped
                || published.purges.asked != *purges
                || published.history.settings.floor > at
        })
    }
}

impl Partition {
    /// The partition as it was after a command, without the memories that had expired by `millis`.
    /// An answer of it counts only if it [is not retired](Self::is_retired) afterwards.
    ///
    /// # Errors
    /// When that state is not kept, or not reached here.
    pub fn as_of(self: &Arc<Self>, at: Sequence, millis: u64) -> Result<Arc<Self>, HistoryError> {
        if let Some(state) = self.kept_as_of(at, millis) {
            return Ok(state);
        }
        let _deriving = self.past_states.deriving.lock();
        if let Some(state) = self.kept_as_of(at, millis) {
            return Ok(state);
        }
        let inheritance = Inheritance::of(self, at, None)?;
        let past_states = PastStates {
            origin: Some((Arc::downgrade(self), inheritance.purges)),
            ..PastStates::default()
        };
        let storage = Arc::new(LayeredStorage::past(&self.storage, self.id, at));
        let state = self.past_state(storage, inheritance, past_states);
        state.now_millis.store(millis, Ordering::Relaxed);
        let mut kept = self.past_states.kept.lock();
        if kept.len() == PAST_STATES_KEPT {
            kept.remove(0);
        }
        kept.push(Kept {
            state: Arc::clone(&state),
            was_used: true,
        });
        Ok(state)
    }

    /// As [`Self::as_of`], if it takes no work. An async task may call it.
    #[must_use]
    pub fn kept_as_of(&self, at: Sequence, millis: u64) -> Option<Arc<Self>> {
        let has_arrays = self.graph_arrays().is_some();
        let has_columns = self.published.read().columns.has_version();
        let mut kept = self.past_states.kept.lock();
        kept.retain(|Kept { state, .. }| {
            // No job builds arrays or columns for a past state: it is derived again once its origin has them.
            let misses_arrays = state.graph_wanted.load(Ordering::Relaxed);
            self.graph_wanted.fetch_or(misses_arrays, Ordering::Relaxed);
            let misses_columns =
                state.wants_columns() && !state.published.read().columns.has_version();
            if misses_columns && !has_columns {
                self.request_columns();
                self.published.read().columns.note_missed();
            }
            !(state.is_retired() || misses_arrays && has_arrays || misses_columns && has_columns)
        });
        let fits = |Kept { state, .. }: &Kept| {
            let published = state.published.read();
            let expired = |millis| published.attributes.expired(millis).count();
            let own = state.now_millis.load(Ordering::Relaxed);
            published.state.sequence == at && (own == millis || expired(own) == expired(millis))
        };
        let place = kept.iter().position(fits)?;
        let state = kept.remove(place).state;
        kept.push(Kept {
            state: Arc::clone(&state),
            was_used: true,
        });
        Some(state)
    }

    /// Frees the past states that nobody has read since the last call, and the recent changes.
    pub fn evict_history_caches(&self) {
        let mut kept = self.past_states.kept.lock();
        kept.retain_mut(|kept| std::mem::take(&mut kept.was_used));
        self.recent_changes.clear();
    }
}
