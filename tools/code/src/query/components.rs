//! Strongly connected components and short cycles, without recursion.

use std::collections::VecDeque;

use engram_types::components::strong;

use super::limits::CYCLE_PASSES_MAX;

const NONE: usize = usize::MAX;

/// The targets of each vertex.
pub(super) type Adjacency = [Vec<usize>];

/// The components that contain a cycle. Each is sorted.
pub(super) fn cyclic_components(graph: &Adjacency) -> Vec<Vec<usize>> {
    let narrow = |targets: &Vec<usize>| Vec::from_iter(targets.iter().map(|it| *it as u32));
    let targets = Vec::from_iter(graph.iter().map(narrow));
    let (numbers, count) = strong(graph.len(), |vertex| &targets[vertex as usize]);
    let mut components = vec![Vec::new(); count];
    for (vertex, number) in numbers.into_iter().enumerate() {
        components[number as usize].push(vertex);
    }
    components.retain(|it| it.len() > 1 || graph[it[0]].contains(&it[0]));
    components
}

/// The vertices of a short cycle in a sorted component, and whether none is shorter. A search from
/// every member would take quadratic time, so it ends after [`CYCLE_PASSES_MAX`] passes.
pub(super) fn shortest_cycle(graph: &Adjacency, component: &[usize]) -> (Vec<usize>, bool) {
    let position = |vertex: &usize| component.binary_search(vertex).ok();
    let inner = |vertex: &usize| {
        // A member's own loop would not show why the members belong together.
        let targets = graph[*vertex]
            .iter()
            .filter(|it| *it != vertex || component.len() == 1);
        Vec::from_iter(targets.filter_map(position))
    };
    let inner = Vec::from_iter(component.iter().map(inner));
    let edges: usize = inner.iter().map(Vec::len).sum();
    let mut search = Search {
        graph: &inner,
        visits: vec![(NONE, NONE); inner.len()],
        budget: edges * CYCLE_PASSES_MAX,
    };
    // A component with as many edges as members is a single ring.
    let starts = if edges == inner.len() { 1 } else { inner.len() };
    let mut best = Vec::new();
    let mut searched = 0;
    while searched < starts && search.budget > 0 {
        let bound = if best.is_empty() { NONE } else { best.len() };
        best = search.cycle_through(searched, bound).unwrap_or(best);
        searched += 1;
    }
    (
        best.iter().map(|member| component[*member]).collect(),
        searched == starts,
    )
}

struct Search<'a> {
    graph: &'a Adjacency,
    /// For each vertex, the start of the last search that met it, and its predecessor there.
    visits: Vec<(usize, usize)>,
    budget: usize,
}

impl Search<'_> {
    /// The shortest cycle of fewer than `bound` vertices whose least vertex is `start`.
    fn cycle_through(&mut self, start: usize, bound: usize) -> Option<Vec<usize>> {
        let mut queue = VecDeque::from([(start, 1)]);
        while let Some((vertex, length)) = queue.pop_front().filter(|(_, length)| *length < bound) {
            self.budget = self.budget.saturating_sub(self.graph[vertex].len());
            for &target in &self.graph[vertex] {
                if target == start {
                    let back = |it: &usize| (*it != start).then(|| self.visits[*it].1);
                    let mut cycle = Vec::from_iter(std::iter::successors(Some(vertex), back));
                    cycle.reverse();
                    return Some(cycle);
                }
                if target > start && self.visits[target].0 != start {
                    self.visits[target] = (start, vertex);
                    queue.push_back((target, length + 1));
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn a_ring_of_200_000_vertices_needs_no_stack() {
        let size = 200_000;
        let ring = Vec::from_iter((0..size).map(|vertex| vec![(vertex + 1) % size]));
        let components = cyclic_components(&ring);
        assert_eq!(components.len(), 1);
        assert_eq!(
            shortest_cycle(&ring, &components[0]),
            (components[0].clone(), true)
        );
    }

    #[test]
    fn components_and_cycles_equal_those_of_floyd_warshall() {
        const SIZE: usize = 9;
        const FAR: usize = 99;
        let mut random = rand::rngs::StdRng::seed_from_u64(1);
        for _ in 0..500 {
            let targets = |_| Vec::from_iter((0..SIZE).filter(|_| random.random_bool(0.14)));
            let graph = Vec::from_iter((0..SIZE).map(targets));
            let mut distance = [[FAR; SIZE]; SIZE];
            for (from, targets) in graph.iter().enumerate() {
                targets.iter().for_each(|to| distance[from][*to] = 1);
            }
            for step in 0..SIZE.pow(3) {
                let (via, from, to) = (step / SIZE / SIZE, step / SIZE % SIZE, step % SIZE);
                distance[from][to] =
                    distance[from][to].min(distance[from][via] + distance[via][to]);
            }
            let around = |a: usize| {
                Vec::from_iter((0..SIZE).filter(|b| distance[a][*b] + distance[*b][a] < FAR))
            };
            let mut expected = Vec::from_iter((0..SIZE).map(around).filter(|it| !it.is_empty()));
            expected.sort();
            expected.dedup();
            let mut components = cyclic_components(&graph);
            components.sort();
            assert_eq!(components, expected, "{graph:?}");
            for component in components {
                let (cycle, is_shortest) = shortest_cycle(&graph, &component);
                let pairs = component
                    .iter()
                    .flat_map(|a| component.iter().map(move |b| (*a, *b)));
                let rounds = pairs
                    .filter(|(a, b)| a != b)
                    .map(|(a, b)| distance[a][b] + distance[b][a]);
                let least = rounds.min().or(Some(1));
                assert_eq!((Some(cycle.len()), is_shortest), (least, true), "{graph:?}");
                let next = cycle.iter().cycle().skip(1);
                assert!(
                    cycle
                        .iter()
                        .zip(next)
                        .all(|(from, to)| graph[*from].contains(to))
                );
            }
        }
    }
}
