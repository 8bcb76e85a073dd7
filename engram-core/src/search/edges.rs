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
    pub fn new(asks: &[EdgeAsk], answer: EdgeAnswer) -> Self {
        let mut directed: BTreeMap<_, Vec<PathStep>> = BTreeMap::new();
        for edge in answer.edges {
            let is_reversed = edge.heading == Heading::In;
            let steps = directed.entry((edge.at, is_reversed)).or_default();
            steps.push(PathStep {
                to: edge.other,
                edge: StepEdge {
                    relation: edge.relation,
                    weight: edge.weight,
                    is_reversed,
                },
            });
        }
        let hidden: BTreeSet<_> = answer.hidden.into_iter().collect();
        let mut steps = BTreeMap::new();
        for ask in asks.iter().filter(|ask| !hidden.contains(&ask.vertex)) {
            let mut followed: Vec<PathStep> = [false, true]
                .into_iter()
                .filter_map(|is_reversed| directed.remove(&(ask.vertex, is_reversed)))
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
