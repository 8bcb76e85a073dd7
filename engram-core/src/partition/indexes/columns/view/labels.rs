//! Tests the labels of many nodes. A bit for each node of the base stays in the processor's cache, where the lists of
//! labels do not.

use std::sync::Arc;

use super::{ColumnView, Name};
use crate::checkpoint::scaled;
use crate::planted::Limit;

/// Fewer nodes do not start a bitmap.
const TESTED_NODES_MIN: Limit = scaled(64, 3);
/// Together they take as much memory as the lists of labels.
const BITMAPS_MAX: usize = 32;

/// The nodes of a base that have a label.
pub(super) type LabelBitmap = (Name, Arc<[u64]>);

impl ColumnView {
    /// As [`Self::has_label`], for each vertex.
    pub fn have_label(&self, vertices: &[u32], label: Name) -> Vec<bool> {
        let bitmap = (vertices.len() >= TESTED_NODES_MIN.get()).then(|| self.bitmap(label));
        let Some(words) = bitmap.flatten() else {
            return Vec::from_iter(vertices.iter().map(|it| self.has_label(*it, label)));
        };
        let is_set = |it: &u32| {
            let word = words.get((it / u64::BITS) as usize).unwrap_or(&0);
            (word >> (it % u64::BITS)) & 1 == 1
        };
        let mut answers = Vec::from_iter(vertices.iter().map(is_set));
        let members = self.version.members(label);
        if !members.added.is_empty() || !members.removed.is_empty() {
            for (answer, vertex) in answers.iter_mut().zip(vertices) {
                if self.version.delta.nodes.get(*vertex).is_some() {
                    *answer = self.has_label(*vertex, label);
                }
            }
        }
        answers
    }

    /// `None` once the base has the most bitmaps. Replacing one could cost a pass over its label for each batch.
    fn bitmap(&self, label: Name) -> Option<Arc<[u64]>> {
        let mut kept = self.version.summaries.labels.lock();
        if let Some((_, words)) = kept.iter().find(|it| it.0 == label) {
            return Some(Arc::clone(words));
        }
        let members = self.version.members(label).stored;
        let last = members.last().filter(|_| kept.len() < BITMAPS_MAX)?;
        let mut words = vec![0_u64; (last / u64::BITS) as usize + 1];
        for node in members {
            words[(node / u64::BITS) as usize] |= 1 << (node % u64::BITS);
        }
        let words = Arc::<[u64]>::from(words);
        kept.push((label, Arc::clone(&words)));
        Some(words)
    }
}
