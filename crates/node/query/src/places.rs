//! The places for the statements that a node executes at once, and for its streams. One key cannot take them all.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Statements that one node executes at once. Further ones wait.
const STATEMENTS_MAX: usize = 64;
/// Those of them that one API key may have.
const STATEMENTS_PER_KEY_MAX: usize = 32;
/// Further places, one for each key that has none, so that two keys cannot keep all others waiting.
const RESERVED_STATEMENTS_MAX: usize = 32;
/// Results that one node streams at once. Each keeps a thread while it waits for its reader. One API key may have half.
const RESULT_STREAMS_MAX: usize = 128;
/// A node has no more streams than its memory for statements has room for, at so many bytes each.
const STREAM_BYTES: usize = 4 << 20;

pub struct Places {
    all: Arc<Semaphore>,
    reserve: Arc<Semaphore>,
    count: usize,
    per_key: usize,
    /// By the names of the keys that have a place or wait for one.
    shares: Mutex<BTreeMap<String, Weak<Semaphore>>>,
}

/// Given back when it is dropped.
pub type Place = [Option<OwnedSemaphorePermit>; 2];

impl Default for Places {
    fn default() -> Self {
        Self::new(STATEMENTS_MAX, STATEMENTS_PER_KEY_MAX)
    }
}

impl Places {
    fn new(count: usize, per_key: usize) -> Self {
        Self {
            all: Arc::new(Semaphore::new(count)),
            reserve: Arc::new(Semaphore::new(RESERVED_STATEMENTS_MAX)),
            count,
            per_key,
            shares: Mutex::default(),
        }
    }

    pub(crate) fn for_streams(memory_bytes: usize) -> Self {
        let count = RESULT_STREAMS_MAX.min(memory_bytes / STREAM_BYTES);
        Self::new(count, count / 2)
    }

    /// As [`Self::take`], without waiting. The error is the limit that was reached.
    pub(crate) fn try_take(&self, key: Option<&str>) -> Result<Place, usize> {
        let own = key.map(|name| self.share_of(name).try_acquire_owned());
        let own = own.transpose().map_err(|_| self.per_key)?;
        let common = Arc::clone(&self.all).try_acquire_owned();
        Ok([own, Some(common.map_err(|_| self.count)?)])
    }

    /// Waits for a place, for the key with this name or for a caller without one.
    pub async fn take(&self, key: Option<&str>) -> Place {
        let own = match key {
            Some(name) => self.share_of(name).acquire_owned().await.ok(),
            None => None,
        };
        let is_first =
            (own.as_ref()).is_some_and(|it| it.semaphore().available_permits() + 1 == self.per_key);
        if is_first
            && self.all.available_permits() == 0
            && let Ok(reserved) = Arc::clone(&self.reserve).try_acquire_owned()
        {
            return [own, Some(reserved)];
        }
        [own, Arc::clone(&self.all).acquire_owned().await.ok()]
    }

    /// How many statements are executing.
    pub fn taken(&self) -> usize {
        self.count - self.all.available_permits()
    }

    fn share_of(&self, name: &str) -> Arc<Semaphore> {
        let mut shares = self.shares.lock();
        if let Some(share) = shares.get(name).and_then(Weak::upgrade) {
            return share;
        }
        shares.retain(|_, it| it.strong_count() > 0);
        let share = Arc::new(Semaphore::new(self.per_key));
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

    #[test]
    fn two_keys_that_have_all_places_leave_one_to_a_third() {
        let places = Places::default();
        let all_of =
            |key| Vec::from_iter(std::iter::from_fn(|| places.take(Some(key)).now_or_never()));
        let held = ["first", "second", "third"].map(all_of);
        assert_eq!(held.map(|it| it.len()), [32, 32, 1]);
    }

    #[test]
    fn streams_are_limited_by_memory_and_by_key() {
        let places = Places::for_streams(4 * STREAM_BYTES);
        let keys = [Some("a"), Some("a"), Some("a"), Some("b"), None, None];
        let taken = keys.map(|key| places.try_take(key));
        let limits = taken.map(Result::err);
        assert_eq!(limits, [None, None, Some(2), None, None, Some(4)]);
    }
}
