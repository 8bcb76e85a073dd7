//! Arrivals by vertex number give the oracle's bits, whatever arrays the partitions have had before, and save bytes.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::super::scratch::Scratch;
use super::super::{
    Adjacency as _, Alone, Coordinator, Finished, Frame, Message, ONE, Pace, Participant,
    PartitionPlan, ReportEnd, SpreadParameters, SpreadPlan,
};
use super::arrays::Projecting;
use super::cluster::{Arrays, Bug, Dice, Faults, World, frame_of, layout, participant, plan};
use super::graph::{Graph, graphs, parameters, seeds};
use super::layouts::oracle;
use crate::types::{NodeId, PartitionId};

/// Partitions whose arrays, and so their dictionaries, outlast a query.
struct Cluster<'a> {
    graph: &'a Graph,
    partitions: BTreeMap<PartitionId, Projecting<'a>>,
}

impl<'a> Cluster<'a> {
    fn new(graph: &'a Graph) -> Self {
        Self {
            graph,
            partitions: BTreeMap::new(),
        }
    }

    /// Gives new arrays to the partitions for which `choose` returns some.
    fn rebuild(&mut self, plan: &SpreadPlan, mut choose: impl FnMut() -> Option<Arrays>) {
        for place in &plan.partitions {
            let rebuilt = choose().map(|it| (place.partition, it.of(self.graph, place.slots)));
            self.partitions.extend(rebuilt);
        }
    }

    fn participant(&self, start: (NodeId, SpreadPlan)) -> Participant<Projecting<'a>> {
        participant(start, &|it: &PartitionPlan| {
            self.partitions[&it.partition].clone()
        })
    }

    /// Also returns the frames that were delivered, with their receivers.
    fn run(&self, plan: &SpreadPlan, schedule: u64) -> (Finished, Vec<(NodeId, Message)>) {
        let mut world = World::new(plan.clone(), Dice(schedule), Bug::None);
        let source = |it: &PartitionPlan| self.partitions[&it.partition].clone();
        let finished = world.run(&source, Faults::default());
        (finished.expect("it ends"), world.frames)
    }

    /// The frames of one run, with their bytes.
    fn frames(&self, plan: &SpreadPlan) -> impl Iterator<Item = (Frame, usize)> {
        let messages = self.run(plan, 1).1.into_iter();
        messages.map(|(_, mut it)| (frame_of(&mut it).clone(), it.encode().len()))
    }
}

fn named(frame: &Frame) -> u64 {
    frame.sections.iter().map(|it| it.named.len).sum()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn numbers_give_the_same_bits_while_arrays_are_replaced(
        graph in graphs(),
        queries in prop::collection::vec((parameters(), seeds()), 12),
        (partitions, nodes) in prop::sample::select(vec![(2, 2), (3, 3), (3, 1), (5, 2)]),
        schedule in any::<u64>(),
    ) {
        let (mut cluster, mut dice) = (Cluster::new(&graph), Dice(schedule));
        for (number, (rules, seeds)) in queries.into_iter().enumerate() {
            let rules = SpreadParameters { explain: number == 7, ..rules };
            let plan = plan(layout(partitions, nodes), rules.clone(), &seeds);
            cluster.rebuild(&plan, || match dice.below(if number == 0 { 8 } else { 64 }) {
                0 => Some(Arrays::None),
                1..8 => Some(Arrays::Aged(dice.below(1_000) as u64)),
                _ => None,
            });
            let (finished, _) = cluster.run(&plan, dice.below(1 << 30) as u64);
            let (end, outcome) = oracle(&graph, &rules, &seeds);
            prop_assert_eq!((finished.end, &finished.outcome), (end, &outcome));
            if end == ReportEnd::Complete {
                prop_assert!(finished.accounting.missing.is_empty());
            }
        }
    }
}

/// Three hops reach all of its memories from every partition.
fn dense() -> (Graph, SpreadPlan) {
    const MEMORIES: usize = 90;
    let edges = (0..MEMORIES)
        .flat_map(|from| (1..30).map(move |it| (from, (from + it * 7) % MEMORIES, "r", 1.0)));
    let rules = SpreadParameters {
        hops: 3,
        ..SpreadParameters::default()
    };
    let plan = plan(layout(3, 3), rules, &[(0, ONE)]);
    (Graph::new(MEMORIES, &Vec::from_iter(edges)), plan)
}

