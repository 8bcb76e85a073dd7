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
            bytes += graph.list_bytes(slot, level) as u64;
        }
    }
    let expected = progress.digests.last().copied().unwrap_or_default();
    (expected == TopologyDigest(sum.to_le_bytes()), bytes)
}

#[cfg(test)]
mod tests {
    use crate::index::{NewVector, PartitionIndex, VectorId};
    use crate::types::{IndexParameters, MemoryHash, Metric, Quantization, Sequence};

    #[test]
    fn a_link_that_changed_in_memory_is_found() {
        let parameters = IndexParameters {
            algorithm: 1,
            m: 8,
            ef_construction: 40,
            level_seed: 11,
            quantization: Quantization::None,
        };
        let index = PartitionIndex::new(parameters, 2, Metric::L2);
        for number in 0..50_u8 {
            let sequence = Sequence(u64::from(number) + 1);
            index.insert(NewVector {
                id: VectorId(u64::from(number)),
                owner: MemoryHash([number; 16]),
                sequence,
                components: &[f32::from(number), f32::from(number % 7)],
            });
            assert!(index.applied(sequence).is_none());
        }
        let mut graph = None;
        while let Some(job) = index.next_job() {
            index.commit(index.run(&job));
            graph = Some(job.graph);
        }
        assert!(index.check_links().0);
        let graph = graph.expect("a job has run");
        let mut list = graph.neighbours(3, 0);
        list[0] ^= 1;
        let changed = std::iter::once((3, 0, &list[..]));
        graph.publish_links(changed, |_, _| false, graph.entry(), graph.linked());
        assert!(!index.check_links().0);
    }
}
