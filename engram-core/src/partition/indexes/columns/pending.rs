//! Tells a statement without columns whether waiting would bring them.

use std::sync::{Arc, Weak};

use super::{
    OVERLAY_CHANGES_MAX, PinnedColumns, READER_BYTES_MAX, READER_RECORDS_MAX, Shared, records,
};
use crate::partition::PartitionView;

/// A base that the job has to build or verify. It pins no snapshot.
pub struct PendingColumns {
    shared: Weak<Shared>,
    /// The memories and edges of the partition.
    pub records: usize,
}

impl PendingColumns {
    /// False once a new snapshot has the base, the job has failed, or the columns are gone.
    #[must_use]
    pub fn is_pending(&self) -> bool {
        self.shared.upgrade().is_some_and(|shared| {
            let state = shared.state.lock();
            state.latest.is_none() && !state.has_failed
        })
    }
}

impl PinnedColumns {
    /// Asks the job for the base, unless there is one or the reader would make it.
    pub fn pending(&self, view: &PartitionView, overlay_changes: usize) -> Option<PendingColumns> {
        if self.version.is_some()
            || !self.has_job
            || !self.index.is_on()
            || overlay_changes > OVERLAY_CHANGES_MAX
        {
            return None;
        }
        let (mut state, records) = (self.index.shared.state.lock(), records(view));
        let is_large = match &state.stored {
            Some(stored) => stored.bytes() > READER_BYTES_MAX.get(),
            None => records > READER_RECORDS_MAX.get(),
        };
        (is_large && !state.has_failed).then(|| {
            state.was_missed |= state.latest.is_none();
            PendingColumns {
                shared: Arc::downgrade(&self.index.shared),
                records,
            }
        })
    }
}
