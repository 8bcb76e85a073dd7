//! The rounds give the oracle's bits, and involve only the nodes that activation reaches.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use super::super::{
    Alone, Finished, Next, ONE, Pace, Round, RoundCoordinator, RoundParticipant, RoundReply,
    SpreadParameters, SpreadPlan,
};
use super::cluster::{Arrays, Bug, layout, plan};
use super::graph::{Graph, graphs, id, parameters, seeds};
use super::layouts::oracle;

/// The answer, unless the spread was left to the dense protocol, and the requests that it took.
fn run(graph: &Graph, plan: &SpreadPlan, arrays: Arrays) -> Option<(Finished, usize)> {
    let mut coordinator = RoundCoordinator::new(plan.clone()).expect("a plan");
    let places = plan.participants.iter().flat_map(|it| &it.partitions);
    let slots = BTreeMap::from_iter(places.map(|it| (it.partition, it.slots)));
    let (mut next, mut nodes, mut requests) = (coordinator.begin(), BTreeMap::new(), 0);
    loop {
        let rounds = match next {
            Next::Ask(rounds) => rounds,
            Next::Finished(finished) => {
                assert!(nodes.is_empty(), "a node holds the query after its end");
                return Some((*finished, requests));
            }
            Next::Dense => return None,
        };
        requests += rounds.len();
        let replies = rounds.into_iter().map(|(node, round)| {
            let round = Round::decode(&round.encode()).expect("a round");
            let mut part = nodes.remove(&node).unwrap_or_else(|| {
                assert!(!round.arrivals.is_empty(), "a node joins for nothing");
                let rules = round.rules.clone().expect("a first round");
                RoundParticipant::new(round.query, node, rules.parameters)
            });
            for partition in part.lacking(&round) {
                part.add(partition, arrays.of(graph, slots[&partition]));
            }
            part.begin(round).expect("it fits");
            let mut reply = |pace| part.reply(pace, &Alone).expect("processed");
            let reply = reply(Pace::Quick).or_else(|| reply(Pace::Whole));
            let reply = RoundReply::decode(&reply.expect("a reply").encode()).expect("a reply");
            nodes.extend((!reply.is_last()).then_some((node, part)));
            reply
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
fn most_small_spreads_take_rounds_and_account_as_the_dense_protocol_does() {
    let (mut runner, mut in_rounds) = (TestRunner::deterministic(), 0);
    for schedule in 0..200 {
        let query = (graphs(), parameters(), seeds()).new_tree(&mut runner);
        let (graph, rules, seeds) = query.expect("a query").current();
        let plan = plan(layout(8, 3), rules, &seeds);
        let Some((sparse, _)) = run(&graph, &plan, Arrays::None) else {
            continue;
        };
        in_rounds += 1;
        let dense = super::cluster::run(&graph, plan, schedule, Bug::None);
        if dense.end == super::super::ReportEnd::Complete {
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
        plan.unreachable = plan.participants.remove(3).partitions;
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

/// The reply to the round of a spread's only seed.
fn first_reply(graph: &Graph, plan: SpreadPlan, pace: Pace) -> Option<RoundReply> {
    let Next::Ask(mut rounds) = RoundCoordinator::new(plan.clone()).unwrap().begin() else {
        panic!("a seed takes a round");
    };
    let (node, round) = rounds.remove(0);
    let mut part = RoundParticipant::new(round.query, node, plan.parameters);
    let mut places = plan.participants.iter().flat_map(|it| &it.partitions);
    let place = places
        .find(|it| part.lacking(&round) == [it.partition])
        .unwrap();
    part.add(place.partition, Arrays::Aged(0).of(graph, place.slots));
    part.begin(round).unwrap();
    part.reply(pace, &Alone).unwrap()
}

#[test]
fn a_hop_with_too_many_edges_is_left_to_frames_before_it_is_computed() {
    let edges = Vec::from_iter((1..200).map(|to| (0, to, "r", 1.0)));
    let plan = plan(layout(2, 2), SpreadParameters::default(), &[(0, ONE)]);
    let reply = first_reply(&Graph::new(200, &edges), plan, Pace::Quick);
    assert_eq!(reply, Some(RoundReply::TooLarge));
}

#[test]
fn the_targets_on_one_node_tell_that_the_next_hop_is_too_large_for_rounds() {
    let slots = layout(3, 3)[0].partitions[0].slots;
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
        first_reply(&Graph::new(80, &edges), plan, Pace::Whole) == Some(RoundReply::TooLarge)
    };
    assert!(is_left_to_frames(3, 10));
    assert!(!is_left_to_frames(3, 2));
    assert!(!is_left_to_frames(2, 10), "the last frontier may be larger");
}
