//! First come, first served, for each key.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{Mutex as Queue, OwnedMutexGuard};

/// The records that one transaction queues for. One that overwrites more queues for none.
pub const QUEUED_KEYS_MAX: usize = 16;
/// Empty queues are kept until there are about so many.
const EMPTY_QUEUES_KEPT: usize = 64;

#[derive(Default)]
pub struct Queues(Mutex<State>);

#[derive(Default)]
struct State {
    by_key: BTreeMap<u64, Weak<Queue<()>>>,
    prune_at: usize,
}

/// The first place in some queues, until it is dropped.
pub struct Front {
    _guards: Vec<OwnedMutexGuard<()>>,
    pub has_waited: bool,
}

impl Queues {
    /// All callers queue in the order of the keys, so none waits for one that waits for it.
    pub async fn wait(&self, keys: &BTreeSet<u64>) -> Front {
        let (mut guards, mut has_waited) = (Vec::with_capacity(keys.len()), false);
        for key in keys {
            let queue = self.queue_of(*key);
            has_waited |= Arc::strong_count(&queue) > 1;
            guards.push(queue.lock_owned().await);
        }
        Front {
            _guards: guards,
            has_waited,
        }
    }

    fn queue_of(&self, key: u64) -> Arc<Queue<()>> {
        let mut state = self.0.lock();
        if let Some(queue) = state.by_key.get(&key).and_then(Weak::upgrade) {
            return queue;
        }
        if state.by_key.len() >= state.prune_at {
            state.by_key.retain(|_, queue| queue.strong_count() > 0);
            state.prune_at = 2 * state.by_key.len() + EMPTY_QUEUES_KEPT;
        }
        let queue = Arc::default();
        state.by_key.insert(key, Arc::downgrade(&queue));
        queue
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn only_those_that_share_a_key_wait_and_in_their_order() {
        let queues = Queues::default();
        let (both, one) = (BTreeSet::from([1, 2]), BTreeSet::from([2]));
        let first = queues.wait(&both).now_or_never().unwrap();
        let (mut second, mut third) = (pin!(queues.wait(&one)), pin!(queues.wait(&one)));
        assert!((&mut second).now_or_never().is_none());
        for key in 3..1_000 {
            let apart = queues.wait(&BTreeSet::from([key])).now_or_never();
            assert!(!apart.unwrap().has_waited);
        }
        assert!(queues.0.lock().by_key.len() < 2 * EMPTY_QUEUES_KEPT);
        drop(first);
        assert!((&mut third).now_or_never().is_none());
        assert!(second.now_or_never().unwrap().has_waited);
        assert!(third.now_or_never().is_some());
    }
}
