//! Communities of high modularity, by the Leiden algorithm (Traag, Waltman and van Eck, 2019).
//!
//! A round moves nodes between communities, splits each community into well-connected parts, and repeats on the graph
//! of those parts. Where the paper draws a part at random, this takes the best, so the result is always the same.

mod level;
mod moves;

use level::Level;

use super::components::components_along;
use super::{Graph, Meter, renumber};
use crate::Result;

/// Each round starts from the result of the last. Later rounds gain very little.
const ROUNDS_MAX: usize = 3;
/// The arrays that are indexed by node or by community, on two levels at once.
const NODE_BYTES: usize = 128;
/// Both directions of an edge with their weights, on the two levels above the first.
const EDGE_BYTES: usize = 2 * 2 * (size_of::<u32>() + size_of::<f64>());

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Communities {
    /// The community of each node, numbered from 0 in the order of their first nodes. Each is connected.
    pub membership: Vec<u32>,
    /// At the resolution that was asked for, and 0 for a graph without weight.
    pub modularity: f64,
}

/// Edges count in both directions. A higher `resolution` gives smaller communities, and 1 is plain modularity.
pub fn communities(graph: &Graph, resolution: f64, meter: &mut dyn Meter) -> Result<Communities> {
    meter.charge(graph.node_count() * NODE_BYTES + graph.targets.len() * EDGE_BYTES)?;
    let base = Level::new(graph.undirected(meter)?, resolution, meter)?;
    let mut membership = base.singletons();
    if base.is_weightless() {
        return Ok(Communities {
            membership,
            modularity: 0.0,
        });
    }
    for _ in 0..ROUNDS_MAX {
        let improved = round(&base, membership.clone(), meter)?;
        if improved == membership {
            break;
        }
        membership = improved;
    }
    // A level that refinement could not shrink may leave a community in pieces. Separating them never lowers modularity.
    let membership = components_along(graph, meter, |a, b| membership[a] == membership[b])?;
    Ok(Communities {
        modularity: base.modularity(&membership, meter)?,
        membership,
    })
}

fn round(base: &Level, mut membership: Vec<u32>, meter: &dyn Meter) -> Result<Vec<u32>> {
    // The node of the present level that holds each node of the base.
    let mut holders = base.singletons();
    let mut coarse = None;
    loop {
        let level = coarse.as_ref().unwrap_or(base);
        moves::move_nodes(level, &mut membership, meter)?;
        let community_count = renumber(&mut membership);
        if community_count == membership.len() {
            break;
        }
        let mut parts = moves::refine(level, &membership, meter)?;
        let mut part_count = renumber(&mut parts);
        if part_count == parts.len() {
            (parts, part_count) = (membership.clone(), community_count);
        }
        let mut of_parts = vec![0; part_count];
        for (part, community) in parts.iter().zip(&membership) {
            of_parts[*part as usize] = *community;
        }
        holders
            .iter_mut()
            .for_each(|holder| *holder = parts[*holder as usize]);
        membership = of_parts;
        coarse = Some(level.aggregated(&parts, part_count, meter)?);
    }
    renumber(&mut holders);
    Ok(holders)
}
