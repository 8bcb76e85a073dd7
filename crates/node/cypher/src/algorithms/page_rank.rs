//! PageRank, by Gauss-Seidel sweeps: a node's new score is used at once, which about halves the number of sweeps.

use std::ops::Range;

use super::{Graph, Meter};
use crate::{Error, ErrorKind, Result};

pub(super) const SWEEPS_MAX: usize = 10_000;
pub(super) const DEGREE_CLASSES: usize = u8::MAX as usize + 1;

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PageRank {
    /// The probability of following an edge rather than restarting, at least 0 and less than 1.
    pub damping: f64,
    /// The sweeps end when one changes the scores by less than this in total.
    pub tolerance: f64,
    /// The distinct nodes at which a walk restarts, or none for all. It also restarts at a node without edges.
    pub sources: Vec<u32>,
}

impl Default for PageRank {
    fn default() -> Self {
        Self {
            damping: 0.85,
            tolerance: 1e-10,
            sources: Vec::new(),
        }
    }
}

/// The score of each node. The scores add up to 1.
pub fn page_rank(graph: &Graph, settings: &PageRank, meter: &mut dyn Meter) -> Result<Vec<f64>> {
    meter.charge(graph.node_count() * 8 * size_of::<f64>())?;
    let places = places_by_in_degree(graph, meter)?;
    let mut walk = Walk::of(graph, &places, settings, meter)?;
    let mut sums = walk.first_sums(0..places.len(), Sums::default());
    for _ in 0..SWEEPS_MAX {
        sums = walk.sweep(0..places.len(), sums.restarts, Sums::default(), meter)?;
        if sums.has_converged(settings.tolerance) {
            return Ok(places
                .iter()
                .map(|place| walk.scores[*place as usize] / sums.total)
                .collect());
        }
    }
    Err(no_convergence())
}

pub(super) fn no_convergence() -> Error {
    let message = format!(
        "PageRank did not converge in {SWEEPS_MAX} sweeps; lower dampingFactor or raise tolerance"
    );
    Error::new(ErrorKind::Limit, "NoConvergence", message)
}

/// What [`places_by_in_degree`] sorts by.
pub(super) fn degree_class(in_degree: u32) -> usize {
    (in_degree as usize).min(DEGREE_CLASSES - 1)
}

/// The place of each node in a sweep. With nodes of equal in-degree side by side, the processor predicts where the
/// loop over a node's edges ends. In any other order, mispredictions take most of the time.
fn places_by_in_degree(graph: &Graph, meter: &dyn Meter) -> Result<Vec<u32>> {
    let mut degrees = vec![0_u8; graph.node_count()];
    graph.for_each_node(meter, |node| {
        for target in &graph.targets[graph.edges(node)] {
            degrees[*target as usize] = degrees[*target as usize].saturating_add(1);
        }
    })?;
    let mut next_places = [0; DEGREE_CLASSES + 1];
    degrees
        .iter()
        .for_each(|degree| next_places[*degree as usize + 1] += 1);
    for degree in 1..next_places.len() {
        next_places[degree] += next_places[degree - 1];
    }
    let take_place = |degree: u8| {
        next_places[degree as usize] += 1;
        next_places[degree as usize] - 1
    };
    Ok(degrees.into_iter().map(take_place).collect())
}

/// An edge's part of all the weight that leaves its source.
pub(super) fn fraction(weight: f64, outflow: f64) -> f64 {
    if weight > 0.0 {
        weight / outflow
    } else {
        weight
    }
}

/// What a sweep adds up, in the order of the places.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Sums {
    pub changes: f64,
    pub total: f64,
    /// The score that restarts in the next sweep. Taking it from the present scores, not from a total of 1, spares the
    /// sweeps that would only bring the total back to 1.
    pub restarts: f64,
}

impl Sums {
    pub(super) fn has_converged(&self, tolerance: f64) -> bool {
        self.changes <= tolerance * self.total
    }
}

/// The [`Constants`] of a node that do not depend on the edges that end at it.
#[derive(Clone, Copy, Default)]
pub(super) struct Start {
    pub restart_part: f64,
    pub factor: f64,
}

impl Start {
    pub fn new(restart_part: f64, outflow: f64, is_weighted: bool, damping: f64) -> Self {
        let factor = match outflow {
            0.0 => 0.0,
            _ if is_weighted => damping,
            _ => damping / outflow,
        };
        Self {
            restart_part,
            factor,
        }
    }
}

/// All nodes or some, in the order of their places.
pub(super) struct Walk {
    /// The reversed graph. Its targets are positions in `shares`, and its weights are [fractions](fraction).
    incoming: Graph,
    damping: f64,
    nodes: Vec<Constants>,
    pub scores: Vec<f64>,
    /// Each score times its node's factor, so that an edge costs one random read. Those of other walks' nodes follow.
    pub shares: Vec<f64>,
}

