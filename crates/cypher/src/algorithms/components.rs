//! Weakly and strongly connected components. Both are numbered from 0 in the order of their first nodes.

use super::{Graph, Meter, NONE, renumber};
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
fn find_root(parents: &mut [u32], mut node: u32) -> u32 {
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
    meter.charge(count * (4 * size_of::<u32>() + size_of::<Frame>()))?;
    let mut search = Tarjan {
        graph,
        ranks: vec![UNVISITED; count],
        components: vec![0; count],
        open: Vec::new(),
        frames: Vec::new(),
    };
    for root in 0..count {
        if search.ranks[root] == UNVISITED {
            search.explore(root as u32, meter)?;
        }
    }
    renumber(&mut search.components);
    Ok(search.components)
}

const UNVISITED: u32 = 0;

/// Tarjan's algorithm, with its call stack on the heap.
struct Tarjan<'a> {
    graph: &'a Graph,
    /// The place of a node in `open`, from 1, and [`NONE`] once it has its component.
    ranks: Vec<u32>,
    components: Vec<u32>,
    /// The visited nodes that have no component yet.
    open: Vec<u32>,
    frames: Vec<Frame>,
}

struct Frame {
    node: u32,
    /// The lowest rank that the node is known to reach.
    lowest: u32,
    next_edge: usize,
}

impl Tarjan<'_> {
    fn explore(&mut self, root: u32, meter: &dyn Meter) -> Result<()> {
        self.enter(root, meter)?;
        while let Some(frame) = self.frames.last_mut() {
            let rest =
                &self.graph.targets[frame.next_edge..self.graph.edges(frame.node as usize).end];
            let unvisited = rest.iter().find(|target| {
                frame.next_edge += 1;
                let rank = self.ranks[**target as usize];
                if rank != UNVISITED {
                    frame.lowest = frame.lowest.min(rank);
                }
                rank == UNVISITED
            });
            match unvisited {
                Some(target) => self.enter(*target, meter)?,
                None => self.leave(),
            }
        }
        Ok(())
    }

    fn enter(&mut self, node: u32, meter: &dyn Meter) -> Result<()> {
        let edges = self.graph.edges(node as usize);
        self.open.push(node);
        let rank = self.open.len() as u32;
        self.ranks[node as usize] = rank;
        self.frames.push(Frame {
            node,
            lowest: rank,
            next_edge: edges.start,
        });
        meter.work(1 + edges.len())
    }

    fn leave(&mut self) {
        let Some(Frame { node, lowest, .. }) = self.frames.pop() else {
            return;
        };
        if lowest == self.ranks[node as usize] {
            for member in self.open.drain(lowest as usize - 1..) {
                self.ranks[member as usize] = NONE;
                self.components[member as usize] = node;
            }
        } else if let Some(parent) = self.frames.last_mut() {
            parent.lowest = parent.lowest.min(lowest);
        }
    }
}
