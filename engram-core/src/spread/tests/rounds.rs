//! The rounds give the oracle's bits, and involve only the nodes that activation reaches.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use super::super::{
    Alone, Delivery, Finished, Message, Next, ONE, Pace, Participant, ReportEnd, Round,
    RoundCoordinator, SpreadParameters, SpreadPlan, Step,
};
use super::arrays::Projecting;
use super::cluster::{self, Arrays, Bug, Faults, Source, layout, open, plan, source};
use super::graph::{Graph, graphs, id, parameters, seeds};
use super::layouts::oracle;

/// Gives a round to its node, which joins if it has not before.
fn begin<'a>(
    round: Round,
    held: Option<Participant<Projecting<'a>>>,
    source: &impl Source<'a>,
) -> Participant<Projecting<'a>> {
    let mut part = held.unwrap_or_else(|| {
        assert!(!round.partitions.is_empty(), "a node joins for nothing");
        let plan = SpreadPlan::decode(&round.plan.expect("a first round").encode());
        Participant::new(plan.expect("a plan"), round.node, Delivery::Rounds).expect("it fits")
    });
    let frame = Message::decode(&round.frame.encode()).expect("a frame");
    part.receive(frame).expect("it fits");
    let lacking = part.lacking();
    assert!(lacking.values().all(|it| round.partitions.contains(it)));
    open(&mut part, source);
    part
}

/// The answer, unless the spread was left to direct delivery, and the requests that it took.
fn run(graph: &Graph, plan: &SpreadPlan, arrays: Arrays) -> Option<(Finished, usize)> {
    let (mut coordinator, mut next) = RoundCoordinator::begin(plan.clone()).expect("a plan");
    let (mut nodes, mut requests) = (BTreeMap::new(), 0);
    loop {
        let rounds = match next {
            Next::Ask(rounds) => rounds,
            Next::Finished(finished) => {
                assert!(nodes.is_empty(), "a node holds the query after its end");
                return Some((*finished, requests));
            }
            Next::Direct => return None,
        };
        requests += rounds.len();
        let replies = rounds.into_iter().map(|round| {
            let node = round.node;
            let mut part = begin(round, nodes.remove(&node), &source(graph, arrays));
            let mut step = part.advance(Pace::Quick, &Alone).expect("processed");
            if step.is_held {
                assert!(step.messages.is_empty());
                step = part.advance(Pace::Whole, &Alone).expect("processed");
            }
            assert!(step.messages.len() <= 1);
            nodes.extend((!part.is_done()).then_some((node, part)));
            let (_, reply) = step.messages.pop()?;
            Some(Message::decode(&reply.encode()).expect("a reply"))
        });
        next = coordinator.on_replies(replies.collect()).expect("they fit");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn rounds_give_the_same_bits_with_one_request_per_hop_and_node_reached(
        graph in graphs(), rules in parameters(), seeds in seeds(), aged in any::<Option<u64>>(),
    ) {
        let (end, outcome) = oracle(&graph, &rules, &seeds);
        for (partitions, nodes) in [(1, 1), (2, 2), (3, 1), (8, 3), (16, 16), (64, 64)] {
            let plan = plan(layout(partitions, nodes), rules.clone(), &seeds);
            let arrays = aged.map_or(Arrays::None, Arrays::Aged);
            if let Some((finished, requests)) = run(&graph, &plan, arrays) {
                prop_assert_eq!((finished.end, &finished.outcome), (end, &outcome));
                let reached = finished.pinned.len().min(nodes as usize);
                prop_assert!(requests <= (outcome.hops.len() + 1) * reached);
            }
        }
    }
}

#[test]
fn most_small_spreads_take_rounds_and_account_as_with_direct_delivery() {
    let (mut runner, mut in_rounds) = (TestRunner::deterministic(), 0);
    for schedule in 0..200 {
        let query = (graphs(), parameters(), seeds()).new_tree(&mut runner);
        let (graph, rules, seeds) = query.expect("a query").current();
        let plan = plan(layout(8, 3), rules, &seeds);
        let Some((sparse, _)) = run(&graph, &plan, Arrays::None) else {
            continue;
        };
        in_rounds += 1;
        let dense = cluster::run(&graph, plan, schedule, (Bug::None, Faults::default())).unwrap();
        if dense.end == ReportEnd::Complete {
            assert_eq!(
                (sparse.accounting, sparse.ranking),
                (dense.accounting, dense.ranking)
            );
        }
    }
    assert!((100..200).contains(&in_rounds), "{in_rounds}");
}

#[test]
fn a_partition_that_nobody_serves_matters_only_if_it_is_reached() {
    let (mut runner, mut unaffected) = (TestRunner::deterministic(), 0);
    for _ in 0..200 {
        let query = (graphs(), parameters(), seeds()).new_tree(&mut runner);
        let (graph, rules, seeds) = query.expect("a query").current();
        let mut plan = plan(layout(8, 8), rules.clone(), &seeds);
        plan.partitions[3].node = None;
        if let Some((finished, _)) = run(&graph, &plan, Arrays::None) {
            unaffected += 1;
            assert!(finished.excluded.is_empty());
            assert_eq!(
                (finished.end, finished.outcome),
                oracle(&graph, &rules, &seeds)
            );
        }
    }
    assert!((1..200).contains(&unaffected), "{unaffected}");
}

/// Whether the node of a spread's only seed finds it too large for rounds.
fn has_no_reply(graph: &Graph, plan: SpreadPlan, pace: Pace) -> bool {
    let (_, Next::Ask(mut rounds)) = RoundCoordinator::begin(plan).unwrap() else {
        panic!("a seed takes a round");
    };
    let mut part = begin(rounds.remove(0), None, &source(graph, Arrays::Aged(0)));
    let Step { messages, .. } = part.advance(pace, &Alone).unwrap();
    messages.is_empty() && part.is_done()
}

#[test]
fn a_hop_with_too_many_edges_is_left_to_frames_before_it_is_computed() {
    let edges = Vec::from_iter((1..200).map(|to| (0, to, "r", 1.0)));
    let plan = plan(layout(2, 2), SpreadParameters::default(), &[(0, ONE)]);
    assert!(has_no_reply(&Graph::new(200, &edges), plan, Pace::Quick));
}

#[test]
fn the_targets_on_one_node_tell_that_the_next_hop_is_too_large_for_rounds() {
    let slots = layout(3, 3)[0].slots;
    let (here, elsewhere): (Vec<_>, Vec<_>) =
        (0..60).partition(|it| slots.contains(id(*it).hash_slot()));
    // The frontier may have 18 arrivals. The seed has 5 targets on its node, and 10 on others.
    let (seed, targets) = (here[0], [&here[1..6], &elsewhere[..10]].concat());
    let is_left_to_frames = |hops, degree: usize| {
        let fan = |from: &usize| Vec::from_iter((60..60 + degree).map(|to| (*from, to, "r", 1.0)));
        let first = targets.iter().map(|to| (seed, *to, "r", 1.0));
        let edges = Vec::from_iter(first.chain(targets.iter().flat_map(fan)));
        let rules = SpreadParameters {
            hops,
            ..SpreadParameters::default()
        };
        let plan = plan(layout(3, 3), rules, &[(seed, ONE)]);
        has_no_reply(&Graph::new(80, &edges), plan, Pace::Whole)
    };
    assert!(is_left_to_frames(3, 10));
    assert!(!is_left_to_frames(3, 2));
    assert!(!is_left_to_frames(2, 10), "the last frontier may be larger");
}
