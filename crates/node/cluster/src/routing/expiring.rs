//! Snapshots that a node keeps for readers which may never release them.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;

use super::snapshots::SNAPSHOT_IDLE_MAX;
use crate::seams::Seams;

const SWEEP_EVERY: Duration = Duration::from_secs(3);

/// Drops each value [`SNAPSHOT_IDLE_MAX`] after its last renewal, or when it is obsolete.
pub(super) struct Expiring<K, V> {
    seams: Seams,
    capacity: usize,
    is_obsolete: Box<dyn Fn(&V) -> bool + Send + Sync>,
    table: Mutex<Table<K, V>>,
}

struct Table<K, V> {
    /// With the time of the last renewal.
    entries: BTreeMap<K, (Arc<V>, Duration)>,
    is_swept: bool,
}

impl<K: Ord + Send + 'static, V: Send + Sync + 'static> Expiring<K, V> {
    pub fn new(
        seams: Seams,
        capacity: usize,
        is_obsolete: impl Fn(&V) -> bool + Send + Sync + 'static,
    ) -> Arc<Self> {
        Arc::new(Self {
            seams,
            capacity,
            is_obsolete: Box::new(is_obsolete),
            table: Mutex::new(Table {
                entries: BTreeMap::new(),
                is_swept: false,
            }),
        })
    }

    /// Returns the first value that was inserted under this key, or `None` if the table is full.
    pub fn insert(self: &Arc<Self>, key: K, value: Arc<V>) -> Option<Arc<V>> {
        let mut table = self.table.lock();
        if table.entries.len() >= self.capacity {
            return None;
        }
        if !std::mem::replace(&mut table.is_swept, true) {
            let sweep = Self::sweep(self.seams.clone(), Arc::downgrade(self));
            self.seams.spawn("snapshot-sweep", sweep);
        }
        let entry = (value, self.seams.clock.monotonic());
        Some(Arc::clone(&table.entries.entry(key).or_insert(entry).0))
    }

    /// Also renews the value.
    pub fn get(&self, key: &K) -> Option<Arc<V>> {
        let mut table = self.table.lock();
        let (value, renewed) = table.entries.get_mut(key)?;
        *renewed = self.seams.clock.monotonic();
        Some(Arc::clone(value))
    }

    pub fn renew_if(&self, keys: RangeInclusive<K>, may_stay: impl Fn(&V) -> bool) {
        let mut table = self.table.lock();
        for (_, (value, renewed)) in table.entries.range_mut(keys) {
            if may_stay(value) {
                *renewed = self.seams.clock.monotonic();
            }
        }
    }

    pub fn remove(&self, key: &K) -> Option<Arc<V>> {
        self.table.lock().entries.remove(key).map(|it| it.0)
    }

    pub fn remove_all(&self, keys: &RangeInclusive<K>) {
        (self.table.lock().entries).retain(|key, _| !keys.contains(key));
    }

    /// Ends when no value is left, so that an idle node has no timer.
    async fn sweep(seams: Seams, this: Weak<Self>) {
        loop {
            seams.clock.sleep(SWEEP_EVERY).await;
            let Some(this) = this.upgrade() else { return };
            let (mut table, now) = (this.table.lock(), seams.clock.monotonic());
            table.entries.retain(|_, (value, renewed)| {
                now.saturating_sub(*renewed) < SNAPSHOT_IDLE_MAX && !(this.is_obsolete)(value)
            });
            if table.entries.is_empty() {
                table.is_swept = false;
                return;
            }
        }
    }
}
