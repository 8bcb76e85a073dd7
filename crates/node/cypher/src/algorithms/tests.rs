//! Compares each algorithm with a direct computation on small random graphs.

use std::cell::Cell;

use proptest::collection::vec;
use proptest::prelude::*;

use super::*;
use crate::store::Topology;
use crate::{Error, ErrorKind, NodeId, RelationshipId};

pub(super) type Edge = (usize, usize, f64);

/// Fails once either allowance is used up.
pub(super) struct Allowance {
    bytes: usize,
    work: Cell<usize>,
}

pub(super) fn allowance(bytes: usize, work: usize) -> Allowance {
    Allowance {
        bytes,
        work: Cell::new(work),
    }
}

pub(super) fn unlimited() -> Allowance {
    allowance(usize::MAX, usize::MAX)
}

impl Meter for Allowance {
    fn charge(&mut self, bytes: usize) -> Result<()> {
        self.bytes = self
            .bytes
            .checked_sub(bytes)
            .ok_or(Error::new(ErrorKind::Limit, "", ""))?;
        Ok(())
    }

    fn work(&self, units: usize) -> Result<()> {
        self.work
            .set(self.work.get().checked_sub(units).ok_or(Error::new(
                ErrorKind::Interrupted,
                "",
                "",
            ))?);
        Ok(())
    }
}

/// Each relationship is the position of its edge in `edges`.
pub(super) fn topology(count: usize, edges: &[Edge]) -> Topology {
    let mut order: Vec<usize> = (0..edges.len()).collect();
    order.sort_by_key(|edge| edges[*edge].0);
    Topology {
        nodes: (0..count as u64).map(NodeId).collect(),
        offsets: (0..=count)
            .map(|node| order.partition_point(|edge| edges[*edge].0 < node))
            .collect(),
        targets: order.iter().map(|edge| edges[*edge].1 as u32).collect(),
        weights: order.iter().map(|edge| edges[*edge].2).collect(),
        relationships: order
            .iter()
            .map(|edge| RelationshipId(*edge as u64))
            .collect(),
    }
}

pub(super) fn graph(count: usize, edges: &[Edge]) -> Graph {
    Graph::from_topology(topology(count, edges)).unwrap().0
}

/// Graphs with loops, parallel edges and weights of 0. Half of them are unweighted.
pub(super) fn graphs() -> impl Strategy<Value = (usize, Vec<Edge>)> {
    (1..12_usize, prop_oneof![Just(1..2_u8), Just(0..4_u8)]).prop_flat_map(|(count, weights)| {
        (
            Just(count),
            vec((0..count, 0..count, weights.prop_map(f64::from)), 0..30),
        )
    })
}

/// The cost between all pairs, by Floyd and Warshall.
fn costs(count: usize, edges: &[Edge]) -> Vec<Vec<f64>> {
    let mut costs = vec![vec![f64::INFINITY; count]; count];
    for (from, to, weight) in edges
        .iter()
        .copied()
        .chain((0..count).map(|node| (node, node, 0.0)))
    {
        costs[from][to] = costs[from][to].min(weight);
    }
    for via in 0..count {
        for (from, to) in pairs(count) {
            costs[from][to] = costs[from][to].min(costs[from][via] + costs[via][to]);
        }
    }
    costs
}

fn pairs(count: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..count).flat_map(move |a| (0..count).map(move |b| (a, b)))
}

fn both_ways(edges: &[Edge]) -> Vec<Edge> {
    edges
        .iter()
        .flat_map(|&(a, b, weight)| [(a, b, weight), (b, a, weight)])
        .collect()
}

fn strength(edges: &[Edge], node: usize) -> f64 {
    edges
        .iter()
        .filter(|edge| edge.0 == node)
        .map(|edge| edge.2)
        .sum()
}

fn modularity(edges: &[Edge], membership: &[u32], resolution: f64) -> f64 {
    let edges = both_ways(edges);
    let total: f64 = edges.iter().map(|edge| edge.2).sum();
    let inside: f64 = edges
        .iter()
        .filter(|edge| membership[edge.0] == membership[edge.1])
        .map(|edge| edge.2)
        .sum();
    let together = pairs(membership.len()).filter(|(a, b)| membership[*a] == membership[*b]);
    let expected: f64 = together
        .map(|(a, b)| strength(&edges, a) * strength(&edges, b) / total)
        .sum();
    if total == 0.0 {
        0.0
    } else {
        (inside - resolution * expected) / total
    }
}

