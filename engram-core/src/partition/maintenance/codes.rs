//! Switching the codes of the vector index (ADR 0042). A generation with the new codes is linked while the old one serves.

use crate::index::{Job, VectorId};
use crate::partition::Partition;
use crate::partition::records::read;
use crate::partition::writes::step::Step;
use crate::types::IndexCodes;

impl Partition {
    /// The codes that searches go by here, unless a switch is under way.
    #[must_use]
    pub fn settled_codes(&self) -> Option<IndexCodes> {
        let (codes, is_switching) = self.index.codes();
        (!is_switching).then_some(codes)
    }

    /// Whether the index has yet to get the codes that the cluster map of this index names.
    #[must_use]
    pub fn lacks_codes(&self, codes: IndexCodes, map_index: u64) -> bool {
        let published = self.published.read();
        let is_current = map_index >= published.history.settings.map_index;
        is_current && published.state.config.index.codes() != codes
    }

    /// Gives a job the vectors that its generation cannot copy. If storage fails, the job is offered again.
    pub(in crate::partition) fn with_vectors(&self, job: Job) -> Option<Job> {
        let stored = |id: VectorId| read::embedding(&*self.store, self.id, Some(id)).ok()?;
        job.fill_base(&stored).then_some(job)
    }
}

impl Step<'_> {
    pub(in crate::partition) fn set_codes(&mut self, codes: IndexCodes, map_index: u64) {
        if map_index < self.history.settings.map_index {
            return;
        }
        self.change_settings(|settings| settings.map_index = map_index);
        let config = &mut self.state.config;
        if config.index.codes() != codes {
            config.index = config.index.with_codes(codes, config.metric);
            self.changes.renews = true;
        }
    }
}
