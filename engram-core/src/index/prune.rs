//! The diversity rule of linking: whether a link that is already chosen makes a candidate redundant.
//!
//! The usual HNSW rule drops a candidate that is nearer to a chosen link than to the list's owner.
//! A dot product is no distance: one long vector is "nearer" to almost everything, so it displaces
//! all other links and short vectors become hard to reach. Algorithm 2 divides both products by the
//! lengths, which compares angles.

use super::codes::CodeBuffer;
use super::graph::Graph;
use super::order::Scored;
use super::vectors::{Probe, Vectors};
use crate::types::{IndexParameters, Metric};

/// The links chosen so far for one list.
pub(super) struct Chosen<'a> {
    vectors: &'a Vectors,
    slots: Vec<u32>,
    /// Under the angle rule: the length of the owner's vector, and of each chosen one.
    lengths: Option<(f64, Vec<f64>)>,
    codes: CodeBuffer,
}

impl<'a> Chosen<'a> {
    pub(super) fn new(graph: &'a Graph, owner: u32, limit: usize) -> Self {
        let by_angle = graph.shape.metric == Metric::Dot
            && graph.shape.parameters.algorithm >= IndexParameters::ALGORITHM_BY_ANGLE;
        let (vectors, mut codes) = (&*graph.vectors, CodeBuffer::default());
        let owner_length = by_angle.then(|| length(vectors, owner, &mut codes));
        Self {
            vectors,
            slots: Vec::with_capacity(limit),
            lengths: owner_length.map(|length| (length, Vec::with_capacity(limit))),
            codes,
        }
    }

    pub(super) fn push(&mut self, slot: u32) {
        self.slots.push(slot);
        if let Some((_, lengths)) = &mut self.lengths {
            lengths.push(length(self.vectors, slot, &mut self.codes));
        }
    }

    /// Whether a chosen link makes `candidate`, scored against the owner, redundant. Ties do not.
    pub(super) fn shadows(&mut self, candidate: Scored) -> bool {
        let vectors = self.vectors;
        let probe: Probe<'_> = vectors.probe(candidate.slot(), &mut self.codes);
        let mut between = (self.slots.iter()).map(|other| vectors.score(probe, *other).distance());
        let Some((owner_length, lengths)) = &self.lengths else {
            return between.any(|between| between < candidate.distance());
        };
        // Cross-multiplied, so that a zero vector needs no special case.
        let to_owner = f64::from(candidate.distance().0);
        between
            .zip(lengths)
            .any(|(between, length)| f64::from(between.0) * owner_length < to_owner * length)
    }

    pub(super) fn into_slots(self) -> Vec<u32> {
        self.slots
    }
}

/// The length of a vector under [`Metric::Dot`]. IEEE 754 fixes every bit of a square root.
fn length(vectors: &Vectors, slot: u32, codes: &mut CodeBuffer) -> f64 {
    let own = vectors.score(vectors.probe(slot, codes), slot);
    f64::from(own.distance().0).abs().sqrt()
}
