//! A directed graph in compressed sparse rows.

use std::ops::Range;

use super::Meter;
use crate::store::Topology;
use crate::value::{NodeId, RelationshipId};
use crate::{Error, ErrorKind, Result};

/// How many nodes pass between two reports to the meter.
const NODES_PER_REPORT: usize = 1024;

/// Nodes are the numbers from 0. Weights are not negative, and their sum is finite.
#[derive(Clone, Debug)]
pub struct Graph {
    /// The edges from node `n` are at `offsets[n]..offsets[n + 1]` in the arrays below.
    pub(super) offsets: Vec<usize>,
    pub(super) targets: Vec<u32>,
    /// Empty if every edge weighs 1.
    pub(super) weights: Vec<f64>,
    /// Empty unless paths are wanted.
    pub(super) relationships: Vec<RelationshipId>,
}

pub(super) fn invalid_weight() -> Error {
    let message =
        "a weight is negative, NaN or too large; name another weightProperty, or null for none";
    Error::new(ErrorKind::Argument, "NumberOutOfRange", message)
}

impl Graph {
    /// The graph of a store's arrays, and the node of each number.
    pub fn from_topology(topology: Topology) -> Result<(Self, Vec<NodeId>)> {
        let Topology {
            nodes,
            offsets,
            targets,
            mut weights,
            relationships,
        } = topology;
        // The undirected graph counts each weight twice.
        let doubled_sum = 2.0 * weights.iter().sum::<f64>();
        if !doubled_sum.is_finite() || weights.iter().any(|weight| *weight < 0.0) {
            return Err(invalid_weight());
        }
        if weights.iter().all(|weight| *weight == 1.0) {
            weights = Vec::new();
        }
        Ok((
            Self {
                offsets,
                targets,
                weights,
                relationships,
            },
            nodes,
        ))
    }

    pub fn node_count(&self) -> usize {
        self.offsets.len().saturating_sub(1)
    }

    #[inline]
    pub(crate) fn has_outgoing_weight(&self, node: usize) -> bool {
        self.neighbors(node).any(|it| it.1 > 0.0)
    }

    pub(super) fn edges(&self, node: usize) -> Range<usize> {
        self.offsets[node]..self.offsets[node + 1]
    }

    #[inline]
    pub(super) fn weight(&self, edge: usize) -> f64 {
        self.weights.get(edge).copied().unwrap_or(1.0)
    }

    /// The target and the weight of each edge from `node`.
    #[inline]
    pub(super) fn neighbors(&self, node: usize) -> impl Iterator<Item = (usize, f64)> {
        self.edges(node)
            .map(|edge| (self.targets[edge] as usize, self.weight(edge)))
    }

    /// Visits the nodes in order, and reports them and their edges as work.
    #[inline]
    pub(super) fn for_each_node(&self, meter: &dyn Meter, visit: impl FnMut(usize)) -> Result<()> {
        self.for_each_node_in(0..self.node_count(), meter, visit)
    }

    #[inline]
    pub(super) fn for_each_node_in(
        &self,
        nodes: Range<usize>,
        meter: &dyn Meter,
        mut visit: impl FnMut(usize),
    ) -> Result<()> {
        for start in nodes.clone().step_by(NODES_PER_REPORT) {
            let end = nodes.end.min(start + NODES_PER_REPORT);
            meter.work(end - start + self.offsets[end] - self.offsets[start])?;
            (start..end).for_each(&mut visit);
        }
        Ok(())
    }

    /// The graph with every edge turned around.
    pub fn reversed(&self, meter: &mut dyn Meter) -> Result<Self> {
        self.rebuilt(meter, |source, target| [(target, source)])
    }

    /// The graph with every edge in both directions. A loop is doubled too.
    pub fn undirected(&self, meter: &mut dyn Meter) -> Result<Self> {
        self.rebuilt(meter, |source, target| [(source, target), (target, source)])
    }

    /// A counting sort of the edges that `copies` makes of each edge.
    pub(super) fn rebuilt<const COPIES: usize>(
        &self,
        meter: &mut dyn Meter,
        copies: impl Fn(usize, usize) -> [(usize, usize); COPIES],
    ) -> Result<Self> {
        let edge_bytes = size_of_val(&*self.targets)
            + size_of_val(&*self.weights)
            + size_of_val(&*self.relationships);
        meter.charge(size_of_val(&*self.offsets) + COPIES * edge_bytes)?;
        // Each node's count goes two places on, so that filling its edges leaves its end one place on.
        let mut offsets = vec![0; self.node_count() + 2];
        self.for_each_node(meter, |node| {
            for target in &self.targets[self.edges(node)] {
                copies(node, *target as usize)
                    .iter()
                    .for_each(|(from, _)| offsets[from + 2] += 1);
            }
        })?;
        for index in 1..offsets.len() {
            offsets[index] += offsets[index - 1];
        }
        let mut targets = vec![0; COPIES * self.targets.len()];
        let mut weights = vec![0.0; COPIES * self.weights.len()];
        let mut relationships = vec![RelationshipId(0); COPIES * self.relationships.len()];
        self.for_each_node(meter, |node| {
            for edge in self.edges(node) {
                for (from, to) in copies(node, self.targets[edge] as usize) {
                    let place = offsets[from + 1];
                    offsets[from + 1] += 1;
                    targets[place] = to as u32;
                    if let Some(weight) = self.weights.get(edge) {
                        weights[place] = *weight;
                    }
                    if let Some(relationship) = self.relationships.get(edge) {
                        relationships[place] = *relationship;
                    }
                }
            }
        })?;
        offsets.pop();
        Ok(Self {
            offsets,
            targets,
            weights,
            relationships,
        })
    }
}