proptest! {
    #[test]
    fn components_are_the_sets_that_reach_each_other((count, edges) in graphs()) {
        let weak = weak_components(&graph(count, &edges), &mut unlimited()).unwrap();
        let strong = strong_components(&graph(count, &edges), &mut unlimited()).unwrap();
        let (directed, undirected) = (costs(count, &edges), costs(count, &both_ways(&edges)));
        for (a, b) in pairs(count) {
            prop_assert_eq!(weak[a] == weak[b], undirected[a][b].is_finite());
            prop_assert_eq!(strong[a] == strong[b], (directed[a][b] + directed[b][a]).is_finite());
        }
        for components in [weak, strong] {
            let mut renumbered = components.clone();
            renumber(&mut renumbered);
            prop_assert_eq!(components, renumbered);
        }
    }

    #[test]
    fn page_rank_is_the_stationary_distribution((count, edges) in graphs(), personalised: bool) {
        let sources = if personalised { vec![0] } else { Vec::new() };
        let settings = PageRank { sources, ..PageRank::default() };
        let scores = page_rank(&graph(count, &edges), &settings, &mut unlimited()).unwrap();
        let mut next = vec![0.0; count];
        for &(from, to, weight) in edges.iter().filter(|edge| edge.2 > 0.0) {
            next[to] += 0.85 * scores[from] * weight / strength(&edges, from);
        }
        let restarts = 1.0 - next.iter().sum::<f64>();
        for node in 0..count {
            let part = if personalised { f64::from(node == 0) } else { 1.0 / count as f64 };
            prop_assert!((next[node] + restarts * part - scores[node]).abs() < 1e-9);
        }
    }

    #[test]
    fn paths_are_shortest_and_follow_their_edges((count, edges) in graphs(), cost_max in 0..8_u8) {
        let (graph, nodes) = Graph::from_topology(topology(count, &edges)).unwrap();
        let search = PathSearch { cost_max: cost_max.into(), ..PathSearch::from_source(0) };
        let tree = shortest_paths(&graph, &search, &mut unlimited()).unwrap();
        let expected = &costs(count, &edges)[0];
        prop_assert_eq!(tree.reached().len(), expected.iter().filter(|cost| **cost <= search.cost_max).count());
        for &node in tree.reached() {
            let path = tree.path(node, &graph, &nodes);
            let walked: Vec<Edge> = path.relationships.iter().map(|edge| edges[edge.0 as usize]).collect();
            let ends = path.nodes.windows(2).map(|pair| (pair[0].0 as usize, pair[1].0 as usize));
            prop_assert!(ends.eq(walked.iter().map(|edge| (edge.0, edge.1))));
            prop_assert_eq!((path.nodes[0], path.nodes[tree.hops(node)]), (NodeId(0), NodeId(node.into())));
            prop_assert_eq!(walked.iter().map(|edge| edge.2).sum::<f64>(), expected[node as usize]);
            prop_assert_eq!(tree.cost(node), expected[node as usize]);
        }
    }

    #[test]
    fn communities_are_connected_and_no_merger_improves_them((count, edges) in graphs(), resolution in 0.1..2.0) {
        let found = communities(&graph(count, &edges), resolution, &mut unlimited()).unwrap();
        let membership = &found.membership;
        prop_assert!((found.modularity - modularity(&edges, membership, resolution)).abs() < 1e-9);
        let inner: Vec<Edge> = edges.iter().copied().filter(|edge| membership[edge.0] == membership[edge.1]).collect();
        let inner_costs = costs(count, &both_ways(&inner));
        for (a, b) in pairs(count) {
            prop_assert_eq!(membership[a] == membership[b], inner_costs[a][b].is_finite());
            let merged: Vec<u32> =
                membership.iter().map(|it| if *it == membership[a] { membership[b] } else { *it }).collect();
            prop_assert!(modularity(&edges, &merged, resolution) <= found.modularity + 1e-6);
        }
    }
}

#[test]
fn a_ring_of_cliques_splits_into_its_cliques() {
    let cliques = pairs(40).filter(|(a, b)| a < b && a / 5 == b / 5);
    let ring = (0..8).map(|clique| (5 * clique, (5 * clique + 6) % 40));
    let edges: Vec<Edge> = cliques.chain(ring).map(|(a, b)| (a, b, 1.0)).collect();
    let at = |resolution| {
        communities(&graph(40, &edges), resolution, &mut unlimited())
            .unwrap()
            .membership
    };
    assert_eq!(at(1.0), (0..40).map(|node| node / 5).collect::<Vec<_>>());
    assert_eq!(at(0.0), [0; 40]);
    assert_eq!(at(100.0), (0..40).collect::<Vec<_>>());
}

fn cycle(count: usize) -> Graph {
    graph(
        count,
        &(0..count)
            .map(|node| (node, (node + 1) % count, 1.0))
            .collect::<Vec<_>>(),
    )
}

#[test]
fn a_long_cycle_does_not_overflow_the_stack() {
    assert_eq!(
        strong_components(&cycle(200_000), &mut unlimited()).unwrap(),
        vec![0; 200_000]
    );
}

#[test]
fn every_algorithm_obeys_its_meter() {
    let graph = cycle(100);
    for (bytes, work, kind) in [
        (100, usize::MAX, ErrorKind::Limit),
        (usize::MAX, 50, ErrorKind::Interrupted),
    ] {
        let meter = || allowance(bytes, work);
        let errors = [
            weak_components(&graph, &mut meter()).err(),
            strong_components(&graph, &mut meter()).err(),
            page_rank(&graph, &PageRank::default(), &mut meter()).err(),
            communities(&graph, 1.0, &mut meter()).err(),
            shortest_paths(&graph, &PathSearch::from_source(0), &mut meter()).err(),
        ];
        assert_eq!(
            errors.map(|error| error.map(|error| error.kind())),
            [Some(kind); 5]
        );
    }
}

#[test]
fn an_empty_graph_has_empty_results() {
    let graph = graph(0, &[]);
    assert!(
        weak_components(&graph, &mut unlimited())
            .unwrap()
            .is_empty()
    );
    assert!(
        strong_components(&graph, &mut unlimited())
            .unwrap()
            .is_empty()
    );
    assert!(
        page_rank(&graph, &PageRank::default(), &mut unlimited())
            .unwrap()
            .is_empty()
    );
    assert!(
        communities(&graph, 1.0, &mut unlimited())
            .unwrap()
            .membership
            .is_empty()
    );
}

#[test]
fn unusable_weights_are_refused() {
    for weight in [-1.0, f64::NAN, f64::INFINITY, f64::MAX] {
        assert_eq!(
            Graph::from_topology(topology(2, &[(0, 1, weight)]))
                .unwrap_err()
                .code(),
            "NumberOutOfRange"
        );
    }
}
