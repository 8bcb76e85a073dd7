//! `async` spreads under any order, doubling, delay and death: no node waits for another, the spread ends when all is
//! consumed and not before, and the bound is never smaller than the true error.

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use super::super::{
    Alone, Content, Coordinator, Finished, INJECTED_MAX, NotLinear, ONE, Pace, PlanError,
    ReportEnd, SpreadMode, SpreadParameters, SpreadPlan, check_rules,
};
use super::cluster::{self, Arrays, Bug, Faults, layout, participant, source};
use super::graph::{Graph, graphs, id, parameters, seeds};
use super::truth;
use crate::cases::cases;
use crate::types::Unit;

fn linear(rules: SpreadParameters) -> SpreadParameters {
    SpreadParameters {
        hops: rules.hops,
        decay: rules.decay,
        relations: rules.relations,
        relation_factors: rules.relation_factors,
        limit: usize::MAX,
        ..SpreadParameters::default()
    }
}

fn plan(
    (partitions, nodes): (u32, u64),
    rules: &SpreadParameters,
    seeds: &[(usize, u64)],
    cut_off: u64,
) -> SpreadPlan {
    SpreadPlan {
        mode: SpreadMode::Async { cut_off },
        ..cluster::plan(layout(partitions, nodes), rules.clone(), seeds)
    }
}

/// So that nothing saturates.
fn small(seeds: Vec<(usize, u64)>) -> Vec<(usize, u64)> {
    let each = INJECTED_MAX / 8;
    seeds
        .into_iter()
        .map(|(seed, amount)| (seed, amount.min(each)))
        .collect()
}

#[derive(Clone, Debug)]
struct Case {
    graph: Graph,
    rules: SpreadParameters,
    seeds: Vec<(usize, u64)>,
    layout: (u32, u64),
    schedule: u64,
    cut_off: u64,
}

fn runs() -> impl Strategy<Value = Case> {
    let layouts = prop::sample::select(vec![(1, 1), (2, 2), (3, 3), (8, 3), (8, 8), (32, 5)]);
    let cut_off = prop_oneof![3 => Just(0), 1 => 1_u64..1 << 33];
    (
        graphs(),
        parameters(),
        seeds(),
        layouts,
        any::<u64>(),
        cut_off,
    )
        .prop_map(|(graph, rules, seeds, layout, schedule, cut_off)| Case {
            graph,
            rules: linear(rules),
            seeds: small(seeds),
            layout,
            schedule,
            cut_off,
        })
}

fn run(case: &Case, faults: Faults, bug: Bug) -> Result<Finished, String> {
    let plan = plan(case.layout, &case.rules, &case.seeds, case.cut_off);
    let partitions = plan.partitions.clone();
    let finished = cluster::run(&case.graph, plan, case.schedule, (bug, faults))?;
    let truth = truth::truth(&case.graph, &case.rules, &case.seeds);
    truth::check(&case.graph, &partitions, &truth, &finished)?;
    Ok(finished)
}

fn check_faultless(case: &Case, bug: Bug) -> Result<(), String> {
    let finished = run(case, Faults::default(), bug)?;
    let accounting = &finished.accounting;
    if !accounting.missing.is_empty() || accounting.lost_share() > 0.0 {
        return Err(format!("{:?} is missing", accounting.missing));
    }
    if finished.end != ReportEnd::Complete || !finished.excluded.is_empty() {
        return Err("not complete".into());
    }
    let partitions = case.layout.0 as usize;
    if finished.pinned.len() != partitions {
        return Err(format!("{} of {partitions} pinned", finished.pinned.len()));
    }
    Ok(())
}

proptest! {
    #![proptest_config(cases(1_000))]

    #[test]
    fn without_faults_nothing_is_lost_but_rounding(case in runs()) {
        check_faultless(&case, Bug::None).map_err(TestCaseError::fail)?;
    }
}

proptest! {
    #![proptest_config(cases(1_000))]

    #[test]
    fn the_bound_holds_when_nodes_die(case in runs()) {
        let deaths = 1 + case.schedule as usize % 3;
        let faults = Faults { deaths, gives_up: case.schedule.is_multiple_of(2) };
        run(&case, faults, Bug::None).map_err(TestCaseError::fail)?;
    }
}

