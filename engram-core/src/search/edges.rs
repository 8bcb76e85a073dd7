//! One round of edges, without hubs and in an order that does not depend on the layout.

use std::collections::{BTreeMap, BTreeSet};

use super::{EdgeAnswer, EdgeAsk, PathStep};
use crate::types::MemoryHash;
use crate::walk::{Heading, StepEdge};

pub(super) struct Round {
    steps: BTreeMap<MemoryHash, Vec<PathStep>>,
    visible: BTreeSet<MemoryHash>,
    hidden: BTreeSet<MemoryHash>,
}

impl Round {
    /// `asks` ascend by vertex.
    pub fn new(asks: &[EdgeAsk], answer: EdgeAnswer) -> Self {
        // By the place of the ask; outgoing, then incoming.
        let mut directed = vec![[Vec::new(), Vec::new()]; asks.len()];
        let mut place = 0;
        for edge in answer.edges {
            // The edges at a vertex mostly come together.
            if asks.get(place).is_none_or(|ask| ask.vertex != edge.at) {
                let found = asks.binary_search_by_key(&edge.at, |ask| ask.vertex);
                place = found.unwrap_or(asks.len());
            }
            let is_reversed = edge.heading == Heading::In;
            if let Some(steps) = directed.get_mut(place) {
                steps[usize::from(is_reversed)].push(PathStep {
                    to: edge.other,
                    edge: StepEdge {
                        relation: edge.relation,
                        weight: edge.weight,
                        is_reversed,
                    },
                });
            }
        }
        let hidden: BTreeSet<_> = answer.hidden.into_iter().collect();
        let mut steps = BTreeMap::new();
        let asks = asks.iter().zip(directed);
        for (ask, directed) in asks.filter(|(ask, _)| !hidden.contains(&ask.vertex)) {
            let mut followed: Vec<PathStep> = (directed.into_iter())
                .filter(|steps| steps.len() <= ask.edges_max)
                .flatten()
                .filter(|step| step.to != ask.vertex && weight(step) > 0.0)
                .collect();
            followed.sort_by(|one, other| (kind(one), one.to).cmp(&(kind(other), other.to)));
            steps.insert(ask.vertex, followed);
        }
        Self {
            steps,
            visible: answer.visible.into_iter().collect(),
            hidden,
        }
    }

    /// The steps away from a vertex, sorted by [`kind`]. A hidden memory has none.
    pub fn steps(&self, vertex: MemoryHash) -> &[PathStep] {
        self.steps.get(&vertex).map_or(&[], Vec::as_slice)
    }

    pub fn is_visible(&self, vertex: MemoryHash) -> bool {
        self.visible.contains(&vertex)
    }

    /// Whether the vertex was asked about and is no memory.
    pub fn is_name(&self, vertex: MemoryHash) -> bool {
        self.steps.contains_key(&vertex) && !self.is_visible(vertex)
    }

    pub fn is_hidden(&self, vertex: MemoryHash) -> bool {
        self.hidden.contains(&vertex)
    }
}

/// Direction and relation.
pub(super) fn kind(step: &PathStep) -> (bool, &str) {
    (step.edge.is_reversed, step.edge.relation.as_str())
}

pub(super) fn weight(step: &PathStep) -> f64 {
    step.edge.weight.to_f64()
}
