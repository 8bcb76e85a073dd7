//! Weakly and strongly connected components. Both are numbered from 0 in the order of their first nodes.

use engram_types::components::{BYTES_PER_VERTEX, try_strong};

use super::{Graph, Meter, renumber};
use crate::Result;

/// The component of each node, when edges count in both directions.
pub fn weak_components(graph: &Graph, meter: &mut dyn Meter) -> Result<Vec<u32>> {
    meter.charge(graph.node_count() * size_of::<u32>())?;
    components_along(graph, meter, |_, _| true)
}

/// The weak components of the edges that `joins` accepts, by union-find.
pub(super) fn components_along(
    graph: &Graph,
    meter: &dyn Meter,
    joins: impl Fn(usize, usize) -> bool,
) -> Result<Vec<u32>> {
    // A parent is never larger than its child, so each root is the first node of its component.
    let mut parents: Vec<u32> = (0..graph.node_count() as u32).collect();
    graph.for_each_node(meter, |node| {
        let mut root = find_root(&mut parents, node as u32);
        for &target in &graph.targets[graph.edges(node)] {
            if joins(node, target as usize) {
                let other = find_root(&mut parents, target);
                parents[root.max(other) as usize] = root.min(other);
                root = root.min(other);
            }
        }
    })?;
    let mut count = 0;
    for node in 0..parents.len() {
        let parent = parents[node] as usize;
        parents[node] = if parent == node {
            count
        } else {
            parents[parent]
        };
        count += u32::from(parent == node);
    }
    Ok(parents)
}

/// Halves the path on its way.
#[inline]
pub(super) fn find_root(parents: &mut [u32], mut node: u32) -> u32 {
    while parents[node as usize] != node {
        let grandparent = parents[parents[node as usize] as usize];
        parents[node as usize] = grandparent;
        node = grandparent;
    }
    node
}

/// The component of each node, within which every node reaches every other.
pub fn strong_components(graph: &Graph, meter: &mut dyn Meter) -> Result<Vec<u32>> {
    let count = graph.node_count();
    meter.charge(count * (BYTES_PER_VERTEX + size_of::<u32>()))?;
    let targets = |node: u32| &graph.targets[graph.edges(node as usize)];
    let (mut components, _) =
        try_strong(count, targets, |node| meter.work(1 + targets(node).len()))?;
    renumber(&mut components);
    Ok(components)
}
