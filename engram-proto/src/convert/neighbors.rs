//! The order of an answer about neighbours, which a node and the reader of a pack share.

use std::collections::BTreeSet;

use crate::v1::Edge;

impl Edge {
    /// How many to read in each direction for an answer with `limit`: the ends of some may be missing.
    pub fn to_fetch(limit: usize) -> usize {
        limit + limit / 4 + 8
    }

    /// Puts the edges of one memory in order, the strongest first.
    pub fn rank(edges: &mut Vec<Self>) {
        // A memory's edge to itself comes by both directions.
        let mut seen = BTreeSet::new();
        edges.retain(|edge| edge.from != edge.to || seen.insert(edge.relation.clone()));
        edges.sort_by(|one, other| {
            let [first, second] = [one, other].map(|it| (&it.from, &it.to, &it.relation));
            other
                .weight
                .total_cmp(&one.weight)
                .then_with(|| first.cmp(&second))
        });
    }
}
