//! The two phases of the Leiden algorithm that assign nodes: moving them between communities, and refining those.

use std::collections::VecDeque;

use super::level::{Level, Tally};
use crate::Result;
use crate::algorithms::Meter;

/// The gain that a move must have, as a part of the node's strength, so that rounding cannot move a node for ever.
const GAIN_MIN: f64 = 1e-9;

/// Moves nodes to their best communities. After a move, only the neighbors that it may affect are visited again.
pub(super) fn move_nodes(level: &Level, membership: &mut [u32], meter: &dyn Meter) -> Result<()> {
    let mut census = Census::new(level, membership);
    let mut queue = VecDeque::from(level.singletons());
    let mut is_queued = vec![true; membership.len()];
    let mut tally = Tally::new(membership.len());
    while let Some(node) = queue.pop_front().map(|node| node as usize) {
        meter.work(1 + level.graph.edges(node).len())?;
        is_queued[node] = false;
        level
            .links(node)
            .for_each(|(neighbor, weight)| tally.add(membership[neighbor], weight));
        let best = census.reassign(level, level.strengths[node], membership[node], &mut tally);
        if best == std::mem::replace(&mut membership[node], best) {
            continue;
        }
        for (neighbor, _) in level.links(node) {
            if membership[neighbor] != best && !std::mem::replace(&mut is_queued[neighbor], true) {
                queue.push_back(neighbor as u32);
            }
        }
    }
    Ok(())
}

/// The strength and the size of each community.
struct Census {
    strengths: Vec<f64>,
    sizes: Vec<u32>,
    empty: Vec<u32>,
}

impl Census {
    fn new(level: &Level, membership: &[u32]) -> Self {
        let mut sizes = vec![0; membership.len()];
        membership
            .iter()
            .for_each(|community| sizes[*community as usize] += 1);
        let empty = (0..sizes.len() as u32)
            .filter(|community| sizes[*community as usize] == 0)
            .collect();
        Self {
            strengths: level.group_strengths(membership),
            sizes,
            empty,
        }
    }

    /// Takes a node out of `current` and puts it where it gains most: back, with a neighbor, or on its own.
    fn reassign(&mut self, level: &Level, strength: f64, current: u32, links: &mut Tally) -> u32 {
        self.sizes[current as usize] -= 1;
        self.strengths[current as usize] -= strength;
        let is_alone = self.sizes[current as usize] == 0;
        if is_alone {
            self.strengths[current as usize] = 0.0;
        }
        let gain = |community: u32, weight: f64| {
            weight - level.expected(strength, self.strengths[community as usize])
        };
        let mut best = (
            current,
            gain(current, links.get(current)) + GAIN_MIN * strength,
        );
        for (community, weight) in links
            .drain()
            .chain(self.empty.last().map(|empty| (*empty, 0.0)))
        {
            if gain(community, weight) > best.1 {
                best = (community, gain(community, weight));
            }
        }
        let (best, _) = best;
        self.empty.pop_if(|empty| *empty == best);
        if is_alone && best != current {
            self.empty.push(current);
        }
        self.sizes[best as usize] += 1;
        self.strengths[best as usize] += strength;
        best
    }
}

/// Splits each community into parts that are well connected to the rest of it, and returns each node's part. Every
/// node starts as a part, and one that is still alone joins the neighboring part where it gains most.
pub(super) fn refine(level: &Level, membership: &[u32], meter: &dyn Meter) -> Result<Vec<u32>> {
    let community_strengths = level.group_strengths(membership);
    let inner_links = |node: usize| {
        level
            .links(node)
            .filter(move |(other, _)| membership[*other] == membership[node])
    };
    let mut parts = level.singletons();
    let mut strengths = level.strengths.clone();
    let mut has_grown = vec![false; parts.len()];
    // The weight between each part and the rest of its community.
    let mut cuts = vec![0.0; parts.len()];
    level.graph.for_each_node(meter, |node| {
        cuts[node] = inner_links(node).map(|(_, weight)| weight).sum()
    })?;
    let mut tally = Tally::new(parts.len());
    level.graph.for_each_node(meter, |node| {
        let whole = community_strengths[membership[node] as usize];
        let is_well_connected =
            |part: usize| cuts[part] >= level.expected(strengths[part], whole - strengths[part]);
        if has_grown[node] || !is_well_connected(node) {
            return;
        }
        inner_links(node).for_each(|(neighbor, weight)| tally.add(parts[neighbor], weight));
        let gain = |(part, weight): (usize, f64)| {
            weight - level.expected(strengths[node], strengths[part])
        };
        let best = tally
            .drain()
            .map(|(part, weight)| (part as usize, weight))
            .filter(|candidate| gain(*candidate) >= 0.0 && is_well_connected(candidate.0))
            .reduce(|best, candidate| {
                if gain(candidate) > gain(best) {
                    candidate
                } else {
                    best
                }
            });
        if let Some((part, weight)) = best {
            parts[node] = part as u32;
            has_grown[part] = true;
            strengths[part] += strengths[node];
            cuts[part] += cuts[node] - 2.0 * weight;
        }
    })?;
    Ok(parts)
}
