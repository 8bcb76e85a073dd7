//! The planner's samples, which a version keeps until a change touches them.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::names::Name;
use crate::transaction::Heading;
use crate::types::MemoryHash;

/// Every change looks at all samples.
const SAMPLES_KEPT: usize = 64;

/// The edges of the first nodes of a label, in the order of hashes.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct EdgeSample {
    pub by_type: BTreeMap<String, u64>,
    pub nodes: usize,
    /// The last node. `None` if a further node would have been sampled too.
    pub last: Option<MemoryHash>,
}

#[derive(Clone, Copy, PartialEq)]
pub struct SampleKey {
    /// A scope and a label.
    pub labels: [Name; 2],
    pub heading: Heading,
    /// A sample of several parts serves as long as each of them keeps it.
    pub parts: usize,
}

#[derive(Default)]
pub struct Samples(Mutex<Vec<(SampleKey, Arc<EdgeSample>)>>);

impl Clone for Samples {
    fn clone(&self) -> Self {
        Self(Mutex::new(self.0.lock().clone()))
    }
}

impl Samples {
    /// All labels that this part lacks have the same key.
    pub fn get(&self, key: SampleKey) -> Vec<Arc<EdgeSample>> {
        let kept = self.0.lock();
        kept.iter()
            .filter(|it| it.0 == key)
            .map(|it| Arc::clone(&it.1))
            .collect()
    }

    pub fn keep(&self, key: SampleKey, sample: Arc<EdgeSample>) {
        let mut kept = self.0.lock();
        kept.retain(|it| it.0 != key || key.labels.contains(&Name::UNUSED));
        kept.truncate(SAMPLES_KEPT - 1);
        kept.insert(0, (key, sample));
    }

    /// For a node that comes, goes or changes its labels. Any part may have edges to it.
    pub(crate) fn drop_joined(&self) {
        self.0.lock().retain(|it| it.0.parts == 1);
    }

    /// Whether [`Self::touch`] may drop a sample for this node. Most nodes lie behind all samples.
    pub(crate) fn may_hold(&mut self, hash: MemoryHash) -> bool {
        let number = |it: MemoryHash| u128::from_be_bytes(it.0);
        let mut kept = self.0.get_mut().iter();
        kept.any(|it| it.1.last.is_none_or(|last| number(last) >= number(hash)))
    }

    /// Drops the samples that hold this node, or would.
    pub fn touch(&self, hash: MemoryHash, labels: &[u32]) {
        self.0.lock().retain(|(key, sample)| {
            let may_be_elsewhere = key.parts > 1 && labels.is_empty();
            sample.last.is_some_and(|last| last < hash)
                || !(may_be_elsewhere || key.labels.iter().all(|it| labels.contains(&it.0)))
        });
    }
}
