//! What a node keeps of other nodes' data for later statements. The entry that was used least recently gives way.
//!
//! What must hold: an unused entry is soon dropped, and with it the values that a purge has removed.

use std::sync::{Arc, Weak};
use std::time::Duration;

use engram_cluster::seams::Seams;
use parking_lot::Mutex;

const KEPT_ENTRIES_MAX: usize = 256;
const KEPT_IDLE_MAX: Duration = Duration::from_secs(60);
const SWEEP_EVERY: Duration = Duration::from_secs(10);

pub struct Kept<K, V> {
    pub bytes_max: usize,
    table: Arc<Mutex<Table<K, V>>>,
}

struct Table<K, V> {
    /// The one that was used last is first.
    entries: Vec<Entry<K, V>>,
    is_swept: bool,
}

struct Entry<K, V> {
    key: K,
    value: V,
    bytes: usize,
    used: Duration,
}

impl<K: PartialEq, V> Table<K, V> {
    fn update(
        &mut self,
        (key, now, bytes_max): (K, Duration, usize),
        change: impl FnOnce(Option<V>) -> Option<(V, usize)>,
    ) {
        let known = self.entries.extract_if(.., |it| it.key == key).next();
        if let Some((value, bytes)) = change(known.map(|it| it.value))
            && bytes <= bytes_max
        {
            let (used, mut total) = (now, 0);
            self.entries.truncate(KEPT_ENTRIES_MAX - 1);
            self.entries.insert(
                0,
                Entry {
                    key,
                    value,
                    bytes,
                    used,
                },
            );
            self.entries.retain(|it| {
                total += it.bytes;
                total <= bytes_max
            });
        }
    }

    fn drop_idle(&mut self, now: Duration) {
        (self.entries).retain(|it| now.saturating_sub(it.used) < KEPT_IDLE_MAX);
    }
}

impl<K: PartialEq + Send + 'static, V: Clone + Send + 'static> Kept<K, V> {
    pub fn new(bytes_max: usize) -> Self {
        let table = Table {
            entries: Vec::new(),
            is_swept: false,
        };
        Self {
            bytes_max,
            table: Arc::new(Mutex::new(table)),
        }
    }

    /// This is no use of the entry.
    pub fn peek(&self, key: &K) -> Option<V> {
        let table = self.table.lock();
        (table.entries.iter().find(|it| it.key == *key)).map(|it| it.value.clone())
    }

    /// Uses an entry. `change` returns its new value, with the bytes that this takes.
    pub fn update(
        &self,
        seams: &Seams,
        key: K,
        change: impl FnOnce(Option<V>) -> Option<(V, usize)>,
    ) {
        let mut table = self.table.lock();
        table.update((key, seams.clock.monotonic(), self.bytes_max), change);
        if !table.entries.is_empty() && !std::mem::replace(&mut table.is_swept, true) {
            let sweep = sweep(seams.clone(), Arc::downgrade(&self.table));
            seams.spawn("kept-sweep", sweep);
        }
    }
}

/// Ends when no entry is left, so that an idle node has no timer.
async fn sweep<K: PartialEq, V>(seams: Seams, table: Weak<Mutex<Table<K, V>>>) {
    loop {
        seams.clock.sleep(SWEEP_EVERY).await;
        let Some(table) = table.upgrade() else { return };
        let mut table = table.lock();
        table.drop_idle(seams.clock.monotonic());
        if table.entries.is_empty() {
            table.is_swept = false;
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_entry_that_was_used_least_recently_gives_way_and_an_idle_one_is_dropped() {
        let mut table = Table {
            entries: Vec::new(),
            is_swept: false,
        };
        for key in [1, 2, 1] {
            table.update((key, Duration::ZERO, 20), |_| Some(((), 10)));
        }
        table.update((3, SWEEP_EVERY, 20), |_| Some(((), 10)));
        table.update((4, SWEEP_EVERY, 20), |_| Some(((), 21)));
        let keys = |table: &Table<u8, ()>| Vec::from_iter(table.entries.iter().map(|it| it.key));
        assert_eq!(keys(&table), [3, 1]);
        table.drop_idle(KEPT_IDLE_MAX);
        assert_eq!(keys(&table), [3]);
    }
}