/// One node gets to the last hop and reports, although the other has not begun.
#[test]
fn no_node_waits_for_another() {
    let slots = layout(2, 2)[0].slots;
    let (here, there): (Vec<_>, Vec<_>) =
        (0..20).partition(|it| slots.contains(id(*it).hash_slot()));
    let chain = here[..4].windows(2).map(|it| (it[0], it[1], "r", 1.0));
    let edges = Vec::from_iter(chain.chain([(here[0], there[0], "r", 1.0)]));
    let graph = Graph::new(20, &edges);
    let plan = plan((2, 2), &SpreadParameters::default(), &[(here[0], ONE)], 0);
    let mut coordinator = Coordinator::new(plan).unwrap();
    let start = coordinator.starts().remove(0);
    let mut node = participant(start, &source(&graph, Arrays::None));
    let mut messages = node.advance(Pace::Whole, &Alone).unwrap().messages;
    let (_, message) = messages.pop().unwrap();
    let Content::Report(report) = message.content else {
        panic!("a pass ends with a report");
    };
    assert_eq!(messages.len(), 1, "one frame");
    assert_eq!(coordinator.on_report(message.source, *report), Ok(None));
    let finished = coordinator.finish().unwrap();
    assert_eq!(finished.outcome.activated_total, 4);
    assert_eq!(finished.accounting.missing_total(), u128::from(ONE / 4));
}

#[test]
fn an_amount_below_the_cut_off_counts_and_is_not_passed_on() {
    let graph = Graph::new(4, &[(0, 1, "r", 1.0), (1, 2, "r", 1.0), (2, 3, "r", 1.0)]);
    for (schedule, layout) in (0..12).zip([(1, 1), (3, 3)].into_iter().cycle()) {
        let plan = plan(layout, &SpreadParameters::default(), &[(0, ONE)], ONE / 2);
        let finished = cluster::run(&graph, plan, schedule, (Bug::None, Faults::default()));
        let Finished {
            outcome,
            accounting,
            ..
        } = finished.unwrap();
        let totals = Vec::from_iter(outcome.activated.iter().map(|it| it.total));
        assert_eq!(totals, [ONE, ONE / 2, ONE / 4]);
        // The eighth that the last memory lacks, and a few units for rounding.
        let above = accounting.bound.unwrap().total - u128::from(ONE / 8);
        assert!(above < 16, "{above}");
    }
}

#[test]
fn too_many_active_memories_end_it_on_any_layout() {
    let edges = Vec::from_iter((1..9).map(|to| (0, to, "r", 1.0)));
    let graph = Graph::new(9, &edges);
    for layout in [(1, 1), (8, 8)] {
        let end = |activated_max| {
            let rules = SpreadParameters {
                activated_max,
                ..SpreadParameters::default()
            };
            let plan = plan(layout, &rules, &[(0, ONE)], 0);
            cluster::run(&graph, plan, 1, (Bug::None, Faults::default())).map(|it| it.end)
        };
        assert_eq!(end(8), Ok(ReportEnd::TooManyActivated { hop: 0 }));
        assert_eq!(end(9), Ok(ReportEnd::Complete));
    }
}

/// Of a fixed list of runs, those where a bug shows.
fn caught(bug: Bug) -> usize {
    let mut runner = TestRunner::deterministic();
    let strategy = runs();
    let shows = |_: &u32| {
        let case = strategy.new_tree(&mut runner).expect("a case").current();
        check_faultless(&case, bug).is_err()
    };
    (0..400).filter(shows).count()
}

#[test]
fn the_checker_catches_planted_bugs() {
    assert_eq!(caught(Bug::None), 0);
    for bug in [
        Bug::DoubledFrame,
        Bug::EmptiedFrame,
        Bug::RenumberedFrame,
        Bug::SilentConsumption,
    ] {
        let caught = caught(bug);
        assert!(caught > 20, "{bug:?}: {caught}");
    }
}

#[test]
fn rules_that_are_not_linear_are_refused() {
    let plain = SpreadParameters::default;
    let refused = [
        SpreadParameters {
            threshold: 1,
            ..plain()
        },
        SpreadParameters {
            revisit: Unit::ZERO,
            ..plain()
        },
        SpreadParameters {
            refractory_hops: 1,
            ..plain()
        },
        SpreadParameters {
            fan_limit: Some(3),
            ..plain()
        },
        SpreadParameters {
            explain: true,
            ..plain()
        },
        SpreadParameters {
            normalization: super::super::Normalization::None,
            ..plain()
        },
    ];
    assert_eq!(check_rules(&plain()), Ok(()));
    for rules in refused {
        let NotLinear { rule } = check_rules(&rules).expect_err("not linear");
        let refused = Coordinator::new(plan((2, 2), &rules, &[(0, 1)], 0)).err();
        assert_eq!(refused, Some(PlanError::NotLinear(NotLinear { rule })));
    }
}
