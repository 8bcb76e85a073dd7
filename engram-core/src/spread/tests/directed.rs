//! Directed spreads against the oracle on the transposed graph and on the union, on several layouts.

use proptest::prelude::*;

use super::super::{DirectedError, DirectedOutcome, DirectedSpread, ONE, Seed, SpreadParameters};
use super::graph::{Edge, Graph, graphs, hash, id, parameters, seeds};
use super::layouts::oracle;
use crate::types::{PartitionId, SlotRange};
use crate::walk::{Ask, Expanded, Heading, Homes, WalkDirection, WalkEdge};

fn homes(partitions: u32) -> Homes {
    let slots = SlotRange::split_evenly(partitions).into_iter();
    Homes(slots.zip((1..).map(PartitionId)).collect())
}

fn expand(graph: &Graph, homes: &Homes, ask: &Ask) -> Expanded {
    let is_own = |memory: usize| homes.of(id(memory).hash_slot()) == Ok(ask.partition);
    let mut expanded = Expanded::default();
    for memory in ask.own.iter().map(|memory| graph.index(*memory)) {
        assert!(is_own(memory), "asked the wrong partition");
        expanded.ids.push(graph.there[memory].then(|| id(memory)));
    }
    for edge in graph.edges.iter().filter(|edge| is_own(edge.from)) {
        let (from, to) = (hash(edge.from), hash(edge.to));
        let seen = |at, other, heading| WalkEdge {
            at,
            other,
            heading,
            relation: edge.relation.clone(),
            weight: edge.weight,
        };
        if ask.out_edges && graph.there[edge.from] && ask.own.contains(&from) {
            let heading = Heading::Out(id(edge.to).hash_slot());
            expanded.edges.push(seen(from, to, heading));
        }
        if ask.into.contains(&to) {
            expanded.edges.push(seen(to, from, Heading::In));
        }
    }
    expanded.is_cut = expanded.edges.len() > ask.edges_max;
    expanded.edges.truncate(ask.edges_max);
    expanded
}

fn run(
    graph: &Graph,
    (direction, rules): (WalkDirection, &SpreadParameters),
    seeds: &[(usize, u64)],
    partitions: u32,
    limit: impl FnOnce(&mut DirectedSpread),
) -> Result<DirectedOutcome, DirectedError> {
    let homes = homes(partitions);
    let seed = |(memory, amount): &(usize, u64)| Seed {
        memory: hash(*memory),
        slot: id(*memory).hash_slot(),
        amount: *amount,
    };
    let seeds = seeds.iter().map(seed).collect();
    let mut spread = DirectedSpread::new(direction, rules.clone(), seeds, homes.clone())?;
    limit(&mut spread);
    while !spread.round().is_empty() {
        let asks = spread.round().iter();
        spread.take(asks.map(|ask| expand(graph, &homes, ask)).collect())?;
    }
    Ok(spread.finish())
}

/// The graph whose out-edges are the edges that a direction follows.
fn followed(graph: &Graph, direction: WalkDirection) -> Graph {
    let transposed = graph.edges.iter().map(|edge| Edge {
        from: edge.to,
        to: edge.from,
        ..edge.clone()
    });
    let edges = match direction {
        WalkDirection::Out => graph.edges.clone(),
        WalkDirection::In => transposed.collect(),
        WalkDirection::Both => {
            let added = transposed.filter(|edge| edge.from != edge.to);
            added.chain(graph.edges.iter().cloned()).collect()
        }
    };
    let there = graph.there.clone();
    Graph { there, edges }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    #[test]
    fn a_direction_gives_the_bits_of_the_oracle_on_the_graph_that_it_follows(
        graph in graphs(), rules in parameters(), seeds in seeds(),
    ) {
        let degree = |memory| {
            let ends = graph.edges.iter().flat_map(|edge| [edge.from, edge.to]);
            ends.filter(|end| *end == memory).count()
        };
        let degree_max = (0..graph.there.len()).map(degree).max().unwrap_or(0);
        for direction in [WalkDirection::Out, WalkDirection::In, WalkDirection::Both] {
            let expected = oracle(&followed(&graph, direction), &rules, &seeds);
            for partitions in [1, 3, 8] {
                // Rounds must often be split to stay within this.
                let limit = |spread: &mut DirectedSpread| spread.round_edges_max = degree_max;
                let found = run(&graph, (direction, &rules), &seeds, partitions, limit);
                let DirectedOutcome { finished, reversed } = found.expect("within the limits");
                for (memory, reversed) in finished.outcome.activated.iter().zip(reversed) {
                    prop_assert_eq!(reversed.len(), memory.path.len());
                    for (pair, is_reversed) in memory.path.windows(2).zip(reversed.iter().skip(1)) {
                        let (from, to) = (pair[0].memory, pair[1].memory);
                        let ends = if *is_reversed { (to, from) } else { (from, to) };
                        let is_stored = graph.edges.iter().any(|edge| {
                            (hash(edge.from), hash(edge.to)) == ends
                                && Some(&edge.relation) == pair[1].relation.as_ref()
                        });
                        prop_assert!(is_stored, "{pair:?}, reversed: {is_reversed}");
                    }
                }
                prop_assert_eq!(&(finished.end, finished.outcome), &expected);
            }
        }
    }
}

#[test]
fn a_path_names_the_stronger_of_two_opposite_associations() {
    let rules = SpreadParameters {
        hops: 1,
        explain: true,
        ..SpreadParameters::default()
    };
    for (backward, is_reversed) in [(0.25, false), (0.5, false), (0.75, true)] {
        let graph = Graph::new(2, &[(0, 1, "r", 0.5), (1, 0, "r", backward)]);
        let both = (WalkDirection::Both, &rules);
        let found = run(&graph, both, &[(0, ONE)], 2, |_| ()).expect("small");
        assert_eq!(found.reversed, [vec![false], vec![false, is_reversed]]);
    }
}

#[test]
fn a_spread_that_reads_too_much_fails_on_every_layout() {
    let edges: Vec<_> = (1..9).map(|from| (from, 0, "r", 1.0)).collect();
    let (graph, rules) = (Graph::new(9, &edges), SpreadParameters::default());
    for partitions in [1, 4] {
        let within = |memories_max, edges_max| {
            let inward = (WalkDirection::In, &rules);
            let found = run(&graph, inward, &[(0, ONE)], partitions, |spread| {
                (spread.memories_max, spread.edges_max) = (memories_max, edges_max);
            });
            found.map(|found| found.finished.outcome.activated_total)
        };
        let too_large = |what, max| Err(DirectedError::TooLarge { what, max, hops: 0 });
        assert_eq!(within(9, 8), Ok(9));
        assert_eq!(within(8, 8), too_large("memories", 8));
        assert_eq!(within(9, 7), too_large("associations", 7));
        let inward = (WalkDirection::In, &rules);
        let hub = run(&graph, inward, &[(0, ONE)], partitions, |spread| {
            spread.round_edges_max = 7
        });
        assert_eq!(hub.map(|_| 0), too_large("associations of one memory", 7));
    }
}
