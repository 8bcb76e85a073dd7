//! One level of the Leiden algorithm: an undirected graph whose nodes stand for groups of the level below.

use crate::Result;
use crate::algorithms::{Graph, Meter};

pub(super) struct Level {
    pub graph: Graph,
    /// The weight of the edges at each node, with those inside its group counted from both ends.
    pub strengths: Vec<f64>,
    total_strength: f64,
    resolution: f64,
}

impl Level {
    pub fn new(graph: Graph, resolution: f64, meter: &dyn Meter) -> Result<Self> {
        let mut strengths = vec![0.0; graph.node_count()];
        graph.for_each_node(meter, |node| {
            strengths[node] = graph.edges(node).map(|edge| graph.weight(edge)).sum()
        })?;
        Ok(Self {
            total_strength: strengths.iter().sum(),
            graph,
            strengths,
            resolution,
        })
    }

    pub fn is_weightless(&self) -> bool {
        self.total_strength == 0.0
    }

    pub fn singletons(&self) -> Vec<u32> {
        (0..self.strengths.len() as u32).collect()
    }

    /// The weight that chance would put between two groups of these strengths, times the resolution.
    #[inline]
    pub fn expected(&self, strength: f64, other_strength: f64) -> f64 {
        self.resolution * (strength / self.total_strength) * other_strength
    }

    /// The neighbors of a node other than itself.
    #[inline]
    pub fn links(&self, node: usize) -> impl Iterator<Item = (usize, f64)> {
        self.graph
            .neighbors(node)
            .filter(move |(neighbor, _)| *neighbor != node)
    }

    /// The strength of each group, in an array as long as `groups`.
    pub fn group_strengths(&self, groups: &[u32]) -> Vec<f64> {
        let mut sums = vec![0.0; groups.len()];
        for (group, strength) in groups.iter().zip(&self.strengths) {
            sums[*group as usize] += strength;
        }
        sums
    }

    pub fn modularity(&self, membership: &[u32], meter: &dyn Meter) -> Result<f64> {
        let mut inside = 0.0;
        self.graph.for_each_node(meter, |node| {
            let within = self
                .graph
                .neighbors(node)
                .filter(|(neighbor, _)| membership[*neighbor] == membership[node]);
            inside += within.map(|(_, weight)| weight).sum::<f64>();
        })?;
        let strengths = self.group_strengths(membership);
        let expected: f64 = strengths
            .into_iter()
            .map(|strength| self.expected(strength, strength))
            .sum();
        Ok((inside - expected) / self.total_strength)
    }

    /// The next level, with one node for each part.
    pub fn aggregated(&self, parts: &[u32], part_count: usize, meter: &dyn Meter) -> Result<Self> {
        let mut members = self.singletons();
        members.sort_by_key(|node| parts[*node as usize]);
        let mut graph = Graph {
            offsets: vec![0],
            targets: Vec::new(),
            weights: Vec::new(),
            relationships: Vec::new(),
        };
        let mut tally = Tally::new(part_count);
        for group in members.chunk_by(|a, b| parts[*a as usize] == parts[*b as usize]) {
            for node in group.iter().map(|node| *node as usize) {
                meter.work(1 + self.graph.edges(node).len())?;
                let outward = self
                    .links(node)
                    .filter(|(neighbor, _)| parts[*neighbor] != parts[node]);
                outward.for_each(|(neighbor, weight)| tally.add(parts[neighbor], weight));
            }
            for (part, weight) in tally.drain() {
                graph.targets.push(part);
                graph.weights.push(weight);
            }
            graph.offsets.push(graph.targets.len());
        }
        let mut strengths = self.group_strengths(parts);
        strengths.truncate(part_count);
        Ok(Self {
            graph,
            strengths,
            ..*self
        })
    }
}

/// Sums of weights by group, which cost only as much as the groups that have any.
pub(super) struct Tally {
    sums: Vec<f64>,
    touched: Vec<u32>,
}

impl Tally {
    pub fn new(group_count: usize) -> Self {
        Self {
            sums: vec![0.0; group_count],
            touched: Vec::new(),
        }
    }

    #[inline]
    pub fn add(&mut self, group: u32, weight: f64) {
        let sum = &mut self.sums[group as usize];
        if *sum == 0.0 && weight > 0.0 {
            self.touched.push(group);
        }
        *sum += weight;
    }

    pub fn get(&self, group: u32) -> f64 {
        self.sums[group as usize]
    }

    /// The groups in the order in which they were first added. Reading all of them empties the tally.
    pub fn drain(&mut self) -> impl Iterator<Item = (u32, f64)> {
        self.touched
            .drain(..)
            .map(|group| (group, std::mem::take(&mut self.sums[group as usize])))
    }
}
