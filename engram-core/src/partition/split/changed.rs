//! The keys that commands have written since a split began to copy the partition. They are kept in
//! memory, on the one replica that is copied.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

use crate::limits::SPLIT_CHANGED_KEYS_MAX;
use crate::storage::{Batch, BatchOp, Family};

/// `None` once they are too many, or a command has changed records that it does not name.
pub type ChangedKeys = Mutex<Option<BTreeSet<(Family, Vec<u8>)>>>;

#[derive(Default)]
pub struct ChangeTracker(Mutex<Weak<ChangedKeys>>);

impl ChangeTracker {
    /// Keys are noted while the result is held.
    pub fn start(&self) -> Arc<ChangedKeys> {
        let changed = Arc::new(Mutex::new(Some(BTreeSet::new())));
        let earlier = std::mem::replace(&mut *self.0.lock(), Arc::downgrade(&changed));
        earlier.upgrade().inspect(|it| *it.lock() = None);
        changed
    }

    pub fn note(&self, batch: &Batch, is_load: bool) {
        let Some(changed) = self.0.lock().upgrade() else {
            return;
        };
        let mut changed = changed.lock();
        let Some(keys) = &mut *changed else { return };
        let mut is_whole = !is_load;
        for op in batch.ops() {
            match op {
                BatchOp::Put { family, key, .. } | BatchOp::Delete { family, key } => {
                    keys.insert((*family, key.clone()));
                }
                BatchOp::DeleteRange { .. } => is_whole = false,
            }
        }
        if !is_whole || keys.len() > SPLIT_CHANGED_KEYS_MAX {
            *changed = None;
        }
    }
}