/// Runs the plan until all pages are learned.
fn learn(cluster: &Cluster<'_>, plan: &SpreadPlan) {
    let truth = oracle(cluster.graph, &plan.parameters, &[(0, ONE)]).1;
    for schedule in 0..60 {
        assert_eq!(cluster.run(plan, schedule).0.outcome, truth);
    }
}

#[test]
fn dictionaries_replace_all_hashes_after_the_first_hop_until_the_arrays_differ() {
    let (graph, plan) = dense();
    let mut cluster = Cluster::new(&graph);
    // The arrivals by hash, and the bytes of the frames.
    let cost = |cluster: &Cluster<'_>| {
        let frames = cluster.frames(&plan).filter(|(it, _)| it.hop > 1);
        frames.fold((0, 0), |sums, (it, bytes)| {
            (sums.0 + named(&it), sums.1 + bytes)
        })
    };
    cluster.rebuild(&plan, || Some(Arrays::Aged(0)));
    let (named, bytes) = cost(&cluster);
    assert!(named > 200, "{named}");
    learn(&cluster, &plan);
    let learned = cost(&cluster);
    assert!(
        learned.0 == 0 && learned.1 < bytes / 2,
        "{learned:?} after {bytes} bytes"
    );

    // Each partition now lacks the dictionaries of its earlier arrays, or meets another numbering.
    let mut first = Some(Arrays::Aged(2));
    cluster.rebuild(&plan, || first.take());
    assert!(cost(&cluster).0 > named / 4);
    learn(&cluster, &plan);
}

#[test]
fn a_hop_that_reaches_few_of_many_memories_sends_numbers_too() {
    let (mut graph, plan) = dense();
    // A partition has about 3,000 vertices, and follows about 300 edges in hop 1.
    graph.there.resize(9_000, true);
    let mut cluster = Cluster::new(&graph);
    cluster.rebuild(&plan, || Some(Arrays::Aged(0)));
    learn(&cluster, &plan);
    let frames = cluster.frames(&plan).filter(|(it, _)| it.hop == 2);
    let (named, numbered) = frames.fold((0, 0), |sums, (it, _)| {
        (sums.0 + named(&it), sums.1 + it.amounts())
    });
    assert!(named == 0 && numbered > 100, "{named}, {numbered}");
}

#[test]
fn a_participant_gives_its_memory_back_with_its_report() {
    let (graph, plan) = dense();
    let plan = SpreadPlan {
        partitions: layout(2, 1),
        ..plan
    };
    let mut cluster = Cluster::new(&graph);
    cluster.rebuild(&plan, || Some(Arrays::Aged(0)));
    let start = Coordinator::new(plan).unwrap().starts().remove(0);
    // As many as five nodes with two clients each.
    let mut all = Vec::from_iter((0..10).map(|_| cluster.participant(start.clone())));
    for participant in &mut all {
        let step = participant.advance(Pace::Whole, &Alone).unwrap();
        assert!(step.messages.len() == 1 && participant.is_done());
    }
    for partition in cluster.partitions.values() {
        let graph = &partition.projected().unwrap().graph;
        let used = std::iter::repeat_with(|| graph.scratch());
        let used = used.take_while(|it| it.activated.capacity() > 0);
        let is_clean = |it: &Scratch| it.next.iter().chain(&it.total).all(|it| *it == 0);
        assert_eq!(used.filter(is_clean).count(), all.len());
    }
}

#[test]
fn numbers_of_other_arrays_are_refused() {
    let (graph, plan) = dense();
    let mut cluster = Cluster::new(&graph);
    cluster.rebuild(&plan, || Some(Arrays::Aged(0)));
    learn(&cluster, &plan);
    let mut frames = cluster.run(&plan, 1).1.into_iter();
    let (node, frame) = frames
        .find(|(_, it)| frame_of(&mut it.clone()).hop == 2)
        .unwrap();
    let starts = Coordinator::new(plan.clone()).unwrap().starts();
    let start = starts.into_iter().find(|(to, _)| *to == node).unwrap();
    let deliver = |cluster: &Cluster<'_>| cluster.participant(start.clone()).receive(frame.clone());
    assert_eq!(deliver(&cluster), Ok(()));
    let larger = Graph {
        there: vec![true; 2 * graph.there.len()],
        ..graph.clone()
    };
    for (graph, arrays) in [(&graph, Arrays::None), (&larger, Arrays::Aged(0))] {
        let mut other = Cluster::new(graph);
        other.rebuild(&plan, || Some(arrays));
        assert_eq!(
            deliver(&other),
            Err("its vertex numbers are of other arrays")
        );
    }
}
