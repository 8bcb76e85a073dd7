//! A cache within a budget of bytes. What was used since it was last looked at gets a second chance (CLOCK).

use std::any::Any;
use std::collections::VecDeque;
use std::sync::Arc;

use rustc_hash::FxHashMap;

/// What an entry takes beside its value.
const ENTRY_BYTES: usize = 160;

struct Entry {
    value: Arc<dyn Any + Send + Sync>,
    bytes: usize,
    is_used: bool,
}

pub struct Cache<K> {
    entries: FxHashMap<K, Entry>,
    queue: VecDeque<K>,
    bytes: usize,
    budget: usize,
}

impl<K: Clone + Eq + std::hash::Hash> Cache<K> {
    pub fn new(budget: usize) -> Self {
        Self {
            entries: FxHashMap::default(),
            queue: VecDeque::new(),
            bytes: 0,
            budget,
        }
    }

    pub fn get<T: Any + Send + Sync>(&mut self, key: &K) -> Option<Arc<T>> {
        let entry = self.entries.get_mut(key)?;
        entry.is_used = true;
        Arc::clone(&entry.value).downcast().ok()
    }

    pub fn remove(&mut self, key: &K) {
        if let Some(entry) = self.entries.remove(key) {
            self.bytes -= entry.bytes;
            self.queue.retain(|it| it != key);
        }
    }

    pub fn insert(&mut self, key: K, value: Arc<dyn Any + Send + Sync>, bytes: usize) {
        let bytes = bytes + ENTRY_BYTES;
        if bytes > self.budget || self.entries.contains_key(&key) {
            return;
        }
        self.bytes += bytes;
        while self.bytes > self.budget
            && let Some(oldest) = self.queue.pop_front()
            && let Some(entry) = self.entries.get_mut(&oldest)
        {
            if std::mem::take(&mut entry.is_used) {
                self.queue.push_back(oldest);
            } else {
                self.bytes -= entry.bytes;
                self.entries.remove(&oldest);
            }
        }
        self.queue.push_back(key.clone());
        self.entries.insert(
            key,
            Entry {
                value,
                bytes,
                is_used: false,
            },
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_neither_exceeds_the_budget_nor_evicts_what_is_in_use() {
        let mut cache = Cache::new(10 * (ENTRY_BYTES + 100));
        for key in 0..1_000 {
            cache.insert(key, Arc::new(key), 100);
            assert_eq!(cache.get(&0), Some(Arc::new(0)));
        }
        cache.insert(-1, Arc::new(0), 1 << 20);
        assert_eq!((cache.entries.len(), cache.queue.len()), (10, 10));
    }
}