struct Constants {
    /// The node's part of the restarts.
    restart_part: f64,
    /// What its score is multiplied by on the way along an edge, and 0 if it has no edge to follow.
    factor: f64,
    /// What a change of its score grows to by going round its own loops. Without this, a node that has only a loop
    /// would converge last of all.
    loop_gain: f64,
}

impl Constants {
    /// The part of the node's score that restarts.
    fn restarting(&self, damping: f64) -> f64 {
        if self.factor == 0.0 {
            1.0
        } else {
            1.0 - damping
        }
    }
}

impl Walk {
    pub const NODE_BYTES: usize = size_of::<Constants>() + 2 * size_of::<f64>();

    fn of(
        graph: &Graph,
        places: &[u32],
        settings: &PageRank,
        meter: &mut dyn Meter,
    ) -> Result<Self> {
        let (count, damping) = (graph.node_count(), settings.damping);
        let place = |node: usize| places[node] as usize;
        let mut outflows = vec![0.0; count];
        graph.for_each_node(meter, |node| {
            outflows[place(node)] = graph.edges(node).map(|edge| graph.weight(edge)).sum()
        })?;
        let mut incoming =
            graph.rebuilt(meter, |source, target| [(place(target), place(source))])?;
        for (weight, source) in incoming.weights.iter_mut().zip(&incoming.targets) {
            *weight = fraction(*weight, outflows[*source as usize]);
        }
        let (sources, is_weighted) = (&settings.sources, !graph.weights.is_empty());
        let restart_part = 1.0
            / if sources.is_empty() {
                count
            } else {
                sources.len()
            } as f64;
        let mut restarts = vec![sources.is_empty(); count];
        (sources.iter()).for_each(|it| restarts[place(*it as usize)] = true);
        let start = |node: usize| {
            let restart_part = if restarts[node] { restart_part } else { 0.0 };
            Start::new(restart_part, outflows[node], is_weighted, damping)
        };
        Self::new(incoming, count, start, damping, meter)
    }

    /// The edges of `incoming` start at `slots` nodes, of which its own are the first.
    pub fn new(
        incoming: Graph,
        slots: usize,
        start: impl Fn(usize) -> Start,
        damping: f64,
        meter: &dyn Meter,
    ) -> Result<Self> {
        let mut nodes = Vec::with_capacity(incoming.node_count());
        incoming.for_each_node(meter, |node| {
            let Start {
                restart_part,
                factor,
            } = start(node);
            let loops = incoming
                .edges(node)
                .filter(|edge| incoming.targets[*edge] as usize == node);
            let returning = factor * loops.map(|edge| incoming.weight(edge)).sum::<f64>();
            nodes.push(Constants {
                restart_part,
                factor,
                loop_gain: 1.0 / (1.0 - returning.min(damping)),
            });
        })?;
        let mut shares = Vec::with_capacity(slots);
        shares.extend(nodes.iter().map(|node| node.restart_part * node.factor));
        shares.resize(slots, 0.0);
        Ok(Self {
            incoming,
            damping,
            scores: nodes.iter().map(|node| node.restart_part).collect(),
            shares,
            nodes,
        })
    }

    /// Adds what restarts from these nodes in the first sweep.
    pub fn first_sums(&self, nodes: Range<usize>, mut sums: Sums) -> Sums {
        for node in &self.nodes[nodes] {
            sums.restarts += node.restart_part * node.restarting(self.damping);
        }
        sums
    }

    /// Updates the scores of some nodes, and adds to the sums of the nodes before them.
    pub fn sweep(
        &mut self,
        swept: Range<usize>,
        restarts: f64,
        sums: Sums,
        meter: &dyn Meter,
    ) -> Result<Sums> {
        let (incoming, damping) = (&self.incoming, self.damping);
        let (nodes, scores, shares) = (&*self.nodes, &mut *self.scores, &mut *self.shares);
        let (mut changes, mut total, mut next_restarts) = (sums.changes, sums.total, sums.restarts);
        incoming.for_each_node_in(swept, meter, |node| {
            let (edges, constants) = (incoming.edges(node), &nodes[node]);
            let arriving = incoming.targets[edges.clone()]
                .iter()
                .map(|source| shares[*source as usize]);
            let inflow: f64 = if incoming.weights.is_empty() {
                arriving.sum()
            } else {
                arriving
                    .zip(&incoming.weights[edges])
                    .map(|(share, weight)| share * weight)
                    .sum()
            };
            let change =
                (inflow + restarts * constants.restart_part - scores[node]) * constants.loop_gain;
            let score = scores[node] + change;
            (scores[node], shares[node]) = (score, score * constants.factor);
            changes += change.abs();
            total += score;
            next_restarts += score * constants.restarting(damping);
        })?;
        Ok(Sums {
            changes,
            total,
            restarts: next_restarts,
        })
    }
}
