//! The places for the statements that a node executes at once. One key cannot take them all.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Statements that one node executes at once. Further ones wait.
const STATEMENTS_MAX: usize = 64;
/// Those of them that one API key may have.
const STATEMENTS_PER_KEY_MAX: usize = 32;

pub struct Places {
    all: Arc<Semaphore>,
    /// By the names of the keys that have a place or wait for one.
    shares: Mutex<BTreeMap<String, Weak<Semaphore>>>,
}

/// Given back when it is dropped.
pub type Place = [Option<OwnedSemaphorePermit>; 2];

impl Default for Places {
    fn default() -> Self {
        Self {
            all: Arc::new(Semaphore::new(STATEMENTS_MAX)),
            shares: Mutex::default(),
        }
    }
}

impl Places {
    /// Waits for a place, for the key with this name or for a caller without one.
    pub async fn take(&self, key: Option<&str>) -> Place {
        let own = match key {
            Some(name) => self.share_of(name).acquire_owned().await.ok(),
            None => None,
        };
        [own, Arc::clone(&self.all).acquire_owned().await.ok()]
    }

    /// How many statements are executing.
    pub fn taken(&self) -> usize {
        STATEMENTS_MAX - self.all.available_permits()
    }

    fn share_of(&self, name: &str) -> Arc<Semaphore> {
        let mut shares = self.shares.lock();
        if let Some(share) = shares.get(name).and_then(Weak::upgrade) {
            return share;
        }
        shares.retain(|_, it| it.strong_count() > 0);
        let share = Arc::new(Semaphore::new(STATEMENTS_PER_KEY_MAX));
        shares.insert(name.to_owned(), Arc::downgrade(&share));
        share
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_key_that_has_its_share_leaves_places_to_others() {
        let places = Places::default();
        let take = |key| places.take(key).now_or_never();
        let mut held = Vec::from_iter(std::iter::from_fn(|| take(Some("greedy"))));
        assert_eq!(held.len(), STATEMENTS_PER_KEY_MAX);
        assert!(take(Some("other")).is_some() && take(None).is_some());
        held.pop();
        assert!(take(Some("greedy")).is_some());
    }
}
