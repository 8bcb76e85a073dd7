//! Weighted shortest paths from one node, by Dijkstra's algorithm. A weight is the cost of its edge.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::{Graph, Meter, NONE};
use crate::Result;
use crate::value::{NodeId, Path};

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct PathSearch {
    pub source: u32,
    /// The search ends when it reaches this node.
    pub target: Option<u32>,
    /// Nodes that cost more are not reached.
    pub cost_max: f64,
}

impl PathSearch {
    pub fn from_source(source: u32) -> Self {
        Self {
            source,
            target: None,
            cost_max: f64::INFINITY,
        }
    }
}

/// The last step of the cheapest known path to a node.
#[derive(Clone, Copy)]
struct Step {
    cost: f64,
    hops: u32,
    previous: u32,
    edge: usize,
}

/// One shortest path to each node that a search reached.
pub struct PathTree {
    steps: Vec<Step>,
    reached: Vec<u32>,
}

/// Of paths that cost the same, the one with the fewest edges is taken.
pub fn shortest_paths(
    graph: &Graph,
    search: &PathSearch,
    meter: &mut dyn Meter,
) -> Result<PathTree> {
    // Floats that are not negative order like their bits.
    let key = |node: u32, step: &Step| (step.cost.to_bits(), step.hops, node);
    let queue_bytes = graph.targets.len() * size_of::<(u64, u32, u32)>();
    meter.charge(graph.node_count() * (size_of::<Step>() + size_of::<u32>()) + queue_bytes)?;
    let start = Step {
        cost: 0.0,
        hops: 0,
        previous: NONE,
        edge: 0,
    };
    let mut steps = vec![
        Step {
            cost: f64::INFINITY,
            ..start
        };
        graph.node_count()
    ];
    steps[search.source as usize] = start;
    let mut queue = BinaryHeap::from([Reverse(key(search.source, &start))]);
    let mut reached = Vec::new();
    while let Some(Reverse(entry @ (_, _, node))) = queue.pop() {
        let here = steps[node as usize];
        if entry != key(node, &here) {
            continue;
        }
        reached.push(node);
        if search.target == Some(node) {
            break;
        }
        meter.work(1 + graph.edges(node as usize).len())?;
        for edge in graph.edges(node as usize) {
            let next = graph.targets[edge];
            let step = Step {
                cost: here.cost + graph.weight(edge),
                hops: here.hops + 1,
                previous: node,
                edge,
            };
            if step.cost <= search.cost_max && key(next, &step) < key(next, &steps[next as usize]) {
                steps[next as usize] = step;
                queue.push(Reverse(key(next, &step)));
            }
        }
    }
    Ok(PathTree { steps, reached })
}

impl PathTree {
    /// The nodes that were reached, cheapest first. The other methods take one of these.
    pub fn reached(&self) -> &[u32] {
        &self.reached
    }

    pub fn cost(&self, node: u32) -> f64 {
        self.steps[node as usize].cost
    }

    pub fn hops(&self, node: u32) -> usize {
        self.steps[node as usize].hops as usize
    }

    /// `graph` is the one that was searched, with its relationships, and `nodes` has the node of each number.
    pub fn path(&self, node: u32, graph: &Graph, nodes: &[NodeId]) -> Path {
        let mut path = Path::new(vec![nodes[node as usize]], Vec::new());
        let mut step = self.steps[node as usize];
        while step.previous != NONE {
            path.nodes.push(nodes[step.previous as usize]);
            path.relationships.push(graph.relationships[step.edge]);
            step = self.steps[step.previous as usize];
        }
        path.nodes.reverse();
        path.relationships.reverse();
        path
    }
}
