//! Recomputes a topology digest from the links in memory. The running digest is updated by each
//! job's changes, so a link that changed afterwards does not show in it.

use super::TopologyDigest;
use super::graph::Graph;
use super::link::list_hash;

/// Whether the links have the digest of the last job, and how many bytes were read.
pub(super) fn links(graph: &Graph) -> (bool, u64) {
    let progress = graph.progress.lock();
    let (mut sum, mut bytes) = (0_u128, 0);
    for slot in (0..graph.linked()).filter(|slot| graph.is_linked(*slot)) {
        for level in 0..=graph.level(slot) {
            sum = sum.wrapping_add(list_hash(slot, level, &graph.neighbours(slot, level)));
            bytes += size_of_val(graph.list(slot, level)) as u64;
        }
    }
    let expected = progress.digests.last().copied().unwrap_or_default();
    (expected == TopologyDigest(sum.to_le_bytes()), bytes)
}
