//! PageRank, by Gauss-Seidel sweeps: a node's new score is used at once, which about halves the number of sweeps.

use super::{Graph, Meter};
use crate::{Error, ErrorKind, Result};

pub(super) const SWEEPS_MAX: usize = 10_000;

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
    let mut walk = Walk::new(graph, &places, settings, meter)?;
    for _ in 0..SWEEPS_MAX {
        let (change, total) = walk.sweep(meter)?;
        if change <= settings.tolerance * total {
            return Ok(places
                .iter()
                .map(|place| walk.scores[*place as usize] / total)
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

/// The place of each node in a sweep. With nodes of equal in-degree side by side, the processor predicts where the
/// loop over a node's edges ends. In any other order, mispredictions take most of the time.
fn places_by_in_degree(graph: &Graph, meter: &dyn Meter) -> Result<Vec<u32>> {
    let mut degrees = vec![0_u8; graph.node_count()];
    graph.for_each_node(meter, |node| {
        for target in &graph.targets[graph.edges(node)] {
            degrees[*target as usize] = degrees[*target as usize].saturating_add(1);
        }
    })?;
    let mut next_places = [0; u8::MAX as usize + 2];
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

/// Every array is indexed by place.
struct Walk {
    /// The reversed graph. Its weights are each edge's part of all that leave its source.
    incoming: Graph,
    damping: f64,
    nodes: Vec<Constants>,
    scores: Vec<f64>,
    /// Each score times its node's factor, so that an edge costs one random read.
    shares: Vec<f64>,
    /// The score that restarts. Taking it from the present scores, not from a total of 1, spares the sweeps that
    /// would only bring the total back to 1.
    restarts: f64,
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
    fn new(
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
            if *weight > 0.0 {
                *weight /= outflows[*source as usize];
            }
        }
        let mut nodes = Vec::with_capacity(count);
        let restart_part = if settings.sources.is_empty() {
            1.0 / count as f64
        } else {
            0.0
        };
        incoming.for_each_node(meter, |node| {
            let factor = match outflows[node] {
                0.0 => 0.0,
                outflow if graph.weights.is_empty() => damping / outflow,
                _ => damping,
            };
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
        for source in &settings.sources {
            nodes[place(*source as usize)].restart_part = 1.0 / settings.sources.len() as f64;
        }
        Ok(Self {
            incoming,
            damping,
            scores: nodes.iter().map(|node| node.restart_part).collect(),
            shares: nodes
                .iter()
                .map(|node| node.restart_part * node.factor)
                .collect(),
            restarts: nodes
                .iter()
                .map(|node| node.restart_part * node.restarting(damping))
                .sum(),
            nodes,
        })
    }

    /// Updates every score, and returns the sum of the changes and the sum of the scores.
    fn sweep(&mut self, meter: &dyn Meter) -> Result<(f64, f64)> {
        let (incoming, damping, restarts) = (&self.incoming, self.damping, self.restarts);
        let (nodes, scores, shares) = (&*self.nodes, &mut *self.scores, &mut *self.shares);
        let (mut changes, mut total, mut next_restarts) = (0.0, 0.0, 0.0);
        incoming.for_each_node(meter, |node| {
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
        self.restarts = next_restarts;
        Ok((changes, total))
    }
}
