//! Tells the watchers of a partition that it has applied a command.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use engram_core::types::PartitionId;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Has an entry only for partitions that somebody waits for.
#[derive(Default)]
pub struct Advances(Mutex<BTreeMap<PartitionId, Weak<Notify>>>);

impl Advances {
    pub fn subscribe(&self, partition: PartitionId) -> Arc<Notify> {
        let mut signals = self.0.lock();
        signals
            .get(&partition)
            .and_then(Weak::upgrade)
            .unwrap_or_else(|| {
                let signal = Arc::default();
                signals.retain(|_, signal| signal.strong_count() > 0);
                signals.insert(partition, Arc::downgrade(&signal));
                signal
            })
    }

    pub fn announce(&self, partition: PartitionId) {
        let signal = self.0.lock().get(&partition).and_then(Weak::upgrade);
        signal.inspect(|signal| signal.notify_waiters());
    }
}
