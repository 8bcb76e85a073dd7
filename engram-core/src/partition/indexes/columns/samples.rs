//! The planner's samples, which a version keeps until a change touches them.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

use super::names::Name;
use crate::transaction::Heading;
use crate::types::MemoryHash;

/// Every change looks at all samples.
const SAMPLES_KEPT: usize = 64;

/// The edges of the first nodes of a label, in the order of hashes.
#[derive(Default)]
pub struct EdgeSample {
    pub by_type: BTreeMap<String, u64>,
    pub nodes: usize,
    /// The last node. `None` if a further node would have been sampled too.
    pub last: Option<MemoryHash>,
}

/// A scope and a label, and the heading of the edges.
pub type SampleKey = ([Name; 2], Heading);

#[derive(Default)]
pub struct Samples(Mutex<Vec<(SampleKey, Arc<EdgeSample>)>>);

impl Clone for Samples {
    fn clone(&self) -> Self {
        Self(Mutex::new(self.0.lock().clone()))
    }
}

impl Samples {
    pub fn get(&self, key: SampleKey) -> Option<Arc<EdgeSample>> {
        (self.0.lock().iter()).find_map(|it| (it.0 == key).then(|| Arc::clone(&it.1)))
    }

    pub fn keep(&self, key: SampleKey, sample: Arc<EdgeSample>) {
        let mut kept = self.0.lock();
        kept.truncate(SAMPLES_KEPT - 1);
        kept.insert(0, (key, sample));
    }

    /// Drops the samples that hold this node, or would.
    pub fn touch(&self, hash: MemoryHash, labels: &[u32]) {
        self.0.lock().retain(|((wanted, _), sample)| {
            sample.last.is_some_and(|last| last < hash)
                || !wanted.iter().all(|it| labels.contains(&it.0))
        });
    }
}
